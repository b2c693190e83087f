// MemberCaller: asks a member to start or stop an actor, for KindStarter. Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_SUPERVISE_MEMBER_CALLER_H_
#define GRID_GRID_ACTOR_INTERNAL_SUPERVISE_MEMBER_CALLER_H_

#include <chrono>
#include <string>

#include "absl/status/statusor.h"
#include "grid/actor/internal/supervise/start_protocol.h"
#include "handlers/completion.h"

namespace grid::internal {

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

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SUPERVISE_MEMBER_CALLER_H_
