#include "grid/peer_group.h"

#include <algorithm>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <deque>
#include <mutex>
#include <set>

#include "absl/strings/str_cat.h"
#include "grid/base/if_alive.h"
#include "grid/runtime/complete.h"
#include "grid/runtime/fan_out.h"
#include "grid/runtime/group_call.h"
#include "grid/runtime/manager_core.h"
#include "grid/runtime/peer_set.h"
#include "grid/runtime/routed_request.h"
#include "handlers/delivery.h"
#include "handlers/internal/nested_call.h"

namespace grid {
namespace {

using internal::ChosenPeer;
using internal::GroupCall;
using internal::GroupMember;
using internal::Peer;

absl::Status Unencodable(const absl::Status& encoded) {
  return encoded.ok() ? encoded : NotSent(internal::PayloadError("request", encoded));
}

// Waits for all peers at once, until the first is connected or the last has failed.
class FirstConnection final : public std::enable_shared_from_this<FirstConnection> {
 public:
  explicit FirstConnection(LoopRef home) : home_(std::move(home)) {}

  void Start(const std::vector<ChosenPeer>& peers, std::chrono::milliseconds timeout,
             WriteHandler completion) {
    OnCancellation(completion.cancellation_slot(),
                   internal::IfAlive(this, &FirstConnection::Cancel));
    std::lock_guard lock(mutex_);
    completion_ = std::move(completion);
    waiting_ = peers.size();
    if (peers.empty()) return End(absl::UnavailableError("the group has no peers"));
    for (const ChosenPeer& to : peers) {
      const auto done = [self = shared_from_this()](const absl::Status& status) {
        self->OnWaited(status);
      };
      to.peer->StartWaitConnected(timeout, WriteHandler(asio::bind_cancellation_slot(
                                               signals_.emplace_back().slot(), done)));
    }
  }

 private:
  void OnWaited(const absl::Status& status) {
    std::lock_guard lock(mutex_);
    if (--waiting_ == 0 || status.ok()) End(status);
  }
  void Cancel() {
    std::lock_guard lock(mutex_);
    End(absl::CancelledError("cancelled"));
  }
  void End(const absl::Status& status) {
    if (!completion_) return;
    CompleteLater(home_, completion_.With(status));
    for (asio::cancellation_signal& signal : signals_)
      signal.emit(asio::cancellation_type::terminal);
  }

  const LoopRef home_;
  std::mutex mutex_;  // guards all below
  WriteHandler completion_;
  size_t waiting_ = 0;
  std::deque<asio::cancellation_signal> signals_;
};

}  // namespace

// --- One peer ---

class AnyPeer::Route final : public internal::RequestRoute {
 public:
  Route(AnyPeer any, const GroupCall& call)
      : RequestRoute(call.handler(), call.subroute()), any_(std::move(any)), call_(call) {}

  std::shared_ptr<Peer> First() override {
    tried_.clear();
    peers_.clear();
    if (any_.hedge_.has_value()) begun_ = Now();
    return Next();
  }

  std::shared_ptr<Peer> Next() override {
    ChosenPeer chosen = set().Pick(any_.routing_, tried_);
    if (chosen.member == nullptr) return nullptr;
    tried_.push_back(std::move(chosen.member));
    peers_.push_back(chosen.peer.get());
    return std::move(chosen.peer);
  }

  void Send(Peer& peer, PayloadRef payload, const RequestOptions& options,
            ReplyHandler completion) override {
    ++tried_.back()->outstanding;
    peer.CountRetriable();
    call_.StartRequest(peer, payload, options, std::move(completion));
  }

  void Ended(const Peer& peer, const absl::Status& outcome, bool overtaken) override {
    // From the end: a Peer that was removed meanwhile may have left its address to a later one.
    const auto behind = std::find(peers_.rbegin(), peers_.rend(), &peer) - peers_.rbegin();
    GroupMember& member = **(tried_.rbegin() + behind);
    --member.outstanding;
    set().Report(member, outcome, overtaken);
    // The time of the whole call. That of the winning attempt would hide the slow calls.
    if (outcome.ok() && !overtaken && any_.hedge_.has_value())
      set().AddLatency(handler, Now() - begun_);
  }

