// Starts the library's own coroutines, and lets them wait.
#ifndef GRID_GRID_LOOP_SPAWN_H_
#define GRID_GRID_LOOP_SPAWN_H_

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <string_view>
#include <utility>

#include "absl/functional/any_invocable.h"

namespace grid::internal {

namespace asio = boost::asio;

// Runs `coroutine()` detached on `io`; it begins inside this call if the caller runs there. `failed` gets
// what() of an exception that leaves the coroutine, on that thread. Both are kept until the
// coroutine has ended, so what they hold outlives its frame.
void Spawn(boost::asio::io_context& io,
           absl::AnyInvocable<boost::asio::awaitable<void>()> coroutine,
           absl::AnyInvocable<void(std::string_view what)> failed);

// Awaits an operation whose error is a value, no exception: `const auto [ec, size] = co_await ...`.
inline constexpr auto kTuple = boost::asio::as_tuple(boost::asio::use_awaitable);

// AwaitCallback: lets a coroutine wait for a function that calls back once.
//
//   Result result = co_await AwaitCallback<Result>(io, [&](absl::AnyInvocable<void(Result)> done) {
//     Begin(std::move(done));
//   });
//
// The callback must come on the strand of `io`, which has work until then; never inside `begin`.
template <typename Result, typename Begin>
boost::asio::awaitable<Result> AwaitCallback(boost::asio::io_context& io, Begin begin) {
  using Token = const boost::asio::use_awaitable_t<>;
  co_return co_await boost::asio::async_initiate<Token, void(Result)>(
      [&io, &begin](auto handler) {
        begin(absl::AnyInvocable<void(Result)>(
            [handler = std::move(handler), work = boost::asio::make_work_guard(io)](
                Result result) mutable { std::move(handler)(std::move(result)); }));
      },
      boost::asio::use_awaitable);
}

}  // namespace grid::internal

#endif  // GRID_GRID_LOOP_SPAWN_H_
