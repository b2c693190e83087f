// YamlOf: JSON as the YAML that people like to read.
#ifndef GRID_TOOLS_GRIDCTL_JSON_YAML_H_
#define GRID_TOOLS_GRIDCTL_JSON_YAML_H_

#include <boost/json/value.hpp>
#include <string>

namespace grid::tools {

// One document, without "---". Texts stay texts: what YAML would take for something else is quoted.
std::string YamlOf(const boost::json::value& value);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_JSON_YAML_H_