  bool MovesOn(Delivery delivery) const override {
    return delivery == Delivery::kExecuted ? any_.skips_errors_ : any_.hedge_.has_value();
  }
  bool is_group() const override { return true; }

  std::optional<Duration> HedgeDelay() override {
    if (!any_.hedge_.has_value()) return std::nullopt;
    return set().HedgeDelay(handler, any_.hedge_->percentile, any_.hedge_->delay);
  }
  bool TakeHedge() override { return set().TakeHedge(tried_.size()); }

 private:
  internal::PeerSet& set() const { return *any_.to_.set; }
  TimePoint Now() const { return set().core()->clock()->Now(); }

  const AnyPeer any_;
  const GroupCall call_;  // refers to the subroute in any_
  TimePoint begun_;
  // Of this round, in the same order.
  std::vector<std::shared_ptr<GroupMember>> tried_;
  std::vector<const Peer*> peers_;
};

AnyPeer AnyPeer::SkippingErrors() const {
  AnyPeer skipping = *this;
  skipping.skips_errors_ = true;
  return skipping;
}

absl::Status AnyPeer::Check() const {
  const auto invalid = [](const auto&... text) {
    return NotSent(absl::InvalidArgumentError(absl::StrCat(text...)));
  };
  if (to_.set->core()->Inherited()) return InheritedError();
  if (!routing_.one()) {
    return invalid("routing: ", routing_.ToString(), " selects several peers; use All or Quorum");
  }
  if (!hedge_.has_value()) return absl::OkStatus();
  if (!(hedge_->percentile >= 0 && hedge_->percentile <= 100)) {
    return invalid("Hedge::percentile must be 0 to 100");
  }
  if (hedge_->delay.count() < 0 || hedge_->delay > std::chrono::milliseconds(UINT32_MAX)) {
    return invalid("Hedge::delay must be 0 to 49 days");
  }
  return absl::OkStatus();
}

absl::Status AnyPeer::CheckMayBlock() const { return to_.set->core()->loops()->CheckMayBlock(); }

void AnyPeer::StartRequest(HandlerId handler, PayloadRef payload, const RequestOptions& options,
                           ReplyHandler completion) const {
  const std::shared_ptr<internal::ManagerCore>& core = to_.set->core();
  RequestOptions nested = options;
  Metadata merged;
  absl::Status status = Check();
  status.Update(internal::Inherit(nested, merged));
  if (!status.ok()) return FailLater({core->loops(), 0}, std::move(completion), status);
  const TimePoint deadline =
      internal::DeadlineOf(nested, core->clock()->Now(), core->options().timeouts.request);
  internal::RoutedRequest::Start(
      core, std::make_unique<Route>(*this, GroupCall(handler, to_.subroute.get())), payload, nested,
      deadline, std::move(completion));
}

absl::StatusOr<Stream> AnyPeer::OpenStream(HandlerId handler, BytesView initial,
                                           StreamOptions options) const {
  if (absl::Status status = Check(); !status.ok()) return status;
  const GroupCall call(handler, to_.subroute.get());
  // If no peer is connected, the first choice gives the error, or is waited for.
  std::shared_ptr<Peer> first;
  std::vector<std::shared_ptr<GroupMember>> tried;
  for (ChosenPeer to; (to = to_.set->Pick(routing_, tried)).member != nullptr;) {
    if (to.peer->TakesCalls()) return call.OpenStream(*to.peer, initial, options);
    to_.set->Report(*to.member, DisconnectedError("", Delivery::kNotSent));
    tried.push_back(std::move(to.member));
    if (first == nullptr) first = std::move(to.peer);
  }
  if (first == nullptr) return NotSent(absl::UnavailableError("the group has no peers"));
  return call.OpenStream(*first, initial, options);
}

// --- The group ---

absl::StatusOr<PeerGroup> PeerGroup::Of(Manager& manager, const std::vector<std::string>& hosts) {
  const std::shared_ptr<internal::ManagerCore> core = internal::CoreAccess::Of(manager);
  if (core->Inherited()) return InheritedError();
  PeerGroup group({.set = std::make_shared<internal::PeerSet>(core)});
  if (absl::Status status = group.SetPeers(hosts); !status.ok()) return status;
  return group;
}

absl::Status PeerGroup::SetPeers(const std::vector<std::string>& hosts) const {
  internal::ManagerCore& core = *to_.set->core();
  if (core.Inherited()) return InheritedError();
  std::vector<std::string> names;
  std::set<std::string> seen;
  for (const std::string& host : hosts) {
    const absl::StatusOr<std::string> name = core.NameOf(host);
    if (!name.ok()) return name.status();
    // It would count twice in a quorum.
    if (!seen.insert(*name).second) {
      return absl::InvalidArgumentError(absl::StrCat("peer ", host, " occurs twice in the group"));
    }
    names.push_back(*name);
  }
  for (size_t i = 0; i < hosts.size(); ++i) {
    if (names[i] == core.options().local) continue;
    absl::Status added = core.AddPeer(hosts[i]);
    if (!added.ok() && !absl::IsAlreadyExists(added)) return added;
  }
  to_.set->Assign(names);
  return absl::OkStatus();
}

std::vector<std::string> PeerGroup::Peers() const { return to_.set->Hosts(); }
PeerGroupStats PeerGroup::Stats() const { return to_.set->Stats(); }
absl::Status PeerGroup::CheckMayBlock() const { return to_.set->core()->loops()->CheckMayBlock(); }

void PeerGroup::StartWaitConnected(std::chrono::milliseconds timeout,
                                   WriteHandler completion) const {
  std::make_shared<FirstConnection>(LoopRef{to_.set->core()->loops(), 0})
      ->Start(to_.set->All(), timeout, std::move(completion));
}

PeerGroup PeerGroup::Subroute(std::string_view path) const {
  std::string whole = to_.subroute != nullptr ? *to_.subroute + "/" : "";
  whole += path;
  return PeerGroup(
      {.set = to_.set, .subroute = std::make_shared<const std::string>(std::move(whole))});
}

AnyPeer PeerGroup::Any(Routing routing) const { return {to_, std::move(routing), std::nullopt}; }
AnyPeer PeerGroup::Hedged(Hedge hedge, Routing routing) const {
  return {to_, std::move(routing), hedge};
}

// --- All peers ---

std::shared_ptr<internal::FanOut> PeerGroup::StartAll(HandlerId handler, PayloadRef payload,
                                                      const absl::Status& encoded,
                                                      const RequestOptions& options) const {
  auto calls = std::make_shared<internal::FanOut>(to_.set);
  calls->Send(handler, to_.subroute.get(), payload, Unencodable(encoded), options);
  return calls;
}

void PeerGroup::StartQuorum(HandlerId handler, PayloadRef payload, const absl::Status& encoded,
                            QuorumOptions quorum, const RequestOptions& options,
                            internal::RawQuorumCompletion completion) const {
  if (!encoded.ok()) {
    return CompleteLater({to_.set->core()->loops(), 0}, completion.With(Unencodable(encoded)));
  }
  const auto calls = std::make_shared<internal::FanOut>(to_.set);
  const bool cancel_rest = quorum.rest == QuorumOptions::Rest::kCancel;
  if (!calls->AwaitQuorum(quorum.count, cancel_rest, std::move(completion))) return;
  calls->Send(handler, to_.subroute.get(), payload, encoded, options);
}

namespace internal {

void StartNext(const std::shared_ptr<FanOut>& calls, RawResultCompletion completion) {
  if (calls == nullptr) return completion.Post(std::nullopt);
  calls->Next(std::move(completion));
}

std::optional<RawPeerResult> NextBlocking(const std::shared_ptr<FanOut>& calls) {
  if (calls == nullptr) return std::nullopt;
  return calls->NextBlocking();
}

void CancelCalls(FanOut& calls) { calls.Cancel(); }

}  // namespace internal

}  // namespace grid
