// How the programs write JSON, whose strings may have come from any process. Pure functions.
#ifndef GRID_GRID_ADMIN_REPORT_JSON_TEXT_H_
#define GRID_GRID_ADMIN_REPORT_JSON_TEXT_H_

#include <boost/json/value.hpp>
#include <string>
#include <string_view>

namespace grid::admin {

// `text` if it is UTF-8, otherwise with C's escapes.
std::string AsUtf8(std::string_view text);
// Applies AsUtf8 to all keys and strings.
boost::json::value WithUtf8Strings(const boost::json::value& value);
// One line of valid JSON without control characters.
std::string SerializeJson(const boost::json::value& value);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_REPORT_JSON_TEXT_H_
