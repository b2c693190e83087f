// ClusterService: what a node answers operators who ask it: whom and what it knows of the cluster, by
// handler 244, and what is published to a topic, by the stream 245.
//
//   absl::StatusOr<ClusterReport> report = kClusterReport.CallBlocking(connection);
//   auto heard = kHearTopic.Open(connection, {.path = "shop/orders"});
#ifndef GRID_GRID_NODE_REPORTS_CLUSTER_SERVICE_H_
#define GRID_GRID_NODE_REPORTS_CLUSTER_SERVICE_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "grid/actor/actor_system.h"
#include "grid/node/members/cluster_membership.h"
#include "handlers/internal/reserved_ids.h"
#include "handlers/registrar.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"

namespace grid::internal {

struct ReportedMember {
  std::string name = {};
  std::string state = {};
  uint64_t incarnation = 0;
  Attributes attributes = {};
  MSGPACK_DEFINE_MAP(name, state, incarnation, attributes);
};
// A value of the SharedState.
struct ReportedValue {
  std::string key = {};
  std::string member = {};
  std::string value = {};
  uint64_t age_ms = 0;
  MSGPACK_DEFINE_MAP(key, member, value, age_ms);
};
struct ClusterReport {
  bool majority = true;
  std::vector<ReportedMember> members = {};
  std::vector<ReportedValue> values = {};  // by key, then member
  MSGPACK_DEFINE_MAP(majority, members, values);
};

struct HearTopic {
  std::string path = {};
  bool confirm = false;  // an empty first message says that the publishers know of the listener
  // A slow reader delays the publishers, and misses nothing.
  bool lossless = false;
  bool gaps = false;  // asks for HeardMessage::gap
  MSGPACK_DEFINE_MAP(path, confirm, lossless, gaps);
};
struct HeardMessage {
  std::string type = {};
  std::string body = {};
  std::string from = {};   // the actor that has sent it, otherwise the process
  uint64_t number = 0;     // of its publication
  uint64_t missed = 0;     // before it, as they came faster than they were read
  std::string topic = {};  // Sender::topic
  // As in SubscribeOptions::on_gap, before this message. Without a `type`, the message says nothing else.
  bool gap = false;
  MSGPACK_DEFINE_MAP(type, body, from, number, missed, topic, gap);
};

inline constexpr SingleHandler<NoPayload, ClusterReport> kClusterReport{reserved::kClusterReport};
inline constexpr StreamHandler<HearTopic, NoPayload, HeardMessage> kHearTopic{reserved::kSubscribe,
                                                                              {.out = 64}};

ClusterReport ReportOf(const Membership& members, const SharedState& state);

// The handlers answer that the node stops once what the pointers point to is gone.
absl::Status ServeCluster(Registrar& registrar, std::weak_ptr<ClusterMembership> members,
                          std::weak_ptr<ActorSystem> actors);

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_REPORTS_CLUSTER_SERVICE_H_
