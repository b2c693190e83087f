#include "grid/runtime/group/peer_set.h"

#include <algorithm>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <deque>
#include <memory>
#include <mutex>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/if_alive.h"
#include "grid/routing/rendezvous.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/link/manager_context.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "grid/runtime/manager/routed_request.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

// Bounds the members times the subroutes whose health a group remembers.
constexpr size_t kMostEndpoints = 65'536;

// Attempts lose to their hedges whenever a peer has a short backlog. They count as failures only if it
// has not responded for this many times the usual time of a call.
constexpr int kSilentFor = 10;

// The records of the connected peers other than `endpoint`.
std::vector<const PeerHealth*> ConnectedOthers(const GroupSubroute& subroute,
                                               const GroupEndpoint& endpoint) {
  std::vector<const PeerHealth*> others;
  others.reserve(subroute.endpoints.size());
  for (const auto& other : subroute.endpoints) {
    if (other.get() != &endpoint && !other->member->disconnected) others.push_back(&other->health);
  }
  return others;
}

// The lowest share of failed streams at the peers that are in use; 0 if there is none.
// With the mean or the median, a majority of failing peers would excuse each other.
double UsualFailureShare(const Rotation<GroupEndpoint>::Endpoints& among) {
  std::optional<double> lowest;
  for (const auto& endpoint : among) {
    if (!endpoint->left && !endpoint->stream_health.avoided())
      lowest = std::min(lowest.value_or(1), endpoint->stream_health.failure_share());
  }
  return lowest.value_or(0);
}

StreamHealth::End StreamEndOf(const absl::Status& outcome) {
  using End = StreamHealth::End;
  if (outcome.ok()) return End::kSucceeded;
  if (!IsPeerFailure(outcome))
    return DeliveryOf(outcome) == Delivery::kExecuted ? End::kAnswered : End::kCancelled;
  return absl::IsDeadlineExceeded(outcome) ? End::kTimedOut : End::kFailed;
}

// Stands in for a host that is not in the set.
ChosenPeer OutsideOfGroup(const std::string& host, std::shared_ptr<Peer> peer) {
  return {.endpoint = std::make_shared<GroupEndpoint>(std::make_shared<GroupMember>(host, false)),
          .peer = std::move(peer)};
}

}  // namespace

void PeerSilence::OnResponse(TimePoint now) {
  since = TimePoint::max();
  responded_at = now;
}

void PeerSilence::OnOvertaken(TimePoint begun, Duration hedge_took) {
  since = std::min(since, begun);
  overtaken_in = hedge_took;
}

bool PeerSilence::HasLasted(Duration at_least, TimePoint now) const {
  constexpr int kTimesTheHedge = 4;
  return std::max(since, responded_at) <= now - std::max(at_least, kTimesTheHedge * overtaken_in);
}

PeerSilence& GroupEndpoint::SilenceOf(HandlerId handler) {
  const auto found = handler_silence.find(handler);
  return found != handler_silence.end() ? found->second : silence;
}

uint64_t GroupEndpoint::Score(std::string_view key) const {
  return RendezvousScore(member->host, key);
}

absl::Status GroupError(absl::Status error, const Peer& peer) {
  if (!absl::IsNotFound(error) || DeliveryOf(error) != Delivery::kNotSent || !peer.ended())
    return error;
  return NotSent(absl::UnavailableError(error.message()));
}

PeerSet::PeerSet(std::shared_ptr<ManagerCore> core)
    : core_(std::move(core)), seed_(core_->context().Random()) {}

// --- Members and subroutes ---

void PeerSet::Assign(const std::vector<std::string>& hosts) {
  std::map<std::string_view, std::shared_ptr<GroupMember>> known;  // released without the lock
  std::vector<std::shared_ptr<Peer>> dropped;
  std::lock_guard lock(mutex_);
  for (const auto& member : members_) known.emplace(member->host, member);
  members_.clear();
  positions_.clear();
  for (const std::string& host : hosts) {
    positions_.emplace(host, members_.size());
    const auto stays = known.extract(host);
    members_.push_back(
        stays ? stays.mapped()
              : std::make_shared<GroupMember>(host, host == core_->context().options.local));
  }
  // A subroute keeps its former members until it is used again, but need not keep their peers.
  dropped.reserve(known.size());
  for (const auto& [host, member] : known) dropped.push_back(std::move(member->peer));
  ++version_;
}

