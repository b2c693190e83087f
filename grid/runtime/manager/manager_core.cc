#include "grid/runtime/manager/manager_core.h"

#include <algorithm>
#include <chrono>
#include <cstring>
#include <iterator>
#include <mutex>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "grid/base/descriptors.h"
#include "grid/base/host_url.h"
#include "grid/runtime/access/access_rules.h"
#include "grid/runtime/access/audit_log.h"
#include "grid/runtime/io/pool_trimmer.h"
#include "grid/runtime/link/stats_sum.h"
#include "grid/runtime/manager/check_options.h"
#include "grid/runtime/manager/introduction.h"
#include "grid/runtime/manager/peer.h"
#include "grid/runtime/scheduler/inline_calls.h"
#include "grid/transport/beast_network.h"
#include "handlers/delivery.h"
#include "handlers/internal/resources.h"

namespace grid::internal {
namespace {

// Larger ones gain little, and hold up the other connections of the thread that reads them.
constexpr size_t kLargestGrownFragment = 512 << 10;
constexpr size_t kFragmentHeadroom = 18 << 10;
static_assert(kFragmentHeadroom >= 1024 + kMaxLargeFieldBytes);

// Connections beyond max_clients, so that an operator can find and close those of a caller.
constexpr size_t kPlacesForOperators = 16;

bool HasCertificateFiles(const ManagerOptions& options) {
  return options.network == nullptr &&
         (!options.tls.certificate_file.empty() || !options.tls.ca_file.empty());
}

ManagerOptions WithDefaults(ManagerOptions options, const std::string& written_name) {
  if (options.client) {
    options.local = written_name;
  } else {
    // Start refuses what is no name.
    if (auto name = HostName(options.local); name.ok()) options.local = *std::move(name);
  }
  if (options.clock == nullptr) options.clock = RealClock();
  SetUpLogs(&options);
  return options;
}

// The name that peers are sent. They don't accept a member's name without a scheme.
std::string WrittenName(const ManagerOptions& options) {
  const std::string& name = options.local;
  if (options.client) return name.empty() ? UniqueClientName() : name;
  if (UnixPathOf(name).has_value()) return NormalName(name);
  return name.find("://") == std::string::npos ? absl::StrCat("http://", name) : name;
}

// Clients leave this many file descriptors, beside those for members.
constexpr size_t kSpareDescriptors = 64;

std::shared_ptr<IoLoops> MakeLoops(const ManagerOptions& options) {
  const std::vector<asio::io_context*>& hosts = options.io_contexts;
  // Start refuses null.
  const bool usable = std::find(hosts.begin(), hosts.end(), nullptr) == hosts.end();
  if (!hosts.empty() && usable) return std::make_shared<IoLoops>(hosts);
  const int threads = options.io_threads == ManagerOptions::kOnePerCore
                          ? static_cast<int>(Resources().Cores())
                          : options.io_threads;
  return std::make_shared<IoLoops>(std::clamp(threads, 1, 256), options.poll_budget);
}

std::shared_ptr<WorkerPool> MakeWorkers(const ManagerOptions& options) {
  return std::make_shared<WorkerPool>(WorkerPoolOptions{
      .scheduler = {.threads = static_cast<size_t>(std::clamp(options.worker_threads, 1, 4096)),
                    .max_threads = options.limits.max_worker_threads,
                    .max_queue = options.limits.max_worker_queue,
                    .automatic = options.limits.automatic},
      .executor = options.worker_executor,
      .clock = options.clock,
      .log = options.log});
}

std::mt19937_64 MakeRandom(uint64_t seed) {
  if (seed != 0) return std::mt19937_64(seed);
  std::random_device device;
  std::seed_seq words{device(), device(), device(), device()};
  return std::mt19937_64(words);
}

}  // namespace

ManagerCore::ManagerCore(ManagerOptions options)
    : written_local_(WrittenName(options)),
      options_(WithDefaults(std::move(options), written_local_)),
      credentials_(options_),
      watches_credentials_(!credentials_.files().empty() || HasCertificateFiles(options_)),
      has_rules_(
          std::any_of(options_.server_interceptors.begin(), options_.server_interceptors.end(),
                      [](const Interceptor& one) { return one.target<Authorizer>() != nullptr; })),
      server_interceptors_(std::make_shared<const InterceptorChain>(
          options_.server_interceptors, MakeAuditLog(options_.audit_log, options_.clock))),
      client_interceptors_(options_.client_interceptors, {}),
      pool_(BufferPool::Create({.budget_bytes = options_.limits.max_buffered_bytes})),
      codec_(ZstdCodec::Create(options_.dictionaries)),
      loops_(MakeLoops(options_)),
      alarms_(std::make_shared<Alarms>(loops_->at(0).io(), options_.clock)),
      trimmer_(std::make_shared<PoolTrimmer>(pool_, alarms_)),
      calls_(options_.count_calls ? std::make_unique<HandlerCalls>(loops_) : nullptr),
      workers_(MakeWorkers(options_)),
      random_(MakeRandom(options_.seed)) {
  for (size_t i = 0; i < instance_.size(); i += sizeof(uint64_t)) {
    const uint64_t word = random_();
    std::memcpy(instance_.data() + i, &word, sizeof(word));
  }
  instance_[6] = static_cast<uint8_t>((instance_[6] & 0x0f) | 0x40);  // a random UUID, RFC 4122
  instance_[8] = static_cast<uint8_t>((instance_[8] & 0x3f) | 0x80);
  if (codec_.ok()) handlers_->set_dictionaries((*codec_)->dictionaries());
  // A program that allows one worker may rely on that thread's state.
  const bool one_worker = options_.worker_threads == 1 && options_.limits.max_worker_threads == 1;
  if (options_.inline_short_handlers && !one_worker && options_.io_contexts.empty() &&
      !options_.worker_executor) {
    const size_t cores = Resources().Cores();
    for (size_t i = 0; i < loops_->size(); ++i) {
      inline_calls_.push_back(std::make_unique<InlineCalls>(loops_->runner(i), *workers_, cores));
    }
  }
}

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
  absl::StatusOr<uint16_t> port = Listen(address);
  if (!port.ok()) {
    StopAsync([] {});
    return port;
  }
  for (const auto& peer : *peers) peer->Start();
  return port;
}

