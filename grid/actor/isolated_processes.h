// Isolated actors run in processes of their own. That is for Kinds that are placed isolated(...)
// and for starts that ask for it. For each such actor the host program runs itself once more,
// through a hook at the top of its main:
//
//   int main(int argc, char** argv) {
//     grid::KindTable kinds = MakeKinds();
//     if (auto code = grid::RunIsolatedActor(argc, argv, kinds)) return *code;
//     ...
//     grid::Node node({.local = ..., .isolated_actors = true});
//     for (const auto& [path, kind] : kinds.kinds()) node.Host(kind);
//
// The name, the mailbox and the lease stay in the host process. A proxy actor there forwards
// messages, as many at a time as the Kind's concurrency allows, and returns the responses. An
// exception restarts or stops the actor, as it does for any other actor.
//
// A process ends when its actor or the host ends. If it dies earlier, the messages in flight fail
// (kUnavailable, maybe executed), and the host treats that as an exception of the actor: the actor
// restarts in a new process or stops, as the Kind's ActorOptions::on_exception says. Other actors
// keep running. If a handler hangs, its sender waits until the deadline, and the process ends when
// the actor is stopped. The standard error of the process goes to the host's log.
//
// In the process, the actor's lease ends when the host's does, by the same clock. RunIsolatedActor
// says when the actor's context has a system. When the
// actor is stopped, its name is released once the process has ended. That happens after OnStop, or
// when the process is killed after 5 s plus its stop hook's timeout. StopMode::kKill and a lost lease
// kill the process at once, without OnStop, except as ActorOptions::fenced_stop_hook says. After an
// orderly stop, the process gets another 5 s for its exit handlers. It leaves SIGINT, SIGTERM and SIGHUP
// to its host. Its own children get the usual actions of these signals.
// They may outlive it. If a stop hook needs them, signal only the member, as with systemd's KillMode=mixed.
//
// A kill after the time for exit handlers fails the stop of an actor with a hook. Register an exit handler
// that only the member may run after RunIsolatedActor. A message that OnStop sends without waiting may be
// lost. Exceptions and crashes count separately towards max_restarts. A supervisor can ask for isolation
// too.
#ifndef GRID_GRID_ACTOR_ISOLATED_PROCESSES_H_
#define GRID_GRID_ACTOR_ISOLATED_PROCESSES_H_

#include <cstdint>
#include <optional>

#include "grid/actor/isolated_client.h"
#include "grid/actor/kind.h"
#include "grid/directory/name.h"

namespace grid {

// Totals, except the fields marked as gauges.
struct IsolatedProcessesStats {
  uint64_t running = 0;  // gauge
  uint64_t started = 0;  // processes whose actor has started
  uint64_t start_failures = 0;
  uint64_t start_timeouts = 0;  // of these, those that took too long
  uint64_t died = 0;            // processes that ended without being told to
  uint64_t killed = 0;          // processes that had not stopped in time
  uint64_t letters = 0;
  uint64_t process_limit = 0;  // starts refused because of max_processes
  uint64_t frame_limit = 0;    // messages refused because of max_frame_bytes
};

// Returns nullopt in the host program. In the process of an actor it runs the actor, and then
// returns the status with which main must exit. Call it before starting threads or opening
// files. `client` says how the actor reaches other actors (isolated_client.h). Without it, the actor
// gets its member's credentials at its first ActorContext::system, and becomes a client of the
// cluster. With it, even if it returns an empty client, the process gets no credentials.
// Access rules and trusted_callers apply to that client. It reads the member's credential files again, so
// they must not be pipes. Otherwise ActorContext::system throws.
std::optional<int> RunIsolatedActor(int argc, char** argv, const KindTable& kinds,
                                    const IsolatedClientFunction& client = nullptr);

// The name of the actor that this process runs; nothing in the host program itself. For a program
// whose kinds depend on its flags, which the process of an actor does not get:
//
//   if (const auto actor = grid::IsolatedActorName(argc, argv)) {
//     return *grid::RunIsolatedActor(argc, argv, KindsOf(actor->realm()));
//   }
std::optional<Name> IsolatedActorName(int argc, char** argv);

}  // namespace grid

#endif  // GRID_GRID_ACTOR_ISOLATED_PROCESSES_H_
