#include "grid/runtime/io/service_manager.h"

#include <signal.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/signal_set.hpp>
#include <cstddef>
#include <cstdlib>
#include <thread>

#include "absl/cleanup/cleanup.h"
#include "grid/base/uninherited_signals.h"
#include "handlers/internal/resources.h"

namespace grid::internal {
namespace {

// Returns 0 if the wait is cancelled.
int NextSignal(boost::asio::io_context& io, boost::asio::signal_set& signals) {
  int number = 0;
  signals.async_wait([&number](const boost::system::error_code& error, int received) {
    if (!error) number = received;
  });
  io.restart();
  io.run();
  return number;
}

}  // namespace

absl::Status RunUntilSignal(const ServiceSteps& steps) {
  boost::asio::io_context io(1);
  boost::asio::signal_set signals(io);
  const UninheritedSignals uninherited({SIGTERM, SIGINT, SIGHUP}, [&] {
    signals.add(SIGTERM);
    signals.add(SIGINT);
    if (steps.reload != nullptr) signals.add(SIGHUP);
  });
  if (absl::Status status = steps.start(); !status.ok()) return status;
  NotifySystemd("READY=1");
  while (NextSignal(io, signals) == SIGHUP) {
    NotifySystemd("RELOADING=1");
    steps.reload();
    NotifySystemd("READY=1");
  }
  NotifySystemd("STOPPING=1");

  // `stop` blocks this thread, so another one waits for the second signal.
  bool stopped = false;  // of that thread
  const auto await_signal = [&] {
    int number = SIGHUP;
    while (number == SIGHUP && !stopped) number = NextSignal(io, signals);
    if (stopped) return;
    if (steps.interrupted_status.has_value()) _exit(*steps.interrupted_status);
    signals.clear();
    raise(number);
    // The kernel drops a signal without a handler if this is process 1, as in a container.
    _exit(128 + number);
  };
  std::thread waiter;
  if (!CreateThreads([&] { waiter = NamedThread("grid-signals", await_signal); }).ok()) {
    signals.remove(SIGTERM);
    signals.remove(SIGINT);
    return steps.stop();
  }
  const absl::Cleanup join = [&] {
    boost::asio::post(io, [&] {
      stopped = true;
      signals.cancel();
    });
    waiter.join();
  };
  return steps.stop();
}

void NotifySystemd(std::string_view state) {
  const char* const variable = std::getenv("NOTIFY_SOCKET");
  const std::string_view path = variable != nullptr ? variable : "";
  sockaddr_un address = {};
  if (path.empty() || path.size() >= sizeof(address.sun_path)) return;
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, path.size());
  if (path.front() == '@') address.sun_path[0] = '\0';  // an abstract name
  const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return;
  const timeval limit = {.tv_sec = 5, .tv_usec = 0};
  setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit));
  sendto(fd, state.data(), state.size(), MSG_NOSIGNAL, reinterpret_cast<sockaddr*>(&address),
         static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size()));
  close(fd);
}

}  // namespace grid::internal
