#include "grid/with_timeout.h"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/experimental/parallel_group.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <exception>

#include "absl/strings/cord.h"
#include "grid/sleep.h"

namespace grid::internal {

boost::asio::awaitable<absl::Status> CancelAfter(Duration timeout,
                                                 boost::asio::awaitable<absl::Status> operation) {
  namespace asio = boost::asio;
  const auto executor = co_await asio::this_coro::executor;
  auto both = asio::experimental::make_parallel_group(
      asio::co_spawn(executor, std::move(operation), asio::deferred),
      asio::co_spawn(executor, grid::Sleep(timeout), asio::deferred));
  auto ended = std::move(both).async_wait(asio::experimental::wait_for_one(), asio::use_awaitable);
  const auto results = co_await std::move(ended);
  const auto& [order, thrown, status, sleep_thrown, slept] = results;
  const bool expired = order[0] == 1 && !sleep_thrown && slept.ok();
  try {
    if (thrown) std::rethrow_exception(thrown);
  } catch (const boost::system::system_error& error) {
    // A cancelled coroutine throws this at its next co_await.
    if (!expired || error.code() != asio::error::operation_aborted) throw;
  }
  if (!expired || !(thrown || absl::IsCancelled(status))) co_return absl::OkStatus();
  absl::Status late = absl::DeadlineExceededError("the operation did not end before its timeout");
  // The payloads say whether a call may have run.
  status.ForEachPayload(
      [&](absl::string_view url, const absl::Cord& payload) { late.SetPayload(url, payload); });
  co_return late;
}

}  // namespace grid::internal
