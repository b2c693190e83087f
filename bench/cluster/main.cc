// The program of tools/soak --compare: it runs a plan on a simulated cluster, and prints the results
// as JSON. It may use only the public API of the last release.
//
//   soak_cluster version
//   soak_cluster streams SEED <PLAN       as in group_streams.h
//   soak_cluster SEED MEMBERS CLIENTS ROUND_TRIP_US WINDOW_BYTES BYTES_PER_SECOND <PLAN
//
// SEED is the simulation's. Each line of the plan is a step, in the order of their times. Node 0 is the
// member that leads the directory at the time 0, and the clients follow the members.
//
//   MS call|upload|download NODE CLASS BYTES PEER...
//   MS send|publish NODE CLASS BYTES NAME...
//   MS start|start-shared NODE CLASS 0 NAME[=TOPIC]...    such an actor subscribes itself to TOPIC
//   MS crash|stop|restart|suspend|resume|reset NODE
//   MS cut|heal NODE PEER
//   MS end 0

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <iostream>
#include <sstream>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_split.h"
#include "bench/cluster/group_streams.h"
#include "bench/cluster/peak_heap.h"
#include "bench/cluster/traffic.h"
#include "grid/testing/simulation.h"
#include "grid/version.h"

namespace grid::bench {
namespace {

class PlanRunner {
 public:
  explicit PlanRunner(const testing::SimulationOptions& options)
      : simulation_(WithTraffic(options)) {
    traffic_.RunOn(simulation_.cluster());
    simulation_.RunFor(std::chrono::seconds(10));
    for (const int client : options.clients) simulation_.Start(client);
    simulation_.RunFor(std::chrono::seconds(3));
    const std::vector<int> leaders = simulation_.Leaders();
    if (leaders.size() != 1) throw std::runtime_error("the members have not elected one leader");
    leader_ = leaders.front();
    zero_ = simulation_.cluster().Now();
  }

  void RunStep(const std::string& line) {
    std::istringstream fields(line);
    int64_t at = 0;
    std::string verb;
    int node = 0;
    if (!(fields >> at >> verb >> node)) throw std::invalid_argument("invalid step: " + line);
    RunUntil(zero_ + std::chrono::milliseconds(at));
    if (verb == "end" || ChangeFault(verb, IndexOf(node), fields)) return;
    std::string traffic_class;
    size_t bytes = 0;
    if (!(fields >> traffic_class >> bytes)) throw std::invalid_argument("invalid step: " + line);
    for (std::string target; fields >> target;)
      BeginOperation(verb, IndexOf(node), traffic_class, bytes, target);
  }

  void Print(std::ostream& out) const {
    out << "{\"peak_heap\": " << PeakHeapBytes() << ", \"classes\": ";
    traffic_.Print(out);
    out << "}" << std::endl;
  }

 private:
  testing::SimulationOptions WithTraffic(testing::SimulationOptions options) {
    options.kinds = [this] { return traffic_.Kinds(); };
    options.setup = [this](int, Manager& manager) { traffic_.RegisterHandlers(manager); };
    return options;
  }

  // The simulation's index of a node of the plan.
  int IndexOf(int node) const { return node == 0 ? leader_ : node == leader_ ? 0 : node; }

  void RunUntil(TimePoint time) {
    testing::Cluster& cluster = simulation_.cluster();
    while (cluster.Now() < time) {
      simulation_.RunFor(std::min<Duration>(time - cluster.Now(), std::chrono::seconds(1)));
      // Drop the captured logs, because they would count as heap.
      for (int node = 0; node < cluster.size(); ++node) cluster.log(node).Clear();
    }
  }

  // False if `verb` is no fault.
  bool ChangeFault(const std::string& verb, int node, std::istream& fields) {
    if (verb == "crash") {
      simulation_.Crash(node);
    } else if (verb == "stop") {
      simulation_.BeginStop(node, [](const absl::Status&, Duration) {});
    } else if (verb == "restart") {
      // Kill a process that is still stopping, so that the library can't delay the plan.
      if (simulation_.exists(node)) simulation_.Crash(node);
      simulation_.Start(node);
    } else if (verb == "suspend" || verb == "resume") {
      simulation_.SetSuspended(node, verb == "suspend");
    } else if (verb == "reset") {
      for (int peer = 0; peer < simulation_.size(); ++peer) {
        if (peer != node) simulation_.cluster().Sever(node, peer);
      }
    } else if (int peer = 0; (verb == "cut" || verb == "heal") && fields >> peer) {
      simulation_.SetCut(node, IndexOf(peer), verb == "cut");
    } else {
      return false;
    }
    return true;
  }

  void BeginOperation(const std::string& verb, int node, const std::string& traffic_class,
                      size_t bytes, const std::string& target) {
    const auto peer = [&] { return simulation_.cluster().Peer(node, IndexOf(std::stoi(target))); };
    ActorSystem& actors = simulation_.actors(node);
    if (verb == "call") {
      traffic_.Call(traffic_class, peer(), bytes);
    } else if (verb == "upload") {
      traffic_.Upload(traffic_class, peer(), bytes);
    } else if (verb == "download") {
      traffic_.Download(traffic_class, peer(), bytes);
    } else if (verb == "send") {
      traffic_.Send(traffic_class, actors.To(target), bytes);
    } else if (verb == "publish") {
      traffic_.Publish(traffic_class, actors.Topic(target), bytes);
    } else if (verb == "start" || verb == "start-shared") {
      const std::pair<std::string, std::string> actor = absl::StrSplit(target, '=');
      traffic_.StartActor(traffic_class, actors, actor.first,
                          verb == "start" ? Holding::kExclusive : Holding::kShared, actor.second);
    } else {
      throw std::invalid_argument("unknown step: " + verb);
    }
  }

  Traffic traffic_;
  testing::Simulation simulation_;
  int leader_ = 0;
  TimePoint zero_;
};

testing::SimulationOptions ParseCluster(const std::vector<std::string>& words) {
  const int members = std::stoi(words[1]);
  testing::SimulationOptions options{.nodes = members + std::stoi(words[2]),
                                     .seed = std::stoull(words[0])};
  for (int node = 0; node < options.nodes; ++node)
    (node < members ? options.members : options.clients).push_back(node);
  const Duration round_trip = std::chrono::microseconds(std::stoi(words[3]));
  options.network.min_latency = round_trip * 49 / 100;
  options.network.max_latency = round_trip * 51 / 100;
  options.network.window_bytes = std::stoull(words[4]);
  options.network.bytes_per_second = std::stoull(words[5]);
  return options;
}

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  const std::vector<std::string> words(argv + 1, argv + argc);
  if (words.size() == 1 && words[0] == "version") {
    std::cout << GRID_VERSION << "\n";
    return 0;
  }
  std::ios::sync_with_stdio(false);
  if (words.size() == 2 && words[0] == "streams")
    grid::bench::RunGroupStreams(std::stoull(words[1]), std::cin, std::cout);
  if (words.size() != 6) {
    std::cerr << "soak_cluster: invalid arguments; tools/soak --compare runs this program\n";
    return 2;
  }
  grid::bench::PlanRunner runner(grid::bench::ParseCluster(words));
  for (std::string line; std::getline(std::cin, line);) runner.RunStep(line);
  runner.Print(std::cout);
  std::_Exit(0);  // The simulation's end is not compared, and takes time.
}
