// Simulation: a cluster of complete members (directory, gossip, actors) in memory and on a virtual
// clock. A seed decides the faults: processes crash, freeze and restart, some or all links fail,
// and clocks drift. A node is a machine, and its process may run under the name of another node.
//
//   grid::testing::Simulation simulation({.nodes = 5, .seed = 1, .kinds = MyKinds});
//   for (int i = 0; i < 1000; ++i) {
//     if (simulation.random().OneIn(50)) simulation.ChangeFaults();
//     simulation.RunFor(20ms);
//     if (simulation.runs(0)) simulation.actors(0).To("shop/cart/7").Call(kAdd, "apple", count);
//   }
//   simulation.Heal();
//
// The same seed gives the same run. One thread, as a Cluster. cluster().LogText() has the logs of all
// nodes. With GRID_LOGS=1 in the environment, they and the story also go to standard error.
// GRID_DIGEST=1 prints a digest of the run (tests/README.md). A client with a random name changes it.
#ifndef GRID_GRID_TESTING_SIMULATION_H_
#define GRID_GRID_TESTING_SIMULATION_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "grid/actor/actor_system.h"
#include "grid/actor/kind.h"
#include "grid/directory/directory.h"
#include "grid/membership/membership.h"
#include "grid/node/node_parts.h"
#include "grid/node/orderly_stop.h"
#include "grid/node_options.h"
#include "grid/testing/cluster.h"
#include "grid/testing/host_clock.h"
#include "grid/testing/random.h"
#include "handlers/single_handler.h"

namespace grid::testing {

struct SimulationOptions {
  int nodes = 3;
  uint64_t seed = 1;
  MemoryNetworkOptions network = {};
  // How much the rates of two clocks may differ: 0.1 is 10%.
  double drift = 0.05;
  // The options of each member. The simulation sets the names and the clocks, and adds the members.
  // They apply after `adjust`, including access rules, interceptors and timeouts. Options for TLS and
  // threads, and unreadable files, are ignored with a warning.
  NodeOptions node = {};
  std::function<KindTable()> kinds = nullptr;  // that each member hosts; null: none
  // The nodes that start at once and list each other. Empty: all. Start adds the others.
  std::vector<int> members = {};
  std::vector<int> clients = {};  // nodes that are clients when Start starts them
  // Called before each start of a node's manager: where handlers are registered.
  std::function<void(int node, Manager& manager)> setup = nullptr;
  // Changes the copy of `node` that one node uses, such as its lease. Called for each start, and by
  // SetMembers.
  std::function<void(int node, NodeOptions& options)> adjust = nullptr;
  // Each member keeps the actors of its kinds with Activation::Count or EachMember running, as a Node
  // does, also after a restart. Otherwise such actors do not start by themselves.
  bool supervise = false;
};

// The faults that may be drawn besides those of the network.
struct ProcessFaults {
  bool crashes = true;
  bool suspensions = true;
};

class Simulation {
 public:
  // Starts all members. They need a few seconds to form a cluster.
  explicit Simulation(SimulationOptions options);
  ~Simulation();
  Simulation(const Simulation&) = delete;
  Simulation& operator=(const Simulation&) = delete;

  int size() const { return cluster_->size(); }
  // True from the start of the node's process until it crashes or its stop has ended.
  bool exists(int node) const { return hosts_[Index(node)].parts != nullptr; }
  // True if the node's process runs and is not suspended. Only then may the functions below be
  // called for the node. They throw std::logic_error unless it exists.
  bool runs(int node) const { return cluster_->running(node) && !hosts_[Index(node)].suspended; }
  ActorSystem& actors(int node) { return parts(node).actors(); }
  Directory& directory(int node) { return parts(node).directory(); }
  Membership& members(int node) { return parts(node).members(); }
  grid::internal::NodeParts& parts(int node);
  // Grows with each start of its process.
  uint64_t process(int node) const { return hosts_[Index(node)].process; }

