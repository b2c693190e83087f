// The asking side of bench_grpc: requests are unary calls, streams are one bidirectional call; both
// over one channel, and only the listing with protobuf.
#ifndef GRID_BENCH_PEERS_GRPC_CLIENT_H_
#define GRID_BENCH_PEERS_GRPC_CLIENT_H_

#include <grpcpp/channel.h>

#include <memory>

#include "bench/common/program.h"

namespace grid::bench {

// The calls, by their names. What follows kOneWay is the size of the messages.
inline constexpr char kGrpcEcho[] = "/bench/Echo";
inline constexpr char kGrpcList[] = "/bench/List";
inline constexpr char kGrpcListReused[] = "/bench/ListReused";
inline constexpr char kGrpcPut[] = "/bench/Put";  // responds with the size in decimal
inline constexpr char kGrpcUpload[] = "/bench/Upload";
inline constexpr char kGrpcTwoWay[] = "/bench/TwoWay";
inline constexpr char kGrpcOneWay[] = "/bench/OneWay/";

// With `reused`, both ends keep one message for all listings.
std::unique_ptr<Client> MakeGrpcUnaryClient(const std::shared_ptr<grpc::Channel>& channel,
                                            const Workload& workload, bool reused);
std::unique_ptr<Client> MakeGrpcStreamClient(const std::shared_ptr<grpc::Channel>& channel,
                                             const Workload& workload);

}  // namespace grid::bench

#endif  // GRID_BENCH_PEERS_GRPC_CLIENT_H_
