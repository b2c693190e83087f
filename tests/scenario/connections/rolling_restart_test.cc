// Clients whose servers drain and restart behind one address: generated runs, and single cases.
#include <gmock/gmock.h>

#include <algorithm>
#include <array>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/authenticator.h"
#include "grid/peer_group.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/scenario/run_seeds.h"
#include "tests/scenario/scenario.h"
#include "tests/unit/auth/temp_file.h"

namespace grid::rolling_restart_test {
namespace {

constexpr char kFront[] = "http://service:9000";
// The payload of each is the number of a Work.
constexpr SingleHandler<int, int> kCall{HandlerId{20}};
constexpr SingleHandler<int, int> kOrdered{HandlerId{21}.Ordered()};
constexpr StreamHandler<int, int, int> kJob{HandlerId{22}};
// It responds at once, and belongs to no Work.
constexpr SingleHandler<int, int> kProbe{HandlerId{24}};

// Listens on the node's own machine whatever its name is, and reports each dial.
class MachineNetwork final : public Network {
 public:
  MachineNetwork(std::shared_ptr<Network> network, std::function<void()> on_dial)
      : network_(std::move(network)), on_dial_(std::move(on_dial)) {}
  void Dial(DialRequest request, absl::AnyInvocable<void(DialResult)> done) override {
    on_dial_();
    network_->Dial(std::move(request), std::move(done));
  }
  absl::StatusOr<std::unique_ptr<Listener>> Listen(ListenRequest request) override {
    request.address = ":9000";
    return network_->Listen(std::move(request));
  }

 private:
  const std::shared_ptr<Network> network_;
  const std::function<void()> on_dial_;
};

enum class Form { kUnordered, kInOrder, kStream, kGroupStream, kToClient };

struct Work {
  Work(Form its_form, int its_client, Duration time, TimePoint now, std::string to = kFront)
      : form(its_form), client(its_client), takes(time), issued(now), host(std::move(to)) {}

  Form form;
  int client;
  Duration takes;
  TimePoint issued;
  std::string host;
  int server = -1;  // that has started it, or has made a call to the client
  int process = 0;  // of that server
  int starts = 0;
  absl::Status response = {};  // of the handler of a call
  bool finished = false;
  bool cancelled = false;  // by its caller, or by the end of a drain
  std::optional<absl::Status> result = {};
  asio::cancellation_signal signal = {};
  std::optional<decltype(kJob)::CallerStream> stream = {};
};

struct Server {
  int process = 0;
  std::optional<TimePoint> drains_until = {};
  std::optional<std::weak_ptr<void>> program_calls = {};  // during the first step of a node's stop
  bool drained = false;
  TimePoint starts_at = TimePoint::max();
  PeerWatch watch = {};
  testing::TempFile tokens{"clients"};
};

struct ServerSettings {
  bool watches = false;
  milliseconds drain_delay{0};
  std::optional<bool> keep_clients_on_drain = {};

  bool keeps_clients() const {
    return keep_clients_on_drain.value_or(watches && drain_delay.count() == 0);
  }
};

struct Client {
  std::optional<bool> move_on_drain = {};
  bool watches = false, named = false, has_group = false, stopping = false;
  std::optional<TimePoint> abandoned = {};  // when the newest abandoned ordered call was issued
  std::optional<PeerGroup> group = {};
  PeerWatch watch = {};
  std::map<std::string, std::string> events = {};  // by host: C, R and D
  uint64_t dials_while_connected = 0;
  uint64_t kept_connection = 0;  // the last one that was seen without a drain
  TimePoint unblocked_since = TimePoint::max();

  bool moves(const ServerSettings& server) const {
    return move_on_drain.value_or(!watches && !server.keeps_clients());
  }
};

// The first nodes are servers, and the others clients, which have only kFront as a peer at first.
class Service {
 public:
  Service(uint64_t seed, int servers, std::vector<Client> clients, ServerSettings settings = {},
          bool same_names = false)
      : settings_(settings), servers_(static_cast<size_t>(servers)), clients_(std::move(clients)) {
    testing::ClusterOptions options{
        .nodes = servers + static_cast<int>(clients_.size()), .seed = seed, .add_peers = false};
    if (seed % 5 == 0) options.network.max_latency = milliseconds(20);
    for (int node = servers; node < options.nodes; ++node) options.clients.push_back(node);
    options.adjust = [this, same_names](int node, ManagerOptions& manager) {
      Adjust(node, same_names, manager);
    };
    options.setup = [this](int node, Manager& manager) { Setup(node, manager); };
    cluster_ = &owned_cluster_.emplace(options);
  }
  ~Service() { owned_cluster_.reset(); }

  testing::Cluster& cluster() { return *cluster_; }
  int servers() const { return static_cast<int>(servers_.size()); }
  Client& client(int node) { return clients_[static_cast<size_t>(node - servers())]; }
  void Start(int node) { EXPECT_TRUE(cluster().Start(node).ok()) << cluster().LogText(); }
  // Lets the address lead to these servers.
  void Balance(const std::vector<int>& to) {
    std::vector<DnsRecord> records;
    records.reserve(to.size());
    for (const int server : to) records.push_back({absl::StrCat("node", server)});
    cluster().network().SetDns("service", records);
    balanced_ = to;
  }
  void Drain(int node, milliseconds limit) {
    Server& server = servers_[node];
    server.drains_until = drain_limits_[server.process] = cluster().Now() + limit;
    cluster().manager(node).Drain(limit, [&server] { server.drained = true; });
  }

