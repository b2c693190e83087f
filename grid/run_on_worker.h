// RunOnWorker: runs a function that may block on one of a manager's workers, for a coroutine that
// must not block its own thread.
//
//   const auto read = [&] { return Read(path); };
//   absl::StatusOr<Block> block = co_await grid::RunOnWorker(manager, context, read);
//
// With a handler's context, the function shares the threads like a call to that handler and subroute, so
// a hung disk leaves threads for the others. It is not counted as a call, and the call's limits, line,
// deadline, cancellation and removal do not apply to it. All functions without a context share the
// threads of one handler. While a stream handler's functions hang, further ones wait for a thread, and
// too many belong to streams that have ended, it rejects new streams on that subroute
// (grid/docs/overload.md).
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
#include "handlers/context.h"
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

// Calls `work` once: with OK on a worker, or with the reason why it gets none. `call` may be null.
void StartOnWorker(ManagerCore& core, absl::AnyInvocable<void(const absl::Status&)> work,
                   const RequestContext* call = nullptr);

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

template <typename Function, typename Token>
auto InitiateOnWorker(const Manager& manager, const RequestContext* call, Function&& function,
                      Token&& token) {
  using Work = std::decay_t<Function>;
  using Result = typename WorkerResult<std::decay_t<std::invoke_result_t<Work&>>>::type;
  WarnIfCoroutine<Work>();
  return InitiateChecked<Token, Result>(
      [](auto handler, const Manager* at, const RequestContext* of_call, Work function_to_run) {
        StartOnWorker(
            *CoreAccess::Of(*at),
            [done = Completion<Result>(std::move(handler)),
             work = std::optional<Work>(std::move(function_to_run))](
                const absl::Status& admitted) mutable {
              Result result = admitted.ok() ? ResultOfWork<Result>(*work) : Result(admitted);
              work.reset();  // before the coroutine, whose variables it may refer to, goes on
              admitted.ok() ? done(std::move(result)) : done.Post(std::move(result));
            },
            of_call);
      },
      token, &manager, call, Work(std::forward<Function>(function)));
}

}  // namespace internal

// `context` must be valid until the operation is started, as by co_await.
template <typename Function, typename Token = asio::use_awaitable_t<>>
auto RunOnWorker(const Manager& manager, const RequestContext& context, Function&& function,
                 Token&& token = Token()) {
  return internal::InitiateOnWorker(manager, &context, std::forward<Function>(function),
                                    std::forward<Token>(token));
}

template <typename Function, typename Token = asio::use_awaitable_t<>>
requires(!std::is_same_v<std::decay_t<Function>, RequestContext>) auto RunOnWorker(
    const Manager& manager, Function&& function, Token&& token = Token()) {
  return internal::InitiateOnWorker(manager, nullptr, std::forward<Function>(function),
                                    std::forward<Token>(token));
}

}  // namespace grid

#endif  // GRID_GRID_RUN_ON_WORKER_H_
