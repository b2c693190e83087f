// SharedListener: one port for several managers of a process, told apart by their routes.
//
//   grid::SharedListener listener({});
//   absl::Status added = listener.AddRoute(storage);     // ManagerOptions::route is /storage
//   added.Update(listener.AddRoute(locks));              // /locks
//   absl::StatusOr<uint16_t> port = listener.Start("10.0.0.1:9000");
//
// A manager that has a port of its own uses Manager::Listen instead.
//
// The listener has one thread, which accepts connections, negotiates TLS and reads request headers.
// A connection then moves to an I/O thread of the manager whose route it names. That manager checks
// the auth token and Connect, and counts the connection. The limits of both the listener and the
// manager apply, and the handshake timeout is not restarted.
//
// Thread safety: every function may be called from any thread. The managers may be destroyed before
// or after the listener.
#ifndef GRID_GRID_SHARED_LISTENER_H_
#define GRID_GRID_SHARED_LISTENER_H_

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/manager.h"
#include "grid/options.h"

namespace grid {

struct SharedListenerOptions {
  // If this has a certificate, the listener uses TLS and accepts managers with https names.
  // Otherwise it accepts managers with http names.
  TlsFiles tls = {};
  // Connections whose request has not been read; further ones are closed at once.
  int max_pre_handshake = 1'000;
  // The time limit for passing a new connection on to a manager.
  std::chrono::milliseconds handshake{10'000};
  std::shared_ptr<Clock> clock = nullptr;  // null: the real one
  std::shared_ptr<LogSink> log = nullptr;  // null: as ManagerOptions::log
};

class SharedListener {
 public:
  explicit SharedListener(SharedListenerOptions options);
  ~SharedListener();  // Stop()
  SharedListener(const SharedListener&) = delete;
  SharedListener& operator=(const SharedListener&) = delete;

  // Passes requests for the manager's route to `manager` from now on. They get the response 404
  // while the manager is not running, and 503 while max_pre_handshake connections are in its
  // handshake. May be called before or after Start. The manager keeps its connections even when the
  // listener stops. Errors:
  //   kInvalidArgument: the scheme of the manager's name (http or https) does not match the
  //     listener's use of TLS, the manager's route is not a path, or the listener is beyond
  //     loopback and callers need no credentials (ManagerOptions::insecure).
  //   kAlreadyExists: another manager has the route.
  absl::Status AddRoute(Manager& manager);
  // kNotFound when the route is not this manager's.
  absl::Status RemoveRoute(Manager& manager);

  // Listens on "10.0.0.1:9000", "[::1]:9000" or ":9000" and returns the port. Errors are those of
  // Manager::Start for the certificates and those of Manager::Listen for the address and for each
  // route. Fails with kFailedPrecondition if the listener was started or stopped before.
  absl::StatusOr<uint16_t> Start(const std::string& address);

  // Closes the port, and the connections that no manager has got yet; returns when that is done.
  // Idempotent. Must not be called from a LogSink.
  void Stop();

  // Counts the connections that were refused before they reached a manager, by reason:
  // "http-bad-path", "http-bad-request", "tls", "handshake-timeout", "pre-handshake-limit".
  // Connections that a manager refused are in that manager's statistics.
  std::map<std::string, uint64_t> Refused() const;

 private:
  class Core;
  const std::shared_ptr<Core> core_;
};

}  // namespace grid

#endif  // GRID_GRID_SHARED_LISTENER_H_
