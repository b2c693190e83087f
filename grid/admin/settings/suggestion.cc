#include "grid/admin/settings/suggestion.h"

#include <algorithm>
#include <cstddef>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "grid/base/wildcard.h"

namespace grid::admin {
namespace {

// The first row counts whose `needs` is known. A * in `foreign` stands for any text.
constexpr struct {
  const char* foreign;  // separated by spaces
  const char* needs;
  const char* hint = nullptr;  // null: use `needs`
} kForeignWords[] = {
    {"-c -f --conf --config-file *.yaml *.yml", "--config"},
    {"--endpoint --endpoints --server --host --addr --address --url --target -H -s", "--remote"},
    {"--peers --seed --seeds --members --initial-cluster --retry-join", "--peer"},
    {"--name --advertise --advertise-addr --host --port -p", "--local"},
    {"--bind --addr --address", "--listen"},
    {"--endpoint --endpoints", "--directory"},
    {"--cacert --ca", "--tls-ca"},
    {"--cert", "--tls-cert"},
    {"--key", "--tls-key"},
    {"-o --format", "--output"},
    {"-d --data --body {* [*", "--payload"},
    {"-c --concurrency", "--inflight"},
    {"-n -z --requests --total", "--duration"},
    {"-v", "--verbose"},
    {"get list ls nodes", "members", "use gridctl members for the nodes, or gridctl names"},
    {"health", "status", "use gridctl status --check"},
    {"undrain uncordon", "drain", "only a restart of the member ends its drain"},
    {"version -V", "--version"},
    {"help", "--help", "use --help, also behind a command"},
};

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

std::string HintFor(std::string_view typed, const std::vector<std::string>& known) {
  for (const auto& [foreign, needs, hint] : kForeignWords) {
    if (!std::ranges::contains(known, needs)) continue;
    for (const absl::string_view word : absl::StrSplit(foreign, ' ')) {
      if (internal::MatchesWildcard({word.data(), word.size()}, typed))
        return hint != nullptr ? absl::StrCat("; ", hint) : absl::StrCat("; use ", needs);
    }
  }
  std::vector<std::string> longer = known;
  std::erase_if(
      longer, [&](const std::string& name) { return !name.starts_with(std::string(typed) + "-"); });
  return DidYouMean(longer.empty() ? NearestTo(typed, known) : absl::StrJoin(longer, " or "));
}

}  // namespace grid::admin