  Cluster& cluster() { return *cluster_; }
  Random& random() { return random_; }
  void RunFor(Duration duration);
  bool RunUntil(absl::FunctionRef<bool()> predicate, Duration limit);

  // --- Operations ---

  // Stops the node in good order, and runs the cluster until that is done. An error goes to its log.
  void Stop(int node);
  // Begins the same stop, which then proceeds inside RunFor and RunUntil of this class, beside faults
  // and other stops. The node must not be stopping already. `stopped` gets the result of Node::Stop
  // and its duration on the node's clock. It is not called if the node crashes first.
  using Stopped = std::function<void(const absl::Status& status, Duration took)>;
  void BeginStop(int node, Stopped stopped);
  // Sets the members that the node lists: at once if its process exists, and for its later starts.
  // The node itself is implied.
  void SetMembers(int node, const std::vector<int>& members);
  // Lets the node's later starts join through `member` (NodeOptions::join).
  void SetJoin(int node, int member);
  // Lets the node's later starts run under the name of the node `name`, or send this auth token.
  void SetName(int node, int name);
  void SetToken(int node, std::string token) { hosts_[Index(node)].token = std::move(token); }
  // Lets DNS resolve the name of the node `name` to the machine of `node`.
  void SetAddress(int name, int node);
  // The DNS name that resolves to all nodes whose processes exist, for NodeOptions::members.
  static constexpr char kDnsSeed[] = "all.nodes:9000";
  // Sets the node's wall clock forward or back.
  void StepClock(int node, Duration step);
  // The nodes that lead the directory by their own account, including suspended ones.
  std::vector<int> Leaders();

  // --- Faults ---

  // Adds or removes one fault, as the seed decides.
  void ChangeFaults();
  // The same for one node. The node is cut off in place of a fault that is not allowed.
  void ChangeFaultsOf(int node, ProcessFaults allowed);
  // Ends all faults, and starts the members that have crashed, but not those that were stopped.
  void Heal();
  // Crashes the node's process, which sends nothing more. Its actors are destroyed without their stop
  // hooks and without OnStop.
  void Crash(int node);
  // Throws std::runtime_error with the reason if the start fails.
  void Start(int node);
  // As SIGSTOP and SIGCONT.
  void SetSuspended(int node, bool suspended);
  void SetCut(int a, int b, bool cut);

  // What has happened, for a failing test's message.
  const std::string& story() const { return story_; }
  // Adds a line to the story.
  void Tell(const std::string& what);

 protected:
  // The destructor calls `check` after the members have ended, and before their managers stop.
  void SetFinalCheck(void (*check)(Cluster&)) { final_check_ = check; }

 private:
  class RunningStop;
  struct Host {
    std::shared_ptr<HostClock> clock = {};  // before what uses it
    std::unique_ptr<grid::internal::NodeParts> parts = {};
    bool suspended = false;
    bool stopped = false;  // on purpose
    uint64_t process = 0;
    std::vector<int> members = {};
    std::string join = {};
    std::string name = {}, token = {};
    NodeOptions options = {};  // of its last start
  };

  size_t Index(int node) const { return cluster_->Index(node); }
  void Adjust(int node, ManagerOptions& manager);
  void Setup(int node, Manager& manager);
  NodeOptions OptionsOf(int node) const;
  absl::Status RunStop(int node, grid::internal::WaitForStep wait);
  // A node whose stop can take its next step, or -1.
  int NextDueStop() const;
  void ResumeStop(int node);
  void End(int node);
  void DestroyAsInACrash(int node);
  void UpdateDns();
  // What passes between two, by all faults there are.
  void UpdateLinks(int node);

  const SimulationOptions options_;
  Random random_;
  std::vector<Host> hosts_;
  std::unique_ptr<Cluster> cluster_;
  std::vector<std::vector<bool>> cut_;  // [a][b], a < b
  std::string story_;
  void (*final_check_)(Cluster&) = nullptr;
  std::map<int, std::unique_ptr<RunningStop>> stops_;  // by node
};

}  // namespace grid::testing

#endif  // GRID_GRID_TESTING_SIMULATION_H_
