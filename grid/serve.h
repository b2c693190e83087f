// Serve: what the `main` of a server does once its handlers are registered.
//
//   int main() {
//     grid::Manager manager({.local = "http://10.0.0.1:7420"});
//     absl::Status status = kHello.Register(manager, Greet);
//     if (status.ok()) status = grid::Serve(manager);     // until SIGTERM or SIGINT
//     if (!status.ok()) std::cerr << status << "\n";
//     return status.ok() ? 0 : 1;
//   }
#ifndef GRID_GRID_SERVE_H_
#define GRID_GRID_SERVE_H_

#include <chrono>
#include <string>

#include "absl/status/status.h"
#include "grid/manager.h"

namespace grid {

class Node;

struct ServeOptions {
  std::string address = {};                 // as for Manager::Listen
  std::chrono::milliseconds drain{30'000};  // for running handlers to finish
  // After the signal, /readyz fails while the server goes on serving for this long. A load balancer can
  // then remove the server before it drains.
  std::chrono::milliseconds drain_delay{0};
};

// Starts `manager`, listens (unless it is a client), waits for SIGTERM or SIGINT, drains and stops.
// Returns the error of Start or Listen, or OK once the manager has stopped. A further signal has
// its default effect and ends the process. Do not call Serve on an I/O thread, or in a program that
// handles these signals itself. Under systemd with Type=notify, it reports when the server listens and
// when it begins to stop.
//
// The manager may be running already. It then keeps its listeners, and gets one only if it has none, or
// none at the given `address`.
absl::Status Serve(Manager& manager, const ServeOptions& options = {});

// The same for a Node, whose options say where it listens and how long it drains. It does not wait
// for the other members: the node serves as soon as it listens. The program may start the node first,
// for example to subscribe.
absl::Status Serve(Node& node);

}  // namespace grid

#endif  // GRID_GRID_SERVE_H_
