// SubscriberMoves: starts the subscribed OnCall actors that a stop has ended on other members, because
// no publication would start them. The starts that callers cause do not wait in this queue.
//
// Only the thread of the stop uses it, and polls Advance.
#ifndef GRID_GRID_NODE_SUBSCRIBER_MOVES_H_
#define GRID_GRID_NODE_SUBSCRIBER_MOVES_H_

#include <chrono>
#include <deque>
#include <future>
#include <list>

#include "absl/status/status.h"
#include "grid/actor/internal/system/subscription_ends.h"
#include "grid/base/clock.h"
#include "grid/node/node_parts.h"

namespace grid::internal {

class SubscriberMoves {
 public:
  SubscriberMoves(const NodeParts& parts, const Clock& clock, Duration limit)
      : parts_(parts),
        clock_(clock),
        hurry_(clock.Now() + limit / 2),
        end_(clock.Now() + limit - limit / 20) {}

  // Begins the starts that are due. Returns whether the stop should wait for any.
  bool Advance();
  bool IsFinished() { return !Advance() && !actors_retire_; }

 private:
  struct Move {
    RetiredSubscriber subscriber;
    std::future<absl::Status> outcome;
  };

  // The second limit applies in the second half of the stop's time.
  static constexpr size_t kAtOnce = 32, kAtOnceInHurry = 256;
  // A slower start continues on its member, and the next request finds the actor running.
  static constexpr std::chrono::seconds kRequestTimeout{1};
  // A member that hangs is suspect by then, and no longer chosen.
  static constexpr std::chrono::seconds kLongestStall{6};
  // For this node's publishers to see the new subscriptions, for which they have kept messages.
  static constexpr std::chrono::milliseconds kTimeToNotice{100};

  bool HasHost(const RetiredSubscriber& subscriber) const;

  void Start(const RetiredSubscriber& subscriber);

  // False while the request is in flight.
  bool TakeOutcome(Move& move, TimePoint now);

  const NodeParts& parts_;
  const Clock& clock_;
  const TimePoint hurry_, end_;
  std::deque<RetiredSubscriber> waiting_;
  std::list<Move> starting_;
  TimePoint progress_ = TimePoint::min(), noticed_ = TimePoint::min();
  bool actors_retire_ = false;
};

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_SUBSCRIBER_MOVES_H_
