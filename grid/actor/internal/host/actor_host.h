// ActorHost: starts and stops the actors of one process. The ActorSystem is one; tests have theirs.
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_ACTOR_HOST_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_ACTOR_HOST_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/actor.h"
#include "grid/actor/actor_options.h"
#include "grid/actor/target.h"
#include "grid/base/clock.h"
#include "grid/directory/name.h"
#include "handlers/completion.h"

namespace grid::internal {

// An attribute of the actors of a kind with Kind::revive. It changes from kMarkStarting to kMarkStarted
// when OnStart has succeeded, so that other hosts can tell a failed start from a deliberate stop.
inline constexpr char kReviveMark[] = "grid-revive";
inline constexpr char kMarkStarting[] = "starting", kMarkStarted[] = "started";
// A payload of the status of an actor's end. It carries Ending::kRestartsFailed, also out of a process.
inline constexpr char kFailedRestartsUrl[] = "grid/actor/failed-restarts";
inline bool IsMarkedStarting(const Attributes& attributes) {
  const auto mark = attributes.find(kReviveMark);
  return mark != attributes.end() && mark->second == kMarkStarting;
}

struct LocalActor {
  Target target;
  std::optional<TimePoint> idle_since;                  // nothing: it is busy, or stopping
  std::optional<uint64_t> kind_version = std::nullopt;  // as in ActorOptions
  bool stopping = false;
  bool supervised = false;  // as in ActorOptions
};

// How an actor has stopped. All callers that wait for the stop get the same.
struct StopOutcome {
  absl::Status status;
  bool killed = false;
};

class ActorHost {
 public:
  virtual ~ActorHost() = default;

  // Our own member.
  virtual const std::string& self() const = 0;

  // Registers the name and starts the actor; completes with the epoch once it runs, with
  // kAlreadyExists (HolderOf) when the name is held, and otherwise with why it does not run.
  virtual void StartActor(const Name& name, ActorFactory factory, ActorOptions options,
                          Completion<absl::StatusOr<uint64_t>> completion) = 0;

  // Marks the registration kDraining, so that resolvers skip it. No effect when it is not here.
  // Does not wait for the directory.
  virtual void MarkDraining(const Name& name, uint64_t epoch) = 0;

  // False if the actor is here, and `caller` is not among its ActorOptions::trusted_callers.
  virtual bool Trusts(const Name&, uint64_t /*epoch*/, const Caller&) const { return true; }

  // False if this member stops, and takes no more work from that node.
  virtual bool Admits(const Caller&) const { return true; }

  // How long a supervisor must still wait before it starts this actor here (RestartPauses).
  virtual Duration RestartPause(const Name&) const { return Duration(0); }

  // The actors of this process below `path`.
  virtual std::vector<LocalActor> ActorsUnder(const Path& /*path*/) const { return {}; }
  // Grows after each start and each end of an actor.
  virtual uint64_t changes() const { return 0; }
  // Whether the caller is on one of the threads that run actors.
  virtual bool RunsHere() const { return false; }

  // Completes with OK once the actor has stopped and its name is given back. May be called several
  // times for one actor, and a later mode may be harder than the earlier one. `epoch`: of the
  // registration; 0: whichever there is. kNotFound when it is not here. kDataLoss when it has stopped
  // without finishing its stop hook. A caller whose `mode` is kKill gets neither that nor `killed`.
  virtual void StopActor(const Name& name, uint64_t epoch, StopMode mode,
                         Completion<StopOutcome> completion) = 0;
  // The same for a stop that the library begins (ResidentBox::Retire), whatever becomes of the hook.
  virtual void RetireActor(const Name& name, uint64_t epoch, Completion<absl::Status> completion) {
    StopActor(name, epoch, StopMode::kAfterQueue,
              Completion<StopOutcome>([done = std::move(completion)](StopOutcome outcome) mutable {
                done(std::move(outcome.status));
              }));
  }
  // As RetireActor. If the actor has ended as a subscriber with an exclusive name, this completes with the
  // attributes of its start.
  virtual void ReplaceActor(const Name& name, uint64_t epoch,
                            Completion<std::optional<Attributes>> completion) {
    RetireActor(name, epoch,
                Completion<absl::Status>([done = std::move(completion)](
                                             const absl::Status&) mutable { done(std::nullopt); }));
  }
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_ACTOR_HOST_H_
