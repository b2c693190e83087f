// The sick and idle neighbours of tools/soak --network, which take their resources before a
// workload starts.
#ifndef GRID_BENCH_NETWORK_NEIGHBOURS_H_
#define GRID_BENCH_NETWORK_NEIGHBOURS_H_

#include <vector>

#include "bench/network/store.h"

namespace grid::bench {

// Calls and streams that are left open. The library may refuse them, so their errors are ignored.
class Neighbours {
 public:
  // True if the job is for Add, and not for StoreNode::Call.
  static bool Handles(const Job& job);

  // Starts one call or stream, or loses the primary. Blocks while too much is in flight.
  void Add(const Job& job, StoreNode& node);

  // Blocks until each stream has delivered its first message. Later messages are never read.
  void ReadSnapshots();

 private:
  void OpenWatch(const Job& job, const Connection& server);

  std::vector<Stream> streams_;
  size_t snapshots_read_ = 0;
};

}  // namespace grid::bench

#endif  // GRID_BENCH_NETWORK_NEIGHBOURS_H_
