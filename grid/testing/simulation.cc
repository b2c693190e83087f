#include "grid/testing/simulation.h"

#include <unistd.h>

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

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/base/host_url.h"
#include "grid/base/log.h"
#include "grid/node/held_names.h"
#include "grid/node/members/cluster_discovery.h"
#include "grid/node/options/directory_choice.h"
#include "grid/node/options/manager_options.h"
#include "grid/node/options/node_files.h"
#include "grid/node/reports/member_report.h"
#include "grid/runtime/access/audit_log.h"
#include "grid/runtime/manager/check_options.h"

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
  // `given`: the test's own log, or null.
  SimulatedNodeLog(int node, std::shared_ptr<Clock> clock, std::shared_ptr<LogSink> captured,
                   std::shared_ptr<LogSink> given)
      : node_(node),
        clock_(std::move(clock)),
        captured_(std::move(captured)),
        given_(std::move(given)) {}

  void Log(LogLevel level, std::string_view message) override {
    captured_->Log(level, message);
    if (given_ != nullptr) given_->Log(level, message);
    if (!ShowsLogs()) return;
    std::cerr << StoryLine(clock_->Now(), absl::StrCat("  [", node_, "] ", std::string(message)));
  }

 private:
  const int node_;
  const std::shared_ptr<Clock> clock_;
  const std::shared_ptr<LogSink> captured_, given_;
};

void ThrowIfError(const absl::Status& status) {
  if (!status.ok()) throw std::runtime_error(status.ToString());
}

// Resets the options that need sockets or threads, and returns the names of those that were set.
std::vector<std::string> ResetUnsimulated(NodeOptions& options) {
  std::vector<std::string> names;
  const auto reset = [&](const char* name, auto& field, const auto& unset) {
    if (std::exchange(field, unset) != unset) names.emplace_back(name);
  };
  const NodeOptions defaults;
  reset("tls_cert", options.tls_cert, "");
  reset("tls_key", options.tls_key, "");
  reset("tls_key_passphrase_file", options.tls_key_passphrase_file, "");
  reset("tls_ca", options.tls_ca, "");
  reset("mutual_tls", options.mutual_tls, "");
  reset("io_threads", options.io_threads, defaults.io_threads);
  reset("workers", options.workers, defaults.workers);
  if (std::exchange(options.actor_threads, 0) > 0) names.emplace_back("actor_threads");
  ManagerOptions& manager = options.manager;
  reset("manager.io_threads", manager.io_threads, defaults.manager.io_threads);
  reset("manager.worker_threads", manager.worker_threads, defaults.manager.worker_threads);
  reset("manager.poll_budget", manager.poll_budget, defaults.manager.poll_budget);
  reset("manager.io_contexts", manager.io_contexts, defaults.manager.io_contexts);
  reset("manager.worker_executor", manager.worker_executor, defaults.manager.worker_executor);
  reset("manager.network", manager.network, nullptr);
  reset("manager.clock", manager.clock, nullptr);
  const TlsFiles tls = std::exchange(manager.tls, {});
  if (!tls.certificate_file.empty() || !tls.ca_file.empty() || tls.require_client_certificate)
    names.emplace_back("manager.tls");
  return names;
}

// Resets the options whose files can't be read, and returns those files. A test may share its options
// with a server, whose files exist only where it is deployed.
std::vector<std::string> ResetUnreadable(NodeOptions& options) {
  std::vector<std::string> files;
  const auto unreadable = [&](const std::string& file) {
    if (file.empty() || access(file.c_str(), R_OK) == 0) return false;
    files.push_back(file);
    return true;
  };
  for (std::string* file :
       {&options.token_file, &options.jwt_secret_file, &options.minio_credentials}) {
    if (!unreadable(*file)) continue;
    // Reset the credentials of clients and operators too, because a node rejects those options if
    // members have no credential.
    *file = options.jwt_audience = options.client_token_file = options.operator_token_file = "";
    options.manager.client_authenticator = options.manager.operator_authenticator = nullptr;
  }
  for (std::string* file :
       {&options.client_token_file, &options.operator_token_file, &options.access_rules}) {
    if (unreadable(*file)) file->clear();
  }
  std::erase_if(options.dictionaries, unreadable);
  return files;
}

bool StepHasEnded(const std::future<absl::Status>& step) {
  return step.wait_for(Duration(0)) == std::future_status::ready;
}

}  // namespace

