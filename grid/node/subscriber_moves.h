// SubscriberMoves: starts the subscribed OnCall actors that a stop has ended on other members, because
// no publication would start them. The starts that callers cause do not wait in this queue.
//
// Few starts run at once, so that they do not overload the actors' store. Each failure raises that limit.
// Failing starts thus overlap instead of adding up, and the actors behind them still get their start.
//
// Only the thread of the stop uses it, and polls Advance.
#ifndef GRID_GRID_NODE_SUBSCRIBER_MOVES_H_
#define GRID_GRID_NODE_SUBSCRIBER_MOVES_H_

#include <chrono>
#include <deque>
#include <future>
#include <list>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/actor/internal/system/subscription_ends.h"
#include "grid/actor/kind_starter.h"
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
    std::future<absl::StatusOr<StartResult>> outcome = {};
    int requests = 0;
  };

  // The second limit applies in the second half of the stop's time.
  static constexpr size_t kAtOnce = 32, kAtOnceInHurry = 256;
  // This leaves most of the hosts' `max_under_way` to the starts that callers cause.
  static constexpr size_t kMostAfterFailures = 2'048;
  // A slower start continues on its member, and the next request finds the actor running.
  // The second request is shorter, because a start that fails just at the timeout is never found.
  static constexpr std::chrono::milliseconds kRequestTimeout{1'000}, kSecondRequestTimeout{200};
  // So many of the latest slow starts are looked up, at this interval.
  static constexpr size_t kMostSlowStarts = 512;
  static constexpr std::chrono::milliseconds kLookupInterval{250};
  // A member that hangs is suspect by then, and no longer chosen.
  static constexpr std::chrono::seconds kLongestStall{6};
  // For this node's publishers to see the new subscriptions, for which they have kept messages.
  static constexpr std::chrono::milliseconds kTimeToNotice{100};

  bool HasHost(const RetiredSubscriber& subscriber) const;

  void Start(Move move);

  // False while the request is in flight.
  bool TakeOutcome(Move& move, TimePoint now);

  // Counts the slow starts that have failed, which only the release of their names shows.
  void CheckSlowStarts(TimePoint now);

  const NodeParts& parts_;
  const Clock& clock_;
  const TimePoint hurry_, end_;
  std::deque<Move> waiting_;
  std::list<Move> starting_;
  std::vector<Name> slow_;  // without those of the running lookup
  std::future<std::vector<Name>> still_held_;
  size_t looked_up_ = 0, failures_ = 0;
  TimePoint next_lookup_ = TimePoint::min();
  TimePoint progress_ = TimePoint::min(), noticed_ = TimePoint::min();
  bool actors_retire_ = false;
};

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_SUBSCRIBER_MOVES_H_
