// What `gridctl patrol FILE.yaml` reads: which actors there are to be.
//
//   - kind: demo/counter             # required: the path of the kind
//     count: 3                       # required: demo/counter/0, /1 and /2
//     placement: spread              # placement.h; otherwise that of gridctl start
//     parameters: {from: 10}         # of their starts
//   - kind: demo/echo
//     count: 0                       # none: those that run are stopped
//   - kind: demo/watcher
//     count: each member             # one on each
//
// Pure functions, any thread.
#ifndef GRID_TOOLS_GRIDCTL_PATROL_FILE_H_
#define GRID_TOOLS_GRIDCTL_PATROL_FILE_H_

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/actor/kind.h"
#include "grid/actor/placement.h"
#include "grid/directory/name.h"

namespace grid::tools {

inline constexpr size_t kMaxPatrols = 100;          // kinds of one file
inline constexpr size_t kMaxPatrolCount = 100'000;  // actors of one kind

struct PatrolEntry {
  Path kind;
  size_t count = 0;
  bool each_member = false;  // instead of `count`
  std::optional<Placement> placement = {};
  StartParameters parameters = {};
};

// Reads `text`, the content of `file`. kInvalidArgument says file, line and field. So do the
// `warnings`, which may be null. Of a key that occurs twice, the last value counts.
absl::StatusOr<std::vector<PatrolEntry>> ParsePatrolFile(
    const std::string& file, const std::string& text, std::vector<std::string>* warnings = nullptr);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_PATROL_FILE_H_