  Work& Issue(Form form, int from, Duration takes, const std::string& host = kFront,
              milliseconds timeout = {}) {
    const int number = static_cast<int>(works_.size());
    Work& work = works_.emplace_back(form, from, takes, cluster().Now(), host);
    Manager& manager = cluster().manager(from);
    auto done = asio::bind_cancellation_slot(
        work.signal.slot(),
        [this, &work](const absl::StatusOr<int>& reply) { End(work, reply.status()); });
    if (form == Form::kUnordered || form == Form::kInOrder) {
      (form == Form::kUnordered ? kCall : kOrdered)
          .Call(manager.Connection(host), number,
                {.timeout = timeout, .wait_for_ready = true, .retry = {.attempts = 10}},
                std::move(done));
      return work;
    }
    auto stream = form == Form::kStream
                      ? kJob.Open(manager.Connection(host), number, {.wait_for_ready = true})
                      : kJob.Open(client(from).group->Any(), number, {.wait_for_ready = true});
    if (!stream.ok()) {
      work.result = stream.status();
      return work;
    }
    work.stream.emplace(*std::move(stream)).Read([this, &work](const auto& end) {
      End(work, end.status());
    });
    return work;
  }

 protected:
  void End(Work& work, const absl::Status& result) {
    work.result = result;
    work.cancelled = work.cancelled || HasReachedItsLimit(work.process);
    if (work.form != Form::kInOrder) return;
    // The handler's response shows that the earlier calls of the line have ended.
    std::optional<TimePoint>& abandoned = client(work.client).abandoned;
    const Delivery delivery = result.ok() ? Delivery::kExecuted : DeliveryOf(result);
    if (delivery == Delivery::kExecuted && abandoned < work.issued) abandoned.reset();
    if (delivery == Delivery::kMaybeExecuted)
      abandoned = std::max(abandoned, std::optional(work.issued));
  }

  bool HasReachedItsLimit(int process) {
    const auto limit = drain_limits_.find(process);
    return limit != drain_limits_.end() && cluster().Now() >= limit->second;
  }

  void Adjust(int node, bool same_names, ManagerOptions& options) {
    options.network = std::make_shared<MachineNetwork>(options.network, [this, node] {
      if (cluster().running(node) &&
          cluster().manager(node).Connection(kFront).state() == ConnectionState::kConnected)
        ++client(node).dials_while_connected;
    });
    if (node < servers()) {
      if (same_names) options.local = kFront;
      options.token = "members";
      options.keep_clients_on_drain = settings_.keep_clients_on_drain;
      options.client_authenticator =
          *MakeFileAuthenticator({servers_[node].tokens.path(), options.clock, options.log, true});
      return;
    }
    options.token = "clients";
    options.move_on_drain = client(node).move_on_drain;
    if (!client(node).named) options.local.clear();
  }

  void Setup(int node, Manager& manager) {
    const auto call = [this, node](int number,
                                   RequestContext&) -> asio::awaitable<absl::StatusOr<int>> {
      co_await Perform(node, number);
      if (!works_[number].response.ok()) co_return works_[number].response;
      co_return number;
    };
    EXPECT_TRUE(kCall.Register(manager, call).ok());
    if (node >= servers()) return SetUpClient(client(node), manager);
    EXPECT_TRUE(kOrdered.Register(manager, call).ok());
    const auto echo = [](const int& number) { return number; };
    EXPECT_TRUE(kProbe.Register(manager, echo, {.run_on = RunOn::kIoThread}).ok());
    const auto job = [this, node](int number, auto&,
                                  RequestContext&) -> asio::awaitable<absl::Status> {
      co_await Perform(node, number);
      co_return absl::OkStatus();
    };
    EXPECT_TRUE(kJob.Register(manager, job).ok());
    Server& server = servers_[node];
    server.process = ++processes_;
    server.drains_until.reset();
    server.program_calls.reset();
    server.drained = false;
    server.starts_at = TimePoint::max();
    const auto core = internal::CoreAccess::Of(manager);
    core->SetDrainDelay(settings_.drain_delay);
    const auto note = [this, core = core.get()](const PeerEvent& event) {
      if (event.kind == PeerEvent::Kind::kDisconnected && core->IsRunning())
        left_.insert(event.peer.host);
    };
    // The library's own form of a watch does not make a server keep its clients.
    server.watch = settings_.watches ? manager.WatchPeers(note)
                                     : core->WatchPeers(note, internal::PeerEvents::Guests::kWith);
  }

