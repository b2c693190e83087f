// A client with one connection for each call in flight. A library's own client costs about as much as
// its server, and could not keep the server busy. This one writes the protocol's bytes to plain
// sockets from one thread.
#ifndef GRID_BENCH_COMMON_MANY_CONNECTIONS_H_
#define GRID_BENCH_COMMON_MANY_CONNECTIONS_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "bench/common/program.h"

namespace grid::bench {

// The client's side of a protocol on one connection, without I/O. It appends its output to `out`.
class WireEcho {
 public:
  virtual ~WireEcho() = default;
  virtual void StartHandshake(std::string& out) = 0;
  virtual void StartCall(std::string& out) = 0;
  // Consumes the whole frames of `in`. Returns whether they have completed the handshake or the call.
  virtual absl::StatusOr<bool> Receive(std::string_view& in, std::string& out) = 0;
};

void AddManyConnectionsFlag(CLI::App& run, bool* value);

// Calls `protocol` with the index of each connection. Returns kInvalidArgument unless the workload is
// a closed loop of small echoes without TLS.
absl::StatusOr<std::unique_ptr<Client>> ConnectMany(
    const Place& place, const Workload& workload,
    const std::function<std::unique_ptr<WireEcho>(size_t)>& protocol);

}  // namespace grid::bench

#endif  // GRID_BENCH_COMMON_MANY_CONNECTIONS_H_
