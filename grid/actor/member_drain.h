// MemberDrain: takes this member out of service without stopping anything. Starts are refused,
// placement leaves the member out, and Recipients skip its actors. These are the first steps of
// stopping a member. Other members can request them, too:
//
//   auto own = co_await node.drain().Drain();
//   auto other = co_await DrainMember(node.manager().Connection("http://b:1"), timeout);
//
// A member keeps draining until its process is restarted. Any thread.
#ifndef GRID_GRID_ACTOR_MEMBER_DRAIN_H_
#define GRID_GRID_ACTOR_MEMBER_DRAIN_H_

#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <cstdint>
#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/actor_system.h"
#include "grid/connection.h"
#include "grid/membership/membership.h"
#include "handlers/completion.h"
#include "handlers/registrar.h"

namespace grid {

class KindHost;

namespace internal {
class NodeParts;
}

class MemberDrain {
 public:
  ~MemberDrain();
  MemberDrain(const MemberDrain&) = delete;
  MemberDrain& operator=(const MemberDrain&) = delete;

  // Completes with the number of actors that were marked, once other members can see that this one
  // is draining. Errors are those of Membership::Change. After an error this member still drains,
  // and the others are notified as soon as possible. Idempotent.
  template <typename Token = asio::use_awaitable_t<>>
  auto Drain(Token&& token = Token()) {
    return internal::Initiate<Token, absl::StatusOr<uint64_t>>(token, &MemberDrain::StartDrain,
                                                               this);
  }

 private:
  friend class internal::NodeParts;
  class Core;

  // All three must outlive the MemberDrain. Requests that arrive after its destruction fail with
  // kUnavailable, rejected.
  MemberDrain(KindHost& kinds, ActorSystem& actors, Membership& members);
  // Registers handler 235, which serves other members and refuses clients with kPermissionDenied.
  // Errors: those of Registrar::RegisterSingle.
  absl::Status Serve(Registrar& registrar);
  void StartDrain(Completion<absl::StatusOr<uint64_t>> completion);

  const std::shared_ptr<Core> core_;
};

namespace internal {
void StartDrainMember(const Connection& member, std::chrono::milliseconds timeout,
                      Completion<absl::StatusOr<uint64_t>> completion);
}

// Asks `member` to drain, and completes with the result of its Drain. Fails with kPermissionDenied,
// rejected, if this node is a client. If the member is unreachable, fails with the reason, after
// `timeout` at the latest. Each error carries its delivery class.
template <typename Token = asio::use_awaitable_t<>>
auto DrainMember(const Connection& member, std::chrono::milliseconds timeout,
                 Token&& token = Token()) {
  return internal::Initiate<Token, absl::StatusOr<uint64_t>>(token, &internal::StartDrainMember,
                                                             member, timeout);
}

}  // namespace grid

#endif  // GRID_GRID_ACTOR_MEMBER_DRAIN_H_
