// Compiler warnings for a callback whose result the library would drop. A coroutine does nothing until
// it is awaited, so as a plain callback it would never run.
//
// Unlike [[nodiscard]] and [[deprecated]], these warnings appear under -isystem, and -Werror does not
// make them errors.
#ifndef GRID_HANDLERS_INTERNAL_DROPPED_RESULT_H_
#define GRID_HANDLERS_INTERNAL_DROPPED_RESULT_H_

#include <boost/asio/awaitable.hpp>
#include <type_traits>

#include "handlers/internal/status_in.h"

namespace grid::internal {

template <typename T>
inline constexpr bool kIsAwaitable = false;
template <typename T>
inline constexpr bool kIsAwaitable<boost::asio::awaitable<T>> = true;

template <typename Function, typename... Arguments>
concept CoroutineOf = kIsAwaitable<std::invoke_result_t<Function&, Arguments...>>;

#pragma GCC diagnostic push
#pragma GCC diagnostic warning "-Wattribute-warning"
// The empty asm keeps the optimizer from removing the call, and with it the warning.
template <typename Function>
[[gnu::noinline, gnu::warning("this callback is a coroutine, and would never run: make it a plain "
                              "function, which may call asio::co_spawn")]] void
CoroutineAsCallback() {
  asm volatile("");
}
template <typename Function>
[[gnu::noinline, gnu::warning("the status that this function returns is dropped: pass it to the "
                              "Reply")]] void
StatusBesideReply() {
  asm volatile("");
}

template <typename Function, typename... Arguments>
[[gnu::always_inline]] inline void WarnIfCoroutine() {
  if constexpr (CoroutineOf<Function, Arguments...>) CoroutineAsCallback<Function>();
}
template <typename Function, typename... Arguments>
[[gnu::always_inline]] inline void WarnIfReturnsStatus() {
  if constexpr (HasStatus<std::invoke_result_t<Function&, Arguments...>>)
    StatusBesideReply<Function>();
}
#pragma GCC diagnostic pop

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_DROPPED_RESULT_H_
