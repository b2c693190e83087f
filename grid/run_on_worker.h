// RunOnWorker: runs a function that may block on one of a manager's workers, for a coroutine that
// must not block its own thread.
//
//   absl::StatusOr<Block> block = co_await grid::RunOnWorker(manager, [&] { return Read(path); });
//
// The function returns nothing, a value, an absl::Status or an absl::StatusOr. The result is an
// absl::Status for the first and the third, otherwise an absl::StatusOr. An exception becomes
// kInternal. The function is not called if the workers' queue is full (kResourceExhausted) or the
// manager is not running (kFailedPrecondition). It can't be cancelled, so it may refer to the
// coroutine's variables; Manager::Stop waits for it.
#ifndef GRID_GRID_RUN_ON_WORKER_H_
#define GRID_GRID_RUN_ON_WORKER_H_

#include <boost/asio/async_result.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <exception>
#include <optional>
#include <type_traits>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/manager.h"
#include "handlers/completion.h"
#include "handlers/internal/user_code.h"

namespace grid {
namespace internal {

template <typename Returned>
struct WorkerResult {
  using type = absl::StatusOr<Returned>;
};
template <typename Value>
struct WorkerResult<absl::StatusOr<Value>> : WorkerResult<Value> {};
template <>
struct WorkerResult<absl::Status> {
  using type = absl::Status;
};
template <>
struct WorkerResult<void> : WorkerResult<absl::Status> {};

// Calls `work` once: with OK on a worker, or with the reason why it gets none.
void StartOnWorker(ManagerCore& core, absl::AnyInvocable<void(const absl::Status&)> work);

template <typename Result, typename Function>
Result ResultOfWork(Function& function) try {
  if constexpr (std::is_void_v<std::invoke_result_t<Function&>>) {
    function();
    return absl::OkStatus();
  } else {
    return function();
  }
} catch (...) {
  return absl::InternalError(ExceptionText(std::current_exception()));
}

}  // namespace internal

template <typename Function, typename Token = asio::use_awaitable_t<>>
auto RunOnWorker(const Manager& manager, Function&& function, Token&& token = Token()) {
  using Work = std::decay_t<Function>;
  using Result = typename internal::WorkerResult<std::decay_t<std::invoke_result_t<Work&>>>::type;
  return asio::async_initiate<Token, void(Result)>(
      [](auto handler, const Manager* at, Work function_to_run) {
        internal::StartOnWorker(
            *internal::CoreAccess::Of(*at),
            [done = Completion<Result>(std::move(handler)),
             work = std::optional<Work>(std::move(function_to_run))](
                const absl::Status& admitted) mutable {
              Result result =
                  admitted.ok() ? internal::ResultOfWork<Result>(*work) : Result(admitted);
              work.reset();  // before the coroutine, whose variables it may refer to, goes on
              admitted.ok() ? done(std::move(result)) : done.Post(std::move(result));
            });
      },
      token, &manager, Work(std::forward<Function>(function)));
}

}  // namespace grid

#endif  // GRID_GRID_RUN_ON_WORKER_H_
