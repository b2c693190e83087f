// The storage service of tools/soak --network: its handlers, and the calls to them.
#ifndef GRID_BENCH_NETWORK_STORE_H_
#define GRID_BENCH_NETWORK_STORE_H_

#include <cstdint>
#include <cstring>
#include <optional>
#include <string>

#include "grid/manager.h"
#include "grid/node.h"

namespace grid::bench {

// Blocks for 20 ms, and then responds.
inline constexpr HandlerId kDiskCall{24};
// Never responds.
inline constexpr HandlerId kHungCall{25};
// Reads one message, writes those of its Transfer, and stays open.
inline constexpr HandlerId kWatchStream{26};
// The peer that a "failover" call tries before the server. It is in the callers' process.
inline constexpr char kPrimaryUrl[] = "http://127.0.0.1:7421";

// The head of every request. Both ends are the same program, so it is sent as it lies in memory.
struct Transfer {
  uint32_t up_bytes = 0;    // of each message to the server
  uint32_t down_bytes = 0;  // of each message to the caller
  uint32_t messages = 0;    // of a stream
  uint32_t attached = 0;    // 1: the data travels as an attachment

  static Transfer Of(BytesView request) {
    Transfer transfer;
    if (request.size() >= sizeof transfer) std::memcpy(&transfer, request.data(), sizeof transfer);
    return transfer;
  }
  BytesView bytes() const { return {reinterpret_cast<const uint8_t*>(this), sizeof *this}; }
};

// A call at `start_ms`. Until `until_ms` each call is followed by the next, at most one a period.
struct Job {
  int call_class = 0;  // negative for the calls of a neighbour
  size_t peer = 0;
  std::string kind;  // see CallClass in tools/dev/soak_network/workloads.py
  Transfer transfer;
  int priority = 0;
  int timeout_ms = 0;
  int start_ms = 0;
  int until_ms = 0;
  int period_ms = 0;
};

void ExitOnError(const absl::Status& status);

// Returns the head and `size` bytes of data.
Buffer MakeMessage(const Transfer& transfer, size_t size);

// The server or one of its clients: a Node if the workload has actors, otherwise only a Manager.
class StoreNode {
 public:
  StoreNode(const std::string& server, bool actors, bool client);

  // Both end the process if they fail.
  void Listen();
  void Connect();

  asio::awaitable<absl::Status> Call(const Job& job);

  Manager& manager() { return node_ ? node_->manager() : *manager_; }
  Connection server() { return manager().Connection(server_); }

 private:
  asio::awaitable<absl::Status> CallActor(const Job& job);

  const std::string server_;
  std::optional<Node> node_;
  std::optional<Manager> manager_;
};

}  // namespace grid::bench

#endif  // GRID_BENCH_NETWORK_STORE_H_
