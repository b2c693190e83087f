// Matches names against patterns with wildcards.
#ifndef GRID_GRID_BASE_WILDCARD_H_
#define GRID_GRID_BASE_WILDCARD_H_

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace grid::internal {

// In `pattern`, * stands for any text.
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

// Whether a host's full name matches one of the patterns, which may leave out the scheme.
inline bool MatchesAnyHost(const std::vector<std::string>& patterns, std::string_view name) {
  const size_t scheme = name.find("://");
  const std::string_view address = name.substr(scheme == std::string_view::npos ? 0 : scheme + 3);
  return std::any_of(patterns.begin(), patterns.end(), [&](const std::string& pattern) {
    return MatchesWildcard(pattern, name) || MatchesWildcard(pattern, address);
  });
}

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_WILDCARD_H_
