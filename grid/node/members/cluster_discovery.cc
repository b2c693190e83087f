#include "grid/node/members/cluster_discovery.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "grid/base/error_kind.h"
#include "grid/base/host_url.h"
#include "grid/base/if_alive.h"
#include "grid/base/text_file.h"
#include "grid/base/wildcard.h"
#include "grid/directory/internal/peer_access.h"
#include "grid/discovery/internal/sources.h"
#include "grid/node/options/manager_options.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "handlers/internal/interceptor_chain.h"

namespace grid::internal {
namespace {

// New connections and responses cause a poll too, so this interval only serves timeouts.
constexpr std::chrono::milliseconds kPollInterval{500};
constexpr std::chrono::milliseconds kPollAfterEvent{10};
constexpr std::chrono::seconds kFollowInterval{2};
// A source gets this much time to list a node that is not a member yet.
constexpr std::chrono::seconds kListedWithin{10};
// How long a node that was let in has to introduce itself by gossip, and how many may be about to.
constexpr std::chrono::seconds kAdmittedFor{30};
constexpr size_t kMaxAdmitted = 1'000;

// A member dials the node that joins, and sends it the members' token.
absl::Status CheckMayJoin(const ManagerCore& core, const Caller& caller, const std::string& join) {
  if (join.empty() || core.MayLetJoin(caller, NormalName(join))) return absl::OkStatus();
  return absl::PermissionDeniedError(
      absl::StrCat("joining needs credentials that admit ", join,
                   " as a member, those of an operator, or an access rule that allows join"));
}

std::vector<std::string> ListOf(const Description& cluster) {
  return cluster.unlisted ? std::vector<std::string>() : cluster.seeds;
}

absl::Status VotersNeeded(const std::string& seed) {
  return absl::InvalidArgumentError(absl::StrCat(
      "NodeOptions::members ", seed,
      " stands for several members, and discovery can't make voters: correct the name, name the "
      "voters in NodeOptions::voters, or use etcd; an address such as 0.0.0.0 belongs in "
      "NodeOptions::listen"));
}

// Where Kubernetes tells each container to find the API server.
absl::StatusOr<std::string> KubernetesOrigin(const NodeOptions& options) {
  std::string server = options.kubernetes_server;
  const char* const host = std::getenv("KUBERNETES_SERVICE_HOST");
  const char* const port = std::getenv("KUBERNETES_SERVICE_PORT");
  if (server.empty() && host != nullptr && port != nullptr) {
    server = std::string_view(host).contains(':') ? absl::StrCat("[", host, "]:", port)
                                                  : absl::StrCat(host, ":", port);
  }
  if (server.empty()) {
    return absl::InvalidArgumentError(
        "NodeOptions::kubernetes_server: is needed outside a pod, where "
        "KUBERNETES_SERVICE_HOST is not set");
  }
  absl::StatusOr<std::string> origin = HostName(server, "https");
  if (origin.ok() && origin->starts_with("https://")) return origin;
  return absl::InvalidArgumentError(absl::StrCat(
      "NodeOptions::kubernetes_server ", WithoutUserInfo(server), ": not https://HOST:PORT"));
}

// Makes the Discovery for an entry of NodeOptions::members, with the options that its server needs.
// kInvalidArgument names the option or the file.
absl::StatusOr<std::shared_ptr<Discovery>> MakeDiscovery(const std::string& seed,
                                                         const NodeOptions& options,
                                                         const Manager& manager,
                                                         boost::asio::io_context& io) {
  absl::StatusOr<DiscoverySeed> parsed = ParseDiscoverySeed(seed);
  if (!parsed.ok()) return parsed.status();
  const bool kubernetes = parsed->kind == DiscoverySeed::Kind::kKubernetes;
  if (!kubernetes && parsed->kind != DiscoverySeed::Kind::kConsul) {
    return MakeDnsDiscovery(*std::move(parsed), manager);
  }
  ApiServer server{.origin = parsed->place, .token_file = options.consul_token_file};
  TlsOptions tls{options.consul_cert, options.consul_key, options.consul_ca};
  const char* const account = "NodeOptions::kubernetes_account";
  if (kubernetes) {
    const absl::StatusOr<std::string> origin = KubernetesOrigin(options);
    if (!origin.ok()) return origin.status();
    const std::string folder = options.kubernetes_account.empty()
                                   ? "/var/run/secrets/kubernetes.io/serviceaccount"
                                   : options.kubernetes_account;
    server = {.origin = *origin, .token_file = folder + "/token"};
    tls = {"", "", folder + "/ca.crt"};
  } else if (!server.origin.starts_with("https://") &&
             !(tls.ca_file + tls.certificate_file).empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "NodeOptions::consul_ca and NodeOptions::consul_cert need consuls://, not ", seed));
  }
  if (!server.token_file.empty()) {
    const auto token =
        ReadSecret(kubernetes ? account : "NodeOptions::consul_token_file", server.token_file);
    if (!token.ok()) return token.status();
  } else if (const char* const token = std::getenv("CONSUL_HTTP_TOKEN")) {
    server.token = std::string(absl::StripAsciiWhitespace(token));
    if (!std::all_of(server.token.begin(), server.token.end(), absl::ascii_isgraph)) {
      return absl::InvalidArgumentError("CONSUL_HTTP_TOKEN must hold the token and nothing else");
    }
  }
  auto http = MakeHttpClient(io, PeerAccess(manager).clock(), tls, {}, options.manager.log);
  if (!http.ok()) {
    return absl::InvalidArgumentError(absl::StrReplaceAll(
        http.status().message(),
        {{"TlsOptions::ca_file", kubernetes ? account : "NodeOptions::consul_ca"},
         {"TlsOptions::certificate_file", "NodeOptions::consul_cert"},
         {"TlsOptions::key_file", "NodeOptions::consul_key"}}));
  }
  server.http = *std::move(http);
  return kubernetes ? MakeKubernetesDiscovery(*std::move(parsed), std::move(server))
                    : MakeConsulDiscovery(parsed->name, std::move(server));
}

