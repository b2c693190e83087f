// AnyPeerRoute: the route of one request to any peer of a group.
//
// It runs the client interceptors for all peers when it is made. Later attempts start on other
// threads, where interceptors must not run.
#ifndef GRID_GRID_RUNTIME_GROUP_ANY_PEER_ROUTE_H_
#define GRID_GRID_RUNTIME_GROUP_ANY_PEER_ROUTE_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "grid/runtime/group/group_call.h"
#include "grid/runtime/group/peer_set.h"
#include "grid/runtime/manager/routed_request.h"
#include "handlers/call_meta.h"
#include "handlers/internal/interceptor_chain.h"

namespace grid::internal {

class AnyPeerRoute final : public RequestRoute {
 public:
  struct Policy {
    Routing routing;
    bool hedges;
    double percentile;  // this and the delay are those of Hedge
    Duration delay;
    bool skips_errors;
  };

  // `path` is the subroute, or null. `call` refers to it.
  AnyPeerRoute(std::shared_ptr<PeerSet> set, std::shared_ptr<const std::string> path,
               std::shared_ptr<const GroupView> view, Policy policy, const GroupCall& call,
               const CallMeta& meta);

  std::shared_ptr<Peer> First() override;
  std::shared_ptr<Peer> Next() override;
  void Send(Peer& peer, PayloadRef payload, const RequestOptions& options,
            ReplyHandler completion) override;
  absl::Status Ended(const Peer& peer, const absl::Status& outcome, bool overtaken) override;
  bool MovesOn(Delivery delivery) const override;
  bool is_group() const override { return true; }
  std::optional<Duration> DelayOfHedge() override;
  bool TakeHedge() override;
  std::optional<Duration> DelayAfterRefusal() const override;
  absl::AnyInvocable<void()> TakeReports() override;

 private:
  // What the interceptors have decided for one peer.
  struct Verdict {
    absl::Status refusal;
    std::optional<KeptCallMeta> meta;  // if they have changed it
    OutcomeReport report;
    std::optional<absl::Status> outcome;  // of the last attempt
  };

  void Intercept(const InterceptorChain& interceptors, const CallMeta& meta);
  TimePoint Now() const;

  const std::shared_ptr<PeerSet> set_;
  const std::shared_ptr<const std::string> path_;
  const std::shared_ptr<const GroupView> view_;  // null: all peers
  const Policy policy_;
  const GroupCall call_;
  bool intercepted_ = false;
  absl::flat_hash_map<std::string, Verdict> verdicts_;  // by host

  // Of this round.
  TimePoint begun_, last_sent_;
  Duration timeout_{0};
  std::vector<ChosenPeer> chosen_;
  std::vector<std::shared_ptr<GroupEndpoint>> tried_;  // the endpoints of chosen_
  bool early_ = false;
  HedgeGrant hedge_ = HedgeGrant::kNone;
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_GROUP_ANY_PEER_ROUTE_H_
