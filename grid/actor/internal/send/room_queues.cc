#include "grid/actor/internal/send/room_queues.h"

#include <algorithm>
#include <vector>

#include "grid/base/if_alive.h"

namespace grid::internal {

absl::Status RoomQueues::Obstacle(const Key& key) {
  const std::lock_guard lock(mutex_);
  const auto found = queues_.find(key);
  return found == queues_.end() || found->second.waiting.empty() ? absl::OkStatus()
                                                                 : found->second.rejection;
}

void RoomQueues::Join(Place& place, TimePoint now, Retry retry) {
  const std::lock_guard lock(mutex_);
  const auto [at, added] = queues_.try_emplace(place.key);
  if (added) alarms_->After(kFirstRound, IfAlive(this, &RoomQueues::BeginRound, place.key));
  empty_ = false;
  Queue& queue = at->second;
  if (const std::optional<TimePoint> sent = std::exchange(place.retried, std::nullopt)) {
    ++queue.rejected;
    queue.last_sample = now - *sent;
  }
  if (place.number == 0) place.number = ++last_number_;
  queue.rejection = place.rejection;
  queue.waiting.emplace(place.number, std::move(retry));
}

void RoomQueues::Leave(const Place& place) {
  const std::lock_guard lock(mutex_);
  if (const auto at = queues_.find(place.key); at != queues_.end())
    at->second.waiting.erase(place.number);
}

void RoomQueues::BeginRound(const Key& key) {
  std::vector<Retry> due;
  Duration round_trip;
  {
    const std::lock_guard lock(mutex_);
    Queue& queue = queues_.at(key);
    if (queue.waiting.empty()) {
      queues_.erase(key);
      empty_ = queues_.empty();
      return;
    }
    const size_t admitted = queue.retried - std::min(queue.retried, queue.rejected);
    const size_t size = std::max<size_t>(queue.rejected == 0 ? 2 * admitted : admitted, 1);
    while (due.size() < size && !queue.waiting.empty())
      due.push_back(std::move(queue.waiting.extract(queue.waiting.begin()).mapped()));
    // Limit the estimate's growth, so that one pause of the member does not slow all later rounds.
    if (queue.rejected > 0)
      queue.round_trip =
          std::min<Duration>(queue.last_sample, 4 * queue.round_trip + kShortestRound);
    round_trip = queue.round_trip;
    const Duration backed_off =
        admitted == 0 ? std::min<Duration>(2 * queue.round, kLongestRound) : queue.round / 2;
    queue.round = std::max<Duration>({backed_off, round_trip + round_trip / 4, kShortestRound});
    queue.retried = due.size();
    queue.rejected = 0;
    alarms_->After(queue.round, IfAlive(this, &RoomQueues::BeginRound, key));
  }
  for (Retry& retry : due) retry(round_trip);
}

}  // namespace grid::internal