std::vector<std::string> PeerSet::Hosts() const {
  if (core_->Inherited()) return {};
  std::vector<std::string> hosts;
  std::lock_guard lock(mutex_);
  hosts.reserve(members_.size());
  for (const auto& member : members_) hosts.push_back(member->host);
  return hosts;
}

const std::shared_ptr<GroupSubroute>& PeerSet::SubrouteOf(const std::string* path) {
  static const std::string kNone;
  const std::string& key = path != nullptr ? *path : kNone;
  auto found = subroutes_.find(key);
  if (found == subroutes_.end()) {
    if (subroutes_.size() * std::max<size_t>(members_.size(), 1) >= kMostEndpoints) {
      // Forgets the healthy subroutes, which are quick to learn again. If that is too few, all go.
      const size_t before = subroutes_.size();
      absl::erase_if(subroutes_, [](const auto& entry) { return !entry.second->any_left; });
      if (2 * subroutes_.size() > before) subroutes_.clear();
    }
    // Each begins one peer further on, so that subroutes with a single call also take turns.
    const uint64_t number = subroutes_made_++;
    // A client begins at a random peer, because short-lived clients would all choose the first one.
    const uint64_t turn = number + (core_->context().options.client ? seed_ >> 40 : 0);
    found = subroutes_.emplace(key, std::make_shared<GroupSubroute>(RandomOf(seed_ + number), turn))
                .first;
  }
  GroupSubroute& subroute = *found->second;
  if (std::exchange(subroute.version, version_) == version_) return found->second;
  absl::flat_hash_map<const GroupMember*, std::shared_ptr<GroupEndpoint>> known;
  for (auto& endpoint : subroute.endpoints) known.emplace(endpoint->member.get(), endpoint);
  subroute.endpoints.clear();
  for (const auto& member : members_) {
    const auto& endpoint = known[member.get()];
    subroute.endpoints.push_back(endpoint != nullptr ? endpoint
                                                     : std::make_shared<GroupEndpoint>(member));
  }
  subroute.rotation.Assign(subroute.endpoints);
  subroute.any_left = true;  // Pick finds out
  return found->second;
}

// --- Choosing ---

const std::shared_ptr<Peer>& PeerSet::PeerOf(GroupMember& member) {
  // A peer that was removed may have been added again.
  if (member.peer == nullptr || member.peer->ended())
    member.peer = core_->FindOrMissing(member.host);
  return member.peer;
}

ChosenPeer PeerSet::Choose(const std::shared_ptr<GroupSubroute>& subroute,
                           std::shared_ptr<GroupEndpoint> endpoint) {
  std::shared_ptr<Peer> peer = PeerOf(*endpoint->member);
  const uint32_t period = endpoint->health.period();
  return {subroute, std::move(endpoint), std::move(peer), period};
}

std::vector<ChosenPeer> PeerSet::All(const std::string* path, const GroupView* view) {
  // In a forked child the mutex may stay locked. Calls to this peer fail with the reason.
  if (core_->Inherited()) return {OutsideOfGroup("", core_->FindOrMissing(""))};
  std::vector<ChosenPeer> all;
  std::lock_guard lock(mutex_);
  const std::shared_ptr<GroupSubroute>& subroute = SubrouteOf(path);
  all.reserve(view != nullptr ? view->size() : members_.size());
  if (view == nullptr) {
    for (const auto& endpoint : subroute->endpoints) all.push_back(Choose(subroute, endpoint));
    return all;
  }
  for (const std::string& host : *view) {
    if (const auto found = positions_.find(host); found != positions_.end()) {
      all.push_back(Choose(subroute, subroute->endpoints[found->second]));
    } else {
      all.push_back(OutsideOfGroup(host, std::make_shared<Peer>(core_, host, 0)));
      all.back().peer->Shutdown(absl::NotFoundError(host + " is not in the group"), nullptr);
    }
  }
  return all;
}

