// RunIsolatedActor. The process becomes a client at the first ActorContext::system, so an actor that
// never sends gets neither credentials nor connections.
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <future>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>

#include "grid/actor/internal/isolated/isolated_main.h"
#include "grid/actor/isolated_processes.h"
#include "grid/node.h"
#include "grid/node/node_parts.h"

namespace grid {

std::optional<int> RunIsolatedActor(int argc, char** argv, const KindTable& kinds,
                                    const IsolatedClientFunction& client) {
  // Never destroy it, because threads that the actor has left may use it during the exit.
  static auto& node = *new std::optional<Node>;
  const auto system = [](const NodeOptions& given, const std::string& local) -> ActorSystem& {
    const auto connect = [&] {
      NodeOptions options = given;
      options.client = true;
      if (options.local.empty()) options.local = local;
      // Stay within the default times for a start and a stop. A client that is late keeps trying.
      options.start_timeout = std::min(options.start_timeout, std::chrono::milliseconds(5'000));
      options.drain_timeout = std::min(options.drain_timeout, std::chrono::milliseconds(2'000));
      return node.emplace(std::move(options)).Start();
    };
    // Start on another thread, because an actor's thread may defer the work that it posts.
    static const absl::Status started = std::async(std::launch::async, connect).get();
    if (node->HasDirectory()) return node->actors();
    throw std::runtime_error("the actor's process can't become a client: " + started.ToString());
  };
  const auto stop = [] {
    const absl::Status stopped = node.has_value() ? node->Stop() : absl::OkStatus();
    if (!stopped.ok()) std::fprintf(stderr, "%s\n", stopped.ToString().c_str());
  };
  return internal::RunIsolatedWith(argc, argv, kinds, client,
                                   {internal::ClientOptionsFrom, system, stop});
}

}  // namespace grid
