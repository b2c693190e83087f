// StarterAccess: makes a KindStarter, and connects it to an actor system.
#ifndef GRID_GRID_ACTOR_INTERNAL_SUPERVISE_STARTER_ACCESS_H_
#define GRID_GRID_ACTOR_INTERNAL_SUPERVISE_STARTER_ACCESS_H_

#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "grid/actor/internal/send/callee_starter.h"
#include "grid/actor/internal/supervise/kind_host.h"
#include "grid/actor/internal/supervise/start_protocol.h"
#include "grid/actor/kind_starter.h"
#include "grid/manager.h"
#include "grid/membership/internal/published_view.h"
#include "handlers/completion.h"

namespace grid::internal {

// Asks a member to start or stop an actor, for KindStarter. Any thread.
class MemberCaller {
 public:
  virtual ~MemberCaller() = default;
  // Complete with the member's answer, or with why it was not reached, with its delivery class;
  // perhaps inside the call.
  virtual void Start(const std::string& member, const StartMessage& message,
                     std::chrono::milliseconds timeout,
                     Completion<absl::StatusOr<StartAnswer>> completion) = 0;
  virtual void Stop(const std::string& member, const StopMessage& message,
                    std::chrono::milliseconds timeout,
                    Completion<absl::StatusOr<StopAnswer>> completion) = 0;
};

struct KindStarterOptions {
  // Runs the starter, and its destructor. It must exist until the manager has stopped.
  boost::asio::io_context* io = nullptr;
  KindHost* host = nullptr;                // of this process, if it has one
  size_t max_under_way = 10'000;           // starts; beyond it kResourceExhausted, not sent
  std::shared_ptr<Clock> clock = nullptr;  // null: the real one
  uint64_t seed = 0;                       // for choices and pauses; 0: random
  // The directory's list of members, if the starter's Membership merges that into its views.
  const PublishedView* registered = nullptr;
};

struct StarterAccess {
  // All arguments must outlive the starter.
  static std::unique_ptr<KindStarter> Make(Directory& directory, Membership& members,
                                           Manager& manager, const KindStarterOptions& options);
  static std::unique_ptr<KindStarter> Make(Directory& directory, Membership& members,
                                           std::shared_ptr<MemberCaller> caller,
                                           const KindStarterOptions& options);

  // The result may outlive the starter, and then starts nothing.
  static CalleeStarter CalleeStarterOf(const KindStarter& starter);
  // Calls `observer` on the starter's thread with each new view of the members.
  static void ObserveMembers(const KindStarter& starter,
                             std::function<void(const MembershipView&)> observer);
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SUPERVISE_STARTER_ACCESS_H_