size_t PeerSet::SizeOf(const GroupView* view) const {
  if (view == nullptr) return members_.size();
  size_t size = 0;
  for (const std::string& host : *view) size += positions_.count(host);
  return size;
}

// The least recently chosen endpoint comes first. A view may last for one call, so it can't count
// turns itself. With the subroute's count, views that alternate would each keep to one peer.
Rotation<GroupEndpoint>::Endpoints PeerSet::EndpointsOf(const GroupSubroute& subroute,
                                                        const GroupView& view) const {
  Rotation<GroupEndpoint>::Endpoints endpoints;
  endpoints.reserve(view.size());
  for (size_t i = 0; i < view.size(); ++i) {
    const auto found = positions_.find(view[(subroute.turn + i) % view.size()]);
    if (found != positions_.end()) endpoints.push_back(subroute.endpoints[found->second]);
  }
  std::sort(endpoints.begin(), endpoints.end(),
            [](const auto& a, const auto& b) { return a->last_turn < b->last_turn; });
  return endpoints;
}

PeerHealth::Position PeerSet::PositionOf(const GroupSubroute& subroute) const {
  return {core_->context().clock->Now(), subroute.turn};
}

// A peer whose probe is due is in the rotation, so it never gets more than its usual share.
void PeerSet::UpdateRotation(GroupSubroute& subroute, bool with_probes) {
  const PeerHealth::Position at = PositionOf(subroute);
  bool changed = false;
  subroute.any_left = false;
  for (const auto& endpoint : subroute.endpoints) {
    GroupMember& member = *endpoint->member;
    member.disconnected = member.disconnected && !PeerOf(member)->TakesCalls();
    const PeerHealth& health = endpoint->health;
    const bool left =
        member.disconnected || (health.avoided() && !(with_probes && health.ProbeIsDue(at)));
    changed = std::exchange(endpoint->left, left) != left || changed;
    subroute.any_left = subroute.any_left || member.disconnected || health.avoided();
  }
  if (changed) subroute.rotation.Assign(subroute.endpoints);
}

// `usual`: where a call would go. It is the result if each untried peer is avoided.
std::shared_ptr<GroupEndpoint> PeerSet::PickForStream(
    GroupSubroute& subroute, const Rotation<GroupEndpoint>::Endpoints& among, Routing::Mode mode,
    const std::shared_ptr<GroupEndpoint>& usual, Tried tried, HandlerId handler) {
  // Skip the search where possible, because a stream picks once for each peer that is down.
  const bool by_load = mode == Routing::Mode::kLeastOutstanding && tried.empty();
  if (usual == nullptr || (!by_load && !usual->stream_health.avoided())) return usual;
  const PeerHealth::Position at = PositionOf(subroute);
  const auto choice = tried.empty() ? StreamHealth::Choice::kFirst : StreamHealth::Choice::kLater;
  std::vector<const std::shared_ptr<GroupEndpoint>*> usable;
  usable.reserve(among.size());
  const double usual_share = UsualFailureShare(among);
  for (const auto& endpoint : among) {
    endpoint->stream_health.Advance(at, usual_share);
    if (!endpoint->left && endpoint->stream_health.Accepts(choice, at) &&
        !Rotation<GroupEndpoint>::Among(tried, endpoint))
      usable.push_back(&endpoint);
  }
  if (usable.empty()) return usual;
  auto first = std::ranges::find_if(usable, [&](const auto* one) { return *one == usual; });
  if (first == usable.end())
    first = usable.begin() + static_cast<ptrdiff_t>(diverted_streams_++ % usable.size());
  std::rotate(usable.begin(), first, usable.end());
  if (mode != Routing::Mode::kLeastOutstanding) return *usable.front();
  const auto load = [&](const std::shared_ptr<GroupEndpoint>* endpoint) {
    const GroupMember& member = *(*endpoint)->member;
    const auto open = member.open_streams.find(handler.value());
    return member.outstanding + (open != member.open_streams.end() ? open->second : 0);
  };
  // Keep a peer that is down, or whose streams end early, to its own turn, because its load is always low.
  const auto serves = [&](GroupEndpoint& endpoint) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return endpoint.stream_health.LastSucceeded(handler) && PeerOf(*endpoint.member)->TakesCalls();
  };
  const auto* least = usable.front();
  for (const auto* one : usable) {
    if (load(one) < load(least) && serves(**one)) least = one;
  }
  return *least;
}

