// The process of an isolated actor. It gets its Node from the layer above.
#ifndef GRID_GRID_ACTOR_INTERNAL_ISOLATED_ISOLATED_MAIN_H_
#define GRID_GRID_ACTOR_INTERNAL_ISOLATED_ISOLATED_MAIN_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "grid/actor/actor_system.h"
#include "grid/actor/isolated_client.h"

namespace grid::internal {

// IsolatedClientArguments::local: the actor's name, cut to what a client may have, and the epoch.
std::string IsolatedClientName(const Name& actor, uint64_t epoch);

struct IsolatedNode {
  // The options of a client of the member with these IsolatedProcessesOptions::node_settings.
  std::function<NodeOptions(std::map<std::string, std::string> settings)> inherit;
  // For each ActorContext::system. The first call starts the node, and blocks.
  std::function<ActorSystem&(const NodeOptions& options, const std::string& local)> system;
  std::function<void()> stop;  // blocks
};

// Binds the process to its host: it ends with the calling thread's parent, leaves signals to the host, and
// passes neither these handlers nor the host's socket on to children. RunIsolatedActor calls it. Call it
// earlier too if the program's code runs before that, because such code may fork or take long.
void PrepareIsolatedProcess();

// RunIsolatedActor.
std::optional<int> RunIsolatedWith(int argc, char** argv, const KindTable& kinds,
                                   const IsolatedClientFunction& client, const IsolatedNode& node);

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_ISOLATED_ISOLATED_MAIN_H_