// DiscoveryContext::self. `options` have passed Tidy.
Endpoint OwnEndpoint(const NodeOptions& options) {
  const absl::StatusOr<HostUrl> url = ParseHostUrl(options.local);
  if (options.client || !url.ok()) return {};
  Endpoint self{.host = url->host, .port = url->port, .member = url->name, .zone = options.zone};
  // A node that listens on one address of its machine knows where its name leads.
  const absl::StatusOr<ListenAddress> listen = ParseListenAddress(options.listen);
  if (listen.ok() && listen->port == self.port && !IsIpAddress(self.host) &&
      IsIpAddress(listen->host) && listen->host != "0.0.0.0" && listen->host != "::" &&
      listen->host != "127.0.0.1" && listen->host != "::1") {
    self.address = listen->host;
  }
  return self;
}

}  // namespace

absl::StatusOr<std::shared_ptr<ClusterDiscovery>> ClusterDiscovery::Make(
    Manager& manager, boost::asio::io_context& io, const NodeOptions& options,
    const DirectoryChoice& choice) {
  std::shared_ptr<ClusterDiscovery> made(new ClusterDiscovery(manager, io, options, choice));
  absl::StatusOr<Configured> configured = made->Read(options, manager.Peers());
  if (!configured.ok()) return configured.status();
  made->configured_ = *std::move(configured);
  made->Publish();
  CoreAccess::Of(manager)->SetClusterRules(made->knowledge_);
  return made;
}

ClusterDiscovery::ClusterDiscovery(Manager& manager, boost::asio::io_context& io,
                                   const NodeOptions& options, const DirectoryChoice& choice)
    : manager_(manager),
      io_(io),
      self_(manager.local()),
      client_(options.client),
      elects_(choice.kind == DirectoryChoice::Kind::kHosted),
      uses_etcd_(choice.kind == DirectoryChoice::Kind::kEtcd),
      fixed_leader_(choice.host),
      allow_join_(options.allow_join),
      scheme_(DefaultScheme(options)),
      own_endpoint_(OwnEndpoint(options)),
      clock_(PeerAccess(manager).clock()),
      log_(options.manager.log),
      gate_(std::make_shared<IoGate>(io)),
      knowledge_(std::make_shared<ClusterKnowledge>(clock_, client_ || !options.join.empty())),
      links_(PeerAccess(manager)),
      outside_since_(clock_->Now()) {
  if (options.join.empty()) return;
  joiner_ =
      std::make_shared<Joiner>(options.join, manager, gate_, knowledge_, [this] { PollSoon(); });
}

ClusterDiscovery::~ClusterDiscovery() { gate_->Close(); }

