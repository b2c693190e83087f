// KindHost: starts and stops the actors of the Kinds that this process hosts, for itself and for
// other processes.
//
// A start finds the Kind by the name, asks its admission filter, and starts the actor in the
// ActorSystem. Any thread; the ActorSystem must outlive the KindHost. Requests that arrive after
// its destruction fail with kUnavailable, rejected.
#ifndef GRID_GRID_ACTOR_INTERNAL_SUPERVISE_KIND_HOST_H_
#define GRID_GRID_ACTOR_INTERNAL_SUPERVISE_KIND_HOST_H_

#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/actor_stats.h"
#include "grid/actor/internal/host/actor_host.h"
#include "grid/actor/internal/supervise/start_protocol.h"
#include "grid/actor/kind.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "handlers/completion.h"
#include "handlers/registrar.h"

namespace grid {

struct KindHostOptions {
  // Runs timers. It must exist until the KindHost is gone and the manager has stopped. Required.
  boost::asio::io_context* io = nullptr;
  size_t max_under_way = 10'000;  // starts and stops; beyond it kResourceExhausted, rejected

  // Makes the factories of actors in processes of their own (IsolatedProcesses). Null: starts of
  // such actors are refused, kUnimplemented.
  std::function<ActorFactory(const StartArguments& arguments)> isolate = nullptr;

  std::shared_ptr<Clock> clock = nullptr;  // null: the real one
  std::shared_ptr<LogSink> log = nullptr;  // null: DefaultLog
};

class KindHost {
 public:
  KindHost(KindTable kinds, internal::ActorHost& actors, KindHostOptions options);
  ~KindHost();
  KindHost(const KindHost&) = delete;
  KindHost& operator=(const KindHost&) = delete;

  // The present kinds. Add makes a new table, and a replaced Kind goes with its last user.
  std::shared_ptr<const KindTable> kinds() const;
  // As KindTable::Find, among the present kinds.
  std::shared_ptr<const Kind> Find(const Name& name) const;
  // Hosts these kinds too, all or none. Errors: those of KindTable::Add, and
  // kFailedPrecondition if a new version changes how its actors are supervised.
  absl::Status Add(const KindTable& kinds);
  KindHostStats Stats() const;

  // Registers handlers 232 and 233. Errors: those of Registrar::RegisterSingle.
  absl::Status Serve(Registrar& registrar);
  // From now on every start is refused with `why`, usually kUnavailable, as rejected. This is the
  // first step of stopping. Stops are still served.
  void Refuse(absl::Status why);

  // What the handlers do, for callers in this process. The Kind's filter runs on this thread, its
  // factory on those of the ActorSystem.
  void Start(StartArguments arguments, Completion<internal::StartAnswer> completion);
  // The response to a supervisor that must wait before this start; nothing if it need not.
  std::optional<internal::StartAnswer> Postpone(const Name& name) const;
  void Stop(const internal::StopMessage& message, Completion<internal::StopAnswer> completion);

 private:
  class Core;
  const std::shared_ptr<Core> core_;
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_INTERNAL_SUPERVISE_KIND_HOST_H_
