// RoomQueues: the publications of one node that wait for room, in one queue for each full mailbox and
// each full connection.
//
// No message announces free room, so a queue lets its first ones retry in rounds of about one round trip.
// A round without a rejection doubles the next one. Otherwise the next has as many as found room.
//
// Any thread. Callbacks run on the control thread, under no lock.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_ROOM_QUEUES_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_ROOM_QUEUES_H_

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/loop/alarms.h"

namespace grid::internal {

class RoomQueues final : public std::enable_shared_from_this<RoomQueues> {
 public:
  // A member, and Candidate::mailbox or kConnection.
  using Key = std::pair<std::string, uint64_t>;
  static constexpr uint64_t kConnection = 0;
  using Retry = absl::AnyInvocable<void(Duration round_trip)>;

  // The position of one message, which it keeps through its retries.
  struct Place {
    Key key;
    absl::Status rejection;
    uint64_t number = 0;
    std::optional<TimePoint> retried;  // set by its owner when it sends the message again
  };

  explicit RoomQueues(std::shared_ptr<Alarms> alarms) : alarms_(std::move(alarms)) {}

  bool empty() const { return empty_.load(std::memory_order_relaxed); }
  // The last rejection, if messages wait under `key`; otherwise OK.
  absl::Status Obstacle(const Key& key);
  void Join(Place& place, TimePoint now, Retry retry);
  // `retry` may still be called, if its round has begun.
  void Leave(const Place& place);

 private:
  static constexpr std::chrono::milliseconds kShortestRound{1}, kFirstRound{25}, kLongestRound{250};

  struct Queue {
    std::map<uint64_t, Retry> waiting;
    absl::Status rejection;
    size_t retried = 0, rejected = 0;  // in this round
    Duration round = kFirstRound, round_trip = kFirstRound;
    Duration last_sample = {};  // of the round trip
  };

  void BeginRound(const Key& key);

  const std::shared_ptr<Alarms> alarms_;
  std::atomic<bool> empty_{true};
  std::mutex mutex_;
  std::map<Key, Queue> queues_ ABSL_GUARDED_BY(mutex_);  // each has one alarm
  uint64_t last_number_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_ROOM_QUEUES_H_