absl::StatusOr<ClusterDiscovery::Configured> ClusterDiscovery::Read(
    const NodeOptions& options, const std::vector<std::string>& members) const {
  Configured configured;
  for (const std::string& member : members) {
    if (!IsDiscoverySeed(member)) configured.members.insert(NormalName(member));
  }
  if (!client_) configured.members.insert(self_);
  for (const std::string& member : options.members) {
    if (!IsDiscoverySeed(member)) continue;
    auto source = MakeDiscovery(member, options, manager_, io_);
    if (!source.ok()) return source.status();
    configured.sources[member] = *std::move(source);
  }
  for (const std::shared_ptr<Discovery>& source : options.discovery) {
    if (source == nullptr || !configured.sources.emplace(source->name(), source).second) {
      return absl::InvalidArgumentError(
          "NodeOptions::discovery: a source is null, or two have the same name");
    }
  }
  if (!elects_ || joiner_ != nullptr) return configured;
  for (const std::string& voter : options.voters) configured.voters.push_back(NormalName(voter));
  if (!fixed_leader_.empty()) {
    if (!configured.members.contains(fixed_leader_)) {
      return absl::InvalidArgumentError(absl::StrCat(
          "NodeOptions::directory hosted:", fixed_leader_, ": not one of the members"));
    }
    configured.voters = {fixed_leader_};
  }
  if (!client_ && configured.voters.empty() && !configured.sources.empty()) {
    return VotersNeeded(configured.sources.begin()->first);
  }
  if (configured.members.empty() && configured.sources.empty()) {
    return absl::InvalidArgumentError("NodeOptions::members: a client needs at least one");
  }
  return configured;
}

absl::Status ClusterDiscovery::Start(MembershipWatcher views, std::function<bool()> joined,
                                     std::function<void(const ClusterLists&)> changed) {
  gate_->PostTo(weak_from_this(), [views = std::move(views), joined = std::move(joined),
                                   changed = std::move(changed)](ClusterDiscovery& self) mutable {
    self.joined_ = std::move(joined);
    self.outside_since_ = self.clock_->Now();
    self.changed_ = std::move(changed);
    self.timer_.emplace(self.io_, *self.clock_, [&self] { self.Poll(); });
    self.views_ = std::move(views);
    self.views_.Next(IfAlive(&self, &ClusterDiscovery::OnView));
    self.peers_ = self.links_.Watch([gate = self.gate_,
                                     weak = self.weak_from_this()](const PeerEvent& event) {
      gate->PostTo(weak, [event](ClusterDiscovery& discovery) { discovery.OnPeerEvent(event); });
    });
    self.Poll();
  });
  if (client_) return absl::OkStatus();
  return kDescribe.Register(
      manager_,
      [gate = gate_, weak = weak_from_this(), core = CoreAccess::Of(manager_).get()](
          const DescribeRequest& request,
          RequestContext& context) -> asio::awaitable<absl::StatusOr<Description>> {
        const CallAction action = request.join.empty() ? CallAction::kDiscover : CallAction::kJoin;
        const auto report = InterceptInHandler(context, action, request.join);
        if (!report.ok()) co_return report.status();
        if (const absl::Status allowed = CheckMayJoin(*core, context.caller(), request.join);
            !allowed.ok()) {
          report->Send(allowed);
          co_return allowed;
        }
        absl::StatusOr<Description> description =
            co_await Initiate<const asio::use_awaitable_t<>, absl::StatusOr<Description>>(
                asio::use_awaitable, &ClusterDiscovery::StartDescribe, gate, weak, request);
        report->Send(description.status());
        co_return description;
      },
      {.run_on = RunOn::kIoThread, .priority = Priority::kControl});
}

void ClusterDiscovery::StartDescribe(std::shared_ptr<IoGate> gate,
                                     std::weak_ptr<ClusterDiscovery> weak, DescribeRequest request,
                                     Completion<absl::StatusOr<Description>> completion) {
  gate->Begin(std::move(completion),
              [weak = std::move(weak), request = std::move(request)](
                  Completion<absl::StatusOr<Description>> done, Cancellation&) {
                const auto self = weak.lock();
                done.Post(self != nullptr ? self->Describe(request)
                                          : absl::UnavailableError("this node is stopping"));
              });
}

absl::Status ClusterDiscovery::Reconfigure(const NodeOptions& options) {
  absl::StatusOr<Configured> configured = Read(options, options.members);
  if (!configured.ok()) return configured.status();
  gate_->PostTo(
      weak_from_this(), [configured = *std::move(configured)](ClusterDiscovery& self) mutable {
        self.configured_ = std::move(configured);
        const auto gone = [&](const std::string& name) {
          return !self.configured_.members.contains(name);
        };
        std::erase_if(self.confirmed_, gone);
        std::erase_if(self.aliases_, [&](const auto& alias) { return gone(alias.first); });
        self.Publish();
        self.Poll();
      });
  return absl::OkStatus();
}