// A stop blocks between its steps, so each of several stops needs a stack of its own. Its thread
// runs only while the simulation's thread waits in Resume, which keeps the run repeatable.
class Simulation::RunningStop {
 public:
  RunningStop(Simulation& simulation, int node, Stopped stopped)
      : clock_(*simulation.hosts_[simulation.Index(node)].clock),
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
      hosts_(static_cast<size_t>(options_.nodes)),
      cut_(hosts_.size(), std::vector<bool>(hosts_.size())) {
  ClusterOptions cluster{.nodes = options_.nodes,
                         .seed = options_.seed,
                         .network = options_.network,
                         .add_peers = false,
                         .clients = options_.clients};
  cluster.adjust = [this](int node, ManagerOptions& manager) { Adjust(node, manager); };
  cluster.setup = [this](int node, Manager& manager) { Setup(node, manager); };
  cluster_ = std::make_unique<Cluster>(std::move(cluster));
  cluster_->before_stop_ = [this](int node) { DestroyAsInACrash(node); };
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
    std::erase_if(host.members, [this](int node) { return cluster_->IsClient(node); });
    host.stopped = true;
  }
  try {
    for (const int node : members) Start(node);
  } catch (...) {
    // Destroy the parts before their managers here, because a failed constructor runs no destructor.
    for (Host& host : hosts_) host.parts.reset();
    cluster_->before_stop_ = [](int) {};
    throw;
  }
}

Simulation::~Simulation() {
  stops_.clear();
  Heal();
  for (Host& host : hosts_) host.parts.reset();
  cluster_->Drain();
  if (final_check_ != nullptr) final_check_(*cluster_);
  cluster_->before_stop_ = [](int) {};
  cluster_.reset();  // before the clocks
}

grid::internal::NodeParts& Simulation::parts(int node) {
  if (exists(node)) return *hosts_[Index(node)].parts;
  throw std::logic_error(absl::StrCat(
      "node ", node, " has crashed, has stopped or was never started: check runs(node) first"));
}

void Simulation::RunFor(Duration duration) {
  RunUntil([] { return false; }, duration);
}

bool Simulation::RunUntil(absl::FunctionRef<bool()> predicate, Duration limit) {
  const TimePoint end = cluster_->Now() + std::min(limit, TimePoint::max() - cluster_->Now());
  for (;;) {
    const bool held = cluster_->RunUntil([&] { return NextDueStop() >= 0 || predicate(); },
                                         std::max<Duration>(end - cluster_->Now(), Duration(0)));
    const int node = NextDueStop();
    if (node < 0) return held;
    ResumeStop(node);
  }
}

NodeOptions Simulation::OptionsOf(int node) const {
  const Host& host = hosts_[Index(node)];
  NodeOptions options = options_.node;
  options.local = host.name;
  options.client = std::ranges::contains(options_.clients, node);
  options.join = host.join;
  options.manager.token = host.token;
  for (const int member : host.members) options.members.push_back(cluster_->name(member));
  if (!host.join.empty()) options.members = options.voters = {};
  if (options_.adjust) options_.adjust(node, options);
  ThrowIfError(grid::internal::Tidy(&options));
  return options;
}

void Simulation::Adjust(int node, ManagerOptions& manager) {
  Host& host = hosts_[Index(node)];
  ++host.process;
  host.options = OptionsOf(node);
  const std::vector<std::string> ignored = ResetUnsimulated(host.options);
  ManagerOptions& common = host.options.manager;
  common.clock = host.clock;
  common.log =
      std::make_shared<SimulatedNodeLog>(node, cluster_->shared_clock(), manager.log, common.log);
  grid::internal::SetUpLogs(&common);
  if (!ignored.empty()) {
    common.log->Log(LogLevel::kWarning,
                    "a Simulation has no TLS and no threads, and ignores these options: " +
                        absl::StrJoin(ignored, ", "));
  }
  for (const std::string& file : ResetUnreadable(host.options)) {
    const std::string text =
        "a Simulation can't read " + file + ", and ignores the options that need it";
    common.log->Log(LogLevel::kWarning, text);
    // Also print the warning, because a mistyped path would go unnoticed in the captured log.
    if (host.process == 1 && !ShowsLogs())
      std::cerr << "grid: node " << node << ": " << text << "\n";
  }
  absl::StatusOr<ManagerOptions> made = grid::internal::MakeManagerOptions(host.options);
  ThrowIfError(made.status());
  made->network = std::make_shared<NetworkOnHostClock>(manager.network, host.clock);
  made->io_contexts = manager.io_contexts;
  made->seed = manager.seed;
  // Check now, because a manager that fails to start is destroyed before the parts that use it.
  ThrowIfError(grid::internal::CheckOptions(*made));
  manager = *std::move(made);
}

