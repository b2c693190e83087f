// ScanYaml: checks that yaml-cpp can load a text in little time and memory.
//
// yaml-cpp has no limits of its own, and at a token that can't begin a document, such as a comma,
// it makes empty documents without end. A pure function.
#ifndef GRID_GRID_ADMIN_SETTINGS_YAML_SCAN_H_
#define GRID_GRID_ADMIN_SETTINGS_YAML_SCAN_H_

#include <yaml-cpp/mark.h>

#include <cstddef>
#include <optional>
#include <string>

namespace grid::admin {

inline constexpr size_t kMaxYamlBytes = size_t{1} << 20;
inline constexpr size_t kMaxYamlDepth = 32;
inline constexpr size_t kMaxYamlValues = 50'000;  // an alias counts as all that it stands for

struct YamlFault {
  YAML::Mark at;
  std::string what;
  // If the first document is whole and no limit is exceeded: the offset at which the text that
  // can't be read begins.
  std::optional<size_t> unreadable_from = {};
};

// The first fault of `text`, which is UTF-8 without a byte order mark.
std::optional<YamlFault> ScanYaml(const std::string& text);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_YAML_SCAN_H_