  void SetUpClient(Client& client, Manager& manager) {
    EXPECT_TRUE(manager.AddPeer(kFront).ok());
    if (client.watches) {
      client.watch = manager.WatchPeers([&client](const PeerEvent& event) {
        client.events[event.peer.host] += "CRD"[static_cast<int>(event.kind)];
      });
    }
    if (!client.has_group) return;
    std::vector<std::string> hosts;
    hosts.reserve(servers_.size());
    for (int server = 0; server < servers(); ++server) hosts.push_back(cluster().name(server));
    client.group = PeerGroup::Of(manager, hosts).value();
  }

  asio::awaitable<void> Perform(int node, int number) {
    Work& work = works_[number];
    ++work.starts;
    if (node < servers()) {
      work.server = node;
      work.process = servers_[node].process;
    }
    for (size_t i = 0; i < works_.size() && work.form == Form::kInOrder && !faults_; ++i) {
      const Work& other = works_[i];
      if (&other == &work || other.form != work.form || other.client != work.client ||
          other.starts == 0)
        continue;
      EXPECT_LT(static_cast<int>(i), number) << "an ordered call was overtaken";
      // The end of a drain closes the connection, and so ends the line.
      EXPECT_TRUE(other.finished || HasReachedItsLimit(other.process) ||
                  client(other.client).stopping)
          << "the ordered call " << i << " still runs at the start of " << number;
    }
    co_await cluster().Sleep(work.takes);
    work.finished = true;
  }

  const ServerSettings settings_;
  std::deque<Server> servers_;
  std::vector<Client> clients_;
  std::deque<Work> works_;
  std::vector<int> balanced_;
  std::set<std::string> left_;             // the clients that a running server has seen disconnect
  std::map<int, TimePoint> drain_limits_;  // by process
  int processes_ = 0;
  bool faults_ = false;
  std::optional<testing::Cluster> owned_cluster_;
  testing::Cluster* cluster_ = nullptr;  // for handlers, which also run while it is destroyed
};

// Odd seeds inject faults. The last client stays idle.
class GeneratedRun : public Service {
 public:
  explicit GeneratedRun(uint64_t seed) : GeneratedRun(seed, testing::Random(seed)) {}

  const std::string& story() { return story_ += cluster().LogText(); }

  void Go() {
    for (int node = 0; node < cluster().size(); ++node) Start(node);
    Balance(Healthy());
    for (const TimePoint end = cluster().Now() + seconds(30);
         cluster().Now() < end && !::testing::Test::HasFailure();) {
      if (random_.OneIn(4)) Step();
      Tick();
    }
    for (const TimePoint end = cluster().Now() + minutes(3); !AllEnded() && cluster().Now() < end;)
      Tick();
    EXPECT_TRUE(AllEnded());
    cluster().RunFor(seconds(3));
    CheckConnections(/*at_most=*/1);
    CheckResults();
    for (int node = servers(); node < cluster().size(); ++node) {
      if (cluster().running(node)) StopClient(node);
    }
    cluster().RunFor(seconds(1));
    CheckConnections(/*at_most=*/0);
  }

 private:
  GeneratedRun(uint64_t seed, testing::Random random)
      : Service(seed, 1 + static_cast<int>(seed / 2 % 4), DrawClients(random), DrawSettings(seed),
                seed / 8 % 2 == 0),
        random_(random.Next()) {
    faults_ = seed % 2 == 1;
  }

  static ServerSettings DrawSettings(uint64_t seed) {
    testing::Random random(~seed);
    ServerSettings settings{.watches = random.OneIn(2)};
    if (random.OneIn(3)) settings.drain_delay = seconds(1);
    if (random.OneIn(4)) settings.keep_clients_on_drain = random.OneIn(2);
    return settings;
  }

  static std::vector<Client> DrawClients(testing::Random random) {
    std::vector<Client> clients(2 + random.Below(3));
    for (size_t i = 0; i + 1 < clients.size(); ++i) {
      clients[i].watches = random.OneIn(2);
      clients[i].named = random.OneIn(2);
      clients[i].has_group = random.OneIn(2);
      if (random.OneIn(2)) clients[i].move_on_drain = !random.OneIn(4);
    }
    return clients;
  }

  int Below(int n) { return static_cast<int>(random_.Below(static_cast<uint64_t>(n))); }
  Duration UpTo(Duration longest) { return random_.Between(Duration(0), longest); }
  void Note(const char* step, int node) {
    absl::StrAppend(&story_, (cluster().Now() - began_) / milliseconds(1), " ms: ", step, " ", node,
                    "\n");
  }
  bool IsHealthy(int server) { return cluster().running(server) && !servers_[server].drains_until; }
  std::vector<int> Healthy() {
    std::vector<int> healthy;
    for (int server = 0; server < servers(); ++server) {
      if (IsHealthy(server)) healthy.push_back(server);
    }
    return healthy;
  }
  bool AllEnded() const {
    return std::ranges::all_of(works_, [](const Work& work) { return work.result.has_value(); });
  }

