// Searches in ordered maps whose keys are the texts of names or paths. They visit no unrelated key.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_NAME_INDEX_H_
#define GRID_GRID_DIRECTORY_INTERNAL_NAME_INDEX_H_

#include <algorithm>

#include "grid/directory/selector.h"

namespace grid::internal {

// Visits the values at `path` and below it, in order.
void ForEachUnder(const auto& map, const Path& path, const auto& visit) {
  for (auto [at, end] = map.equal_range(path.text()); at != end; ++at) visit(at->second);
  const std::string below = path.text().empty() ? "" : path.text() + "/";
  for (auto at = map.upper_bound(below); at != map.end() && at->first.starts_with(below); ++at) {
    visit(at->second);
  }
}

// Visits the values at the root, at each path above `name`, and at `name`.
void ForEachAbove(const auto& map, const Name& name, const auto& visit) {
  const std::string_view text = name.text();
  for (size_t size = 0;; size = std::min(text.find('/', size + 1), text.size())) {
    for (auto [at, end] = map.equal_range(text.substr(0, size)); at != end; ++at) visit(at->second);
    if (size == text.size()) return;
  }
}

// The keys under which ForEachAbove finds `selector` for each name that it may match.
inline std::vector<std::string> IndexKeys(const Selector& selector) {
  if (selector.under().has_value()) return {selector.under()->text()};
  std::vector<std::string> keys;
  for (const Name& name : selector.names()) keys.push_back(name.text());
  return keys;
}

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_NAME_INDEX_H_
