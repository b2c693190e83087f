#include "grid/testing/simulation.h"

#include <algorithm>
#include <stdexcept>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/base/host_url.h"
#include "grid/base/log.h"
#include "grid/node/cluster_discovery.h"
#include "grid/node/directory_choice.h"
#include "grid/node/manager_options.h"

namespace grid::testing {

namespace {

// The network's deadlines are by the cluster's clock, from which a host's clock drifts away.
class NetworkOnHostClock final : public Network {
 public:
  NetworkOnHostClock(std::shared_ptr<Network> network, std::shared_ptr<Clock> clock)
      : network_(std::move(network)), clock_(std::move(clock)) {}

  void Dial(DialRequest request, absl::AnyInvocable<void(DialResult)> done) override {
    network_->Dial(std::move(request), std::move(done));
  }
  absl::StatusOr<std::unique_ptr<Listener>> Listen(ListenRequest request) override {
    // At the machine's address, whatever the name of the process is.
    request.address.erase(0, request.address.rfind(':'));
    request.on_accept = [clock = clock_, timeout = request.handshake_timeout,
                         accept = request.on_accept](AcceptedTransport accepted) {
      accepted.handshake_deadline = clock->Now() + timeout;
      accept(std::move(accepted));
    };
    return network_->Listen(std::move(request));
  }
  void LookUp(const std::string& name, DnsType type,
              absl::AnyInvocable<void(DnsResult)> done) override {
    network_->LookUp(name, type, std::move(done));
  }