  void Step() {
    const int server = Below(servers()), from = servers() + Below(cluster().size() - servers() - 1);
    if (!cluster().running(from)) return;
    const int draw = Below(100);
    const bool grouped = client(from).has_group;
    if (draw < 45) {
      Issue(Form::kUnordered, from, UpTo(milliseconds(500)),
            grouped && draw < 10 ? cluster().name(server) : kFront);
    } else if (draw < 50) {
      Issue(Form::kInOrder, from, UpTo(milliseconds(400)));
    } else if (draw < 52) {
      // Its caller abandons it, and its handler runs on.
      Issue(Form::kInOrder, from, seconds(1) + UpTo(seconds(2)), kFront, milliseconds(300))
          .cancelled = true;
    } else if (draw < 67) {
      Issue(grouped && draw < 60 ? Form::kGroupStream : Form::kStream, from, UpTo(seconds(12)));
    } else if (draw < 72 && !works_.empty()) {
      Work& work = works_[works_.size() - 1 - random_.Below(std::min<size_t>(works_.size(), 5))];
      if (work.result.has_value()) return;
      work.cancelled = true;
      work.stream ? work.stream->Cancel() : work.signal.emit(asio::cancellation_type::terminal);
    } else if (draw < 90 && cluster().running(server)) {
      CallClient(server, from);
    } else if (draw < 94 && IsHealthy(server)) {
      BeginDrain(server);
    } else if (draw == 94 && random_.OneIn(8)) {
      StopClient(from);
    } else if (draw > 96 && faults_ && cluster().running(server)) {
      Inject(server, from);
    }
  }

  void CallClient(int server, int to) {
    const Connection connection =
        cluster().manager(server).Connection(cluster().manager(to).local());
    if (connection.state() != ConnectionState::kConnected) return;
    Work& work = works_.emplace_back(Form::kToClient, to, UpTo(milliseconds(100)), cluster().Now());
    work.server = server;
    work.process = servers_[server].process;
    kCall.Call(connection, static_cast<int>(works_.size()) - 1, {},
               [this, &work](const absl::StatusOr<int>& reply) {
                 work.result = reply.status();
                 // A drain does not wait for the server's own calls.
                 work.cancelled =
                     !internal::CoreAccess::Of(cluster().manager(work.server))->IsRunning();
               });
  }

  void BeginDrain(int server) {
    Note("drain", server);
    const milliseconds limit(4000 + Below(8000));
    if (random_.OneIn(2)) {
      Drain(server, limit);
    } else {
      servers_[server].drains_until = cluster().Now() + limit;
      servers_[server].program_calls =
          internal::CoreAccess::Of(cluster().manager(server))->DrainProgram();
    }
    balances_at_ = cluster().Now() + (random_.OneIn(2) ? UpTo(seconds(3)) : Duration(0));
  }

  void StopClient(int node) {
    Note("stop", node);
    client(node).stopping = true;
    client(node).group.reset();
    stopped_names_.insert(cluster().manager(node).local());
    cluster().Stop(node);
    for (Work& work : works_) {
      if (work.client != node || work.form == Form::kToClient) continue;
      EXPECT_TRUE(work.result.has_value()) << "a call has outlived the stop of its client";
    }
  }

  void Inject(int server, int from) {
    Manager& manager = cluster().manager(from);
    const int fault = Below(5);
    Note(std::array{"crash", "reset", "remove", "disconnect", "revoke"}[fault], server);
    if (fault == 0) {
      cluster().Kill(server);
      PlanRestart(server);
    } else if (fault == 1) {
      cluster().Sever(from, server);
    } else if (fault == 2) {
      EXPECT_TRUE(manager.RemovePeer(kFront).ok());
      cluster().Drain();
      for (const Caller& caller : manager.Connections()) EXPECT_NE(caller.host, kFront);
      EXPECT_TRUE(manager.AddPeer(kFront).ok());
    } else if (const std::vector<Caller> all = manager.Connections(); fault == 3 && !all.empty()) {
      EXPECT_TRUE(manager.Disconnect(all.front().connection).ok());
    } else if (fault == 4) {
      servers_[server].tokens.Replace("others");
      cluster().RunFor(seconds(3));
      EXPECT_THAT(cluster().manager(server).Connections(), ::testing::IsEmpty());
      servers_[server].tokens.Replace("clients");
      cluster().RunFor(seconds(2));
    }
    for (Client& client : clients_) client.unblocked_since = TimePoint::max();
  }

  void PlanRestart(int server) {
    servers_[server].starts_at = cluster().Now() + UpTo(seconds(3));
    balances_at_ = std::min(balances_at_, cluster().Now() + UpTo(seconds(1)));
  }

  void Tick() {
    const TimePoint now = cluster().Now();
    for (int node = 0; node < servers(); ++node) {
      Server& server = servers_[node];
      if (!cluster().running(node)) {
        if (now < server.starts_at) continue;
        Note("start", node);
        Start(node);
        balances_at_ = std::min(balances_at_, now + UpTo(seconds(1)));
      } else if (server.drained) {
        cluster().Stop(node);
        PlanRestart(node);
      } else if (server.program_calls &&
                 (server.program_calls->expired() || now + seconds(2) >= *server.drains_until)) {
        server.program_calls.reset();
        Drain(node,
              std::chrono::ceil<milliseconds>(std::max(*server.drains_until - now, Duration(0))));
      }
    }
    if (now >= balances_at_) {
      balances_at_ = TimePoint::max();
      Balance(Healthy());
    }
    for (int node = servers(); node < cluster().size(); ++node) {
      if (cluster().running(node)) CheckClient(node);
    }
    cluster().RunFor(milliseconds(20));
  }

