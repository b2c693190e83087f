#include "grid/peer_group.h"

#include <algorithm>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <deque>
#include <mutex>
#include <set>

#include "absl/strings/str_cat.h"
#include "grid/base/if_alive.h"
#include "grid/quorum_stream.h"
#include "grid/routing/rendezvous.h"
#include "grid/runtime/group/any_peer_route.h"
#include "grid/runtime/group/fan_out.h"
#include "grid/runtime/group/group_call.h"
#include "grid/runtime/group/peer_set.h"
#include "grid/runtime/group/quorum_upload.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/link/stream_end.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/routed_request.h"
#include "handlers/delivery.h"
#include "handlers/internal/nested_call.h"
#include "handlers/internal/user_code.h"

namespace grid {
namespace {

using internal::ChosenPeer;
using internal::GroupCall;

absl::Status Unencodable(const absl::Status& encoded) {
  return encoded.ok() ? encoded : NotSent(internal::PayloadError("request", encoded));
}

absl::Status MovedUploadError() {
  return NotSent(absl::FailedPreconditionError("this QuorumStream was moved: use the new one"));
}

absl::StatusOr<std::vector<std::string>> DistinctPeerNames(const internal::ManagerCore& core,
                                                           const std::vector<std::string>& hosts) {
  if (core.Inherited()) return InheritedError();
  std::vector<std::string> names;
  names.reserve(hosts.size());  // `seen` refers to them
  std::set<std::string_view> seen;
  for (const std::string& host : hosts) {
    absl::StatusOr<std::string> name = core.NameOf(host);
    if (!name.ok()) return name.status();
    // It would count twice in a quorum.
    if (!seen.insert(names.emplace_back(*std::move(name))).second) {
      return absl::InvalidArgumentError(absl::StrCat("peer ", host, " occurs twice in the group"));
    }
  }
  return names;
}

absl::Status CheckInView(const internal::GroupRoute& group, const std::string& name) {
  if (group.view == nullptr || std::count(group.view->begin(), group.view->end(), name) != 0) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(absl::StrCat("peer ", name, " is not in this view"));
}

// Gives each target its canonical name and its whole subroute. It continues after an error, because
// the results of a refused quorum name their targets, too.
absl::Status ResolveQuorumTargets(const internal::GroupRoute& group,
                                  std::span<internal::RawPeerRequest> targets) {
  const internal::ManagerCore& core = *group.set->core();
  absl::Status status;
  std::set<std::pair<std::string_view, std::string_view>> seen;
  for (internal::RawPeerRequest& target : targets) {
    if (core.Inherited()) return InheritedError();
    absl::StatusOr<std::string> name = core.NameOf(target.peer);
    status.Update(name.status());
    if (name.ok()) target.peer = *std::move(name);
    status.Update(CheckInView(group, target.peer));
    if (group.subroute != nullptr) {
      target.subroute =
          absl::StrCat(*group.subroute, target.subroute.empty() ? "" : "/", target.subroute);
    }
    if (!seen.emplace(target.peer, target.subroute).second) {
      status.Update(absl::InvalidArgumentError(
          absl::StrCat("target ", internal::QuorumTargetName(target.peer, target.subroute),
                       " occurs twice in the quorum")));
    }
  }
  return status.ok() ? status : NotSent(status);
}

// Reports a stream of AnyPeer to its group.
class GroupStream final : public StreamObserver {
 public:
  GroupStream(const std::shared_ptr<internal::PeerSet>& set, ChosenPeer to, HandlerId handler)
      : set_(set), to_(std::move(to)), handler_(handler) {}

  void OnFirstMessage() override {
    if (const auto set = set_.lock()) set->OnStreamMessage(to_);
  }
  void OnEnded(const absl::Status& status, bool drains) override {
    if (const auto set = set_.lock())
      set->OnStreamEnded(to_, handler_, drains ? absl::CancelledError() : status);
  }

 private:
  const std::weak_ptr<internal::PeerSet> set_;
  const ChosenPeer to_;
  const HandlerId handler_;
};

// Waits for all peers at once, until enough of them take calls or too many have failed. A draining peer
// counts only after the first dial of every peer has ended, because one of those dials may still
// reach a peer that takes calls.
class EnoughConnections final : public std::enable_shared_from_this<EnoughConnections> {
 public:
  EnoughConnections(const internal::ManagerContext& context, size_t needed,
                    std::chrono::milliseconds timeout)
      : home_{context.loops, 0},
        needed_(needed),
        deadline_(internal::DeadlineAfter(context.clock->Now(), timeout)) {}

