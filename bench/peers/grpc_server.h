// The serving side of bench_grpc: the calls of grpc_client.h, on one completion queue with one thread.
#ifndef GRID_BENCH_PEERS_GRPC_SERVER_H_
#define GRID_BENCH_PEERS_GRPC_SERVER_H_

#include <grpcpp/server_builder.h>

#include <memory>

namespace grid::bench {

// Must outlive the server.
class GrpcHandlers {
 public:
  virtual ~GrpcHandlers() = default;
  // Begins to accept calls. The server must have started.
  virtual void Start() = 0;
};

std::unique_ptr<GrpcHandlers> AddGrpcHandlers(grpc::ServerBuilder& builder);

}  // namespace grid::bench

#endif  // GRID_BENCH_PEERS_GRPC_SERVER_H_