  void CheckClient(int node) {
    std::set<InstanceId> processes;
    for (const Caller& caller : cluster().manager(node).Connections())
      EXPECT_TRUE(processes.insert(caller.instance).second || faults_)
          << "two connections to one process";

    const auto runs_in_order = [&](const Work& work) {
      return work.client == node && work.form == Form::kInOrder && work.starts > 0 && !work.result;
    };
    const bool blocked = balanced_.empty() ||
                         !std::ranges::all_of(balanced_, [&](int to) { return IsHealthy(to); }) ||
                         std::ranges::any_of(works_, runs_in_order) || client(node).abandoned ||
                         !client(node).moves(settings_);
    CheckStays(node);
    TimePoint& since = client(node).unblocked_since;
    since = blocked ? TimePoint::max() : std::min(since, cluster().Now());
    // Redial, handshake and request. After a fault, the server may refuse one dial as a duplicate.
    const Duration limit = Timeouts().redial_max * (faults_ ? 2 : 1) + milliseconds(300);
    for (const Work& work : works_) {
      if (work.client != node || work.starts > 0 || work.result || work.host != kFront) continue;
      ASSERT_GE(std::max(since, work.issued), cluster().Now() - limit)
          << "work of client " << node << " has waited since "
          << (work.issued - began_) / milliseconds(1) << " ms";
    }
  }

  // A server that keeps its clients is their only one while the connection from before its drain lasts.
  void CheckStays(int node) {
    if (client(node).move_on_drain == true || !settings_.keeps_clients()) return;
    const Manager& manager = cluster().manager(node);
    const auto peer = internal::CoreAccess::Of(manager)->FindCaller(kFront);
    const uint64_t current = peer->Remote()->connection;
    uint64_t& kept = client(node).kept_connection;
    const std::vector<Caller> all = manager.Connections();
    if (!faults_ && !client(node).has_group &&
        std::ranges::count(all, kept, &Caller::connection) != 0) {
      EXPECT_EQ(current, kept) << "client " << node << " has moved";
    }
    if (!peer->drains()) kept = current;
  }

  void CheckConnections(int at_most) {
    for (int server = 0; server < servers(); ++server) {
      for (int node = servers(); node < cluster().size(); ++node)
        EXPECT_LE(cluster().network().Connections(cluster().name(server), cluster().name(node)),
                  at_most);
    }
  }

  void CheckResults() {
    for (const Work& work : works_) {
      EXPECT_LE(work.starts, 1);
      if (faults_ || work.cancelled || client(work.client).stopping) continue;
      if (work.starts == 0 && work.form != Form::kToClient) {
        // It has crossed the notice of a drain, or no server was there until its deadline.
        EXPECT_TRUE(IsSafeToRetry(*work.result)) << *work.result;
      } else {
        EXPECT_EQ(*work.result, absl::OkStatus());
      }
    }
    for (const std::string& name : left_)
      EXPECT_TRUE(faults_ || stopped_names_.contains(name)) << name << " has left";
    for (const Client& client : clients_) {
      for (const auto& [host, events] : client.events)
        EXPECT_THAT(events, ::testing::MatchesRegex("C(D[CR])*D?"));
    }
    // An idle client dials once for each connection.
    const int idle = cluster().size() - 1;
    EXPECT_LE(client(idle).dials_while_connected, cluster().manager(idle).Stats().total.connects);
  }

  testing::Random random_;
  const TimePoint began_ = cluster().Now();
  TimePoint balances_at_ = TimePoint::max();
  std::set<std::string> stopped_names_;
  std::string story_;
};

TEST(RollingRestart, GeneratedRunsKeepTheRules) { RunSeeds<GeneratedRun>(48); }

// Nodes 0 and 1 are servers. Node 2 holds up the drain of node 0, and node 3 is the client under test.
class DrainingServer : public ::testing::Test {
 protected:
  void Make(Client client, ServerSettings settings = {}) {
    std::vector<Client> clients(1);
    clients.push_back(std::move(client));
    service_.emplace(1, 2, std::move(clients), settings);
    for (const int node : {0, 1, 2}) service_->Start(node);
    service_->Balance({0});
    service_->Issue(Form::kStream, 2, minutes(1));
    Run();
  }
  void Run() { cluster().RunFor(seconds(3)); }
  void Drain() {
    service_->Drain(0, minutes(2));
    Run();
  }
  void DrainProgram() {
    internal::CoreAccess::Of(cluster().manager(0))->DrainProgram();
    Run();
  }
  // Connects the client under test to node 0, and then lets the address lead to node 1.
  void Connect() {
    service_->Start(3);
    Run();
    service_->Balance({1});
  }
  // Whether a new call of the client reaches node 1 while node 0 drains.
  bool Moves() {
    const Work& call = service_->Issue(Form::kUnordered, 3, seconds(0));
    Run();
    return call.server == 1;
  }
  Work& Write(Duration takes, milliseconds timeout = {}) {
    return service_->Issue(Form::kInOrder, 3, takes, kFront, timeout);
  }
  // Makes a call every 50 ms that neither waits nor retries.
  bool PlainCallSucceedsWithin(Duration time) {
    for (const TimePoint end = cluster().Now() + time; cluster().Now() <= end;) {
      testing::Probe<absl::StatusOr<int>> reply;
      kProbe.Call(cluster().manager(3).Connection(kFront), 0, {}, reply.Handler());
      cluster().RunFor(milliseconds(50));
      if (reply.value().ok()) return true;
    }
    return false;
  }
  void FailCallsFor(Duration time) { EXPECT_FALSE(PlainCallSucceedsWithin(time)); }
  // Returns right after that dial, when the next one is farthest away.
  void FailCallsUntilADial() {
    for (const uint64_t before = dials(); dials() == before;) FailCallsFor(Duration(0));
  }
  uint64_t dials() { return service_->client(3).dials_while_connected; }
  testing::Cluster& cluster() { return service_->cluster(); }