  void Start(const std::vector<ChosenPeer>& peers, WriteHandler completion) {
    OnCancellation(completion.cancellation_slot(),
                   internal::IfAlive(this, &EnoughConnections::Cancel));
    std::lock_guard lock(mutex_);
    completion_ = std::move(completion);
    possible_ = untried_ = peers.size();
    if (needed_ == 0) return End(absl::OkStatus());
    if (peers.empty()) return End(internal::EmptyGroupError());
    if (peers.size() < needed_) {
      return End(absl::UnavailableError(
          absl::StrCat(needed_, " connected peers are needed, but the group has ", peers.size())));
    }
    for (const ChosenPeer& to : peers) Wait(to.peer, /*first_dial=*/true);
  }

 private:
  void Wait(const std::shared_ptr<internal::Peer>& peer, bool first_dial) {
    const auto done = [self = shared_from_this(), peer, first_dial](const absl::Status& status) {
      self->OnWaited(peer, status, first_dial);
    };
    peer->StartWaitConnected(
        deadline_, WriteHandler(asio::bind_cancellation_slot(signals_.emplace_back().slot(), done)),
        first_dial);
  }
  void OnWaited(const std::shared_ptr<internal::Peer>& peer, const absl::Status& status,
                bool first_dial) {
    std::lock_guard lock(mutex_);
    if (!completion_) return;
    untried_ -= first_dial;
    // Wait again for a peer that has disconnected while the others were awaited.
    std::erase_if(connected_, [this](const std::shared_ptr<internal::Peer>& earlier) {
      if (needed_ == 1 || earlier->state() == ConnectionState::kConnected) return false;
      Wait(earlier, /*first_dial=*/false);
      return true;
    });
    if (status.ok()) connected_.push_back(peer);
    size_t counted = 0;
    for (const auto& one : connected_) counted += untried_ == 0 || !one->drains();
    if (counted >= needed_) return End(absl::OkStatus());
    if (status.ok()) return;
    if (first_dial) return Wait(peer, /*first_dial=*/false);
    if (--possible_ < needed_) End(internal::GroupError(status, *peer));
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
  const size_t needed_;
  const TimePoint deadline_;
  std::mutex mutex_;  // guards all below
  WriteHandler completion_;
  size_t possible_ = 0, untried_ = 0;
  internal::PeerList connected_;
  std::deque<asio::cancellation_signal> signals_;
};

}  // namespace

// --- One peer ---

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

absl::Status AnyPeer::CheckMayBlock() const {
  return to_.set->core()->context().loops->CheckMayBlock();
}

void AnyPeer::StartRequest(HandlerId handler, PayloadRef payload, const RequestOptions& options,
                           ReplyHandler completion) const {
  const std::shared_ptr<internal::ManagerCore>& core = to_.set->core();
  if (options.answered_by != nullptr) options.answered_by->clear();
  RequestOptions nested = options;
  Metadata merged;
  absl::Status status = Check();
  status.Update(internal::Inherit(nested, merged));
  if (!status.ok()) return FailLater({core->context().loops, 0}, std::move(completion), status);
  const Hedge hedge = hedge_.value_or(Hedge());
  auto route = std::make_unique<internal::AnyPeerRoute>(
      to_.set, to_.subroute, to_.view,
      internal::AnyPeerRoute::Policy{routing_, hedge_.has_value(), hedge.percentile, hedge.delay,
                                     skips_errors_},
      GroupCall(handler, to_.subroute.get()), nested.meta());
  internal::RoutedRequest::Start(core, std::move(route), payload, nested, std::move(completion));
}

absl::StatusOr<Stream> AnyPeer::OpenStream(HandlerId handler, BytesView initial,
                                           StreamOptions options) const {
  if (options.answered_by != nullptr) options.answered_by->clear();
  if (absl::Status status = Check(); !status.ok()) return status;
  const GroupCall call(handler, to_.subroute.get());
  // If no peer takes the stream, the first of these gives the error, or the stream waits for them.
  internal::PeerList absent;
  absl::Status refusal = NotSent(internal::EmptyGroupError());
  std::vector<std::shared_ptr<internal::GroupEndpoint>> tried;
  while (const ChosenPeer to =
             to_.set->Pick(to_.subroute.get(), routing_, tried, to_.view.get(), &handler)) {
    tried.push_back(to.endpoint);
    if (!to.peer->TakesCalls()) {
      absent.push_back(to.peer);
    } else if (absl::StatusOr<Stream> stream = call.OpenStream(*to.peer, initial, options);
               stream.ok()) {
      std::shared_ptr<StreamEnd> end = StreamEnd::Take(*std::move(stream));
      end->Observe(std::make_shared<GroupStream>(to_.set, to, handler));
      return Stream(std::move(end));
    } else {
      refusal = stream.status();
    }
    to_.set->OnStreamEnded(to, handler, absl::CancelledError());
  }
  if (absent.empty()) return refusal;
  const std::shared_ptr<internal::Peer> first = absent.front();
  // A key must reach its owner, and `answered_by` is final when this returns.
  const bool stays = routing_.mode() == Routing::Mode::kHash || options.answered_by != nullptr;
  std::erase_if(absent, [&](const auto& peer) { return stays || peer->ended(); });
  absl::StatusOr<Stream> stream = call.OpenStream(*first, initial, options, absent);
  if (stream.ok()) return stream;
  return internal::GroupError(stream.status(), *first);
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
  if (to_.view != nullptr) {
    return absl::FailedPreconditionError("the peers of a view are fixed: make another view");
  }
  const absl::StatusOr<std::vector<std::string>> names = DistinctPeerNames(core, hosts);
  if (!names.ok()) return names.status();
  for (size_t i = 0; i < hosts.size(); ++i) {
    if ((*names)[i] == core.context().options.local) continue;
    absl::Status added = core.AddPeer(hosts[i]);
    if (!added.ok() && !absl::IsAlreadyExists(added)) return added;
  }
  to_.set->Assign(*names);
  return absl::OkStatus();
}

std::vector<std::string> PeerGroup::Peers() const {
  return to_.view != nullptr ? *to_.view : to_.set->Hosts();
}
PeerGroupStats PeerGroup::Stats() const { return to_.set->Stats(); }

absl::Status PeerGroup::CheckMayBlock(internal::QuorumRequests& requests,
                                      const internal::RawResultCallback& on_result) const {
  const absl::Status may = to_.set->core()->context().loops->CheckMayBlock();
  if (!may.ok() && on_result != nullptr) {
    if (!requests.has_targets) {
      for (const std::string& peer : Peers()) requests.targets.emplace_back().peer = peer;
    }
    ResolveQuorumTargets(to_, requests.targets).IgnoreError();
    size_t index = 0;
    for (const internal::RawPeerRequest& target : requests.targets) {
      internal::RunCallback(nullptr, [&] {
        on_result({{.peer = target.peer, .response = NotSent(may)}, target.subroute, index++});
      });
    }
  }
  return may.ok() ? may : NotSent(may);
}

absl::Status PeerGroup::WaitConnectedBlocking(size_t peers,
                                              std::chrono::milliseconds timeout) const {
  if (absl::Status may = to_.set->core()->context().loops->CheckMayBlock(); !may.ok()) return may;
  return BlockingCall<absl::Status>([&](auto completion) {
    StartWaitConnected(peers, timeout, WriteHandler(std::move(completion)));
  });
}

void PeerGroup::StartWaitConnected(size_t peers, std::chrono::milliseconds timeout,
                                   WriteHandler completion) const {
  std::make_shared<EnoughConnections>(to_.set->core()->context(), peers, timeout)
      ->Start(to_.set->All(nullptr, to_.view.get()), std::move(completion));
}

PeerGroup PeerGroup::Subroute(std::string_view path) const {
  std::string whole = to_.subroute != nullptr ? *to_.subroute + "/" : "";
  whole += path;
  return PeerGroup({.set = to_.set,
                    .subroute = std::make_shared<const std::string>(std::move(whole)),
                    .view = to_.view});
}

absl::StatusOr<PeerGroup> PeerGroup::View(const std::vector<std::string>& hosts) const {
  absl::StatusOr<std::vector<std::string>> names = DistinctPeerNames(*to_.set->core(), hosts);
  if (!names.ok()) return names.status();
  for (const std::string& name : *names) {
    if (absl::Status status = CheckInView(to_, name); !status.ok()) return status;
  }
  return PeerGroup({.set = to_.set,
                    .subroute = to_.subroute,
                    .view = std::make_shared<const internal::GroupView>(*std::move(names))});
}

std::vector<std::string> PeerGroup::Owners(std::string_view key, size_t n) const {
  std::vector<std::string> hosts = Peers(), owners;
  for (const size_t index : RendezvousOrder(hosts, key)) {
    if (owners.size() < n) owners.push_back(std::move(hosts[index]));
  }
  return owners;
}

AnyPeer PeerGroup::Any(Routing routing) const { return {to_, std::move(routing), std::nullopt}; }
AnyPeer PeerGroup::Hedged(Hedge hedge, Routing routing) const {
  return {to_, std::move(routing), hedge};
}

// --- All peers ---

std::shared_ptr<internal::FanOut> PeerGroup::StartAll(HandlerId handler, PayloadRef payload,
                                                      const absl::Status& encoded,
                                                      const RequestOptions& options) const {
  auto calls = std::make_shared<internal::FanOut>(to_.set, to_.subroute.get(), to_.view.get());
  calls->Send(handler, to_.subroute.get(), payload, Unencodable(encoded), options);
  return calls;
}

void PeerGroup::StartQuorum(HandlerId handler, internal::QuorumRequests& requests,
                            QuorumOptions quorum, internal::RawResultCallback on_result,
                            const RequestOptions& options,
                            internal::RawQuorumCompletion completion) const {
  absl::Status refusal = ResolveQuorumTargets(to_, requests.targets);
  refusal.Update(Unencodable(requests.encoded));
  const auto calls =
      requests.has_targets
          ? std::make_shared<internal::FanOut>(to_.set, requests.targets)
          : std::make_shared<internal::FanOut>(to_.set, to_.subroute.get(), to_.view.get());
  if (quorum.count == 0 && !requests.has_targets && to_.view == nullptr) calls->WarnIfMinority();
  const bool cancel_rest = quorum.rest == QuorumOptions::Rest::kCancel;
  if (!calls->AwaitQuorum(quorum.count, cancel_rest, std::move(refusal), std::move(on_result),
                          std::move(completion))) {
    return;
  }
  if (requests.has_targets) return calls->SendEach(handler, requests.targets, options);
  calls->Send(handler, to_.subroute.get(), requests.common.payload(), absl::OkStatus(), options);
}

absl::StatusOr<internal::UploadHandle> PeerGroup::StartUpload(
    HandlerId handler, internal::QuorumRequests& requests, QuorumOptions quorum, bool needs_result,
    internal::RawResultCallback on_result, const StreamOptions& options) const {
  absl::Status refusal = ResolveQuorumTargets(to_, requests.targets);
  if (!requests.encoded.ok())
    refusal.Update(NotSent(internal::PayloadError("payload", requests.encoded)));
  if (options.idle_timeout.count() != 0) {
    refusal.Update(NotSent(
        absl::InvalidArgumentError("an upload to a quorum can't have an idle_timeout: set its "
                                   "timeout, or use WithTimeout around Write and Finish")));
  }
  internal::GroupView hosts;
  for (const internal::RawPeerRequest& target : requests.targets) hosts.push_back(target.peer);
  const std::vector<ChosenPeer> peers =
      to_.set->All(to_.subroute.get(), requests.has_targets ? &hosts : to_.view.get());
  for (size_t i = requests.targets.size(); i < peers.size(); ++i) {
    requests.targets.push_back(
        {peers[i].member().host, to_.subroute != nullptr ? *to_.subroute : ""});
  }
  const internal::QuorumUpload::Terms terms{
      .handler = handler,
      .size = {quorum.count, peers.size(), requests.has_targets},
      .max_backlog = internal::UploadRules::BacklogFor(options.window, quorum.max_backlog_bytes),
      .cancels_rest = quorum.rest == QuorumOptions::Rest::kCancel,
      .checks_majority = quorum.count == 0 && !requests.has_targets && to_.view == nullptr,
      .needs_result = needs_result};
  refusal.Update(terms.size.Check());
  const auto upload =
      std::make_shared<internal::QuorumUpload>(to_.set, terms, std::move(on_result));
  upload->Open(peers, requests, refusal, options);
  if (!refusal.ok()) return internal::WithHandlerName(refusal, handler.name());
  return internal::UploadHandle(upload.get(),
                                [upload](auto*) { upload->Cancel(/*unless_finishing=*/true); });
}

namespace internal {

void StartUploadWrite(const UploadHandle& upload, UploadMessages messages,
                      WriteHandler completion) {
  if (upload == nullptr) return completion.Post(MovedUploadError());
  upload->Write(std::move(messages), std::move(completion));
}

void StartUploadFinish(const UploadHandle& upload, RawQuorumCompletion completion) {
  if (upload == nullptr) return completion.Post(MovedUploadError());
  upload->Finish(std::move(completion));
}

absl::Status WriteUpload(const UploadHandle& upload, UploadMessages messages,
                         UploadTimeout timeout) {
  if (upload == nullptr) return MovedUploadError();
  if (absl::Status may = upload->CheckMayBlock(); !may.ok()) return NotSent(may);
  const QuorumUpload::Blocking blocking{timeout};
  return BlockingCall<absl::Status>([&](auto completion) {
    upload->Write(std::move(messages), WriteHandler(std::move(completion)), &blocking);
  });
}

RawQuorum FinishUpload(const UploadHandle& upload, UploadTimeout timeout) {
  if (upload == nullptr) return MovedUploadError();
  if (absl::Status may = upload->CheckMayBlock(); !may.ok()) return NotSent(may);
  const QuorumUpload::Blocking blocking{timeout};
  return BlockingCall<RawQuorum>([&](auto completion) {
    upload->Finish(RawQuorumCompletion(std::move(completion)), &blocking);
  });
}

void CancelUpload(const UploadHandle& upload) {
  if (upload != nullptr) upload->Cancel(/*unless_finishing=*/false);
}

void StartNextResult(const std::shared_ptr<FanOut>& calls, RawResultCompletion completion) {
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
