#include "grid/testing/simulation.h"

#include <algorithm>
#include <condition_variable>
#include <cstdlib>
#include <future>
#include <iostream>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <string_view>
#include <thread>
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

bool ShowsLogs() { return std::getenv("GRID_LOGS") != nullptr; }

std::string StoryLine(TimePoint at, const std::string& text) {
  const Duration since_start = at.time_since_epoch() - std::chrono::seconds(1000);
  return absl::StrCat(since_start / std::chrono::milliseconds(1), " ms: ", text, "\n");
}

class SimulatedNodeLog final : public LogSink {
 public:
  SimulatedNodeLog(int node, std::shared_ptr<Clock> clock)
      : node_(node), clock_(std::move(clock)) {}

  void Log(LogLevel, std::string_view message) override {
    std::cerr << StoryLine(clock_->Now(), absl::StrCat("  [", node_, "] ", std::string(message)));
  }

 private:
  const int node_;
  const std::shared_ptr<Clock> clock_;
};

bool StepHasEnded(const std::future<absl::Status>& step) {
  return step.wait_for(Duration(0)) == std::future_status::ready;
}

}  // namespace

// A stop blocks between its steps, so each of several stops needs a stack of its own. Its thread
// runs only while the simulation's thread waits in Resume, which keeps the run repeatable.
class Simulation::RunningStop {
 public:
  RunningStop(Simulation& simulation, int node, Stopped stopped)
      : clock_(*simulation.hosts_[Index(node)].clock),
        began_(clock_.Now()),
        stopped_(std::move(stopped)),
        alarm_(clock_.NewAlarm([this] { timed_out_ = true; })),
        thread_([this, &simulation, node] { Run(simulation, node); }) {}
  ~RunningStop() {
    abandoned_ = true;
    if (!ended()) Resume();
    thread_.join();
  }

  bool due() const { return timed_out_ || StepHasEnded(*step_); }
  bool ended() const { return result_.has_value(); }
  void Report() const { stopped_(*result_, clock_.Now() - began_); }

  // Runs the stop until it waits again or has ended.
  void Resume() {
    SetActive(true);
    AwaitActive(false);
    if (ended()) return;
    timed_out_ = false;
    alarm_->Set(clock_.Now() + limit_);
  }

 private:
  // Unwinds the stop of a process that has crashed.
  struct Abandoned {};

  void Run(Simulation& simulation, int node) {
    AwaitActive(true);
    try {
      result_ = simulation.RunStop(node, [this](std::future<absl::Status>& step, Duration limit) {
        step_ = &step;
        limit_ = limit;
        SetActive(false);
        AwaitActive(true);
        if (abandoned_) throw Abandoned();
        return StepHasEnded(step);
      });
    } catch (const Abandoned&) {
      result_ = absl::AbortedError("the process has crashed");
    }
    SetActive(false);
  }
  void SetActive(bool active) {
    const std::lock_guard lock(mutex_);
    active_ = active;
    changed_.notify_all();
  }
  void AwaitActive(bool active) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] { return active_ == active; });
  }

  Clock& clock_;
  const TimePoint began_;
  const Stopped stopped_;
  const std::unique_ptr<Alarm> alarm_;
  const std::future<absl::Status>* step_ = nullptr;  // the stop waits for it, at most for `limit_`
  Duration limit_{0};
  bool timed_out_ = false, abandoned_ = false;
  std::optional<absl::Status> result_;

  std::mutex mutex_;
  std::condition_variable changed_;
  bool active_ = false;  // guarded by mutex_
  std::thread thread_;   // last, because it uses the other members
};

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
    manager.log = LogOf(node);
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
  stops_.clear();
  Heal();
  for (Host& host : hosts_) host.parts.reset();
  cluster_->Drain();
  if (final_check_ != nullptr) final_check_(*cluster_);
  cluster_.reset();  // before the clocks
}

void Simulation::RunFor(Duration duration) {
  RunUntil([] { return false; }, duration);
}