void ClusterDiscovery::Leave(std::function<void()> done) {
  gate_->PostTo(weak_from_this(), [done = std::move(done)](ClusterDiscovery& self) {
    self.leaving_ = true;
    const auto left = std::make_shared<size_t>(self.sources_.size() + 1);
    const auto one_done = [gate = self.gate_, left, done] {
      gate->Post([left, done] {
        if (--*left == 0) done();
      });
    };
    for (const auto& [entry, members] : self.sources_) members->source().Leave(one_done);
    one_done();
  });
}

void ClusterDiscovery::FollowList() {
  gate_->PostTo(weak_from_this(), [](ClusterDiscovery& self) {
    if (self.client_ && !std::exchange(self.follows_, true)) self.Poll();
  });
}

ClusterLists ClusterDiscovery::lists() const {
  std::lock_guard lock(mutex_);
  return lists_;
}

// --- The thread of io ---

absl::StatusOr<Description> ClusterDiscovery::Describe(const DescribeRequest& request) {
  if (!request.join.empty()) {
    const absl::StatusOr<std::string> name = HostName(request.join);
    if (!name.ok()) return name.status();
    if (!MatchesAnyHost(allow_join_, *name) || *name == self_) {
      return absl::PermissionDeniedError(
          absl::StrCat(*name, " is not in that member's allow_join (--allow-join)"));
    }
    if (admitted_.size() >= kMaxAdmitted) {
      return absl::ResourceExhaustedError(
          absl::StrCat("too many nodes are joining: the limit is ", kMaxAdmitted));
    }
    if (admitted_.insert_or_assign(*name, clock_->Now() + kAdmittedFor).second) {
      log_->Log(LogLevel::kInfo, absl::StrCat(*name, " joins the cluster through this node"));
    }
    Publish();
  }
  ClusterLists known = lists();
  return Description{self_, std::move(known.seeds), std::move(known.voters),
                     knowledge_->OwnClaim().id, known.listed.has_value() && known.listed->empty()};
}

void ClusterDiscovery::OnPeerEvent(const PeerEvent& event) {
  if (event.kind == PeerEvent::Kind::kDisconnected) {
    knowledge_->OnDisconnected(event.peer.host);
  } else if (event.peer.host.contains("://")) {  // no client of ours
    PollSoon();
  }
}

void ClusterDiscovery::OnView(const absl::StatusOr<MembershipWatcher::ViewPtr>& view) {
  if (!view.ok()) return;
  std::set<std::string> members;
  live_.clear();
  for (const Member& member : (*view)->members) {
    members.insert(member.name);
    if (member.state != MemberState::kDown) live_.push_back(member.name);
  }
  knowledge_->SetMembers(std::move(members));
  if (!aliases_.empty() || (follows_ && !learned_list_.has_value())) PollSoon();
  views_.Next(IfAlive(this, &ClusterDiscovery::OnView));
}

void ClusterDiscovery::PollSoon() {
  next_poll_ = std::min(next_poll_, clock_->Now() + kPollAfterEvent);
  if (timer_.has_value()) timer_->Set(next_poll_);
}

void ClusterDiscovery::Poll() {
  const TimePoint now = clock_->Now();
  next_poll_ = TimePoint::max();
  if (joined_ != nullptr && joined_()) outside_since_ = now;
  std::erase_if(admitted_, [now](const auto& node) { return node.second <= now; });
  if (!client_) CheckNames(now);
  if (follows_) FollowCluster(now);
  if (joiner_ != nullptr) joiner_->Poll(now);
  if (!leaving_) UpdateSources(now);
  Publish();
  // A list of names that are all confirmed needs no more work.
  const bool settled = sources_.empty() && joiner_ == nullptr && allow_join_.empty() &&
                       (client_ ? !follows_ : confirmed_.size() + 1 == configured_.members.size());
  if (settled || !timer_.has_value()) return;
  next_poll_ = std::min(next_poll_, now + kPollInterval);
  timer_->Set(next_poll_);
}

