// Traffic: the calls, streams, actors and topics of a simulated cluster, with default options, and
// their results for each class of traffic. It must outlive the simulation, and uses its thread.
#ifndef GRID_BENCH_CLUSTER_TRAFFIC_H_
#define GRID_BENCH_CLUSTER_TRAFFIC_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "grid/actor/actor_system.h"
#include "grid/actor/kind.h"
#include "grid/manager.h"
#include "grid/testing/cluster.h"
#include "serialization/messagepack.h"

namespace grid::bench {

class Traffic {
 public:
  struct Message {
    std::string traffic_class;
    int64_t number = 0;  // within its class
    int64_t sent_micros = 0;
    std::string filler;
    MSGPACK_DEFINE(traffic_class, number, sent_micros, filler);
  };

  // For SimulationOptions. The actors below "app/activated" start with their first message.
  void RegisterHandlers(Manager& manager);
  KindTable Kinds();
  // Call this before the operations.
  void RunOn(testing::Cluster& cluster) { cluster_ = &cluster; }

  // Each function begins one operation of `traffic_class`.
  void Call(const std::string& traffic_class, const Connection& to, size_t bytes);
  void Upload(const std::string& traffic_class, const Connection& to, size_t bytes);
  void Download(const std::string& traffic_class, const Connection& from, size_t bytes);
  void Send(const std::string& traffic_class, const Recipients& to, size_t bytes);
  void Publish(const std::string& traffic_class, const Publisher& to, size_t bytes);
  // The actor subscribes itself to `topic`, unless that is empty. A name that is held is no failure.
  void StartActor(const std::string& traffic_class, ActorSystem& actors, const std::string& name,
                  Holding holding, const std::string& topic);

  // Prints a JSON object with the fields of Tally for each class.
  void Print(std::ostream& out) const;

 private:
  class Receiver;
  using Done = std::function<void(const absl::Status&)>;

  struct Tally {
    int64_t begun = 0;
    // Latencies in microseconds: of each operation that has returned OK, with the number of receivers
    // that had its message by then; and of each first arrival, by the message's number and its receiver.
    std::vector<std::pair<int64_t, int>> completed;
    absl::flat_hash_map<std::string, int64_t> arrived;
    std::vector<int> receivers;  // that have each message
    int64_t repeated = 0;
    std::map<std::string, int64_t> errors;  // by status code
  };

  int64_t NowMicros() const;
  std::pair<Message, Done> Begin(const std::string& traffic_class, size_t bytes);
  void Receive(const Message& message, const std::string& receiver);

  testing::Cluster* cluster_ = nullptr;
  std::map<std::string, Tally> tallies_;
};

}  // namespace grid::bench

#endif  // GRID_BENCH_CLUSTER_TRAFFIC_H_