absl::StatusOr<std::shared_ptr<Network>> ManagerCore::MakeNetwork() const {
  if (Inherited()) return InheritedError();
  if (absl::Status checked = CheckOptions(options_); !checked.ok()) return checked;
  if (!codec_.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("ManagerOptions::dictionaries: ", std::string(codec_.status().message())));
  }
  if (options_.network != nullptr) return options_.network;
  TlsOptions tls = TlsOptionsOf(options_.tls);
  // Behind a proxy, callers see another certificate.
  if (const auto url = ParseHostUrl(options_.local); url.ok() && !options_.client &&
                                                     OwnScheme() == "https" &&
                                                     !options_.tls.allow_any_member_certificate) {
    tls.own_host = url->host;
  }
  return MakeBeastNetwork(std::move(tls), NetworkLimits(), options_.sockets, options_.clock,
                          options_.log);
}

absl::Status ManagerCore::Check() {
  const absl::StatusOr<std::shared_ptr<Network>> network = MakeNetwork();
  if (!network.ok()) return network.status();
  WatchSettings(*network);
  LogCertificateExpiry(**network);
  if (options_.client || options_.network != nullptr) return absl::OkStatus();
  return CheckListensWithTls(options_.tls, options_.local);
}

// Everything but the peers, which are to be started next.
absl::StatusOr<ManagerCore::PeerList> ManagerCore::Open() {
  const absl::StatusOr<std::shared_ptr<Network>> network = MakeNetwork();
  if (!network.ok()) return network.status();
  PeerList peers;
  {
    std::lock_guard lock(mutex_);
    if (phase_ != Phase::kNew) {
      return absl::FailedPreconditionError(
          phase_ == Phase::kRunning ? "the manager has been started already"
                                    : "the manager has been stopped and can't start again");
    }
    // With the lock held: a peer added, or a stop asked for, from now on finds the threads running.
    workers_->Start();
    loops_->Start(options_.log);
    phase_ = Phase::kRunning;
    network_ = *network;
    activity_ = MakeActivity([self = shared_from_this()] { self->OnIdle(); });
    shares_ = activity_;
    serving_ = MakeActivity([self = shared_from_this()] { self->OnPeersDrained(); });
    serving_shares_ = serving_;
    if (find_plain_ != nullptr) WarnUnlessListening();
    peers = AllPeers();
  }
  WatchSettings(*network);
  const bool watches = !settings_.empty() || (*network)->CertificateExpiry().has_value();
  // PostTo holds the loops' lock, under which activity() must not take ours.
  if (const Activity running = activity(); running != nullptr && watches) {
    loops_->PostTo(0, [&](IoLoop* loop) {
      if (loop == nullptr) return;
      loop->Post([self = shared_from_this(), running] { self->LookAtSettings(); });
    });
  }
  if (options_.authenticator == nullptr && options_.token.empty() &&
      !options_.tls.require_client_certificate) {
    Log(LogLevel::kInfo,
        options_.extensions.client && !options_.client
            ? "no auth token is set: any host that reaches the port can connect as a peer or client"
            : "no auth token is set: any host that uses a peer's name can connect");
  }
  return peers;
}