void ClusterDiscovery::UpdateSources(TimePoint now) {
  std::map<std::string, std::shared_ptr<Discovery>> wanted = configured_.sources;
  if (!elects_ || !configured_.voters.empty()) {
    for (const auto& [seed, name] : aliases_) wanted.emplace(seed, nullptr);
  }
  std::erase_if(sources_, [&](const auto& entry) { return !wanted.contains(entry.first); });
  for (auto& [entry, source] : wanted) {
    std::shared_ptr<DiscoveredMembers>& members = sources_[entry];
    if (members == nullptr) {
      if (source == nullptr) source = MakeDnsDiscovery(*ParseDiscoverySeed(entry), manager_);
      members = std::make_shared<DiscoveredMembers>(source, manager_, scheme_, gate_, log_,
                                                    [this] { PollSoon(); });
      members->Start({.io = &io_, .clock = clock_, .self = own_endpoint_});
    }
    members->Poll(now);
  }
}

void ClusterDiscovery::FollowCluster(TimePoint now) {
  if (now < follow_at_) return;
  // Only the response of a voter keeps us to the cluster's id. Any member knows who the voters are.
  for (const std::vector<std::string>& hosts : {knowledge_->LearnedVoters(), live_}) {
    for (size_t i = 0; i < hosts.size(); ++i) {
      const Connection member = PeerAccess(manager_).To(hosts[++follow_turn_ % hosts.size()]);
      if (member.state() != ConnectionState::kConnected) continue;
      follow_at_ = now + kFollowInterval;
      return AskToDescribe(member, {}, gate_,
                           IfAlive(this, &ClusterDiscovery::OnDescribed, member.host()));
    }
  }
}

void ClusterDiscovery::OnDescribed(const std::string& host,
                                   const absl::StatusOr<Description>& response) {
  if (!response.ok()) return;
  if (elects_ && !knowledge_->Admit(host, response->member, response->claim()).ok()) return;
  // A member that is still joining has no seeds.
  if (!response->seeds.empty()) learned_list_ = ListOf(*response);
  Publish();
}

void ClusterDiscovery::CheckNames(TimePoint now) {
  for (const std::string& seed : configured_.members) {
    // Another node may have responded while the member's address was on the move.
    if (seed != self_ && CoreAccess::Of(manager_)->IsNodeName(seed)) {
      aliases_.erase(seed);
      confirmed_.insert(seed);
    }
    if (seed == self_ || confirmed_.contains(seed) || sources_.contains(seed)) continue;
    const absl::StatusOr<Connection> connection = links_.To(seed, now);
    if (!connection.ok() || !asking_.insert(seed).second) continue;
    AskToDescribe(*connection, {}, gate_,
                  [weak = weak_from_this(), seed](const absl::StatusOr<Description>& response) {
                    if (const auto self = weak.lock()) self->OnName(seed, response);
                  });
  }
  links_.Sweep();
  // Without another poll, the guest connections of the members just confirmed would stay open.
  if (confirmed_.size() + 1 == configured_.members.size()) links_.Sweep();
}

void ClusterDiscovery::OnName(const std::string& seed,
                              const absl::StatusOr<Description>& response) {
  asking_.erase(seed);
  if (!configured_.members.contains(seed) || confirmed_.contains(seed)) return;
  if (response.ok() && response->member != seed) {
    aliases_[seed] = response->member;
  } else if (response.ok() || absl::IsUnimplemented(response.status())) {
    aliases_.erase(seed);
    confirmed_.insert(seed);
  }
  Publish();
}

std::set<std::string> ClusterDiscovery::AddDiscovered(ClusterLists& lists) const {
  std::set<std::string> found;
  for (const auto& [entry, source] : sources_) {
    if (!source->problem().ok()) lists.problems.push_back(source->problem());
    for (const auto& [name, endpoint] : source->members()) {
      found.insert(name);
      if (name == self_) lists.zone = endpoint.zone;
      // A name that is an address needs no other, and may have chosen one of several networks.
      const HostUrl url = *ParseHostUrl(name);
      if (!endpoint.address.empty() && url.port == endpoint.port && !IsIpAddress(url.host)) {
        lists.addresses[name] = endpoint.address;
      }
    }
  }
  lists.contacts.insert(lists.contacts.end(), found.begin(), found.end());
  const bool outside = !client_ && clock_->Now() >= outside_since_ + kListedWithin;
  if (outside && !sources_.empty() && !found.contains(self_)) {
    const std::string source = sources_.begin()->second->source().name();
    const std::string reason = absl::StrCat(
        source,
        " does not list this node, so the other members can't find it. It must list members before "
        "they are ready",
        source.starts_with("DNS") ? "; in Kubernetes, set publishNotReadyAddresses" : "");
    lists.fault = absl::UnavailableError(reason);
    if (!lists.problems.empty()) {
      const absl::Status& cause = lists.problems.front();
      lists.fault =
          WithErrorKind(absl::UnavailableError(absl::StrCat(reason, " (", cause.message(), ")")),
                        absl::StrCat(reason, " (", ErrorKind(cause), ")"));
    }
  }
  return found;
}

