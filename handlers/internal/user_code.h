// The rule for exceptions from the program's code. No exception unwinds through the library: it is
// caught where the library calls that code, so the library's state stays consistent.
//
//   - A handler's exception is the error of its call (RunHandler). So is a codec's
//     (serialization/codec.h).
//   - A completion's exception is thrown again from io_context::run, in an event of its own, as
//     with any Asio operation (RunCallback with an io_context).
//   - Any other exception is logged, and so is one that leaves run() on a thread that the library
//     owns (KeepRunning). The thread continues.
#ifndef GRID_HANDLERS_INTERNAL_USER_CODE_H_
#define GRID_HANDLERS_INTERNAL_USER_CODE_H_

#include <boost/asio/io_context.hpp>
#include <exception>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"

namespace grid::internal {

// Its what(), or a description if it is no std::exception.
std::string ExceptionText(const std::exception_ptr& thrown);

// For a catch block: the current exception as the error of a call.
[[gnu::cold]] absl::Status ExceptionError();

// For a catch block. Throws the current exception again from `io`, later. If `io` is null, writes
// it to the log of this thread's KeepRunning, or else to standard error.
[[gnu::cold]] void PassOnException(boost::asio::io_context* io);

// Runs a completion or another callback. `io`: as for PassOnException.
template <typename Callback>
void RunCallback(boost::asio::io_context* io, Callback&& callback) {
  try {
    std::forward<Callback>(callback)();
  } catch (...) {
    PassOnException(io);
  }
}

// Runs a handler, which returns a status or a StatusOr. An exception becomes kInternal.
template <typename Handler>
auto RunHandler(Handler&& handler) -> decltype(handler()) {
  try {
    return handler();
  } catch (...) {
    return ExceptionError();
  }
}

// The body of a thread that the library owns: calls `run` again after each exception, until it
// returns. `log` gets one line for each exception.
void KeepRunning(absl::FunctionRef<void()> run, absl::FunctionRef<void(std::string_view)> log);
// The same, with standard error as the log.
void KeepRunning(absl::FunctionRef<void()> run);

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_USER_CODE_H_
