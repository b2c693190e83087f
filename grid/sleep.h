// Sleep: lets a coroutine wait, on the real clock and on the virtual one of the test kit.
//
//   co_await grid::Sleep(100ms);
#ifndef GRID_GRID_SLEEP_H_
#define GRID_GRID_SLEEP_H_

#include <boost/asio/awaitable.hpp>

#include "absl/status/status.h"
#include "grid/base/clock.h"

namespace grid {

// Completes with OK after `duration`. If the coroutine is cancelled, as when its manager stops, it
// completes earlier with kCancelled.
boost::asio::awaitable<absl::Status> Sleep(Duration duration);

}  // namespace grid

#endif  // GRID_GRID_SLEEP_H_
