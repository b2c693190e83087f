// Cluster: several managers on one io_context, with a virtual clock and an in-memory network. The
// whole mesh runs in one thread, and a seed determines the run.
//
// The test owns it. Everything happens inside RunFor, RunUntil and Drain. The handlers of the
// worker pool run there too, and may block: each has a thread, but no two threads run at the same
// time (grid/testing/handler_threads.h), so that handlers and test may share variables.
// The kit is their worker_executor, so HandlerLimits apply, but automatic limits on threads do not. A
// handler that blocks on something outside the kit, such as std::this_thread::sleep_for, takes real
// time. Asio's steady timers on io() follow the virtual clock. They also expire by real time, so they
// are not exactly repeatable.
//
//   grid::testing::Cluster cluster({.nodes = 2, .seed = 7, .setup = RegisterHandlers});
//   ASSERT_TRUE(cluster.StartAll()) << cluster.LogText();
//   const grid::Connection peer = cluster.Peer(0, 1);
#ifndef GRID_GRID_TESTING_CLUSTER_H_
#define GRID_GRID_TESTING_CLUSTER_H_

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "grid/manager.h"
#include "grid/testing/capture_log.h"
#include "grid/testing/memory_network.h"
#include "grid/testing/virtual_clock.h"

namespace grid::testing {

namespace internal {
class HandlerThreads;
}

struct ClusterOptions {
  int nodes = 2;
  // The random seed of the managers and of the network.
  uint64_t seed = 1;
  MemoryNetworkOptions network = {};
  // Lets alarms overtake handlers that are ready to run (RunUntil), as the seed decides.
  bool interleave = false;
  // Names of the nodes; those missing are "http://node<i>:9000".
  std::vector<std::string> names = {};
  // Gives each node all other nodes as peers, except for clients.
  bool add_peers = true;
  // Nodes that are clients of the others (ManagerOptions::client); any name will do for them.
  std::vector<int> clients = {};
  // Called before a manager is created, each time the node starts. If it sets a worker_executor,
  // handlers use that executor's threads. The executor of an io_context runs them on the
  // io_context's own thread, where they can't block.
  std::function<void(int node, ManagerOptions& options)> adjust = {};
  // Called before a manager is started: where handlers are registered.
  std::function<void(int node, Manager& manager)> setup = {};
};

class Cluster {
 public:
  explicit Cluster(ClusterOptions options = {});
  // Kills the running nodes and waits for their handlers. Never throws: anything that fails to stop
  // is reported on standard error.
  ~Cluster();
  Cluster(const Cluster&) = delete;
  Cluster& operator=(const Cluster&) = delete;

  // Creates and starts node `node`, and makes it listen. The node must not be running.
  absl::Status Start(int node);
  // Starts all nodes and runs until every pair is connected. False if a start fails, or after 10 s;
  // LogText then has the reason.
  bool StartAll();
  // Stops the manager in an orderly way, so that its peers are notified, and destroys it. Runs the
  // cluster until that is done, and throws std::runtime_error if it takes more than a minute.
  void Stop(int node);
  // Drains the node, then destroys its manager. Throws as Stop does when that takes a minute longer
  // than `limit`.
  void StopGracefully(int node, std::chrono::milliseconds limit);
  // Simulates a crash: the node's connections are reset, and it sends nothing more. Throws as Stop
  // does.
  void Kill(int node);
  // Kill, then Start.
  absl::Status Restart(int node);

  // A node's index is 0 to size() - 1. Any other throws std::out_of_range, and the use of a node that
  // does not run throws std::logic_error.
  bool running(int node) const { return managers_[Index(node)] != nullptr; }
  Manager& manager(int node);
  const std::string& name(int node) const { return names_[Index(node)]; }
  int size() const { return static_cast<int>(names_.size()); }
  // The connection from one node to another; both are indices.
  Connection Peer(int from, int to) { return manager(from).Connection(name(to)); }

  // Sends one request from one node to another, and runs the cluster until the request completes,
  // at most for its timeout plus two minutes.
  absl::StatusOr<Buffer> Call(int from, int to, HandlerId handler, BytesView payload,
                              RequestOptions options = {});
  // Starts a coroutine on the cluster's io_context; exceptions come out of RunUntil.
  void Spawn(asio::awaitable<void> coroutine);
  // Runs a coroutine to its end; false when that takes longer than `limit`.
  bool Run(asio::awaitable<void> coroutine, Duration limit = std::chrono::minutes(5));

  void RunFor(Duration duration);
  bool RunUntil(absl::FunctionRef<bool()> predicate, Duration limit);
  void Drain();
  bool Connected(int a, int b);
  // Runs until the two nodes are connected to each other; false after `limit`.
  bool RunUntilConnected(int a, int b, Duration limit = std::chrono::seconds(10));
  asio::awaitable<void> Sleep(Duration duration);

  TimePoint Now() const { return clock_->Now(); }
  VirtualClock& clock() { return *clock_; }
  const std::shared_ptr<VirtualClock>& shared_clock() { return clock_; }
  MemoryNetwork& network() { return network_; }
  asio::io_context& io() { return io_; }
  CaptureLog& log(int node) { return *logs_[Index(node)]; }
  // What all nodes logged, for a failing test's message.
  std::string LogText() const;

  void Sever(int a, int b) { network_.Sever(names_[Index(a)], names_[Index(b)]); }
  void Stall(int a, int b) { network_.Stall(names_[Index(a)], names_[Index(b)]); }
  void Partition(int a, int b) { network_.Partition(names_[Index(a)], names_[Index(b)]); }
  void Heal(int a, int b) { network_.Heal(names_[Index(a)], names_[Index(b)]); }

 private:
  friend class Simulation;
  size_t Index(int node) const;
  absl::Status StartManager(int node);
  bool IsClient(int node) const;
  void AwaitStopped(int node, const std::shared_ptr<bool>& stopped, Duration limit);

  const ClusterOptions options_;
  Random interleave_;
  const std::shared_ptr<VirtualClock> clock_;
  std::vector<std::string> names_;
  std::vector<std::shared_ptr<CaptureLog>> logs_;
  // The io_context goes before what its unfinished operations may refer to, and after the managers.
  MemoryNetwork network_;
  asio::io_context io_;
  const std::shared_ptr<internal::HandlerThreads> handler_threads_;
  std::vector<std::unique_ptr<Manager>> managers_;
  uint64_t starts_ = 0;
  std::function<void(int node)> before_stop_ = [](int) {};
};

// Names of two nodes of which the first dials the second (or, with `first_dials` false, is
// dialled), by the rule of the protocol.
std::vector<std::string> NamesForDialDirection(bool first_dials);

}  // namespace grid::testing

#endif  // GRID_GRID_TESTING_CLUSTER_H_
