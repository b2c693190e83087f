#include "grid/runtime/manager/manager_core.h"

#include <algorithm>
#include <chrono>
#include <mutex>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/descriptors.h"
#include "grid/base/host_url.h"
#include "grid/base/wildcard.h"
#include "grid/runtime/link/link.h"
#include "grid/runtime/link/stats_sum.h"
#include "grid/runtime/manager/check_options.h"
#include "grid/runtime/manager/introduction.h"
#include "grid/runtime/manager/peer.h"
#include "grid/runtime/scheduler/dispatcher.h"
#include "grid/transport/beast_network.h"
#include "grid/transport/listener.h"
#include "handlers/background.h"
#include "handlers/delivery.h"
#include "handlers/internal/resources.h"
#include "handlers/internal/standard_error.h"

namespace grid::internal {
namespace {

// Connections beyond max_clients, so that an operator can find and close those of a caller.
constexpr size_t kPlacesForOperators = 16;
constexpr size_t kMaxUnlistedMembers = 256;

// Clients leave this many file descriptors, beside one for each peer that is not connected.
constexpr size_t kSpareDescriptors = 64;
// So many clients, and operators, leave only kLastDescriptors: they are not the cause of a shortage.
constexpr size_t kFirstClients = 64;

// ListCalls waits this long for an I/O thread, and lets only so many requests pile up at one that hangs.
constexpr std::chrono::seconds kListingTimeout{1};
constexpr int kMostListings = 1'000;

}  // namespace

ManagerCore::ManagerCore(ManagerOptions options) : context_(std::move(options)) {}

ManagerCore::~ManagerCore() = default;

// --- Life ---

absl::Status ManagerCore::Start() {
  const absl::StatusOr<PeerList> peers = Open();
  if (!peers.ok()) return peers.status();
  for (const auto& peer : *peers) peer->Start();
  return absl::OkStatus();
}

absl::StatusOr<uint16_t> ManagerCore::StartListening(const std::string& address) {
  const absl::StatusOr<PeerList> peers = Open();
  if (!peers.ok()) return peers.status();
  absl::StatusOr<uint16_t> port = acceptor_.Listen(address);
  if (!port.ok()) {
    context_.loops->NoteFailedStart(port.status());
    StopAsync([] {});
    return port;
  }
  for (const auto& peer : *peers) peer->Start();
  return port;
}

absl::StatusOr<std::shared_ptr<Network>> ManagerCore::MakeNetwork() const {
  if (Inherited()) return InheritedError();
  if (cluster_rules_ != nullptr && !context_.options.allow_join.empty()) {
    return absl::InvalidArgumentError(
        "ManagerOptions::allow_join: a node with a directory admits members by "
        "NodeOptions::allow_join");
  }
  if (absl::Status checked = CheckOptions(context_.options); !checked.ok()) return checked;
  if (!context_.codec.ok()) {
    return absl::InvalidArgumentError(absl::StrCat("ManagerOptions::dictionaries: ",
                                                   std::string(context_.codec.status().message())));
  }
  if (context_.options.network != nullptr) return context_.options.network;
  TlsOptions tls = TlsOptionsOf(context_.options.tls);
  // Behind a proxy, callers see another certificate.
  if (const auto url = ParseHostUrl(context_.options.local);
      url.ok() && !context_.options.client && OwnScheme() == "https" &&
      !context_.options.tls.allow_any_member_certificate) {
    tls.own_host = url->host;
  }
  return MakeBeastNetwork(std::move(tls), TransportLimitsOf(context_.options),
                          context_.options.sockets, context_.clock, context_.options.log);
}

absl::Status ManagerCore::Check(const std::string& listen) {
  const absl::StatusOr<std::shared_ptr<Network>> network = MakeNetwork();
  if (!network.ok()) return network.status();
  WatchSettings(*network);
  LogCertificateExpiry(**network);
  if (context_.options.client || context_.options.network != nullptr) return absl::OkStatus();
  absl::Status status = CheckListensWithTls(context_.options.tls, context_.options.local);
  if (context_.options.tls.certificate_file.empty())
    status.Update(context_.credentials.CheckMayServeWithoutTls(context_.options.local));
  if (!context_.credentials.AreRequired() && !context_.options.insecure && !IsLocalAddress(listen))
    status.Update(context_.credentials.CheckMayBeExposed(listen));
  return status;
}

// Everything but the peers, which are to be started next.
absl::StatusOr<ManagerCore::PeerList> ManagerCore::Open() {
  const absl::StatusOr<std::shared_ptr<Network>> network = MakeNetwork();
  if (!network.ok()) {
    // Let calls wait for another Start if the options are valid, because a missing file may appear.
    const bool valid = CheckOptions(context_.options).ok() && context_.codec.ok();
    NoteFailedStart(network.status(), valid ? StartFailure::kRepeatable : StartFailure::kFinal);
    return network.status();
  }
  PeerList peers;
  {
    std::unique_lock lock(mutex_);
    if (phase_ != Phase::kNew) {
      return absl::FailedPreconditionError(
          phase_ == Phase::kRunning ? "the manager has been started already"
                                    : "the manager has been stopped and can't start again");
    }
    // With the lock held: a peer added, or a stop asked for, from now on finds the threads running.
    absl::Status started = CreateThreads([this] {
      context_.workers->Start();
      context_.loops->Start(context_.options.log);
    });
    start_failure_ = StartFailure::kNone;
    // A program that brings all threads gets none from a plain manager.
    if (started.ok() && (context_.options.io_contexts.empty() || !context_.options.worker_executor))
      started = Watch();
    if (!started.ok()) {
      context_.loops->NoteFailedStart(started);
      lock.unlock();
      StopAsync([] {});
      Join();
      return started;
    }
    phase_ = Phase::kRunning;
    network_ = *network;
    activity_ = MakeActivity([self = shared_from_this()] { self->OnIdle(); });
    shares_ = activity_;
    serving_ = MakeActivity([self = shared_from_this()] { self->OnPeersDrained(); });
    serving_shares_ = serving_;
    acceptor_.Open(activity_);
    peers = AllPeers();
  }
  WatchSettings(*network);
  const bool watches = !settings_.empty() || (*network)->CertificateExpiry().has_value();
  if (const Activity running = activity(); running != nullptr && watches) {
    context_.loops->PostIfRunning(0,
                                  [self = shared_from_this(), running] { self->LookAtSettings(); });
  }
  // Such a file is valid, so neither Check nor setting_warnings reports it.
  if (const std::string ignored = (*network)->ReportCertificates().ignored; !ignored.empty()) {
    context_.Log(LogLevel::kWarning, ignored);
  }
  return peers;
}

void ManagerCore::NoteFailedStart(const absl::Status& why, StartFailure kind) {
  if (Inherited()) return;
  std::unique_lock lock(mutex_);
  if (phase_ != Phase::kNew) return;
  context_.loops->NoteFailedStart(why);
  start_failure_ = kind;
  const PeerList peers = AllPeers();
  lock.unlock();
  // Create no thread unless a call waits, because the program may still fork to become a daemon.
  if (std::ranges::any_of(peers, &Peer::HasWaiters)) Watch().IgnoreError();
}

absl::Status ManagerCore::Watch() {
  if (!in_real_time_ || Inherited()) return absl::OkStatus();
  context_.loops->BeginWatch();
  return CreateThreads([this] { context_.workers->SetWatchdog([this] { return RunWatchdog(); }); });
}

Duration ManagerCore::RunWatchdog() {
  const StartFailure failure = start_failure_;
  // Keep forks out, because a manager that has not started belongs to the child too.
  std::optional<std::unique_lock<std::mutex>> no_fork;
  if (failure != StartFailure::kNone) no_fork = ProcessMark::DelayForks();
  context_.loops->CheckBlocked(std::chrono::steady_clock::now());
  if (failure == StartFailure::kNone) return IoLoops::kWatchInterval;
  const PeerList peers = CopyPeers();
  TimePoint next = context_.clock->Now() + IoLoops::kWatchInterval;
  for (const auto& peer : peers)
    next = std::min(
        next, peer->EndDueWaiters(/*started=*/false, /*all=*/failure == StartFailure::kFinal));
  return next - context_.clock->Now();
}

ManagerCore::PeerList ManagerCore::AllPeers() const {
  PeerList peers = guests_;
  if (self_ != nullptr) peers.push_back(self_);
  for (const auto& [host, peer] : peers_) peers.push_back(peer);
  return peers;
}

ManagerCore::PeerList ManagerCore::CopyPeers() const {
  std::lock_guard lock(mutex_);
  return AllPeers();
}

bool ManagerCore::OnOwnThread() const {
  return context_.loops->OnTheirThread() || context_.workers->RunningHere();
}

// --- Peers ---

absl::StatusOr<std::string> ManagerCore::NameOf(const std::string& host) const {
  if (host == context_.options.local) return host;  // a client's name is no URL
  absl::StatusOr<std::string> name = HostName(host, OwnScheme());
  if (name.ok()) return name;
  return absl::InvalidArgumentError(
      absl::StrCat("peer ", WithoutUserInfo(host), ": ", name.status().message()));
}

absl::Status ManagerCore::AddPeer(const std::string& host, const std::string& address) {
  if (Inherited()) return InheritedError();
  const absl::StatusOr<std::string> name = NameOf(host);
  if (!name.ok()) return name.status();
  if (absl::Status safe = dial_rule_.CheckOwn(*name, address); !safe.ok()) return safe;
  // List only the peers from before the start, because a later one may belong to another service.
  IsRunning() ? dial_rule_.Add(*name) : dial_rule_.List(*name);
  return AddMember(host, address, /*listed=*/true).status();
}

absl::Status ManagerCore::AddLearnedPeer(const std::string& host) {
  return AddMember(host, /*address=*/"", /*listed=*/true).status();
}

bool ManagerCore::AllowsJoin(const std::string& host) const {
  if (context_.options.allow_join.empty()) return false;
  const absl::StatusOr<std::string> name = NameOf(host);
  return name.ok() && *name == NormalName(host) && *name != context_.options.local &&
         MatchesAnyHost(context_.options.allow_join, *name);
}

absl::StatusOr<std::shared_ptr<Peer>> ManagerCore::AddUnlisted(const std::string& host) {
  return AddMember(host, /*address=*/"", /*listed=*/false);
}

void ManagerCore::OnUnlistedGone(Peer& peer) {
  const ConnectionStats stats = peer.Stats();
  {
    std::lock_guard lock(mutex_);
    const auto at = peers_.find(peer.host());
    if (!peer.unlisted() || stats.state == ConnectionState::kConnected || at == peers_.end() ||
        at->second.get() != &peer)
      return;
    AddStats(stats, &clients_gone_);
    --unlisted_;
    peers_.erase(at);
  }
  peer.Shutdown(
      DisconnectedError(absl::StrCat("the unlisted member ", peer.host(), " has disconnected"),
                        Delivery::kMaybeExecuted),
      activity());
}

absl::StatusOr<std::shared_ptr<Peer>> ManagerCore::AddMember(const std::string& host,
                                                             const std::string& address,
                                                             bool listed) {
  if (Inherited()) return InheritedError();
  const absl::StatusOr<std::string> name = NameOf(host);
  if (!name.ok()) return name.status();
  if (absl::Status checked = CheckDialAddress(address); !checked.ok()) return checked;
  // Add no peer that we may not dial, because a process could then dial in under its name.
  if (absl::Status safe = dial_rule_.Check(*name, address); !safe.ok()) return safe;
  if (*name == context_.options.local) {
    return absl::InvalidArgumentError(absl::StrCat("peer ", host, " is this manager itself"));
  }
  std::shared_ptr<Peer> peer, client;
  {
    std::lock_guard lock(mutex_);
    if (phase_ == Phase::kStopping || phase_ == Phase::kStopped) {
      return absl::FailedPreconditionError("the manager has been stopped" +
                                           context_.loops->StartFailure());
    }
    if (!listed && unlisted_ >= kMaxUnlistedMembers) {
      return absl::ResourceExhaustedError(
          absl::StrCat("too many unlisted members: the limit is ", kMaxUnlistedMembers));
    }
    std::shared_ptr<Peer>& place = peers_[*name];
    if (place == nullptr || place->is_client()) {
      if (place != nullptr) --clients_;
      client = std::exchange(place, std::make_shared<Peer>(shared_from_this(), *name, std::nullopt,
                                                           Peer::Kind::kMember, host));
      if (!listed) ++unlisted_;
    } else if (!listed) {
      return place;  // it was added during its handshake
    } else if (place->unlisted()) {
      --unlisted_;  // it keeps its connection
    } else {
      return absl::AlreadyExistsError(absl::StrCat(host, " is a peer already"));
    }
    peer = place;
    peer->set_address(address);
    peer->set_unlisted(!listed);
    if (phase_ != Phase::kRunning) return peer;
  }
  if (client != nullptr) client->Replace(activity());
  peer->Start();
  return peer;
}

std::shared_ptr<Peer> ManagerCore::AddClient(std::shared_ptr<Peer> client, CallerRole role) {
  const std::string& host = client->host();
  const size_t places = client->takes_client_place() ? 1 : 0;
  const bool lacks_descriptors = places > 0 && LacksDescriptorsFor(role);
  std::shared_ptr<Peer> earlier;
  {
    std::lock_guard lock(mutex_);
    const auto at = peers_.find(host);
    const bool is_free = at == peers_.end();
    const size_t beyond = role == CallerRole::kOperator ? kPlacesForOperators : 0;
    if (is_free && places > 0 && clients_ >= beyond &&
        clients_ - beyond >= context_.options.limits.max_clients) {
      return nullptr;
    }
    if (is_free && lacks_descriptors) return nullptr;
    if (phase_ != Phase::kRunning ||
        (!is_free && (!at->second->is_client() || at->second->IsLate(client->order())))) {
      // Drop the connection, because we stop, or its name has just become a member's or a later dial's.
      client->Shutdown(DisconnectedError("can't add another client", Delivery::kNotSent), nullptr);
    } else if (is_free) {
      peers_.emplace(host, client);
      clients_ += places;
    } else {
      earlier = std::exchange(at->second, client);
    }
  }
  if (earlier != nullptr) earlier->Replace(activity());
  return client;
}

bool ManagerCore::LacksDescriptorsFor(CallerRole role) const {
  if (context_.options.network != nullptr) return false;
  std::unique_lock lock(mutex_);
  size_t reserve = role == CallerRole::kOperator || clients_ < kFirstClients ? kLastDescriptors
                                                                             : kSpareDescriptors;
  const size_t members = peers_.size() - clients_;
  lock.unlock();
  // Usually there is room even if no member is connected, which saves counting them.
  if (!AreDescriptorsShort(reserve + members)) return false;
  for (const auto& peer : CopyPeers()) {
    if (!peer->is_client() && !peer->is_self() && peer->state() != ConnectionState::kConnected)
      ++reserve;
  }
  return AreDescriptorsShort(reserve);
}

absl::Status ManagerCore::TooManyClientsError() const {
  std::lock_guard lock(mutex_);
  if (clients_ < context_.options.limits.max_clients) {
    return absl::ResourceExhaustedError(
        absl::StrCat("too many clients: the limit on open files is ", DescriptorLimit(),
                     ", and the rest is kept for members"));
  }
  return absl::ResourceExhaustedError(absl::StrCat("too many clients: the limit max_clients is ",
                                                   context_.options.limits.max_clients));
}

void ManagerCore::OnClientGone(Peer& client) {
  const ConnectionStats stats = client.Stats();
  std::lock_guard lock(mutex_);
  AddStats(stats, &clients_gone_);
  if (client.is_relayed()) AddStats(stats, &http_clients_gone_);
  const auto at = peers_.find(client.host());
  // Another one may have its place.
  if (at == peers_.end() || at->second.get() != &client) return;
  if (client.takes_client_place()) --clients_;
  peers_.erase(at);
}

absl::Status ManagerCore::RemovePeer(const std::string& host) {
  if (Inherited()) return InheritedError();
  std::shared_ptr<Peer> peer;
  {
    std::lock_guard lock(mutex_);
    const auto it = Locate(host);
    if (it == peers_.end()) return absl::NotFoundError(absl::StrCat(host, " is not a peer"));
    peer = it->second;
    if (peer->takes_client_place()) --clients_;
    if (peer->unlisted()) --unlisted_;
    dial_rule_.Remove(it->first);
    peers_.erase(it);
  }
  peer->Shutdown(DisconnectedError(absl::StrCat(host, " was removed"), Delivery::kMaybeExecuted),
                 activity());
  return absl::OkStatus();
}

std::shared_ptr<Peer> ManagerCore::AddGuest(const std::string& host, std::string address,
                                            std::string service_name) {
  if (Inherited()) return nullptr;
  std::shared_ptr<Peer> guest;
  {
    std::lock_guard lock(mutex_);
    if (phase_ != Phase::kRunning) return nullptr;
    guest = std::make_shared<Peer>(
        shared_from_this(), host,
        Peer::Guest{absl::StrCat(GuestPrefixOf(context_.options.local), ++guests_made_),
                    std::move(service_name)});
    guest->set_address(std::move(address));
    guests_.push_back(guest);
  }
  guest->Start();
  return guest;
}

void ManagerCore::RemoveGuest(const std::shared_ptr<Peer>& guest) {
  if (Inherited()) return;
  {
    std::lock_guard lock(mutex_);
    // A stop has ended the connection already.
    if (std::erase(guests_, guest) == 0 || phase_ != Phase::kRunning) return;
  }
  guest->Shutdown(DisconnectedError("the guest connection was closed", Delivery::kMaybeExecuted),
                  activity());
}

void ManagerCore::LookUp(const std::string& name, DnsType type,
                         absl::AnyInvocable<void(DnsResult)> done) {
  std::shared_ptr<Network> network;
  if (!Inherited()) {
    std::lock_guard lock(mutex_);
    if (phase_ == Phase::kRunning) network = network_;
  }
  if (network == nullptr) return done(absl::CancelledError("the manager is not running"));
  network->LookUp(name, type, std::move(done));
}

std::vector<std::string> ManagerCore::Peers() const {
  std::vector<std::string> hosts;
  for (const auto& peer : NamedPeers()) hosts.push_back(peer->host());
  return hosts;
}

ManagerCore::PeerList ManagerCore::NamedPeers() const {
  if (Inherited()) return {};
  std::lock_guard lock(mutex_);
  PeerList named;
  for (const auto& [host, peer] : peers_) {
    if (!peer->is_client() && !peer->unlisted()) named.push_back(peer);
  }
  return named;
}

bool ManagerCore::IsNodeName(const std::string& host) const {
  const std::shared_ptr<Peer> peer = FindCaller(host);
  return (peer != nullptr && peer->name_confirmed()) ||
         (cluster_rules_ != nullptr &&
          cluster_rules_->UseOf(host) == ClusterRules::NameUse::kMember);
}

PeerWatch ManagerCore::WatchPeers(std::function<void(const PeerEvent&)> function,
                                  PeerEvents::Guests guests) {
  if (guests == PeerEvents::Guests::kWithout) program_watches_ = true;
  return Inherited() ? PeerWatch() : events_.Watch(std::move(function), guests, activity());
}

std::shared_ptr<Peer> ManagerCore::FindCaller(const std::string& host) const {
  std::lock_guard lock(mutex_);
  auto it = peers_.find(host);
  if (it == peers_.end()) it = peers_.find(NormalName(host));
  return it == peers_.end() ? nullptr : it->second;
}

// However a program writes it.
ManagerCore::PeerMap::const_iterator ManagerCore::Locate(const std::string& host) const {
  const auto it = peers_.find(host);
  if (it != peers_.end()) return it;
  const absl::StatusOr<std::string> name = HostName(host, OwnScheme());
  return name.ok() ? peers_.find(*name) : it;
}

std::shared_ptr<Peer> ManagerCore::FindOrMissing(const std::string& host) {
  if (Inherited()) return std::make_shared<Peer>(shared_from_this(), host, 0);  // its calls fail
  {
    std::lock_guard lock(mutex_);
    const auto it = Locate(host);
    // A call on the link of a relayed client would come back as a call of that client.
    if (it != peers_.end() && !it->second->is_relayed()) return it->second;
  }
  const absl::StatusOr<std::string> name = NameOf(host);
  if (name.ok() && *name == context_.options.local) return Self();
  // Report the DialRule's refusal, because only that keeps gossip from adding a member as a peer.
  const absl::Status refused = name.ok() && *name == host && cluster_rules_ != nullptr
                                   ? dial_rule_.Check(host)
                                   : absl::OkStatus();
  auto missing = std::make_shared<Peer>(shared_from_this(), host, 0);
  missing->Shutdown(absl::NotFoundError(absl::StrCat(
                        WithoutUserInfo(host), " is not a peer: ",
                        refused.ok() ? "call AddPeer first; if it is a client, it is not connected"
                                     : refused.message())),
                    nullptr);
  return missing;
}

std::shared_ptr<Peer> ManagerCore::Self() {
  std::unique_lock lock(mutex_);
  if (self_ != nullptr) return self_;
  auto self = std::make_shared<Peer>(shared_from_this(), context_.options.local, std::nullopt,
                                     Peer::Kind::kSelf);
  const Phase phase = phase_;
  const bool stopped = phase == Phase::kStopping || phase == Phase::kStopped;
  if (!stopped) self_ = self;
  lock.unlock();
  if (phase == Phase::kRunning) self->Start();
  if (stopped) self->Shutdown(ManagerStoppedError(Delivery::kNotSent), nullptr);
  return self;
}

// --- State ---

Activity ManagerCore::activity() const {
  std::lock_guard lock(mutex_);
  return shares_.lock();
}

bool ManagerCore::IsRunning() const {
  if (Inherited()) return false;
  std::lock_guard lock(mutex_);
  return phase_ == Phase::kRunning;
}

ManagerStats ManagerCore::Stats() const {
  ManagerStats stats;
  if (Inherited()) return stats;
  std::vector<std::shared_ptr<Peer>> peers;
  {
    std::lock_guard lock(mutex_);
    peers = AllPeers();
    stats.total = stats.former_clients = clients_gone_;
    stats.http_clients = http_clients_gone_;
    stats.clients = clients_;
    stats.draining = program_calls_ == nullptr ? 1 : 0;
  }
  acceptor_.AddTo(&stats);
  stats.total.host = context_.options.local;
  for (const auto& peer : peers) {
    if (peer->guest() != nullptr || peer->is_self()) continue;
    ConnectionStats one = peer->Stats();
    AddStats(one, &stats.total);
    if (peer->is_relayed()) {
      AddStats(one, &stats.http_clients);
      stats.http_clients.state = ConnectionState::kConnected;
    }
    stats.peers.emplace(peer->host(), std::move(one));
  }
  if (context_.calls != nullptr) context_.calls->AddTo(*context_.workers, &stats);
  for (const StuckHandlers& route : Stuck()) stats.stuck_handlers += route.calls;
  stats.callback_exceptions = context_.loops->exceptions();
  stats.log_lines_dropped = DroppedLogLines();
  stats.worker_queue = context_.workers->waiting();
  stats.worker_threads = context_.workers->threads();
  stats.workers_exhausted = context_.workers->exhausted();
  for (const auto& dispatcher : context_.dispatchers)
    stats.inline_calls += dispatcher->inline_calls();
  stats.io_threads = context_.loops->ThreadStats();
  // A simulation must not depend on real time.
  if (in_real_time_) {
    stats.blocked_io_threads = context_.loops->CheckBlocked(std::chrono::steady_clock::now());
  }
  stats.io_thread_takeovers = context_.loops->takeovers();
  const BufferPoolStats pool = context_.pool->Stats();
  stats.buffer_bytes_in_use = pool.bytes_in_use;
  stats.buffer_bytes_retained = pool.bytes_retained;
  stats.buffers_taken = pool.taken;
  stats.buffers_allocated = pool.allocated;
  stats.buffers_refused = pool.refused;
  stats.upload_backlog_bytes = context_.upload_backlog_bytes;
  AddSettingStats(&stats);
  return stats;
}

std::vector<StuckHandlers> ManagerCore::Stuck() const {
  if (Inherited()) return {};
  return context_.orphans->Stuck(context_.clock->Now());
}

void ManagerCore::ListCalls(size_t limit, bool library, std::function<void(CallsInFlight)> done) {
  const Activity running = Inherited() ? nullptr : activity();
  if (running == nullptr) return done({});
  const TimePoint now = context_.clock->Now();
  const auto list =
      std::make_shared<CallList>(limit, library, now, listings_.size(), std::move(done));
  for (const auto& peer : CopyPeers()) peer->ListIn(*list);
  context_.orphans->ListIn(*list, now);
  // Every I/O thread may hang, so none of them can keep the time. A simulation must not depend on
  // real time.
  if (in_real_time_) {
    const auto until = std::chrono::steady_clock::now() + kListingTimeout;
    RunInBackground([list, until] { list->FinishBy(until); });
  }
  for (size_t i = 0; i < listings_.size(); ++i) {
    if (in_real_time_ && listings_[i] >= kMostListings) continue;
    ++listings_[i];
    context_.loops->PostIfRunning(i, [this, running, i, list] {
      --listings_[i];
      if (list->finished()) return;
      for (const std::shared_ptr<Link>& link : context_.links.All()) {
        if (link->loop().index() == i) link->ListIn(*list);
      }
      list->OnLoopListed();
    });
  }
}

// --- Connections ---

std::optional<Proof> ManagerCore::ProofOf(const Caller& caller) const {
  const std::shared_ptr<Peer> peer = FindCaller(caller.host);
  return peer != nullptr ? peer->ProofOf(caller.connection) : std::nullopt;
}

bool ManagerCore::MayLetJoin(const Caller& caller, const std::string& name) const {
  if (caller.IsMemberOrOperator() || context_.has_rules) return true;
  const std::optional<Proof> proof = ProofOf(caller);
  return proof.has_value() && context_.credentials.WouldAdmitMember(caller, *proof, name);
}

absl::Status ManagerCore::CheckMayAdminister(const Caller& caller, CallAction action) const {
  if (caller.IsMemberOrOperator() || context_.has_rules) return absl::OkStatus();
  std::vector<std::string> members = Peers();
  members.insert(members.begin(), context_.options.local);
  const std::optional<Proof> proof = ProofOf(caller);
  if (proof.has_value() && context_.credentials.WouldAdmitAnyMember(caller, *proof, members))
    return absl::OkStatus();
  return absl::PermissionDeniedError(
      absl::StrCat(std::string(CallActionName(action)),
                   " needs the credentials of an operator or a member, or an access rule"));
}

std::vector<Caller> ManagerCore::Connections() const {
  if (Inherited()) return {};
  std::vector<Caller> connections;
  for (const auto& peer : CopyPeers()) {
    if (peer->is_self()) continue;
    // A connection that two names share is listed under the one that has made it.
    for (const std::shared_ptr<Link>& link : peer->Links()) connections.push_back(link->caller());
  }
  std::sort(connections.begin(), connections.end(),
            [](const Caller& a, const Caller& b) { return a.connection < b.connection; });
  return connections;
}

absl::Status ManagerCore::Disconnect(uint64_t connection) {
  if (Inherited()) return InheritedError();
  for (const auto& peer : CopyPeers()) {
    if (!peer->is_self() && peer->Disconnect(connection)) return absl::OkStatus();
  }
  return absl::NotFoundError(absl::StrCat("there is no connection with the number ", connection));
}

}  // namespace grid::internal
