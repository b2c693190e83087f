// UninheritedSignals: keeps the library's signal handlers from the children that this process forks.
//
// A child that inherited them would not end at SIGTERM, and Asio's handler would pass that signal on
// to the parent. So the child gets the actions back that the signals had before. Any thread.
//
//   const UninheritedSignals uninherited({SIGTERM}, [&] { signals.add(SIGTERM); });
#ifndef GRID_GRID_BASE_UNINHERITED_SIGNALS_H_
#define GRID_GRID_BASE_UNINHERITED_SIGNALS_H_

#include <vector>

#include "absl/functional/function_ref.h"

namespace grid::internal {

class UninheritedSignals {
 public:
  // `install` sets the library's handlers. A child keeps a handler that the program sets later.
  UninheritedSignals(const std::vector<int>& numbers, absl::FunctionRef<void()> install);
  ~UninheritedSignals();
  UninheritedSignals(const UninheritedSignals&) = delete;
  UninheritedSignals& operator=(const UninheritedSignals&) = delete;
};

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_UNINHERITED_SIGNALS_H_
