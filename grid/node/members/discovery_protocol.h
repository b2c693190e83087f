// The request by which a node asks another one for its name and its cluster, or to be let in:
// handler 238. Clients may send it, because the sender is usually no peer of the receiver yet.
#ifndef GRID_GRID_NODE_MEMBERS_DISCOVERY_PROTOCOL_H_
#define GRID_GRID_NODE_MEMBERS_DISCOVERY_PROTOCOL_H_

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "grid/connection.h"
#include "grid/loop/io_gate.h"
#include "grid/runtime/manager/introduction.h"
#include "handlers/internal/reserved_ids.h"
#include "handlers/single_handler.h"

namespace grid::internal {

struct DescribeRequest {
  std::string join = {};  // the name under which the sender wants to be a member; empty: none
  MSGPACK_DEFINE_MAP(join);
};
struct Description {
  ClusterClaim claim() const { return {cluster, voters, seeds}; }

  std::string member = {};  // the responder's name
  std::vector<std::string> seeds = {};
  std::vector<std::string> voters = {};
  uint64_t cluster = 0;   // ClusterClaim::id
  bool unlisted = false;  // the cluster has no fixed list, so `seeds` may be any part of it
  MSGPACK_DEFINE_MAP(member, seeds, voters, cluster, unlisted);
};

inline constexpr SingleHandler<DescribeRequest, Description> kDescribe{reserved::kDescribeCluster};

// Sends the request, and calls `done(absl::StatusOr<Description>)` through `gate`.
template <typename Done>
void AskToDescribe(const Connection& node, const DescribeRequest& request,
                   std::shared_ptr<IoGate> gate, Done done) {
  kDescribe.Call(
      node, request, {.timeout = std::chrono::seconds(2), .priority = Priority::kControl},
      [gate = std::move(gate),
       done = std::move(done)](absl::StatusOr<Description> description) mutable {
        gate->Post([done = std::move(done), description = std::move(description)]() mutable {
          done(std::move(description));
        });
      });
}

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_MEMBERS_DISCOVERY_PROTOCOL_H_
