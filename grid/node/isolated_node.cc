// RunIsolatedActor. Without an IsolatedClient, the process becomes a client of its host's cluster at the
// first ActorContext::system, so an actor that never sends gets neither credentials nor connections.
#include <chrono>
#include <cstdio>
#include <future>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>

#include "grid/actor/internal/isolated/isolated_system.h"
#include "grid/actor/isolated_processes.h"
#include "grid/node.h"
#include "grid/node/node_parts.h"

namespace grid {

std::optional<int> RunIsolatedActor(int argc, char** argv, const KindTable& kinds,
                                    const IsolatedClientFunction& client) {
  std::optional<Node> node;
  const auto system = [&node](const IsolatedSettings& settings,
                              const std::string& local) -> ActorSystem& {
    const auto connect = [&] {
      NodeOptions options = internal::ClientOptionsFrom(settings, local);
      options.manager.insecure = true;  // its member may have a CA and yet dial http names
      // Stay within IsolatedProcessesOptions::start and stop. A client that is late keeps trying.
      options.start_timeout = std::chrono::seconds(5);
      options.drain_timeout = std::chrono::seconds(2);
      return node.emplace(std::move(options)).Start();
    };
    // Start on another thread, because an actor's thread may defer the work that it posts.
    static const absl::Status started = std::async(std::launch::async, connect).get();
    if (node->HasDirectory()) return node->actors();
    throw std::runtime_error("the actor's process can't become a client: " + started.ToString());
  };
  const auto stop = [&node] {
    const absl::Status stopped = node.has_value() ? node->Stop() : absl::OkStatus();
    if (!stopped.ok()) std::fprintf(stderr, "%s\n", stopped.ToString().c_str());
  };
  return internal::RunIsolatedWith(argc, argv, kinds, client, {system, stop});
}

}  // namespace grid