TransportLimits ManagerCore::NetworkLimits() const {
  TransportLimits limits;
  limits.max_message_bytes = options_.limits.max_message_bytes;
  limits.close_timeout = options_.timeouts.close;
  return limits;
}

ManagerCore::PeerList ManagerCore::AllPeers() const {
  PeerList peers = guests_;
  if (self_ != nullptr) peers.push_back(self_);
  for (const auto& [host, peer] : peers_) peers.push_back(peer);
  return peers;
}

bool ManagerCore::OnOwnThread() const { return loops_->OnTheirThread() || workers_->RunningHere(); }

// --- Peers ---

absl::StatusOr<std::string> ManagerCore::NameOf(const std::string& host) const {
  if (host == options_.local) return host;  // a client's name is no URL
  absl::StatusOr<std::string> name = HostName(host, OwnScheme());
  if (name.ok()) return name;
  return absl::InvalidArgumentError(absl::StrCat("peer ", host, ": ", name.status().message()));
}

absl::Status ManagerCore::AddPeer(const std::string& host, const std::string& address) {
  if (Inherited()) return InheritedError();
  const absl::StatusOr<std::string> name = NameOf(host);
  if (!name.ok()) return name.status();
  if (absl::Status checked = CheckDialAddress(address); !checked.ok()) return checked;
  if (*name == options_.local) {
    return absl::InvalidArgumentError(absl::StrCat("peer ", host, " is this manager itself"));
  }
  std::shared_ptr<Peer> peer, client;
  {
    std::lock_guard lock(mutex_);
    if (phase_ == Phase::kStopping || phase_ == Phase::kStopped) {
      return absl::FailedPreconditionError("the manager has been stopped");
    }
    std::shared_ptr<Peer>& place = peers_[*name];
    if (place != nullptr && !place->is_client()) {
      return absl::AlreadyExistsError(absl::StrCat(host, " is a peer already"));
    }
    if (place != nullptr) --clients_;
    client = std::move(place);
    peer = std::make_shared<Peer>(shared_from_this(), *name, loops_->Next().index(),
                                  Peer::Kind::kMember, host);
    peer->set_address(address);
    place = peer;
    if (phase_ != Phase::kRunning) return absl::OkStatus();
  }
  if (client != nullptr) client->Replace(activity());
  peer->Start();
  return absl::OkStatus();
}

std::shared_ptr<Peer> ManagerCore::AddClient(const std::string& host, CallerRole role) {
  return AddClient(
      std::make_shared<Peer>(shared_from_this(), host, loops_->Next().index(), Peer::Kind::kClient),
      role);
}

