// IsolatedSystem: the manager, directory and actor system by which an isolated actor calls others,
// made from an IsolatedClient.
//
// On the thread of `io`.
#ifndef GRID_GRID_ACTOR_INTERNAL_ISOLATED_ISOLATED_SYSTEM_H_
#define GRID_GRID_ACTOR_INTERNAL_ISOLATED_ISOLATED_SYSTEM_H_

#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "grid/actor/actor_system.h"
#include "grid/actor/isolated_client.h"

namespace grid::internal {

// IsolatedClientArguments::local: the actor's name, cut to what a client may have, and the epoch.
std::string IsolatedClientName(const Name& actor, uint64_t epoch);

// A Node in place of an IsolatedSystem, if the host is a Node. Both functions may block.
struct IsolatedNode {
  // For each ActorContext::system. The settings are IsolatedProcessesOptions::node_settings.
  std::function<ActorSystem&(const IsolatedSettings& settings, const std::string& local)> system;
  std::function<void()> stop;
};
// RunIsolatedActor, with `node` if there is no `client`.
std::optional<int> RunIsolatedWith(int argc, char** argv, const KindTable& kinds,
                                   const IsolatedClientFunction& client, const IsolatedNode& node);

class IsolatedSystem {
 public:
  // Null where `client` names no directory. Begins to connect. Errors say what could not be made.
  static absl::StatusOr<std::unique_ptr<IsolatedSystem>> Make(
      asio::io_context& io, const IsolatedClientFunction& client,
      const IsolatedClientArguments& arguments);

  ActorSystem& actors() { return *actors_; }
  // Ends verbs, then connections. `stopped` runs on `io`.
  void Stop(absl::AnyInvocable<void()> stopped);

 private:
  IsolatedSystem(asio::io_context& io, ManagerOptions options)
      : io_(io), manager_(std::move(options)) {}

  absl::Status Start(const IsolatedClient& client, const Name& actor,
                     const std::shared_ptr<LogSink>& log);

  asio::io_context& io_;
  Manager manager_;
  std::unique_ptr<Directory> directory_;
  std::unique_ptr<ActorSystem> actors_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_ISOLATED_ISOLATED_SYSTEM_H_
