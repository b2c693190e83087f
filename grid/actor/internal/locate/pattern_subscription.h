// PatternSubscription: what all topics of one node know about one registration of a subscription to a pattern.
// BacklogShare: one topic's part of the bytes that are queued for it after its end.
//
// Once a member has responded that the subscriber is gone, as after a crash and a restart, a node keeps at
// most max_queue_bytes for it in all topics together. It misses further messages, but kGiveUp does not
// evict it for that. A moving or slow subscriber has that limit in each topic. So does the subscriber of a
// silent member, which may only be frozen or cut off. Its messages stay until the policy's deadline.
//
// Any thread, except for a BacklogShare, which belongs to its publisher.
#ifndef GRID_GRID_ACTOR_INTERNAL_LOCATE_PATTERN_SUBSCRIPTION_H_
#define GRID_GRID_ACTOR_INTERNAL_LOCATE_PATTERN_SUBSCRIPTION_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace grid::internal {

struct PatternSubscription {
  // A later value overrides an earlier one. A member that has left looks crashed, for example.
  enum class Fate : uint8_t { kUnknown, kCrashed, kMoving, kUnsubscribed };

  explicit PatternSubscription(std::string_view pattern) : text(pattern) {}
  void Learn(Fate news) {
    for (Fate known = fate; known < news && !fate.compare_exchange_weak(known, news);) {
    }
  }

  const std::string text;
  std::atomic<Fate> fate{Fate::kUnknown};
  std::atomic<size_t> backlog_bytes{0};  // the sum of its BacklogShares
};

class BacklogShare {
 public:
  ~BacklogShare() { Release(); }

  // Counts the topic's `queued` bytes. Adds `more` and returns true if the sum stays within `limit`.
  bool Reserve(const std::shared_ptr<PatternSubscription>& of, size_t queued, size_t more,
               size_t limit) {
    Release();
    of_ = of;
    const bool fits = of->backlog_bytes + queued + more <= limit;
    bytes_ = queued + (fits ? more : 0);
    of->backlog_bytes += bytes_;
    return fits;
  }
  // Must be called when the topic's queue is empty.
  void Release() {
    if (of_ != nullptr) std::exchange(of_, nullptr)->backlog_bytes -= bytes_;
  }

 private:
  std::shared_ptr<PatternSubscription> of_;
  size_t bytes_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_LOCATE_PATTERN_SUBSCRIPTION_H_