ChosenPeer PeerSet::Pick(const std::string* path, const Routing& routing, Tried tried,
                         const GroupView* view, const HandlerId* stream) {
  std::lock_guard lock(mutex_);
  const std::shared_ptr<GroupSubroute>& subroute = SubrouteOf(path);
  if (subroute->any_left) UpdateRotation(*subroute, tried.empty());
  Rotation<GroupEndpoint>::Endpoints in_view;
  if (view != nullptr) in_view = EndpointsOf(*subroute, *view);
  // Further attempts of a call take no turn, or the peer behind a failing one would never be the
  // first choice.
  Rotation<GroupEndpoint>::Cursor cursor{.turn = tried.empty() ? subroute->turn++
                                                               : RandomOf(++later_attempts_)};
  const bool by_streams = stream != nullptr && routing.mode() != Routing::Mode::kHash &&
                          routing.mode() != Routing::Mode::kLocalFirst;
  const auto pick_for_call = [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (view == nullptr) return subroute->rotation.Pick(routing, cursor, tried);
    Rotation<GroupEndpoint> rotation(seed_ + *cursor.turn * kRandomStep);
    rotation.Assign(in_view);
    Rotation<GroupEndpoint>::Cursor start{.turn = tried.empty() ? 0 : *cursor.turn};
    return rotation.Pick(routing, start, tried);
  };
  std::shared_ptr<GroupEndpoint> usual;
  const auto pick = [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (!by_streams) return pick_for_call();
    usual = pick_for_call();
    return PickForStream(*subroute, view != nullptr ? in_view : subroute->endpoints, routing.mode(),
                         usual, tried, *stream);
  };
  std::shared_ptr<GroupEndpoint> endpoint = pick();
  // No call fails at a stalled connection for a long time, so Report would not find it.
  while (endpoint != nullptr && !endpoint->member->disconnected &&
         PeerOf(*endpoint->member)->IsStalled()) {
    endpoint->member->disconnected = true;
    ++stats_.skipped;
    ++version_;
    UpdateRotation(*subroute, tried.empty());
    endpoint = pick();
  }
  if (endpoint == nullptr) {
    endpoint = Rotation<GroupEndpoint>::UntriedFrom(view != nullptr ? in_view : subroute->endpoints,
                                                    RandomOf(++later_attempts_) >> 1, tried);
  }
  if (endpoint == nullptr) return {};
  // A stream takes its usual peer's turn wherever it goes, so that the calls on a view don't go there instead.
  if (tried.empty()) (usual != nullptr ? usual : endpoint)->last_turn = subroute->turn;
  ChosenPeer chosen = Choose(subroute, std::move(endpoint));
  if (stream != nullptr) {
    using Choice = StreamHealth::Choice;
    const Choice choice = !by_streams     ? Choice::kBound
                          : tried.empty() ? Choice::kFirst
                                          : Choice::kLater;
    chosen.stream = chosen.endpoint->stream_health.OnBegun(*stream, choice, PositionOf(*subroute));
    if (by_streams) chosen.stream_view = std::move(in_view);
    ++chosen.member().open_streams[stream->value()];
  }
  chosen.probe = stream == nullptr && chosen.endpoint->health.avoided() && !chosen.endpoint->left;
  if (chosen.probe) chosen.endpoint->health.OnProbeStarted();
  return chosen;
}

