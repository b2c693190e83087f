#include "grid/runtime/group/any_peer_route.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/delivery.h"

namespace grid::internal {

AnyPeerRoute::AnyPeerRoute(std::shared_ptr<PeerSet> set, std::shared_ptr<const std::string> path,
                           std::shared_ptr<const GroupView> view, Policy policy,
                           const GroupCall& call, const CallMeta& meta)
    : RequestRoute(call.handler(), call.subroute()),
      set_(std::move(set)),
      path_(std::move(path)),
      view_(std::move(view)),
      policy_(std::move(policy)),
      call_(call) {
  const InterceptorChain& interceptors = set_->core()->context().client_interceptors;
  if (!interceptors.empty()) Intercept(interceptors, meta);
}

absl::AnyInvocable<void()> AnyPeerRoute::TakeReports() {
  if (!intercepted_) return nullptr;
  return [verdicts = std::exchange(verdicts_, {})] {
    for (const auto& [host, verdict] : verdicts) {
      if (!verdict.report) continue;
      verdict.report.Send(verdict.outcome.has_value()
                              ? *verdict.outcome
                              : NotSent(absl::CancelledError("the call did not need this peer")));
    }
  };
}

void AnyPeerRoute::Intercept(const InterceptorChain& interceptors, const CallMeta& meta) {
  intercepted_ = true;
  const CallRoute route = RouteOf(CallRoute::Kind::kRequest, handler, call_.path());
  for (const ChosenPeer& to : set_->All(path_.get(), view_.get())) {
    const std::shared_ptr<const Caller> remote = to.peer->Remote();
    InterceptedCall call(*remote, route, meta);
    absl::StatusOr<OutcomeReport> report = interceptors.Run(call);
    Verdict& verdict = verdicts_[to.member().host];
    verdict.refusal = report.status();
    if (!report.ok()) continue;
    verdict.report = *std::move(report);
    if (call.metadata().bytes().data() != meta.metadata.bytes().data()) {
      verdict.meta.emplace(call.meta(), set_->core()->context().pool.get());
    }
  }
}

TimePoint AnyPeerRoute::Now() const { return set_->core()->context().clock->Now(); }

std::shared_ptr<Peer> AnyPeerRoute::First() {
  chosen_.clear();
  tried_.clear();
  hedge_ = HedgeGrant::kNone;
  begun_ = Now();
  return Next();
}

std::shared_ptr<Peer> AnyPeerRoute::Next() {
  ChosenPeer chosen = set_->Pick(path_.get(), policy_.routing, tried_, view_.get());
  if (!chosen) return nullptr;
  tried_.push_back(chosen.endpoint);
  return chosen_.emplace_back(std::move(chosen)).peer;
}

void AnyPeerRoute::Send(Peer& peer, PayloadRef payload, const RequestOptions& options,
                        ReplyHandler completion) {
  GroupMember& member = chosen_.back().member();
  ++member.outstanding;
  last_sent_ = chosen_.size() == 1 ? begun_ : Now();
  timeout_ = options.deadline - begun_;
  peer.CountRetriable();
  if (!intercepted_) return call_.StartAttempt(peer, payload, options, std::move(completion));

  const auto found = verdicts_.find(member.host);
  const absl::Status refusal =
      found != verdicts_.end()
          ? found->second.refusal
          : absl::UnavailableError(
                "the peer joined the group after the interceptors had seen the call");
  if (!refusal.ok()) {
    peer.CountUnsent(handler, subroute(), refusal);
    return FailLater(peer.home(), std::move(completion), NotSent(refusal));
  }
  RequestOptions own = options;
  if (found->second.meta.has_value()) own.metadata = found->second.meta->view().metadata;
  found->second.outcome = WithDelivery(absl::CancelledError("another peer has responded first"),
                                       Delivery::kMaybeExecuted);
  call_.StartAttempt(peer, payload, own, std::move(completion));
}

absl::Status AnyPeerRoute::Ended(const Peer& peer, const absl::Status& outcome, bool overtaken) {
  const auto to = std::find_if(chosen_.begin(), chosen_.end(), [&peer](const ChosenPeer& chosen) {
    return chosen.peer.get() == &peer;
  });
  --to->member().outstanding;
  set_->Report(*to, handler, outcome, begun_, timeout_,
               overtaken ? std::optional<Duration>(Now() - last_sent_) : std::nullopt);
  // A probe's time is not that of the peers which calls usually go to.
  if (policy_.hedges && to == chosen_.begin() && !to->probe && (outcome.ok() || overtaken)) {
    set_->AddLatency(handler, overtaken ? HedgeDelay::kOvertaken : Now() - begun_,
                     early_ && hedge_ == HedgeGrant::kGranted);
  }
  absl::Status reported = GroupError(outcome, peer);
  if (const auto found = verdicts_.find(to->member().host); found != verdicts_.end()) {
    found->second.outcome = reported;
  }
  return reported;
}

bool AnyPeerRoute::MovesOn(Delivery delivery) const {
  return delivery == Delivery::kExecuted ? policy_.skips_errors : policy_.hedges;
}

std::optional<Duration> AnyPeerRoute::DelayOfHedge() {
  if (!policy_.hedges) return std::nullopt;
  const auto choice =
      set_->ChooseHedgeDelay(handler, policy_.percentile, policy_.delay, view_.get());
  if (!choice.has_value()) return std::nullopt;
  early_ = choice.value().early;
  return choice->delay;
}

bool AnyPeerRoute::TakeHedge() {
  hedge_ = set_->TakeHedge(handler, tried_, view_.get(), DelayAfterRefusal());
  early_ = early_ && hedge_ == HedgeGrant::kGranted;
  return hedge_ == HedgeGrant::kGranted;
}

// The call gets several chances within its timeout.
std::optional<Duration> AnyPeerRoute::DelayAfterRefusal() const {
  if (hedge_ != HedgeGrant::kRefused) return std::nullopt;
  return std::clamp<Duration>(timeout_ / 4, std::chrono::milliseconds(1), std::chrono::seconds(1));
}

}  // namespace grid::internal
