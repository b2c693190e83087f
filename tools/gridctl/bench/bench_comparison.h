// Results of `gridctl bench` beside each other.
//
//   absl::StatusOr<SavedResult> before = ParseSavedResult("before.json", text);
//   ComparisonText({*before, *after}), ComparisonPicture({*before, *after})
#ifndef GRID_TOOLS_GRIDCTL_BENCH_BENCH_COMPARISON_H_
#define GRID_TOOLS_GRIDCTL_BENCH_BENCH_COMPARISON_H_

#include <boost/json/object.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace grid::tools {

struct SavedResult {
  std::string name;  // its file's
  boost::json::object figures;
};

// What `gridctl bench` has printed as JSON or saved. kInvalidArgument names the file and what is
// wrong.
absl::StatusOr<SavedResult> ParseSavedResult(std::string name, std::string_view text);

// What each has measured, and a column for each, with ratios to the first.
std::string ComparisonText(const std::vector<SavedResult>& results);
// The same as {"results": [{"file", "figures", "ratios"}]}.
boost::json::object ComparisonJson(const std::vector<SavedResult>& results);

// An SVG of the latencies by percentile, both axes logarithmic. kInvalidArgument: a result has only
// what `gridctl bench` prints.
absl::StatusOr<std::string> ComparisonPicture(const std::vector<SavedResult>& results);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_BENCH_BENCH_COMPARISON_H_