// --- Learning ---

void PeerSet::OnStreamMessage(const ChosenPeer& to) {
  if (!to.stream.probe) return;
  std::lock_guard lock(mutex_);
  to.endpoint->stream_health.OnFirstMessage(to.stream, PositionOf(*to.subroute));
}

void PeerSet::OnStreamEnded(const ChosenPeer& to, HandlerId handler, const absl::Status& outcome) {
  const StreamHealth::End end = StreamEndOf(outcome);
  const bool present = to.peer->TakesCalls() && !to.peer->drains();
  const auto alternatives = [&to] {
    std::vector<const StreamHealth*> others;
    for (const auto& other : to.stream_view.empty() ? to.subroute->endpoints : to.stream_view) {
      if (other != to.endpoint && !other->left) others.push_back(&other->stream_health);
    }
    return others;
  };
  std::lock_guard lock(mutex_);
  const auto open = to.member().open_streams.find(handler.value());
  if (--open->second == 0) to.member().open_streams.erase(open);
  StreamHealth& health = to.endpoint->stream_health;
  const bool was_avoided = health.avoided();
  health.OnEnded(to.stream, handler, end, present, PositionOf(*to.subroute), alternatives);
  stats_.skipped += !was_avoided && health.avoided();
}

void PeerSet::Report(const ChosenPeer& to, HandlerId handler, const absl::Status& outcome,
                     TimePoint begun, Duration timeout, std::optional<Duration> overtaken_in) {
  if (core_->Inherited() || to.subroute == nullptr) return;
  const bool responded = outcome.ok() || DeliveryOf(outcome) == Delivery::kExecuted;
  const bool disconnected = !responded && !to.peer->TakesCalls();
  const TimePoint now = core_->context().clock->Now();
  std::lock_guard lock(mutex_);
  Duration& usual = to.subroute->usual_time;
  PeerSilence& silence = to.endpoint->silence;
  if (outcome.ok()) usual += (now - begun - usual) / (usual.count() == 0 ? 1 : 16);
  if (responded) {
    silence.OnResponse(now);
    to.endpoint->SilenceOf(handler).OnResponse(now);
  }
  bool failed = !outcome.ok() && IsPeerFailure(outcome);
  if (overtaken_in.has_value() && !outcome.ok()) {
    PeerSilence& of_handler =
        to.endpoint->handler_silence.try_emplace(handler, silence).first->second;
    silence.OnOvertaken(begun, *overtaken_in);
    of_handler.OnOvertaken(begun, *overtaken_in);
    failed = now - std::min(silence.since, of_handler.since) >= kSilentFor * usual;
  }
  // No peer would have met such a timeout.
  const bool hopeless = absl::IsDeadlineExceeded(outcome) && timeout < usual;
  if (disconnected && !std::exchange(to.member().disconnected, true)) {
    ++stats_.skipped;
    ++version_;
  }
  PeerHealth& health = to.endpoint->health;
  if (to.period != health.period()) return;
  if (to.probe) health.OnProbeEnded();
  // A call that was cancelled or never sent says nothing about the subroute.
  if (disconnected || hopeless || (!responded && !failed)) return;
  const bool was_avoided = health.avoided();
  if (!failed && !was_avoided) return health.OnOutcome({false, timeout, 0}, {});
  const auto others = ConnectedOthers(*to.subroute, *to.endpoint);
  health.OnOutcome({failed, timeout, health.RateOfBest(others)}, {now, to.subroute->turn});
  if (was_avoided || !health.avoided()) return;
  ++stats_.skipped;
  to.subroute->any_left = true;
}

// --- Hedging ---

std::optional<HedgeDelay::Choice> PeerSet::ChooseHedgeDelay(HandlerId handler, double percentile,
                                                            Duration fallback,
                                                            const GroupView* view) {
  std::lock_guard lock(mutex_);
  if (SizeOf(view) < 2) return std::nullopt;
  ++hedgeable_;
  const HedgeDelay::Choice fixed{fallback};
  return percentile > 0 ? hedge_delays_[handler].Choose(percentile).value_or(fixed) : fixed;
}

