#include "grid/runtime/manager/peer.h"

#include <mutex>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "grid/base/creation_order.h"
#include "grid/base/text.h"
#include "grid/runtime/link/link.h"
#include "grid/runtime/link/loopback_transport.h"
#include "grid/runtime/link/stats_sum.h"
#include "grid/runtime/manager/dialer.h"
#include "grid/runtime/manager/handshake.h"
#include "grid/runtime/manager/introduction.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/delivery.h"

namespace grid::internal {

Peer::Peer(std::shared_ptr<ManagerCore> core, std::string host, std::optional<size_t> home,
           Kind kind, std::string_view written)
    : core_(std::move(core)),
      context_(core_->context()),
      interceptors_(context_.client_interceptors.empty() ? nullptr : &context_.client_interceptors),
      host_(std::move(host)),
      kind_(kind),
      dials_(kind == Kind::kGuest || kind == Kind::kSelf ||
             (kind == Kind::kMember &&
              (context_.options.client ||
               MayDial({context_.options.local, context_.written_local},
                       {host_, !written.contains("://") ? std::string_view(host_) : written})))),
      place_(home.has_value() ? nullptr : core_->placement()->Take(UseOfHome())),
      home_{context_.loops, home.has_value() ? *home : place_->loop()},
      absolute_name_(AbsoluteNameOf(written).value_or("")),
      local_(context_.loops->size(), nullptr) {
  totals_.host = host_;
}

Peer::Peer(std::shared_ptr<ManagerCore> core, std::string host, Guest guest)
    : Peer(std::move(core), std::move(host), std::nullopt, Kind::kGuest) {
  guest_ = std::move(guest);
}

Peer::~Peer() = default;

void Peer::Start() {
  home_.PostIfRunning([self = shared_from_this()] {
    if (self->state() == ConnectionState::kShutdown) return;
    self->ExpireWaiters();  // those who came before the loop ran
    self->Connect(false);
  });
}

void Peer::DialNow() {
  home_.PostIfRunning([self = shared_from_this()] {
    if (self->dialer_ != nullptr) self->dialer_->Restart();
  });
}

// --- Connecting ---

// Home loop.
void Peer::Connect(bool worked) {
  if (state() == ConnectionState::kShutdown || unlisted()) return;
  if (!is_self()) {
    if (dialer_ == nullptr) dialer_ = std::make_unique<Dialer>(*core_, *this, home_.loop());
    return dialer_->Begin(worked);
  }
  Established established;
  established.activity = core_->activity();
  established.transport = std::make_unique<LoopbackTransport>(home_.loop());
  established.loop = &home_.loop();
  established.instance = context_.instance;
  established.extensions = context_.extensions(ManagerContext::Side::kDialer);
  established.extensions.zstd = 0;
  established.identity.role = context_.options.client ? CallerRole::kClient : CallerRole::kMember;
  Establish(std::move(established));
}

void Peer::NoteDemand() {
  // The end of an attempt in flight asks IsInDemand.
  if (std::exchange(demanded_, true) || (state_ != ConnectionState::kConnectionError &&
                                         state_ != ConnectionState::kUnconnected && !MayMove()))
    return;
  home_.PostIfRunning([self = shared_from_this()] {
    if (self->dialer_ != nullptr) self->dialer_->OnDemand();
  });
}

bool Peer::IsInDemand() const {
  std::lock_guard lock(mutex_);
  return demanded_ || waiters_.line().AnyOf([](const Waiter& waiter) { return waiter.demands; });
}

void Peer::OnAttempt() {
  std::lock_guard lock(mutex_);
  demanded_ = false;
  if (state_ != ConnectionState::kShutdown && links_.Current() == nullptr)
    state_ = ConnectionState::kConnecting;
}

void Peer::OnAttemptFailed(const absl::Status& why, bool extra) {
  // The transport names the host, and so does every message that quotes the cause.
  const std::string cause(absl::StripPrefix(why.message(), host_ + ": "));
  const TimePoint now = context_.clock->Now();
  std::vector<Waiter> retries;
  bool logs;
  {
    std::lock_guard lock(mutex_);
    if (state_ == ConnectionState::kShutdown || links_.Current() != nullptr) return;
    state_ = ConnectionState::kConnectionError;
    last_error_ = cause;
    same_name_ = why.GetPayload(kSameNamePayload).has_value();
    dial_error_ = why;
    if (!extra)
      retries = waiters_.TakeIf([](const Waiter& waiter) { return waiter.ends_with_dial; });
    logs = kind_ != Kind::kGuest && failures_.Due(last_error_, now);
  }
  for (Waiter& waiter : retries) waiter.ready(std::shared_ptr<Link>());
  FailCallsThatAwaitFirstDial();
  if (!logs) return;
  context_.Log(LogLevel::kWarning,
               absl::StrCat("can't connect to ", host_, ": ", cause, "; trying again"));
}

bool Peer::MayDialInReverse() const {
  if (!context_.options.extensions.identity) return false;
  std::lock_guard lock(mutex_);
  // A peer that does not list us never dials.
  if (!has_identity_.has_value() && core_->AllowsJoin(host_)) return true;
  // MinIO logs a reverse dial as an error, and it is never a member of a cluster.
  return has_identity_.value_or(core_->cluster_rules() != nullptr &&
                                core_->cluster_rules()->UseOf(host_) !=
                                    ClusterRules::NameUse::kUnknown);
}

void Peer::OnReverseDialUnsupported() {
  {
    std::lock_guard lock(mutex_);
    has_identity_ = false;
  }
  FailCallsThatAwaitFirstDial();
}

uint64_t Peer::last_number() const {
  std::lock_guard lock(mutex_);
  return origin_.number;
}

void Peer::OnNotDialed() {
  const TimePoint now = context_.clock->Now();
  const std::string cause =
      absl::StrCat("it is the end that dials, and has not done so; check that it runs, lists ",
                   context_.written_local, " as a peer and can reach it");
  {
    std::lock_guard lock(mutex_);
    if (state_ == ConnectionState::kShutdown || links_.own() != nullptr) return;
    last_error_ = cause;
    if (!failures_.Due(cause, now)) return;
  }
  context_.Log(LogLevel::kWarning, absl::StrCat("no connection to ", host_, ": ", cause));
}

// A reverse dial replaces only a connection that its dialer has lost: the one that it names, or an
// earlier reverse dial, whose response may never have arrived.
bool Peer::YieldsToLink(const InstanceId& instance, const Origin& origin) const {
  return origin.reverse && links_.own() != nullptr && last_instance_ == instance &&
         !origin_.reverse && origin_.number != origin.lost;
}

bool Peer::Crosses(const InstanceId& instance, const Origin& reverse) const {
  std::lock_guard lock(mutex_);
  return awaits_response_ || YieldsToLink(instance, reverse);
}

std::string Peer::DialedAs(const InstanceId& instance) const {
  std::lock_guard lock(mutex_);
  return links_.own() != nullptr && last_instance_ == instance ? origin_.dialed : "";
}

bool Peer::Report(PeerEvent::Kind kind, const Link& link, const absl::Status& why,
                  const Activity& activity) const {
  // A watcher may call the peers that it learns of, and these two can't be called.
  if (is_self() || is_relayed()) return false;
  PeerEvent event{kind, link.caller(), why};
  event.peer.host = host_;  // a shared link has the name of another Peer
  return core_->events().Report(std::move(event), kind_ == Kind::kGuest, activity);
}

std::optional<std::string> Peer::DisplacedBy(const InstanceId& instance) const {
  std::lock_guard lock(mutex_);
  if (links_.own() == nullptr || displaced_ != instance) return std::nullopt;
  return links_.own()->caller().address;
}

void Peer::Establish(Established established) {
  // At once: whoever did the handshake may be gone when the transport's next callback comes.
  if (established.parked == nullptr) {
    established.parked = std::make_unique<ParkedTransport>();
    established.transport->SetHandler(established.parked.get());
    established.transport->SetMaxMessageBytes(context_.options.limits.max_message_bytes);
  }
  std::shared_ptr<Link> old;
  bool yields = false;
  // One that was lost meanwhile replaces nothing.
  if (!established.parked->closed()) {
    std::lock_guard lock(mutex_);
    yields = YieldsToLink(established.instance, established.origin);
    if (established.order.has_value() && (yields || IsLate(*established.order))) {
      // Not from inside the transport's own callback.
      IoLoop& loop = *established.loop;
      return loop.Post([dropped = std::move(established)] {});
    }
    // A client retires its link to another process instead of closing it.
    if (!context_.options.client || last_instance_ == established.instance) old = links_.own();
    if (old != nullptr && last_instance_ != established.instance) displaced_ = last_instance_;
    // The ordered calls of an earlier link must not start after ours, even if another Peer had it.
    if (links_.own() == nullptr && links_.retired().empty() && owns_name() && !ended())
      old = context_.links.Find(host_);
  }
  if (old == nullptr) return Install(std::move(established));

  // The old connection's calls end first, on its own thread; then this one starts, on ours.
  IoLoop* const here = established.loop;
  auto shared = std::make_shared<Established>(std::move(established));
  auto close = [self = shared_from_this(), old, here, shared = std::move(shared),
                yields]() mutable {
    // Read the old link's input before our reverse dial yields to it. The peer uses that dial already, and
    // has probably accepted it because it had abandoned its own.
    if (yields && !old->MayHaveEnded()) return here->Post([dropped = std::move(shared)] {});
    if (!yields) {
      old->Close(DisconnectedError(kReplaced, Delivery::kMaybeExecuted), CloseCode::kNormal,
                 kCloseReplaced);
    }
    here->Post([self, shared] { self->Establish(std::move(*shared)); });
  };
  old->loop().Post(std::move(close));
}

void Peer::Install(Established established) {
  const ManagerOptions& options = context_.options;
  LinkConfig config;
  config.session.checksums = !is_self() && !is_relayed() && established.extensions.tls == 0 &&
                             UsesChecksums(guest() ? guest_.name : options.local, host_);
  config.session.to_self = is_self();
  config.session.relays = is_relayed();
  config.session.extensions = established.extensions;
  config.session.codec = *context_.codec;
  config.session.max_message_bytes = options.limits.max_message_bytes;
  config.session.reassembly = {.max_payload_bytes = options.limits.max_payload_bytes,
                               .max_reassembly_bytes = options.limits.max_reassembly_bytes,
                               .max_reassemblies = options.limits.max_reassemblies};
  config.session.max_output_bytes = options.limits.max_output_bytes;
  config.session.automatic = options.limits.automatic;
  config.session.max_inflight = options.limits.max_inflight;
  config.session.max_window_bytes = options.limits.max_window_bytes;
  config.session.memory = context_.memory;
  config.session.max_resets = options.limits.max_resets;
  config.session.resets_per_second = options.limits.resets_per_second;
  config.session.default_timeout = options.timeouts.request;
  config.session.ping_interval = options.timeouts.ping;
  config.session.stream_ping_interval = options.timeouts.stream_ping;
  config.session.first_generation = static_cast<uint32_t>(context_.Random());
  config.session.wall_start = context_.clock->WallNow();
  if (established.draining) config.peer_drain = DrainScope::kProgram;
  config.write_stall = options.timeouts.write_stall;
  config.direct_writes = options.io_contexts.empty() && options.network == nullptr;

  Caller caller;
  caller.host = host_;
  caller.is_client = is_self() ? options.client : kind_ != Kind::kMember;
  caller.instance = established.instance;
  caller.address = established.transport->remote_address();
  caller.tls_subject = established.transport->tls_subject();
  caller.identity = established.identity;
  static std::atomic<uint64_t> connections{0};
  caller.connection = ++connections;
  config.key = {owns_name() ? host_ : "", caller.connection};

  IoLoop& loop = *established.loop;
  std::shared_ptr<Link> link;
  std::vector<Waiter> waiting;
  std::string restarted;
  const TimePoint now = context_.clock->Now();
  {
    std::lock_guard lock(mutex_);
    if (state_ == ConnectionState::kShutdown || established.activity == nullptr ||
        established.parked->closed()) {
      // Not from inside the transport's own callback.
      loop.Post([self = shared_from_this(), dropped = std::move(established)] {
        if (self->is_client()) self->core_->OnClientGone(*self);
        if (self->unlisted()) self->core_->OnUnlistedGone(*self);
      });
      return;
    }
    const bool moves = options.client && Retire(established.activity);
    if (links_.own() == nullptr) {
      link = std::make_shared<Link>(config, context_, loop, std::move(caller),
                                    std::move(established.transport), shared_from_this(),
                                    std::move(established.activity));
      context_.links.Add(config.key, link);
      links_.Adopt(link, std::move(established.serving), std::move(established.proof));
      std::exchange(lost_lines_, {}).PassTo(*link);
      if (established.place != nullptr) place_ = std::move(established.place);
      if (place_ == nullptr) place_ = core_->placement()->Take(LoopPlacement::kMayDial);
      if (!is_self()) place_->Set(loop.index(), LoopPlacement::kConnection);
      origin_ = std::move(established.origin);
      order_ = established.order.value_or(CreationNumber::Next());
      has_identity_ = origin_.number != 0;
      if (kind_ == Kind::kMember && origin_.remote == host_) name_confirmed_ = true;
      connected_at_ = now;
      if (kind_ == Kind::kMember) core_->mesh().last_connected = now;
      state_ = ConnectionState::kConnected;
      last_error_.clear();
      dial_error_ = absl::OkStatus();
      silent_ = false;
      failures_.Reset();
      same_name_ = false;
      if (displaced_ == established.instance) displaced_.reset();
      if (totals_.connects++ > 0) ++totals_.reconnects;
      if (last_instance_.has_value()) {
        restarted = *last_instance_ == established.instance ? " again" : ", which has restarted";
      }
      if (moves) restarted = ", at another process; running calls finish at the draining one";
      last_instance_ = established.instance;
      waiting = TakeWaitersFor(*link);
    }
  }
  // Another connection was installed meanwhile, on another loop: this one replaces it.
  if (link == nullptr) return Establish(std::move(established));
  local_[loop.index()] = link.get();
  if (!established.draining) link_loop_.store(&loop, std::memory_order_release);
  context_.Log(level(), absl::StrCat("connected to ", host_, restarted,
                                     established.draining ? "; it is draining" : ""));
  if (Report(PeerEvent::Kind::kConnected, *link, absl::OkStatus(), link->activity()))
    link->DeferHandlersBehind(context_.loops->at(0));
  const bool writing = established.writing && !established.parked->written();
  if (established.writing && !writing) established.first = Buffer();
  link->Start(std::move(established.first), writing);
  for (Waiter& waiter : waiting) waiter.ready(link);
  if (established.draining) {
    FailCallsThatAwaitFirstDial();
    OnDrainNotice(*link, /*first=*/true);
  }
  if (const auto deadline = core_->drain_deadline()) link->Drain(*deadline, /*stay=*/false);
  if (core_->program_calls() == nullptr) link->DrainProgram(nullptr, /*stay=*/false);
  link->Changed();
  // Files may have changed during the handshake.
  if (context_.watches_credentials) ApplyRevocations();
  link->Receive(established.parked->messages());
}

void Peer::OnLinkDown(Link& link, const absl::Status& why, std::string_view cause) {
  PeerLinks::Owned lost;  // not destroyed under the lock
  if (Link*& local = local_[link.loop().index()]; local == &link) local = nullptr;
  if (OnRetiredLinkDown(link, why, cause)) return;
  const bool replaced_by_peer = cause == kClosePeerReplaced;
  const bool silent =
      cause == kCloseWriteStall || cause.ends_with(SessionEndName(SessionEnd::kPingTimeout));
  bool redial = false;
  bool orderly = false;
  const TimePoint now = context_.clock->Now();
  Duration lasted;
  {
    std::lock_guard lock(mutex_);
    if (links_.own().get() != &link) return;
    lasted = now - connected_at_;
    lost_at_ = now;
    silent_ = silent;
    if (context_.options.client) lost_lines_ = LostLines::Of(link);
    link_loop_.store(nullptr, std::memory_order_release);
    lost = links_.Remove(&link);
    orderly = link.peer_drain() == DrainScope::kAll || state_ == ConnectionState::kShutdown;
    AddCounters(link.counters(), &totals_);
    Count(replaced_by_peer ? kClosePeerClosed : cause);
    // The end that accepts presents no token, so a reverse dial would let a revoked peer in again.
    if (cause == kCloseRevoked) has_identity_ = false;
    last_error_ = std::string(why.message());
    if (state_ != ConnectionState::kShutdown) {
      state_ = ConnectionState::kConnecting;
      redial = !is_client();
      place_->Set(home_.index, UseOfHome());
    }
  }
  // Warn about a silent peer, because it has held up calls for many seconds. Clients choose their own
  // names, so they share one rate limit.
  const bool warns = silent && context_.WarningIsDue(is_client() ? "silence" : "silence " + host_);
  context_.Log(warns ? LogLevel::kWarning : level(),
               absl::StrCat(orderly ? "end of the connection to " : "lost the connection to ",
                            warns && is_client() ? link.caller().Describe() : host_, ": ",
                            std::string(why.message())));
  Report(PeerEvent::Kind::kDisconnected, link, why, link.activity());
  ReportDownTo(lost.aliases, link, why);
  if (is_client()) {
    core_->OnClientGone(*this);
    Shutdown(why, link.activity());
  }
  if (unlisted() && cause != kCloseReplaced) core_->OnUnlistedGone(*this);
  lost.serving.reset();
  if (!redial) return;
  // Match the text too, because a peer without extensions does not send CloseCode::kReplaced.
  const bool replaced_by_text = absl::StrContains(why.message(), Piece(kReplaced));
  // A node that accepts and closes at once is not dialed in a tight loop, and neither do two clients
  // with one name evict each other in one.
  const Timeouts& timeouts = context_.options.timeouts;
  const bool evicted = cause == kCloseReplaced || replaced_by_peer || replaced_by_text;
  const bool worked = lasted >= (evicted ? timeouts.redial_max : timeouts.redial_min / 8);
  home_.loop().Post([self = shared_from_this(), worked] { self->Connect(worked); });
}

std::vector<std::shared_ptr<Link>> Peer::Links() const {
  std::vector<std::shared_ptr<Link>> links;
  std::lock_guard lock(mutex_);
  links_.ForEach([&](const PeerLinks::Owned& owned) { links.push_back(owned.link); });
  return links;
}

void Peer::PostToLinks(const std::function<void(Link&)>& use) {
  for (const std::shared_ptr<Link>& link : Links())
    link->loop().Post([link, use, activity = core_->activity()] { use(*link); });
}

void Peer::HoldUntilIdle(const Activity& serving) {
  // The link to our own node belongs to the home loop, and is made there before this runs. `serving`
  // is copied, because releasing the last share under the lock of PostTo would deadlock.
  home_.PostIfRunning([self = shared_from_this(), serving] {
    Link* const link = self->LinkHere();
    if (link == nullptr) return;
    std::unique_lock lock(self->mutex_);
    self->links_.ExchangeServing(link, serving);
    lock.unlock();
    link->AwaitDrained();
  });
}

void Peer::OnLinkDrained(Link& link) {
  Activity serving;  // not given up under the lock
  std::lock_guard lock(mutex_);
  serving = links_.ExchangeServing(&link, nullptr);
}

void Peer::OnPeerDraining(Link& link, bool known) {
  std::unique_lock lock(mutex_);
  if (links_.own().get() != &link) return;
  link_loop_.store(nullptr, std::memory_order_release);
  const PeerLinks::Aliases aliases = links_.aliases();
  lock.unlock();
  if (!known)
    context_.Log(guest() ? LogLevel::kDebug : LogLevel::kInfo, absl::StrCat(host_, kPeerDrains));
  OnDrainNotice(link, !known);
  for (const auto& weak : aliases) {
    if (const auto alias = weak.lock()) alias->OnDrainNotice(link, !known);
  }
}

void Peer::Shutdown(const absl::Status& why, Activity activity) {
  End(why, std::move(activity), "close-shutdown");
}

void Peer::EndRelay(Activity activity) {
  End(DisconnectedError("the client has gone", Delivery::kMaybeExecuted), std::move(activity),
      kClosePeerClosed);
}

void Peer::Replace(Activity activity) {
  const std::string why =
      std::string(kReplaced) + "; if clients share a name, leave ManagerOptions::local empty";
  End(DisconnectedError(why, Delivery::kMaybeExecuted), std::move(activity), kCloseReplaced);
}

void Peer::End(const absl::Status& why, Activity activity, std::string_view cause) {
  std::vector<Waiter> waiting;
  std::shared_ptr<Link> shared;
  {
    std::lock_guard lock(mutex_);
    shared = links_.Unshare();
    state_ = ConnectionState::kShutdown;
    ended_.store(true, std::memory_order_release);
    shutdown_why_ = why;
    place_.reset();
    waiting = waiters_.TakeAll();
  }
  if (shared != nullptr) Report(PeerEvent::Kind::kDisconnected, *shared, why, activity);
  const absl::Status unsent = WithDelivery(why, Delivery::kNotSent);
  for (Waiter& waiter : waiting) waiter.ready(unsent);
  home_.PostIfRunning([self = shared_from_this(), activity] {
    self->dialer_.reset();
    self->renewer_.reset();
    self->wait_timer_.reset();
  });
  for (const std::shared_ptr<Link>& link : Links()) {
    link->loop().Post(
        [link, why, activity, cause] { link->Close(why, CloseCode::kGoingAway, cause); });
  }
}

bool Peer::Disconnect(uint64_t connection) {
  for (const std::shared_ptr<Link>& link : Links()) {
    if (link->caller().connection != connection) continue;
    link->home().PostIfRunning([link] {
      link->Close(DisconnectedError("closed by an operator", Delivery::kMaybeExecuted),
                  CloseCode::kPolicyViolation, "close-by-operator");
    });
    return true;
  }
  return false;
}

// --- Looking ---

std::shared_ptr<const Caller> Peer::Remote() const {
  if (!Inherited()) {
    std::lock_guard lock(mutex_);
    if (const std::shared_ptr<Link>& link = links_.Current()) return {link, &link->caller()};
  }
  return std::make_shared<const Caller>(Caller{.host = host_});
}

ConnectionState Peer::state() const {
  if (Inherited()) return ConnectionState::kShutdown;
  std::lock_guard lock(mutex_);
  return state_;
}

bool Peer::TakesCalls() const {
  std::lock_guard lock(mutex_);
  const std::shared_ptr<Link> link = Usable(/*of_library=*/false);
  return state_ != ConnectionState::kShutdown &&
         (link != nullptr ? !link->stalled() : Waits(false));
}

bool Peer::IsStalled() const {
  std::lock_guard lock(mutex_);
  return links_.own() != nullptr && links_.own()->stalled();
}

TimePoint Peer::LastBulkInput() const {
  std::lock_guard lock(mutex_);
  return links_.own() != nullptr ? links_.own()->bulk_input_at() : TimePoint();
}

absl::Status Peer::dial_error() const {
  if (Inherited()) return InheritedError();
  std::lock_guard lock(mutex_);
  return dial_error_;
}

ConnectionStats Peer::Stats() const {
  if (Inherited()) return {.host = host_, .state = ConnectionState::kShutdown};
  std::lock_guard lock(mutex_);
  ConnectionStats stats = totals_;
  stats.state = state_;
  stats.error = last_error_;
  stats.same_name = same_name_ ? 1 : 0;
  links_.ForEach([&](const PeerLinks::Owned& owned) {
    AddCounters(owned.link->counters(), &stats);
    AddGauges(owned.link->counters(), context_.clock->Now(), &stats);
  });
  // Leave out the retired links, because this gauge describes the link that takes new calls.
  stats.peer_draining = links_.own() != nullptr ? links_.own()->counters().peer_draining.Get() : 0;
  return stats;
}

}  // namespace grid::internal
