// MatchesWildcard: patterns in which * stands for any text.
#ifndef GRID_GRID_BASE_WILDCARD_H_
#define GRID_GRID_BASE_WILDCARD_H_

#include <cstddef>
#include <string_view>

namespace grid::internal {

inline bool MatchesWildcard(std::string_view pattern, std::string_view text) {
  size_t star = pattern.find('*');
  if (star == std::string_view::npos) return pattern == text;
  if (!text.starts_with(pattern.substr(0, star))) return false;
  text.remove_prefix(star);
  for (;;) {
    pattern.remove_prefix(star + 1);
    star = pattern.find('*');
    if (star == std::string_view::npos) return text.ends_with(pattern);
    const size_t found = text.find(pattern.substr(0, star));
    if (found == std::string_view::npos) return false;
    text.remove_prefix(found + star);
  }
}

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_WILDCARD_H_
