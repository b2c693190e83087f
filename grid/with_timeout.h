// WithTimeout: limits how long a coroutine waits for an operation, such as a read or a write of a
// stream, or the next message of a mailbox or a watch.
//
//   auto message = co_await grid::WithTimeout(5s, stream.Read());
//
// At the timeout it cancels the operation, and awaits its end. A result that has come meanwhile is
// returned, whereas Asio's operator || would drop it. An operation that ignores cancellation is not
// limited, such as a write that is partly sent.
//
// Around a typed stream's Results it limits the whole loop, and not each message. Results cancels the
// caller's stream after any error, so that stream ends at the timeout. Duration::max() sets no limit.
//
// The coroutine must run on one thread or on a strand, as handlers and actors do. In the test kit, the
// timeout follows the virtual clock.
#ifndef GRID_GRID_WITH_TIMEOUT_H_
#define GRID_GRID_WITH_TIMEOUT_H_

#include <boost/asio/awaitable.hpp>
#include <optional>
#include <type_traits>
#include <utility>

#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "handlers/internal/status_in.h"

namespace grid {
namespace internal {

// Returns kDeadlineExceeded if the timeout has cancelled `operation`, and otherwise OK.
boost::asio::awaitable<absl::Status> CancelAfter(Duration timeout,
                                                 boost::asio::awaitable<absl::Status> operation);

template <typename Result>
boost::asio::awaitable<absl::Status> KeepResult(boost::asio::awaitable<Result> operation,
                                                std::optional<Result>& kept) {
  Result result = co_await std::move(operation);
  co_return StatusIn(kept.emplace(std::move(result)));
}

}  // namespace internal

// Returns the result of `operation`, or kDeadlineExceeded if the timeout has cancelled it. A stream then
// stays open: a read has lost no message, and a write has sent nothing. Cancelling the coroutine cancels
// the operation, and the operation's exceptions are passed on.
template <typename Result>
boost::asio::awaitable<Result> WithTimeout(Duration timeout,
                                           boost::asio::awaitable<Result> operation) {
  static_assert(std::is_convertible_v<absl::Status, Result>,
                "the operation must complete with absl::Status or an absl::StatusOr");
  std::optional<Result> result;
  auto limited = internal::CancelAfter(timeout, internal::KeepResult(std::move(operation), result));
  const absl::Status in_time = co_await std::move(limited);
  if (!in_time.ok()) co_return in_time;
  co_return *std::move(result);
}

}  // namespace grid

#endif  // GRID_GRID_WITH_TIMEOUT_H_