 private:
  const std::shared_ptr<Network> network_;
  const std::shared_ptr<Clock> clock_;
};

}  // namespace

Simulation::Simulation(SimulationOptions options)
    : options_(std::move(options)),
      random_(options_.seed),
      hosts_(Index(options_.nodes)),
      cut_(Index(options_.nodes), std::vector<bool>(Index(options_.nodes))) {
  ClusterOptions cluster{.nodes = options_.nodes,
                         .seed = options_.seed,
                         .network = options_.network,
                         .add_peers = false,
                         .clients = options_.clients};
  cluster.adjust = [this](int node, ManagerOptions& manager) {
    manager.local = hosts_[Index(node)].name;
    manager.token = hosts_[Index(node)].token;
    manager.cluster = options_.node.cluster;
    manager.clock = hosts_[Index(node)].clock;
    manager.network = std::make_shared<NetworkOnHostClock>(manager.network, manager.clock);
    manager.log = NullLog();
    manager.server_interceptors = options_.node.manager.server_interceptors;
    manager.client_interceptors = options_.node.manager.client_interceptors;
  };
  cluster.setup = [this](int node, Manager& manager) { Setup(node, manager); };
  cluster_ = std::make_unique<Cluster>(std::move(cluster));
  for (int node = 0; node < size(); ++node) {
    hosts_[Index(node)].name = cluster_->name(node);
    hosts_[Index(node)].token = options_.node.manager.token;
    const double part = static_cast<double>(random_.Below(1001)) / 1000 - 0.5;
    hosts_[Index(node)].clock = std::make_shared<HostClock>(
        cluster_->shared_clock(), 1 + part * options_.drift,
        random_.Between(-std::chrono::seconds(1), std::chrono::seconds(1)));
  }
  std::vector<int> members = options_.members;
  for (int node = 0; node < size() && options_.members.empty(); ++node) members.push_back(node);
  for (Host& host : hosts_) {
    // With a DNS seed the nodes find each other.
    if (options_.node.members.empty()) host.members = members;
    host.stopped = true;
  }
  for (const int node : members) Start(node);
}

Simulation::~Simulation() {
  Heal();
  for (Host& host : hosts_) host.parts.reset();
  cluster_->Drain();
  cluster_.reset();  // before the clocks
}

NodeOptions Simulation::OptionsOf(int node) const {
  const Host& host = hosts_[Index(node)];
  NodeOptions options = options_.node;
  options.local = host.name;
  options.client = absl::c_linear_search(options_.clients, node);
  options.join = host.join;
  for (const int member : host.members) options.members.push_back(cluster_->name(member));
  if (!host.join.empty()) options.members = options.voters = {};
  if (const absl::Status tidy = grid::internal::Tidy(&options); !tidy.ok()) {
    throw std::runtime_error(tidy.ToString());
  }
  return options;
}

void Simulation::Setup(int node, Manager& manager) {
  Host& host = hosts_[Index(node)];
  NodeOptions member = OptionsOf(node);
  // A DNS seed is no valid peer.
  for (const std::string& peer : member.members) (void)manager.AddPeer(peer);
  member.actor_threads = 0;
  member.manager.clock = host.clock;
  member.manager.log = NullLog();
  member.manager.seed = options_.seed * 1'000'003 + random_.Below(1'000'000) + 1;
  if (options_.setup) options_.setup(node, manager);
  // The processes of one machine share a lock.
  const uint64_t machine = Index(node) + 1;
  const ProcessId process{.id = machine << 32 | host.process, .lock = machine};
  auto parts = grid::internal::NodeParts::Make(
      manager, cluster_->io(), member, *grid::internal::ChooseDirectory(member),
      options_.kinds ? options_.kinds() : KindTable(), std::make_shared<ProcessId>(process));
  if (!parts.ok()) throw std::runtime_error(parts.status().ToString());
  host.parts = *std::move(parts);
}

void Simulation::Start(int node) {
  ++hosts_[Index(node)].process;
  hosts_[Index(node)].stopped = false;
  const absl::Status started = cluster_->Start(node);
  if (!started.ok()) throw std::runtime_error(started.ToString());
  UpdateLinks(node);
  UpdateDns();
  Tell(absl::StrCat("start ", node));
}

void Simulation::Crash(int node) {
  Host& host = hosts_[Index(node)];
  if (host.suspended) SetSuspended(node, false);
  for (int other = 0; other < size(); ++other) {
    if (other != node) cluster_->Partition(node, other);
  }
  End(node);
  Tell(absl::StrCat("crash ", node));
}

void Simulation::End(int node) {
  hosts_[Index(node)].parts.reset();
  cluster_->Drain();
  cluster_->Kill(node);
  UpdateDns();
}

void Simulation::Stop(int node) {
  if (hosts_[Index(node)].suspended) SetSuspended(node, false);
  Tell(absl::StrCat("stop ", node));
  (void)parts(node).Leave([this](std::future<absl::Status>& step, Duration limit) {
    return RunUntil([&] { return step.wait_for(Duration(0)) == std::future_status::ready; }, limit);
  });
  // As Node::Stop does.
  const auto drained = std::make_shared<bool>(false);
  cluster_->manager(node).Drain(options_.node.drain_timeout, [drained] { *drained = true; });
  RunUntil([&] { return *drained; }, options_.node.drain_timeout + std::chrono::seconds(1));
  hosts_[Index(node)].stopped = true;
  End(node);
}

void Simulation::SetMembers(int node, const std::vector<int>& members) {
  hosts_[Index(node)].members = members;
  Tell(absl::StrCat("list ", absl::StrJoin(members, ","), " at ", node));
  if (!cluster_->running(node)) return;
  const absl::Status set = parts(node).discovery().Reconfigure(OptionsOf(node));
  if (!set.ok()) throw std::runtime_error(set.ToString());
}

void Simulation::SetJoin(int node, int member) {
  hosts_[Index(node)].join = cluster_->name(member);
}

void Simulation::SetName(int node, int name) {
  hosts_[Index(node)].name = cluster_->name(name);
  Tell(absl::StrCat("name ", node, " as ", name));
}

void Simulation::SetAddress(int name, int node) {
  const auto host = [this](int of) { return ParseHostUrl(cluster_->name(of))->host; };
  cluster_->network().SetDns(host(name), {{host(node)}});
  Tell(absl::StrCat("resolve ", name, " to ", node));
}

void Simulation::StepClock(int node, Duration step) {
  hosts_[Index(node)].clock->StepWall(step);
  Tell(absl::StrCat("step the clock of ", node, " by ", step / std::chrono::seconds(1), " s"));
}

std::vector<int> Simulation::Leaders() {
  std::vector<int> leaders;
  for (int node = 0; node < size(); ++node) {
    if (hosts_[Index(node)].parts == nullptr) continue;
    if (parts(node).ReportDirectory().leader == hosts_[Index(node)].name) leaders.push_back(node);
  }
  return leaders;
}

void Simulation::UpdateDns() {
  std::vector<DnsRecord> records;
  for (int node = 0; node < size(); ++node) {
    if (cluster_->running(node))
      records.push_back({ParseHostUrl(cluster_->name(node))->host, 9000});
  }
  cluster_->network().SetDns(ParseHostUrl(*HostName(kDnsSeed))->host, std::move(records));
}

void Simulation::SetSuspended(int node, bool suspended) {
  Host& host = hosts_[Index(node)];
  host.suspended = suspended;
  UpdateLinks(node);
  host.clock->SetSuspended(suspended);
  Tell(absl::StrCat(suspended ? "suspend " : "resume ", node));
}

void Simulation::SetCut(int a, int b, bool cut) {
  cut_[Index(std::min(a, b))][Index(std::max(a, b))] = cut;
  UpdateLinks(a);
  Tell(absl::StrCat(cut ? "cut " : "mend ", a, "-", b));
}

void Simulation::UpdateLinks(int node) {
  for (int other = 0; other < size(); ++other) {
    if (other == node) continue;
    const bool passes = !cut_[Index(std::min(node, other))][Index(std::max(node, other))] &&
                        !hosts_[Index(node)].suspended && !hosts_[Index(other)].suspended;
    passes ? cluster_->Heal(node, other) : cluster_->Partition(node, other);
  }
}

void Simulation::ChangeFaults() {
  const int node = static_cast<int>(random_.Below(Index(size())));
  if (hosts_[Index(node)].stopped) return;
  if (!cluster_->running(node)) return Start(node);
  if (hosts_[Index(node)].suspended) return SetSuspended(node, false);
  const int other = (node + 1 + static_cast<int>(random_.Below(Index(size() - 1)))) % size();
  switch (random_.Below(6)) {
    case 0:
      return Crash(node);
    case 1:
      return SetSuspended(node, true);
    case 2: {  // it is cut off, or no longer
      const bool cut = !cut_[Index(std::min(node, other))][Index(std::max(node, other))];
      for (int each = 0; each < size(); ++each) {
        if (each != node) SetCut(node, each, cut);
      }
      return;
    }
    case 3:
      cluster_->Sever(node, other);
      return Tell(absl::StrCat("sever ", node, "-", other));
    default:
      return SetCut(node, other, !cut_[Index(std::min(node, other))][Index(std::max(node, other))]);
  }
}

void Simulation::Heal() {
  for (auto& row : cut_) std::fill(row.begin(), row.end(), false);
  for (int node = 0; node < size(); ++node) {
    if (!cluster_->running(node) && !hosts_[Index(node)].stopped) Start(node);
    if (hosts_[Index(node)].suspended) SetSuspended(node, false);
  }
  for (int node = 0; node < size(); ++node) UpdateLinks(node);
  Tell("heal");
}

void Simulation::Tell(const std::string& what) {
  const auto now = std::chrono::duration_cast<std::chrono::milliseconds>(
      cluster_->Now().time_since_epoch() - std::chrono::seconds(1000));
  absl::StrAppend(&story_, now.count(), " ms: ", what, "\n");
}

}  // namespace grid::testing