std::shared_ptr<Peer> ManagerCore::AddClient(std::shared_ptr<Peer> client, CallerRole role) {
  const std::string& host = client->host();
  const size_t places = client->takes_client_place() ? 1 : 0;
  std::shared_ptr<Peer> earlier;
  {
    std::lock_guard lock(mutex_);
    const auto at = peers_.find(host);
    const bool is_free = at == peers_.end();
    const size_t beyond = role == CallerRole::kOperator ? kPlacesForOperators : 0;
    if (is_free && places > 0 && clients_ >= beyond &&
        clients_ - beyond >= options_.limits.max_clients) {
      return nullptr;
    }
    // Each member may need two for a moment, and operators get half of the rest.
    const size_t reserve =
        2 * (peers_.size() - clients_) + kSpareDescriptors / (beyond > 0 ? 2 : 1);
    if (is_free && places > 0 && options_.network == nullptr && AreDescriptorsShort(reserve))
      return nullptr;
    if (phase_ != Phase::kRunning || (!is_free && !at->second->is_client())) {
      // We stop, or it has just been made a member: its connection is dropped.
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

absl::Status ManagerCore::TooManyClientsError() const {
  std::lock_guard lock(mutex_);
  if (clients_ < options_.limits.max_clients) {
    return absl::ResourceExhaustedError(
        absl::StrCat("too many clients: the limit on open files is ", DescriptorLimit(),
                     ", and the rest is kept for members"));
  }
  return absl::ResourceExhaustedError(
      absl::StrCat("too many clients: the limit max_clients is ", options_.limits.max_clients));
}

void ManagerCore::OnClientGone(Peer& client) {
  const ConnectionStats stats = client.Stats();
  std::lock_guard lock(mutex_);
  AddStats(stats, &clients_gone_);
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
        shared_from_this(), host, loops_->Next().index(),
        Peer::Guest{absl::StrCat(GuestPrefixOf(options_.local), ++guests_made_),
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
    if (!peer->is_client()) named.push_back(peer);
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
  if (const absl::StatusOr<std::string> name = NameOf(host); name.ok() && *name == options_.local) {
    return Self();
  }
  auto missing = std::make_shared<Peer>(shared_from_this(), host, 0);
  missing->Shutdown(absl::NotFoundError(absl::StrCat(host, " is not a peer: call AddPeer first")),
                    nullptr);
  return missing;
}

std::shared_ptr<Peer> ManagerCore::Self() {
  std::unique_lock lock(mutex_);
  if (self_ != nullptr) return self_;
  auto self = std::make_shared<Peer>(shared_from_this(), options_.local, loops_->Next().index(),
                                     Peer::Kind::kSelf);
  const Phase phase = phase_;
  const bool stopped = phase == Phase::kStopping || phase == Phase::kStopped;
  if (!stopped) self_ = self;
  lock.unlock();
  if (phase == Phase::kRunning) self->Start();
  if (stopped) {
    self->Shutdown(DisconnectedError("the manager has been stopped", Delivery::kNotSent), nullptr);
  }
  return self;
}

// --- Services ---

Extensions ManagerCore::extensions(Side side, bool encrypted) const {
  const ExtensionOptions& offered = options_.extensions;
  // A batch of small fragments must fit into a message, and so must a large one with the
  // largest header.
  const size_t message = options_.limits.max_message_bytes;
  const size_t fragment =
      message < 2 * OutputQueue::kBatchBytes
          ? 0
          : std::min<size_t>(offered.fragment_bytes, message - kFragmentHeadroom);
  const size_t tail = std::clamp(std::min(8 * fragment, kLargestGrownFragment), fragment,
                                 std::max(fragment, message - kFragmentHeadroom));
  // The dialer says that it is one, the acceptor that it takes them.
  const bool client = side == Side::kDialer ? options_.client : offered.client;
  const bool zstd = offered.zstd_level != 0 && codec_.ok();
  return {.credits = offered.credits,
          .fragments = static_cast<uint32_t>(fragment),
          .zstd = zstd ? offered.zstd_level : 0,
          .meta = offered.meta ? kMetaLarge : 0,
          .status = offered.status ? kStatusWithDetails : 0,
          .handlers16 = offered.handlers16,
          .goaway = offered.goaway,
          .client = client,
          .dictionaries = zstd ? (*codec_)->dictionaries() : DictionaryIds(),
          .bulk = offered.bulk ? static_cast<uint32_t>(tail) : 0,
          .batches = fragment != 0 && offered.batches,
          .unmasked = fragment != 0 && offered.unmasked,
          .tls = fragment != 0 && offered.tls && encrypted,
          .renew = offered.goaway && watches_credentials_,
          .unchecked = tail != 0 && offered.bulk && offered.unchecked,
          .reassemblies = fragment != 0 ? options_.limits.max_reassemblies : 0};
}

LinkServices ManagerCore::services(const IoLoop& loop) {
  return {options_.clock,
          handlers_.get(),
          pool_,
          workers_.get(),
          codec_.ok() ? *codec_ : nullptr,
          loops_,
          orphans_,
          server_interceptors_,
          alarms_,
          options_.attachment_memory ? &options_.attachment_memory : nullptr,
          inline_calls_.empty() ? nullptr : inline_calls_[loop.index()].get(),
          trimmer_};
}

Activity ManagerCore::activity() const {
  std::lock_guard lock(mutex_);
  return shares_.lock();
}

uint64_t ManagerCore::Random() {
  std::lock_guard lock(mutex_);
  return random_();
}

double ManagerCore::RandomFraction() {
  std::lock_guard lock(mutex_);
  return std::uniform_real_distribution<double>()(random_);
}

std::chrono::nanoseconds ManagerCore::RandomBetween(std::chrono::nanoseconds least,
                                                    std::chrono::nanoseconds most) {
  std::lock_guard lock(mutex_);
  return std::chrono::nanoseconds(
      std::uniform_int_distribution<int64_t>(least.count(), most.count())(random_));
}

void ManagerCore::CountRefused(std::string_view reason) {
  std::lock_guard lock(mutex_);
  ++refused_[std::string(reason)];
}

bool ManagerCore::HasHandshakes() const {
  std::lock_guard lock(mutex_);
  return std::any_of(gates_.begin(), gates_.end(),
                     [](const auto& gate) { return gate->pending() > 0; });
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
    stats.clients = clients_;
    stats.draining = program_calls_ == nullptr ? 1 : 0;
    stats.accepted = accepted_;
    stats.refused = refused_;
    for (const auto& gate : gates_) {
      stats.handshakes_pending += static_cast<uint64_t>(std::max(0, gate->pending()));
    }
  }
  stats.total.host = options_.local;
  for (const auto& peer : peers) {
    if (peer->guest() != nullptr || peer->is_self()) continue;
    ConnectionStats one = peer->Stats();
    AddStats(one, &stats.total);
    stats.peers.emplace(peer->host(), std::move(one));
  }
  if (calls_ != nullptr) calls_->AddTo(*workers_, &stats);
  stats.callback_exceptions = loops_->exceptions();
  stats.worker_queue = workers_->waiting();
  stats.worker_threads = workers_->threads();
  stats.workers_exhausted = workers_->exhausted();
  stats.inline_calls = workers_->inline_calls();
  stats.io_threads = loops_->ThreadStats();
  stats.io_thread_takeovers = loops_->takeovers();
  const BufferPoolStats pool = pool_->Stats();
  stats.buffer_bytes_in_use = pool.bytes_in_use;
  stats.buffer_bytes_retained = pool.bytes_retained;
  stats.buffers_taken = pool.taken;
  stats.buffers_allocated = pool.allocated;
  stats.buffers_refused = pool.refused;
  AddSettingStats(&stats);
  return stats;
}

// --- Connections ---

void ManagerCore::LogRefusal(std::string_view line, std::string_view subject,
                             std::string_view cause) {
  std::string key(subject);
  // The seconds by which a token has expired make no new cause.
  std::remove_copy_if(cause.begin(), cause.end(), std::back_inserter(key), absl::ascii_isdigit);
  {
    std::lock_guard lock(mutex_);
    if (!refusals_.Due(key, options_.clock->Now())) return;
  }
  Log(LogLevel::kWarning, line);
}

bool ManagerCore::MayLetJoin(const Caller& caller, const std::string& name) const {
  if (caller.IsMemberOrOperator() || has_rules_) return true;
  const std::shared_ptr<Peer> peer = FindCaller(caller.host);
  return peer != nullptr && peer->WouldAdmitMember(caller.connection, name);
}

std::vector<Caller> ManagerCore::Connections() const {
  if (Inherited()) return {};
  std::vector<Caller> connections;
  std::unique_lock lock(mutex_);
  const PeerList peers = AllPeers();
  lock.unlock();
  for (const auto& peer : peers) {
    const std::shared_ptr<const Caller> remote = peer->Remote();
    // A connection that two names share is listed under the one that has made it.
    const bool own = remote->connection != 0 && remote->host == peer->host();
    if (own && !peer->is_self()) connections.push_back(*remote);
  }
  std::sort(connections.begin(), connections.end(),
            [](const Caller& a, const Caller& b) { return a.connection < b.connection; });
  return connections;
}

absl::Status ManagerCore::Disconnect(uint64_t connection) {
  if (Inherited()) return InheritedError();
  std::unique_lock lock(mutex_);
  const PeerList peers = AllPeers();
  lock.unlock();
  for (const auto& peer : peers) {
    if (!peer->is_self() && peer->Disconnect(connection)) return absl::OkStatus();
  }
  return absl::NotFoundError(absl::StrCat("there is no connection with the number ", connection));
}

}  // namespace grid::internal
