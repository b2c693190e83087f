#include "grid/peer_group.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "grid/routing/rendezvous.h"
#include "grid/runtime/group/any_peer_route.h"
#include "grid/runtime/group/cluster_majority.h"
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

// `requests` have passed ResolveQuorumTargets. `waits`: the call has wait_for_ready.
internal::QuorumPeers ChooseQuorumPeers(const internal::GroupRoute& group,
                                        const internal::QuorumRequests& requests, size_t count,
                                        bool waits) {
  const std::string* const path = group.subroute.get();
  if (!requests.has_targets) {
    if (count == 0 && group.majority != nullptr)
      return group.majority->Choose(*group.set, path, waits);
    internal::QuorumPeers all(group.set->All(path, group.view.get()), count, false);
    if (count == 0 && group.absent != 0) {
      all.size.rule.needed = (all.peers.size() + group.absent) / 2 + 1;
      all.size.note =
          absl::StrCat("; the key lacks ", group.absent,
                       " of its owners, because the group has too few members that are up");
    }
    return all;
  }
  std::vector<ChosenPeer> peers;
  for (const internal::RawPeerRequest& target : requests.targets) {
    const internal::GroupView one_peer = {target.peer};
    peers.push_back(std::move(group.set->All(QuorumTargetPath(target), &one_peer).front()));
  }
  return {std::move(peers), count, true};
}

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
      end->Observe(std::make_shared<internal::GroupStream>(to_.set, to, handler));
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
  internal::WaitForEnoughConnections(to_.set->core()->context(),
                                     to_.set->All(nullptr, to_.view.get()), peers, timeout,
                                     std::move(completion));
}

PeerGroup PeerGroup::Subroute(std::string_view path) const {
  std::string whole = to_.subroute != nullptr ? *to_.subroute + "/" : "";
  whole += path;
  PeerGroup below = *this;
  below.to_.subroute = std::make_shared<const std::string>(std::move(whole));
  return below;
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

KeyOwners PeerGroup::Owners(std::string_view key, size_t n) const {
  std::vector<std::string> hosts = Peers();
  KeyOwners owners;
  for (const size_t index : RendezvousOrder(hosts, key)) {
    if (owners.size() < n) owners.push_back(std::move(hosts[index]));
  }
  // Skip the majority in a forked child, because its mutex may stay locked there.
  if (owners.size() == n || to_.set->core()->Inherited()) return owners;
  const size_t seats =
      to_.majority != nullptr ? to_.majority->Seats().value_or(n) : hosts.size() + to_.absent;
  owners.absent = std::clamp(seats, owners.size(), n) - owners.size();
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
  auto calls =
      std::make_shared<internal::FanOut>(to_.set, to_.set->All(to_.subroute.get(), to_.view.get()));
  calls->Send(handler, to_.subroute.get(), payload, Unencodable(encoded), options);
  return calls;
}

void PeerGroup::StartQuorum(HandlerId handler, internal::QuorumRequests& requests,
                            QuorumOptions quorum, internal::RawResultCallback on_result,
                            const RequestOptions& options,
                            internal::RawQuorumCompletion completion) const {
  absl::Status refusal = ResolveQuorumTargets(to_, requests.targets);
  refusal.Update(Unencodable(requests.encoded));
  auto [peers, size] = ChooseQuorumPeers(to_, requests, quorum.count, options.wait_for_ready);
  const auto calls =
      std::make_shared<internal::FanOut>(to_.set, std::move(peers), requests.targets);
  const bool cancel_rest = quorum.rest == QuorumOptions::Rest::kCancel;
  if (!calls->AwaitQuorum(std::move(size), cancel_rest, std::move(refusal), std::move(on_result),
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
  const auto [peers, size] = ChooseQuorumPeers(to_, requests, quorum.count, options.wait_for_ready);
  for (size_t i = requests.targets.size(); i < peers.size(); ++i) {
    requests.targets.push_back(
        {peers[i].member().host, to_.subroute != nullptr ? *to_.subroute : ""});
  }
  const internal::QuorumUpload::Terms terms{
      .handler = handler,
      .size = size,
      .max_backlog = internal::UploadRules::BacklogFor(options.window, quorum.max_backlog_bytes),
      .cancels_rest = quorum.rest == QuorumOptions::Rest::kCancel,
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