bool Simulation::RunUntil(absl::FunctionRef<bool()> predicate, Duration limit) {
  const TimePoint end = cluster_->Now() + limit;
  for (;;) {
    const bool held = cluster_->RunUntil([&] { return NextDueStop() >= 0 || predicate(); },
                                         std::max<Duration>(end - cluster_->Now(), Duration(0)));
    const int node = NextDueStop();
    if (node < 0) return held;
    ResumeStop(node);
  }
}

std::shared_ptr<LogSink> Simulation::LogOf(int node) const {
  if (!ShowsLogs()) return NullLog();
  return std::make_shared<SimulatedNodeLog>(node, cluster_->shared_clock());
}

NodeOptions Simulation::OptionsOf(int node) const {
  const Host& host = hosts_[Index(node)];
  NodeOptions options = options_.node;
  options.local = host.name;
  options.client = absl::c_linear_search(options_.clients, node);
  options.join = host.join;
  for (const int member : host.members) options.members.push_back(cluster_->name(member));
  if (!host.join.empty()) options.members = options.voters = {};
  if (options_.adjust) options_.adjust(node, options);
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
  member.manager.log = LogOf(node);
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
  absl::Status started = cluster_->Start(node);
  if (started.ok() && options_.supervise && !cluster_->manager(node).is_client()) {
    started = parts(node).KeepRunning();
  }
  if (!started.ok()) throw std::runtime_error(started.ToString());
  UpdateLinks(node);
  UpdateDns();
  Tell(absl::StrCat("start ", node));
}

void Simulation::Crash(int node) {
  stops_.erase(node);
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
  (void)RunStop(node, [this](std::future<absl::Status>& step, Duration limit) {
    return RunUntil([&] { return StepHasEnded(step); }, limit);
  });
  hosts_[Index(node)].stopped = true;
  End(node);
}

absl::Status Simulation::RunStop(int node, grid::internal::WaitForStep wait) {
  return grid::internal::StopInOrder(cluster_->manager(node), &parts(node),
                                     options_.node.drain_timeout, *hosts_[Index(node)].clock, wait);
}

void Simulation::BeginStop(int node, Stopped stopped) {
  if (hosts_[Index(node)].suspended) SetSuspended(node, false);
  Tell(absl::StrCat("stop ", node));
  stops_[node] = std::make_unique<RunningStop>(*this, node, std::move(stopped));
  ResumeStop(node);
}

int Simulation::NextDueStop() const {
  for (const auto& [node, stop] : stops_) {
    if (runs(node) && stop->due()) return node;
  }
  return -1;
}

void Simulation::ResumeStop(int node) {
  stops_.at(node)->Resume();
  if (!stops_.at(node)->ended()) return;
  const auto stop = stops_.extract(node);
  hosts_[Index(node)].stopped = true;
  hosts_[Index(node)].parts.reset();
  cluster_->Drain();
  // Not Kill, which would drop the last responses on their way.
  cluster_->Stop(node);
  UpdateDns();
  stop.mapped()->Report();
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
  ChangeFaultsOf(static_cast<int>(random_.Below(Index(size()))), {});
}

void Simulation::ChangeFaultsOf(int node, ProcessFaults allowed) {
  if (hosts_[Index(node)].stopped) return;
  if (!cluster_->running(node)) return Start(node);
  if (hosts_[Index(node)].suspended) return SetSuspended(node, false);
  const int other = (node + 1 + static_cast<int>(random_.Below(Index(size() - 1)))) % size();
  enum : uint64_t { kCrash, kSuspend, kCutOff, kSever };
  uint64_t fault = random_.Below(6);
  if ((fault == kCrash && !allowed.crashes) || (fault == kSuspend && !allowed.suspensions)) {
    fault = kCutOff;
  }
  switch (fault) {
    case kCrash:
      return Crash(node);
    case kSuspend:
      return SetSuspended(node, true);
    case kCutOff: {  // it is cut off, or no longer
      const bool cut = !cut_[Index(std::min(node, other))][Index(std::max(node, other))];
      for (int each = 0; each < size(); ++each) {
        if (each != node) SetCut(node, each, cut);
      }
      return;
    }
    case kSever:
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
  const std::string line = StoryLine(cluster_->Now(), what);
  if (ShowsLogs()) std::cerr << line;
  story_ += line;
}

}  // namespace grid::testing
