// DiscoveredMembers: the members behind the endpoints of one Discovery. It asks each endpoint for its
// member's name, and remembers the response while that process is connected. So partial lists add up,
// and a source that fails removes no member.
//
// Belongs to the thread of `gate`.
#ifndef GRID_GRID_NODE_MEMBERS_DISCOVERED_MEMBERS_H_
#define GRID_GRID_NODE_MEMBERS_DISCOVERED_MEMBERS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/base/log.h"
#include "grid/base/log_limit.h"
#include "grid/directory/internal/peer_access.h"
#include "grid/discovery.h"
#include "grid/loop/io_gate.h"
#include "grid/manager.h"
#include "grid/node/members/discovery_protocol.h"

namespace grid::internal {

class DiscoveredMembers final : public std::enable_shared_from_this<DiscoveredMembers> {
 public:
  static constexpr size_t kMaxEndpoints = 1'000;

  // `scheme` is that of the members' names. `changed` asks for a Poll.
  DiscoveredMembers(std::shared_ptr<Discovery> source, const Manager& manager, std::string scheme,
                    std::shared_ptr<IoGate> gate, std::shared_ptr<LogSink> log,
                    std::function<void()> changed);
  ~DiscoveredMembers();

  // Starts the source. `context` needs no `report`.
  void Start(DiscoveryContext context);
  Discovery& source() const { return *source_; }
  // Must be called every second, and when a connection is made.
  void Poll(TimePoint now);

  // By name, each with the endpoint at which it has responded last. This node may be among them.
  std::map<std::string, Endpoint> members() const;
  // The source's name and its last error; OK while it works.
  const absl::Status& problem() const { return problem_; }

 private:
  struct Place {
    Endpoint endpoint = {};
    TimePoint listed = TimePoint::max();  // until when the source has listed it; max: it still does
    std::string member = {};
    std::optional<InstanceId> process = {};  // that has told the name
    uint64_t turn = 0;                       // grows with each name that is learned
    TimePoint ask_at = TimePoint::min();
    std::unique_ptr<GuestConnection> guest = nullptr;
    bool asking = false;
  };
  using Key = std::tuple<std::string, uint16_t, std::string>;

  void OnReport(absl::StatusOr<std::vector<Endpoint>> endpoints);
  bool IsCurrent(const Place& place) const;
  void Identify(const Key& key, Place& place, TimePoint now);
  void OnDescription(const Key& key, const InstanceId& process,
                     const absl::StatusOr<Description>& description);
  void Warn(const std::string& problem);

  const std::shared_ptr<Discovery> source_;
  const std::string self_, scheme_;
  const PeerAccess peers_;
  const std::shared_ptr<IoGate> gate_;
  const std::shared_ptr<LogSink> log_;
  const std::function<void()> changed_;
  bool started_ = false;
  LogLimit warnings_{std::chrono::hours(1), 16};
  std::map<Key, Place> places_;
  uint64_t turns_ = 0;
  absl::Status problem_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_MEMBERS_DISCOVERED_MEMBERS_H_
