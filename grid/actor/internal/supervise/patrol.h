// Patrol: a supervisor that keeps the desired number of actors of a kind running. It starts missing
// actors and drains surplus ones.
//
// Every member may have a Patrol for the same kind, and so may every client whose Directory can
// register names. Only the Patrol that holds the lock sys/patrol/<realm>.<kind> is active:
//
//   waiting --acquires the free lock--> active --lease lost, or stopped--> waiting
//
// The active Patrol checks a name when its entry changes, and the count at least once per period.
// A lost actor is therefore started again within lease + period, even if the active Patrol was lost
// with it. Failed starts and stops are retried indefinitely, with a backoff. A singleton is a count
// of 1: <path>/0 is an exclusive name, and the lease token of its holder expires before that of the
// next holder becomes valid.
//
// A start request from the previous Patrol may arrive late. It then either finds the name held or
// starts the missing actor. Two Patrols are never active at once, as long as the drift between
// their clocks stays within the margin of the lease.
//
// Any thread, but the destructor must run on a thread that runs `io`, or while none does. The
// Directory, the Membership and the KindStarter must outlive the Patrol.
#ifndef GRID_GRID_ACTOR_INTERNAL_SUPERVISE_PATROL_H_
#define GRID_GRID_ACTOR_INTERNAL_SUPERVISE_PATROL_H_

#include <boost/asio/io_context.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/kind.h"
#include "grid/actor/kind_starter.h"
#include "grid/actor/patrol.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/directory/call_policy.h"
#include "grid/directory/directory.h"
#include "grid/membership/membership.h"
#include "handlers/completion.h"

namespace grid {

namespace asio = boost::asio;

namespace internal {
class PatrolCore;
}

struct PatrolOptions {
  // Runs the Patrol, and must also be the KindStarter's io_context. If several threads run it, the
  // Patrol uses one at a time. Required.
  boost::asio::io_context* io = nullptr;
  Path path;                             // of the kind
  Activation::CountFunction count = {};  // required unless `each_member` is set
  bool each_member = false;              // Activation::EachMember
  // As StartRequest's.
  std::optional<Placement> placement = {};
  StartParameters parameters = {};

  std::chrono::milliseconds period{1'000};  // positive

  std::shared_ptr<Clock> clock = nullptr;  // null: the real one
  std::shared_ptr<LogSink> log = nullptr;  // null: DefaultLog
  uint64_t seed = 0;                       // for pauses; 0: random

  // The names of the members that are expected, such as the seeds; may be null. The first placement
  // of a count above 1 waits up to 3 s while one of them is not in the view, or any member is
  // joining. Runs on the Patrol's thread, and must not throw.
  std::function<std::vector<std::string>()> known_members = {};
};

class Patrol {
 public:
  // kInvalidArgument: the parameters or the placement are invalid, or the path is too long.
  static absl::StatusOr<std::unique_ptr<Patrol>> Make(Directory& directory, Membership& members,
                                                      KindStarter& starter, PatrolOptions options);
  ~Patrol();
  Patrol(const Patrol&) = delete;
  Patrol& operator=(const Patrol&) = delete;

  // Replaces the count, or `each_member`, with immediate effect. Must not be null.
  void SetCount(Activation::CountFunction count);
  // Whether this Patrol is active right now. This checks its lease against the clock.
  bool acting() const;
  PatrolStats Stats() const;

  // Lets another Patrol take over, and completes with OK once the lock is released. Actors keep
  // running. Starts and stops in flight continue too, but their results are ignored.
  template <typename Token = asio::use_awaitable_t<>>
  auto Stop(Token&& token = Token()) {
    return internal::Initiate<Token, absl::Status>(token, &Patrol::StartStop, this);
  }

 private:
  explicit Patrol(std::shared_ptr<internal::PatrolCore> core);
  void StartStop(Completion<absl::Status> completion);

  std::shared_ptr<internal::PatrolCore> core_;  // until the end
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_INTERNAL_SUPERVISE_PATROL_H_
