#include "grid/admin/settings/suggestion.h"

#include <algorithm>
#include <cstddef>

namespace grid::admin {
namespace {

// Damerau and Levenshtein's distance, where no letter is exchanged twice.
size_t Distance(std::string_view a, std::string_view b) {
  std::vector<std::vector<size_t>> least(a.size() + 1, std::vector<size_t>(b.size() + 1));
  for (size_t i = 0; i <= a.size(); ++i) {
    for (size_t j = 0; j <= b.size(); ++j) {
      if (i == 0 || j == 0) {
        least[i][j] = i + j;
        continue;
      }
      const size_t changed = least[i - 1][j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1);
      least[i][j] = std::min({changed, least[i - 1][j] + 1, least[i][j - 1] + 1});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) {
        least[i][j] = std::min(least[i][j], least[i - 2][j - 2] + 1);
      }
    }
  }
  return least[a.size()][b.size()];
}

}  // namespace

std::string NearestTo(std::string_view typed, const std::vector<std::string>& known) {
  constexpr size_t kLongest = 64;  // nobody means a name that is longer
  if (typed.size() > kLongest) return {};
  std::string nearest;
  size_t least = std::max<size_t>(typed.size() / 3, 1) + 1;
  for (const std::string& name : known) {
    const size_t distance = Distance(typed, name);
    if (distance < least) {
      least = distance;
      nearest = name;
    }
  }
  return nearest;
}

std::string DidYouMean(std::string_view name) {
  return name.empty() ? std::string() : std::string("; did you mean ").append(name).append("?");
}

}  // namespace grid::admin
