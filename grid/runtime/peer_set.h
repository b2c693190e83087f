// PeerSet: the peers of a PeerGroup, which of them is next, and what is known about their health.
//
// A peer that is not connected leaves the rotation for a moment. So does one that was too slow or
// overloaded three times in a row; if that repeats, it leaves for longer each time. A peer that has
// left is still tried after all others have failed. Thread-safe.
#ifndef GRID_GRID_RUNTIME_PEER_SET_H_
#define GRID_GRID_RUNTIME_PEER_SET_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/base/retry_budget.h"
#include "grid/routing/rotation.h"
#include "grid/routing/routing.h"
#include "grid/stats.h"
#include "handlers/handler_id.h"

namespace grid::internal {

class ManagerCore;
class Peer;

struct GroupMember {
  GroupMember(std::string name, bool is_self) : host(std::move(name)), here(is_self) {}
  uint64_t Score(std::string_view key) const;

  const std::string host;
  const bool here;
  std::atomic<uint32_t> outstanding{0};
  // The rest is guarded by the mutex of the set.
  std::shared_ptr<Peer> peer;  // null until it is needed
  bool left = false;
  TimePoint returns;
  uint32_t failures = 0;  // in a row
  uint32_t absences = 0;  // times that it has left for these failures
};

// A member, with its present Peer.
struct ChosenPeer {
  std::shared_ptr<GroupMember> member;  // null: none was chosen
  std::shared_ptr<Peer> peer;
};

// The latencies of the latest calls of one handler. Not thread-safe.
class LatencyWindow {
 public:
  void Add(Duration took) { samples_[count_++ % samples_.size()] = took; }
  // Nothing until there are enough samples. `percentile`: 0 to 100.
  std::optional<Duration> At(double percentile);

 private:
  // The percentile is computed again after this many samples.
  static constexpr uint64_t kStep = 32;

  std::array<Duration, 256> samples_{};
  uint64_t count_ = 0, computed_at_ = 0;
  double percentile_ = 0;
  Duration value_{0};
};

class PeerSet {
 public:
  explicit PeerSet(std::shared_ptr<ManagerCore> core);

  const std::shared_ptr<ManagerCore>& core() const { return core_; }
  // `hosts`: canonical names, each once. What is known about a peer that stays is kept.
  void Assign(const std::vector<std::string>& hosts);
  std::vector<std::string> Hosts() const;
  // Keeps `source`, which calls Assign, for as long as this set lives.
  void KeepSource(std::shared_ptr<void> source) { source_ = std::move(source); }

  std::vector<ChosenPeer> All();
  ChosenPeer Pick(const Routing& routing, std::span<const std::shared_ptr<GroupMember>> tried);
  // The outcome of a call to `member`. `overtaken`: a hedge was quicker.
  void Report(GroupMember& member, const absl::Status& outcome, bool overtaken = false);

  // Counts a call that may be hedged, and returns after how long; nothing with a single peer.
  std::optional<Duration> HedgeDelay(HandlerId handler, double percentile, Duration fallback);
  // False if `tried` are all peers, or if the budget is used up.
  bool TakeHedge(size_t tried);
  void AddLatency(HandlerId handler, Duration took);

  PeerGroupStats Stats() const;

 private:
  ChosenPeer Choose(std::shared_ptr<GroupMember> member) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Rebuild(TimePoint now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::shared_ptr<ManagerCore> core_;
  RetryBudget hedge_budget_;

  mutable std::mutex mutex_;
  std::vector<std::shared_ptr<GroupMember>> members_ ABSL_GUARDED_BY(mutex_);
  Rotation<GroupMember> rotation_ ABSL_GUARDED_BY(mutex_);
  TimePoint next_return_ ABSL_GUARDED_BY(mutex_) = TimePoint::max();
  std::map<HandlerId, LatencyWindow> latencies_ ABSL_GUARDED_BY(mutex_);
  uint64_t later_attempts_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t hedgeable_ ABSL_GUARDED_BY(mutex_) = 0;  // calls
  PeerGroupStats stats_ ABSL_GUARDED_BY(mutex_);

  std::shared_ptr<void> source_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_PEER_SET_H_
