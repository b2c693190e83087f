// ArrivalOrder: lets the messages of each sending process into one mailbox in the order that they
// name (send/delivery_order.h).
//
// A message that is ahead of its turn is held for a while. It is refused if the one before it was
// refused, or does not arrive in time. Its sender then sends both again.
//
// A state machine without I/O, locks or a clock.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_ARRIVAL_ORDER_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_ARRIVAL_ORDER_H_

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "grid/actor/internal/send/delivery_order.h"
#include "grid/base/clock.h"

namespace grid::internal {

template <typename Message>
class ArrivalOrder {
 public:
  // How long a message waits for a small one, which another thread may have sent a moment later,
  // and for a large one.
  static constexpr std::chrono::milliseconds kHold{20}, kHoldBehindLarge{1'000};
  static constexpr size_t kMaxLanes = 65'536;

  enum class Verdict { kTake, kRefuse, kHold };
  struct Turn {
    Message message;
    bool take;  // otherwise it is refused
  };

  // `sender` identifies the process. The sender has given the message up by its `deadline`.
  Verdict Arrive(uint64_t sender, const DeliveryOrder& order, TimePoint deadline, TimePoint now) {
    Lane& lane = LaneOf(KeyOf(sender, order), now);
    lane.needed_until = std::max(lane.needed_until, deadline);
    return Judge(lane, order);
  }
  // Follows the verdict kHold. False: a message with that number is held already, and `message` is
  // unchanged.
  bool Hold(uint64_t sender, const DeliveryOrder& order, Message& message, TimePoint now) {
    const Key key = KeyOf(sender, order);
    auto& held = more().held;
    if (held.contains({key, order.number})) return false;
    const auto at = held.try_emplace({key, order.number}, Held{order, std::move(message)}).first;
    if (at == held.lower_bound({key, 0})) at->second.until = now + HoldOf(order);
    return true;
  }
  // A message was refused for another reason than its order. `taken`: after the verdict kTake.
  void Refuse(uint64_t sender, const DeliveryOrder& order, bool taken, TimePoint now) {
    Lane& lane = LaneOf(KeyOf(sender, order), now);
    if (taken && lane.taken == order.number) lane.taken = lane.taken_before;
    lane.refused = order.number;
  }

  bool holds() const { return more_ != nullptr && !more_->held.empty(); }
  // The next held message of that sender and lane whose verdict is known by now.
  std::optional<Turn> Next(uint64_t sender, const DeliveryOrder& order, TimePoint now) {
    if (!holds()) return std::nullopt;
    const Key key = KeyOf(sender, order);
    const auto first = more_->held.lower_bound({key, 0});
    if (first == more_->held.end() || first->first.first != key) return std::nullopt;
    const Verdict verdict = Judge(LaneOf(key, now), first->second.order);
    if (verdict != Verdict::kHold) {
      return Turn{std::move(more_->held.extract(first).mapped().message),
                  verdict == Verdict::kTake};
    }
    if (first->second.until == TimePoint::max())
      first->second.until = now + HoldOf(first->second.order);
    return std::nullopt;
  }
  // Takes out a message that has waited for too long. The caller refuses it, and then calls Next.
  std::optional<Message> TakeOverdue(TimePoint now) {
    if (!holds()) return std::nullopt;
    HeldMap& held = more_->held;
    for (auto at = held.begin(); at != held.end();
         at = held.upper_bound({at->first.first, UINT64_MAX})) {
      if (at->second.until > now) continue;
      LaneOf(at->first.first, now).refused = at->first.second;
      return std::move(more_->held.extract(at).mapped().message);
    }
    return std::nullopt;
  }
  // Takes out any held message.
  std::optional<Message> TakeAny() {
    if (!holds()) return std::nullopt;
    return std::move(more_->held.extract(more_->held.begin()).mapped().message);
  }

 private:
  using Key = std::pair<uint64_t, uint8_t>;  // the sender and its lane
  struct Lane {
    uint64_t taken = 0, taken_before = 0, refused = 0;  // the last ones
    TimePoint needed_until = TimePoint::min();
  };
  struct Held {
    DeliveryOrder order;
    Message message;
    TimePoint until = TimePoint::max();  // set once it is the first of its lane
  };
  using HeldMap = std::map<std::pair<Key, uint64_t>, Held>;
  // Most actors have one sender, whose messages arrive in order.
  struct More {
    absl::flat_hash_map<Key, Lane> lanes;
    size_t sweep_at = 16;
    HeldMap held;
  };

  static Key KeyOf(uint64_t sender, const DeliveryOrder& order) { return {sender, order.lane}; }
  static Duration HoldOf(const DeliveryOrder& order) {
    return order.behind_large ? kHoldBehindLarge : kHold;
  }

  static Verdict Judge(Lane& lane, const DeliveryOrder& order) {
    // A sender that has forgotten the actor begins again with a random number, which may be lower.
    constexpr uint64_t kRecent = 1 << 16;
    const bool passed = lane.taken != 0 && lane.taken - order.number < kRecent;
    const uint64_t before = order.number - order.behind;
    if (!passed && (order.behind == 0 || lane.taken - before < order.behind)) {
      lane.taken_before = std::exchange(lane.taken, order.number);
      return Verdict::kTake;
    }
    if (!passed && lane.refused != before) return Verdict::kHold;
    lane.refused = order.number;
    return Verdict::kRefuse;
  }

  More& more() {
    if (more_ == nullptr) more_ = std::make_unique<More>();
    return *more_;
  }
  Lane& LaneOf(const Key& key, TimePoint now) {
    if (first_key_ == key) [[likely]] {
      return first_;
    }
    if (more_ == nullptr && first_.needed_until < now) {
      first_key_ = key;
      return first_ = {};
    }
    auto& lanes = more().lanes;
    if (lanes.size() >= more_->sweep_at && !lanes.contains(key)) {
      absl::erase_if(lanes, [now](const auto& lane) { return lane.second.needed_until < now; });
      // A forgotten sender's messages are refused until its earlier ones have ended.
      if (lanes.size() >= kMaxLanes) lanes.clear();
      more_->sweep_at = 2 * lanes.size() + 16;
    }
    return lanes[key];
  }

  Key first_key_ = {0, 0};
  Lane first_;
  std::unique_ptr<More> more_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_ARRIVAL_ORDER_H_