  std::optional<Service> service_;
};

TEST_F(DrainingServer, TheEarlierConnectionIsListedAndCounted_UntilItIsClosed) {
  Make({.move_on_drain = true, .watches = true});
  service_->Start(3);
  const Work& job = service_->Issue(Form::kStream, 3, minutes(1));
  Run();
  service_->Balance({1});
  Drain();
  const Work& call = service_->Issue(Form::kUnordered, 3, seconds(0));
  Run();
  EXPECT_EQ(call.server, 1);
  EXPECT_EQ(service_->client(3).events[kFront], "CDR");
  Manager& client = cluster().manager(3);
  ASSERT_EQ(client.Connections().size(), 2u);
  EXPECT_EQ(client.Stats().total.outgoing_streams, 1u);
  EXPECT_EQ(client.Stats().total.peer_draining, 0u);

  ASSERT_TRUE(client.Disconnect(client.Connections()[0].connection).ok());
  Run();
  EXPECT_THAT(job.result.value().ToString(), ::testing::HasSubstr("closed by an operator"));
  EXPECT_EQ(client.Connections().size(), 1u);
  EXPECT_EQ(service_->client(3).events[kFront], "CDR");
}

TEST_F(DrainingServer, AClientThatWatchesItsPeersStays) {
  Make({.watches = true});
  service_->Start(3);
  Run();
  service_->Balance({1});
  Drain();
  const Work& call = service_->Issue(Form::kUnordered, 3, seconds(0));
  cluster().RunFor(seconds(61));
  EXPECT_EQ(call.server, 1);  // only after the drain
  EXPECT_EQ(service_->client(3).dials_while_connected, 0u);
}

TEST_F(DrainingServer,
       AServerThatWatchesItsPeersKeepsItsClients_UnlessADelayOrAnOptionSaysOtherwise) {
  struct Case {
    ServerSettings server;
    std::optional<bool> move_on_drain;
    bool moves;
  };
  const std::vector<Case> cases = {
      {{}, {}, true},
      {{.watches = true}, {}, false},
      {{.watches = true}, true, true},
      {{.watches = true, .drain_delay = seconds(1)}, {}, true},
      {{.watches = true, .keep_clients_on_drain = false}, {}, true},
      {{.drain_delay = seconds(1), .keep_clients_on_drain = true}, {}, false}};
  for (size_t i = 0; i < 2 * cases.size(); ++i) {
    SCOPED_TRACE(i);
    const Case& one = cases[i / 2];
    Make({.move_on_drain = one.move_on_drain}, one.server);
    Connect();
    if (i % 2 == 1) DrainProgram();
    Drain();
    EXPECT_EQ(Moves(), one.moves);
    EXPECT_EQ(dials() != 0, one.moves);
    EXPECT_FALSE(cluster().manager(3).Stats().total.drops.contains("unexpected-op"));
  }
}

TEST_F(DrainingServer, AWatchThatBeginsAfterTheHandshakeKeepsTheClient) {
  Make({});
  Connect();
  const PeerWatch watch = cluster().manager(0).WatchPeers([](const PeerEvent&) {});
  Drain();
  EXPECT_FALSE(Moves());
}

TEST_F(DrainingServer, AClientThatConnectsDuringTheDrainIsNotKept) {
  Make({}, {.watches = true});
  DrainProgram();
  Connect();
  Drain();
  EXPECT_TRUE(Moves());
}

TEST_F(DrainingServer, AnAbandonedOrderedCallIsNotOvertaken) {
  for (const std::string end : {"timeout", "cancellation", "reset"}) {
    SCOPED_TRACE(end);
    Make({.move_on_drain = true});
    service_->Start(3);
    Run();
    Work& slow = Write(seconds(30), end == "timeout" ? seconds(1) : seconds(0));
    Run();
    if (end == "cancellation") slow.signal.emit(asio::cancellation_type::terminal);
    if (end == "reset") cluster().Sever(3, 0);
    Run();
    ASSERT_EQ(DeliveryOf(slow.result.value()), Delivery::kMaybeExecuted);
    service_->Balance({1});
    Drain();
    const Work& next = Write(seconds(0));
    Run();
    EXPECT_EQ(next.starts, 0);
    cluster().RunFor(seconds(50));
    EXPECT_TRUE(slow.finished);
    EXPECT_EQ(next.server, 1);
  }
}

TEST_F(DrainingServer, ALaterResponseInTheLineOfAnAbandonedCallLetsTheClientMove) {
  for (const absl::Status& response : {absl::OkStatus(), absl::AlreadyExistsError("a duplicate")}) {
    SCOPED_TRACE(response.ToString());
    Make({});
    Connect();
    Write(seconds(2), seconds(1));
    Work& next = Write(seconds(1));
    next.response = response;
    cluster().RunFor(seconds(5));
    ASSERT_EQ(next.result.value().code(), response.code());
    Drain();
    EXPECT_TRUE(Moves());
  }
}

TEST_F(DrainingServer, ALaterRejectionInTheLineOfAnAbandonedCallKeepsTheClient) {
  Make({});
  Connect();
  Write(seconds(30), seconds(1));
  Run();
  // This call leaves before the drain's notice arrives, so the server rejects it.
  testing::Probe<absl::StatusOr<int>> reply;
  cluster().Stall(3, 0);
  kOrdered.Call(cluster().manager(3).Connection(kFront), 0, {}, reply.Handler());
  Drain();
  cluster().Heal(3, 0);
  Run();
  ASSERT_EQ(DeliveryOf(reply.value().status()), Delivery::kRejected);
  ASSERT_TRUE(IsRemote(reply.value().status()));
  EXPECT_FALSE(Moves());
}

TEST_F(DrainingServer, AnEarlierSuccessOrOneInAnotherLineDoesNot) {
  Make({});
  Connect();
  const Work& earlier = Write(seconds(2));
  Write(seconds(1), seconds(1));
  const Work& other = service_->Issue(Form::kUnordered, 3, seconds(2));
  Run();
  ASSERT_TRUE(earlier.result.value().ok() && other.result.value().ok());
  Drain();
  EXPECT_FALSE(Moves());
}

TEST_F(DrainingServer, AnOrderedCallThatWasNotSentDoesNotKeepTheClient) {
  Make({});
  Connect();
  const Work& unsent = Write(seconds(0), milliseconds(-1));
  Run();
  ASSERT_EQ(DeliveryOf(unsent.result.value()), Delivery::kNotSent);
  Drain();
  EXPECT_TRUE(Moves());
}

TEST_F(DrainingServer, DialsThatLeadBackToItKeepTheUsualPauses) {
  Make({});
  service_->Start(3);
  Run();
  Drain();
  FailCallsFor(seconds(30));
  EXPECT_LE(dials(), 4u + seconds(30) / Timeouts().redial_min);
  FailCallsUntilADial();
  service_->Balance({1});
  EXPECT_TRUE(PlainCallSucceedsWithin(Timeouts().redial_max));
}

TEST_F(DrainingServer, TheEndOfItsConnectionEndsThePause) {
  Make({});
  service_->Start(3);
  Run();
  Drain();
  FailCallsFor(seconds(10));
  FailCallsUntilADial();
  service_->Balance({1});
  cluster().Stop(0);
  cluster().RunFor(milliseconds(100));
  EXPECT_EQ(cluster().manager(3).Connection(kFront).state(), ConnectionState::kConnected);
}

TEST_F(DrainingServer, DialsToAClosedPortKeepThePaceOfTheFirstPause) {
  Make({}, {.drain_delay = seconds(1)});
  service_->Start(3);
  Run();
  Drain();
  FailCallsFor(seconds(10));
  EXPECT_LE(dials(), 4u + 8 * (seconds(10) / Timeouts().redial_min));
  FailCallsUntilADial();
  service_->Balance({1});
  EXPECT_TRUE(PlainCallSucceedsWithin(Timeouts().redial_max / 4));
}

TEST_F(DrainingServer, AnIdleClientDialsOnce_AtTheFirstNoticeOfANode) {
  for (const int next : {0, 1}) {
    Make({});
    Connect();
    service_->Balance({next});
    DrainProgram();
    EXPECT_EQ(cluster().manager(3).Connections().size(), next == 0 ? 1u : 2u);
    Drain();
    EXPECT_EQ(dials(), 1u);
  }
}

TEST_F(DrainingServer, ItClosesItsListenerOnlyWithADrainDelay_AndWithoutMembers) {
  for (const std::string kind : {"no delay", "delay", "listed peer", "allow_join"}) {
    SCOPED_TRACE(kind);
    Make({});
    Manager& server = cluster().manager(0);
    internal::CoreAccess::Of(server)->SetDrainDelay(seconds(kind == "no delay" ? 0 : 1),
                                                    kind == "allow_join");
    if (kind == "listed peer") {
      ASSERT_TRUE(server.AddPeer("http://absent:9000").ok());
    }
    Drain();
    service_->Start(3);
    Run();
    EXPECT_EQ(server.Connections().size(), kind == "delay" ? 1u : 2u);
    EXPECT_EQ(server.Stats().total.incoming_streams, 1u);
  }
}

TEST_F(DrainingServer, TheCallOfANewClientWaits_AndItsTimeoutNamesTheDrain) {
  Make({});
  Drain();
  service_->Start(3);
  testing::Probe<absl::StatusOr<int>> reply;
  kCall.Call(cluster().manager(3).Connection(kFront), 0,
             {.timeout = seconds(2), .wait_for_ready = true}, reply.Handler());
  const Work& job = service_->Issue(Form::kStream, 3, seconds(0));
  Run();
  EXPECT_THAT(reply.value().status().ToString(),
              ::testing::HasSubstr("before the deadline: it is draining"));
  EXPECT_EQ(DeliveryOf(reply.value().status()), Delivery::kNotSent);
  service_->Balance({1});
  Run();
  EXPECT_EQ(job.server, 1);
}

TEST_F(DrainingServer, TheStreamsOfANewGroupOpenAtTheOtherServer) {
  Make({.has_group = true});
  Drain();
  service_->Start(3);
  testing::Probe<absl::Status> connected;
  service_->client(3).group->WaitConnected(seconds(1), connected.Handler());
  std::vector<const Work*> jobs(4);
  for (const Work*& job : jobs) job = &service_->Issue(Form::kGroupStream, 3, seconds(0));
  Run();
  EXPECT_TRUE(connected.value().ok());
  for (const Work* job : jobs) EXPECT_EQ(job->server, 1);
  CallsInFlight waiting;
  cluster().manager(3).ListCalls(10, [&](const CallsInFlight& calls) { waiting = calls; });
  Run();
  EXPECT_EQ(waiting.total, 0u);
}

TEST_F(DrainingServer, AGroupIsConnectedIfOnlyADrainingServerIsReachable) {
  Make({.has_group = true});
  Drain();
  cluster().Stop(1);
  service_->Start(3);
  testing::Probe<absl::Status> connected;
  service_->client(3).group->WaitConnected(seconds(30), connected.Handler());
  ASSERT_TRUE(cluster().RunUntil([&] { return connected.done(); }, milliseconds(100)));
  EXPECT_TRUE(connected.value().ok());
}

TEST_F(DrainingServer, EachWaitOfANewGroupTakesOnePlaceOfMaxWaiting) {
  Make({.has_group = true});
  service_->Start(3);
  size_t connected = 0;
  for (size_t i = 0; i < Limits().max_waiting; ++i) {
    service_->client(3).group->WaitConnected(
        seconds(1), [&connected](const absl::Status& status) { connected += status.ok(); });
  }
  cluster().RunFor(seconds(2));
  EXPECT_EQ(connected, Limits().max_waiting);
}

TEST(RollingRestart, NewClientsBeginAtDifferentServers) {
  std::vector<Client> clients(30);
  for (Client& client : clients) client.has_group = true;
  Service service(1, 3, std::move(clients));
  std::vector<const Work*> jobs;
  for (int node = 0; node < service.cluster().size(); ++node) {
    service.Start(node);
    if (node >= 3) jobs.push_back(&service.Issue(Form::kGroupStream, node, seconds(0)));
  }
  service.cluster().RunFor(seconds(1));
  for (const int server : {0, 1, 2})
    EXPECT_GE(std::ranges::count(jobs, server, &Work::server), 4) << server;
}

// Opens streams from node 0 to a group of the others, before any connection. Node 1 stays down.
int CountStreamsThatReachNode2(bool dials_node1, int streams) {
  constexpr StreamHandler<std::string, int, int> kUpload{HandlerId{23}};
  testing::ClusterOptions options{.nodes = 3, .names = testing::NamesForDialDirection(dials_node1)};
  options.names.emplace_back("http://third:9000");
  int arrived = 0;
  const auto upload = [&](const std::string&, auto&,
                          RequestContext&) -> asio::awaitable<absl::Status> {
    ++arrived;
    co_return absl::OkStatus();
  };
  options.setup = [&](int, Manager& manager) {
    EXPECT_TRUE(kUpload.Register(manager, upload).ok());
  };
  testing::Cluster cluster(options);
  EXPECT_TRUE(cluster.Start(0).ok());
  const PeerGroup group =
      PeerGroup::Of(cluster.manager(0), {cluster.name(1), cluster.name(2)}).value();
  std::vector<decltype(kUpload)::CallerStream> open;
  for (int i = 0; i < streams; ++i) {
    auto stream = kUpload.Open(group.Any(), "text", {.wait_for_ready = true});
    if (stream.ok()) open.push_back(*std::move(stream));
  }
  EXPECT_TRUE(cluster.Start(2).ok());
  cluster.RunFor(seconds(15));
  return arrived;
}

TEST(GroupStreams, PassOverAMeshPeerThatIsDown_WhicheverEndDials) {
  for (const bool dials : {false, true}) EXPECT_EQ(CountStreamsThatReachNode2(dials, 4), 4);
}

}  // namespace
}  // namespace grid::rolling_restart_test