ClusterLists ClusterDiscovery::Derive() const {
  ClusterLists lists;
  for (const auto& [name, until] : admitted_) lists.contacts.push_back(name);
  if (joiner_ != nullptr) {
    const Description& cluster = joiner_->cluster();
    lists.voters = cluster.voters;
    lists.seeds = cluster.seeds;
    if (!cluster.seeds.empty()) lists.listed = ListOf(cluster);
    if (!cluster.member.empty()) lists.contacts.push_back(cluster.member);
    lists.fault = joiner_->status();
    return lists;
  }
  std::vector<std::string> named;
  for (const std::string& member : configured_.members) {
    const bool votes = std::count(configured_.voters.begin(), configured_.voters.end(), member) > 0;
    if (votes || !sources_.contains(member)) named.push_back(member);
  }
  // Do not use a client's own list, because it may be short or have other names for the members.
  lists.listed = learned_list_;
  if (!client_) {
    lists.configured.insert(named.begin(), named.end());
    lists.configured.insert(configured_.voters.begin(), configured_.voters.end());
    // Members without a list find each other in etcd, which is discovery too.
    const bool discovers = !sources_.empty() || !configured_.sources.empty() ||
                           (uses_etcd_ && named.size() == 1 && allow_join_.empty());
    lists.listed = discovers ? std::vector<std::string>() : named;
  }
  std::set<std::string> found = AddDiscovered(lists);
  // DNS may show each side of a partition only itself, so named members make better seeds.
  lists.seeds = named;
  if (configured_.voters.empty() && named.size() <= (client_ ? 0 : 1)) {
    found.insert(named.begin(), named.end());
    lists.seeds.assign(found.begin(), found.end());
  }
  if (!elects_) return lists;
  lists.voters = configured_.voters.empty() ? DefaultVoters(lists.seeds) : configured_.voters;
  // A client's list may be incomplete or old, but every member knows the leader.
  if (client_ && configured_.voters.empty() && lists.seeds.size() == 2) lists.voters = lists.seeds;
  if (client_) {
    std::vector<std::string> learned = knowledge_->LearnedVoters();
    std::erase_if(learned,
                  [&](const auto& voter) { return std::ranges::contains(lists.voters, voter); });
    lists.voters.insert(lists.voters.end(), learned.begin(), learned.end());
  }
  lists.election = {.voters = lists.voters, .members = named};
  lists.open = !sources_.empty() || !configured_.sources.empty() || !allow_join_.empty();
  if (configured_.voters.empty() && !aliases_.empty()) {
    const auto& [seed, name] = *aliases_.begin();
    lists.fault = VotersNeeded(absl::StrCat(seed, " responds as ", name, ", so it"));
    if (knowledge_->OwnClaim().id != 0) {
      // The cluster exists, so the entry is more likely a member whose address has moved.
      lists.fault = absl::UnavailableError(
          absl::StrCat(name, " responds at the address of the member ", seed));
    } else if (lists.voters.size() == 1) {
      // Every node with such a list would be the only voter of a cluster of its own.
      lists.election.voters.clear();
    }
  }
  return lists;
}

void ClusterDiscovery::Publish() {
  const ClusterLists lists = Derive();
  knowledge_->SetNames(
      {.configured = joiner_ != nullptr ? std::set{joiner_->address()} : configured_.members,
       .discovered = {lists.contacts.begin(), lists.contacts.end()},
       .voters = lists.voters,
       .seeds = lists.seeds,
       .addresses = lists.addresses});
  ClusterLists before;
  {
    std::lock_guard lock(mutex_);
    if (lists == lists_) return;
    before = std::exchange(lists_, lists);
  }
  if (changed_ == nullptr) return;
  if (!lists.fault.ok() && lists.fault != before.fault) {
    log_->Log(LogLevel::kWarning, std::string(lists.fault.message()));
  }
  changed_(lists);
  for (const auto& [name, address] : lists.addresses) {
    const auto known = before.addresses.find(name);
    if (known != before.addresses.end() && known->second == address) continue;
    if (const auto peer = CoreAccess::Of(manager_)->FindCaller(name)) peer->DialNow();
  }
}

}  // namespace grid::internal
