// DnsSeed: one DNS name that stands for many members. DnsMembers: the members behind it.
#ifndef GRID_GRID_NODE_DNS_SEEDS_H_
#define GRID_GRID_NODE_DNS_SEEDS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "grid/base/log.h"
#include "grid/base/log_limit.h"
#include "grid/directory/internal/peer_access.h"
#include "grid/loop/io_gate.h"
#include "grid/manager.h"
#include "grid/transport/network.h"

namespace grid::internal {

struct DnsSeed {
  DnsType type = DnsType::kAddress;
  std::string scheme = {};
  std::string name = {};  // to look up
  std::string url = {};   // kAddress: the name with scheme and port
};

// Whether `text` begins with dns:// or srv://.
bool IsDnsSeed(std::string_view text);
// Reads "dns://NAME:PORT", "srv://NAME", or a member's name, which is taken as the first form.
// `scheme` is that of the members. kInvalidArgument says what is wrong.
absl::StatusOr<DnsSeed> ParseDnsSeed(const std::string& text, const std::string& scheme);

// Looks the seed up again and again, and asks the node at each record for its name. Belongs to the
// thread of `gate`.
class DnsMembers final : public std::enable_shared_from_this<DnsMembers> {
 public:
  static constexpr size_t kMaxRecords = 1'000;

  DnsMembers(DnsSeed seed, const Manager& manager, std::shared_ptr<IoGate> gate,
             std::shared_ptr<LogSink> log);

  // Must be called every second, and when a connection is made.
  void Poll(TimePoint now);
  // The members that have told their names. A lookup that fails changes nothing.
  std::set<std::string> names() const;

 private:
  struct Node {
    std::string name = {};
    TimePoint ask_at = TimePoint::min();
    std::unique_ptr<GuestConnection> guest = nullptr;
    bool asking = false;
  };

  void OnRecords(DnsResult records);
  void Identify(const DnsRecord& record, Node& node, TimePoint now);
  void Warn(const std::string& problem);

  const DnsSeed seed_;
  const std::string self_;
  const std::shared_ptr<ManagerCore> core_;
  const PeerAccess peers_;
  const std::shared_ptr<IoGate> gate_;
  const std::shared_ptr<LogSink> log_;
  LogLimit warnings_{std::chrono::hours(1), 16};
  TimePoint look_up_at_ = TimePoint::min();  // max while a lookup is in flight
  std::map<DnsRecord, Node> nodes_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_DNS_SEEDS_H_
