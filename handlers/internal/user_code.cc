#include "handlers/internal/user_code.h"

#include <boost/asio/post.hpp>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "handlers/internal/standard_error.h"

namespace grid::internal {
namespace {

// Null on threads that the library does not own.
thread_local const absl::FunctionRef<void(std::string_view)>* exception_log = nullptr;

void LogToStandardError(std::string_view line) {
  WriteToStandardError("grid: " + std::string(line) + "\n");
}

}  // namespace

std::string ExceptionText(const std::exception_ptr& thrown) {
  try {
    std::rethrow_exception(thrown);
  } catch (const std::exception& error) {
    return error.what();
  } catch (...) {
    return "an exception that is not a std::exception";
  }
}

absl::Status ExceptionError() {
  return absl::InternalError(ExceptionText(std::current_exception()) + " (an uncaught exception)");
}

void PassOnException(boost::asio::io_context* io) {
  const std::exception_ptr thrown = std::current_exception();
  if (io != nullptr) {
    boost::asio::post(*io, [thrown] { std::rethrow_exception(thrown); });
    return;
  }
  const std::string line =
      absl::StrCat("a completion or callback threw an exception, which is ignored: ",
                   absl::Utf8SafeCHexEscape(ExceptionText(thrown)));
  exception_log != nullptr ? (*exception_log)(line) : LogToStandardError(line);
}

void KeepRunning(absl::FunctionRef<void()> run, absl::FunctionRef<void(std::string_view)> log) {
  const auto* const outer = std::exchange(exception_log, &log);
  for (bool returned = false; !returned;) {
    RunCallback(nullptr, [&] {
      run();
      returned = true;
    });
  }
  exception_log = outer;
}

void KeepRunning(absl::FunctionRef<void()> run) { KeepRunning(run, LogToStandardError); }

}  // namespace grid::internal