HedgeGrant PeerSet::TakeHedge(HandlerId handler, Tried tried, const GroupView* view,
                              std::optional<Duration> waited) {
  std::lock_guard lock(mutex_);
  if (tried.size() >= SizeOf(view)) return HedgeGrant::kNone;
  const TimePoint now = core_->context().clock->Now();
  GroupEndpoint& endpoint = *tried.back();
  const bool silent = waited.has_value() && (endpoint.silence.HasLasted(*waited, now) ||
                                             endpoint.SilenceOf(handler).HasLasted(*waited, now));
  if (silent || hedge_budget_.Take(hedgeable_, now)) {
    ++stats_.hedges;
    return HedgeGrant::kGranted;
  }
  if (!waited.has_value()) ++stats_.hedges_prevented;
  return HedgeGrant::kRefused;
}

void PeerSet::AddLatency(HandlerId handler, Duration took, bool hedged_early) {
  std::lock_guard lock(mutex_);
  HedgeDelay& delay = hedge_delays_[handler];
  delay.Add(took);
  if (hedged_early) delay.OnEarlyHedge(took == HedgeDelay::kOvertaken);
}

void PeerSet::Count(uint64_t PeerGroupStats::* counter) {
  std::lock_guard lock(mutex_);
  ++(stats_.*counter);
}

PeerGroupStats PeerSet::Stats() const {
  if (core_->Inherited()) return {};
  std::lock_guard lock(mutex_);
  return stats_;
}

namespace {

class EnoughConnections final : public std::enable_shared_from_this<EnoughConnections> {
 public:
  EnoughConnections(const ManagerContext& context, size_t needed, std::chrono::milliseconds timeout)
      : home_{context.loops, 0},
        needed_(needed),
        deadline_(DeadlineAfter(context.clock->Now(), timeout)) {}

  void Start(const std::vector<ChosenPeer>& peers, WriteHandler completion) {
    OnCancellation(completion.cancellation_slot(), IfAlive(this, &EnoughConnections::Cancel));
    std::lock_guard lock(mutex_);
    completion_ = std::move(completion);
    possible_ = untried_ = peers.size();
    if (needed_ == 0) return End(absl::OkStatus());
    if (peers.empty()) return End(EmptyGroupError());
    if (peers.size() < needed_) {
      return End(absl::UnavailableError(
          absl::StrCat(needed_, " connected peers are needed, but the group has ", peers.size())));
    }
    for (const ChosenPeer& to : peers) Wait(to.peer, /*first_dial=*/true);
  }

 private:
  void Wait(const std::shared_ptr<Peer>& peer, bool first_dial) {
    const auto done = [self = shared_from_this(), peer, first_dial](const absl::Status& status) {
      self->OnWaited(peer, status, first_dial);
    };
    peer->StartWaitConnected(
        deadline_, WriteHandler(asio::bind_cancellation_slot(signals_.emplace_back().slot(), done)),
        first_dial);
  }
  void OnWaited(const std::shared_ptr<Peer>& peer, const absl::Status& status, bool first_dial) {
    std::lock_guard lock(mutex_);
    if (!completion_) return;
    untried_ -= first_dial;
    // Wait again for a peer that has disconnected while the others were awaited.
    std::erase_if(connected_, [this](const std::shared_ptr<Peer>& earlier) {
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
    if (--possible_ < needed_) End(GroupError(status, *peer));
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
  PeerList connected_;
  std::deque<asio::cancellation_signal> signals_;
};

}  // namespace

void WaitForEnoughConnections(const ManagerContext& context, const std::vector<ChosenPeer>& peers,
                              size_t needed, std::chrono::milliseconds timeout,
                              WriteHandler completion) {
  std::make_shared<EnoughConnections>(context, needed, timeout)
      ->Start(peers, std::move(completion));
}

}  // namespace grid::internal