void Simulation::Setup(int node, Manager& manager) {
  Host& host = hosts_[Index(node)];
  NodeOptions& member = host.options;
  absl::StatusOr<grid::internal::DirectoryChoice> choice = grid::internal::ChooseDirectory(member);
  ThrowIfError(choice.status());
  if (choice->kind == grid::internal::DirectoryChoice::Kind::kNone)
    throw std::runtime_error("a Simulation needs a directory; use a Cluster for plain RPC");
  grid::internal::WatchNodeFiles(member, manager, choice->etcd);
  // A DNS seed is no valid peer.
  for (const std::string& peer : member.members) (void)manager.AddPeer(peer);
  member.manager.seed = options_.seed * 1'000'003 + random_.Below(1'000'000) + 1;
  if (options_.setup) options_.setup(node, manager);
  // The processes of one machine share a lock.
  const uint64_t machine = Index(node) + 1;
  const ProcessId process{.id = machine << 32 | host.process, .lock = machine};
  auto parts = grid::internal::NodeParts::Make(manager, cluster_->io(), member, *choice,
                                               options_.kinds ? options_.kinds() : KindTable(),
                                               std::make_shared<ProcessId>(process));
  ThrowIfError(parts.status());
  host.parts = *std::move(parts);
}

void Simulation::Start(int node) {
  if (exists(node)) throw std::logic_error(absl::StrCat("node ", node, " runs already"));
  Host& host = hosts_[Index(node)];
  host.stopped = true;  // so that Heal does not repeat a failed start
  ThrowIfError(cluster_->Start(node));
  host.stopped = false;
  if (!host.options.client) {
    for (const std::string& text : host.options.names) {
      absl::StatusOr<grid::internal::WantedName> name = grid::internal::ParseWantedName(text);
      ThrowIfError(name.status());
      parts(node).Hold(*std::move(name));
    }
    if (options_.supervise) ThrowIfError(parts(node).KeepRunning());
  }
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
  DestroyAsInACrash(node);
  End(node);
  Tell(absl::StrCat("crash ", node));
}

void Simulation::DestroyAsInACrash(int node) {
  if (!exists(node)) return;
  stops_.erase(node);
  grid::internal::SystemCore::Of(actors(node)).runtime().crashed = true;
  hosts_[Index(node)].parts.reset();
  cluster_->Drain();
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
  const absl::Status stopped =
      RunStop(node, [this](std::future<absl::Status>& step, Duration limit) {
        return RunUntil([&] { return StepHasEnded(step); }, limit);
      });
  if (!stopped.ok())
    hosts_[Index(node)].options.manager.log->Log(LogLevel::kError, "Stop: " + stopped.ToString());
  hosts_[Index(node)].stopped = true;
  End(node);
}

absl::Status Simulation::RunStop(int node, grid::internal::WaitForStep wait) {
  return grid::internal::StopInOrder(cluster_->manager(node), &parts(node),
                                     hosts_[Index(node)].options.drain_timeout,
                                     *hosts_[Index(node)].clock, wait);
}

void Simulation::BeginStop(int node, Stopped stopped) {
  parts(node);  // throws here for a dead node, and not on the stop's thread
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
  ThrowIfError(parts(node).discovery().Reconfigure(OptionsOf(node)));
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
    if (passes) {
      cluster_->Heal(node, other);
    } else {
      cluster_->Partition(node, other);
    }
  }
}

void Simulation::ChangeFaults() {
  ChangeFaultsOf(static_cast<int>(random_.Below(hosts_.size())), {});
}

void Simulation::ChangeFaultsOf(int node, ProcessFaults allowed) {
  if (hosts_[Index(node)].stopped) return;
  if (!cluster_->running(node)) return Start(node);
  if (hosts_[Index(node)].suspended) return SetSuspended(node, false);
  const int other =
      (node + 1 + static_cast<int>(random_.Below(std::max<size_t>(hosts_.size() - 1, 1)))) % size();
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
