#include "handlers/internal/build_flags.h"

#include <atomic>
#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <cstdio>
#include <cstring>
#include <mutex>
#include <string>
#include <typeinfo>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "handlers/internal/user_code.h"

#ifdef GRID_INTERNAL_LAYOUT
extern "C" void GRID_INTERNAL_LAYOUT() {}
#endif

namespace grid::internal {
namespace {

// Both are used before the constructors of globals run. The text is null while all flags agree.
constinit std::mutex flag_differences_mutex;
constinit std::atomic<std::string*> flag_differences = nullptr;

void NoteFlagsOnlyIn(const char* owner, const char* flags, const char* others) {
  for (const absl::string_view flag : absl::StrSplit(flags, '\n')) {
    if (absl::StrContains(others, flag)) continue;
    const std::string difference = absl::StrCat("only ", owner, " was compiled with ", flag, "; ");
    const std::lock_guard lock(flag_differences_mutex);
    if (flag_differences == nullptr) flag_differences = new std::string();
    if (flag_differences.load()->contains(difference)) continue;
    *flag_differences += difference;
    std::fprintf(stderr,
                 "grid: warning: %sthis can cause hangs and crashes, so compile the program and "
                 "grid with the same flags\n",
                 difference.c_str());
  }
}

// With mixed copies of Asio, an io_context gets a second scheduler or reactor. Its operations then
// complete on another thread, or never.
bool LinkedAsioWorks() {
  boost::asio::io_context io;
#ifndef BOOST_ASIO_NO_TYPEID
  // A copy without typeid returns an address that is no type_info, and a socket would read it.
  // Volatile, so that the compiler calls the linked copy.
  const boost::asio::any_io_executor executor = io.get_executor();
  const auto* const volatile linked = &executor;
  if (&linked->target_type() != &typeid(boost::asio::io_context::executor_type)) return false;
#endif
  const auto ignore = [](const boost::system::error_code&) {};
  boost::asio::steady_timer timer(io, std::chrono::seconds(0));
  timer.async_wait(ignore);
  // The wait ends at once on a socket that is not connected, or not even open.
  boost::asio::ip::tcp::socket socket(io);
  boost::system::error_code ignored;
  socket.open(boost::asio::ip::tcp::v4(), ignored);
  socket.async_wait(boost::asio::ip::tcp::socket::wait_write, ignore);
  const size_t completed = io.run_for(std::chrono::seconds(1));
  // The process may have been suspended for that second.
  return completed + io.poll() >= 2;
}

}  // namespace

void CompareBuildFlags(const char* flags) {
  if (std::strcmp(flags, kBuildFlags) == 0) return;
  NoteFlagsOnlyIn("the program or a plugin", flags, kBuildFlags);
  NoteFlagsOnlyIn("the library", kBuildFlags, flags);
}

absl::Status CheckBuildFlags() {
  if (flag_differences == nullptr) return absl::OkStatus();
  return RunHandler([] {
    if (LinkedAsioWorks()) return absl::OkStatus();
    const std::lock_guard lock(flag_differences_mutex);
    return absl::FailedPreconditionError(
        absl::StrCat("Asio's sockets and timers do not work: ", *flag_differences.load(),
                     "compile the program and grid with the same flags"));
  });
}

}  // namespace grid::internal
