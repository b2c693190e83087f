// IsolatedClient: how an actor in a process of its own reaches other actors, if it is not to use its
// member's credentials. Its process becomes a client Node at the first ActorContext::system:
//
//   absl::StatusOr<grid::IsolatedClient> ClientOf(const grid::IsolatedClientArguments&) {
//     return grid::IsolatedClient{
//         .node = grid::NodeOptions{.members = {"10.0.0.1:7420"}, .token_file = "/etc/shop/worker"}};
//   }
//   ...
//   if (auto code = grid::RunIsolatedActor(argc, argv, kinds, ClientOf)) return *code;
//
// That call blocks for at most 5 s, and throws std::runtime_error if the options are invalid. A node
// that has not connected by then keeps trying, and operations wait or fail by their CallPolicy. After
// OnStop the node stops, with a `drain_timeout` of at most 2 s.
#ifndef GRID_GRID_ACTOR_ISOLATED_CLIENT_H_
#define GRID_GRID_ACTOR_ISOLATED_CLIENT_H_

#include <functional>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "grid/actor/kind.h"
#include "grid/node_options.h"

namespace grid {

struct IsolatedClientArguments {
  StartArguments start;
  // A name for NodeOptions::local that no other living process has: the end of the actor's name,
  // "@", and the epoch of its registration.
  std::string local = {};
};

struct IsolatedClient {
  // The process sets `client`, and an empty `local` to IsolatedClientArguments::local. Without
  // options the actor has no system, and reaches no others.
  std::optional<NodeOptions> node = {};
};

// Called before the actor starts, on the thread that reads from the host, so it must not block. An
// error, or an exception (kInternal), fails the start of the actor.
using IsolatedClientFunction =
    std::function<absl::StatusOr<IsolatedClient>(const IsolatedClientArguments& arguments)>;

}  // namespace grid

#endif  // GRID_GRID_ACTOR_ISOLATED_CLIENT_H_
