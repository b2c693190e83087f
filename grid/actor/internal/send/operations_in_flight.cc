#include "grid/actor/internal/send/operations_in_flight.h"

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <mutex>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/rejections.h"
#include "grid/actor/internal/send/message_operation.h"
#include "grid/base/if_alive.h"
#include "grid/base/totals.h"
#include "handlers/delivery.h"

namespace grid::internal {

OperationsInFlight::OperationsInFlight(std::shared_ptr<LocationTable> table,
                                       const std::shared_ptr<MessageCarrier>& carrier)
    : table_(std::move(table)) {
  for (Shard& shard : shards_) shard.carrier = WithOwnCount(carrier);
  shards_[0].permits = table_->limits().max_calls;
}

uint8_t OperationsInFlight::OwnShard() { return ThreadNumber() % kShards; }

bool OperationsInFlight::Refill(Shard& shard) ABSL_NO_THREAD_SAFETY_ANALYSIS {
  // With all locks held, no free permit can be missed. They are always taken in this order.
  shard.mutex.unlock();
  for (Shard& each : shards_) each.mutex.lock();
  Shard& fullest = *std::ranges::max_element(shards_, {}, &Shard::permits);
  const size_t moved = fullest.permits - fullest.permits / 2;
  fullest.permits -= moved;
  shard.permits += moved;
  for (Shard& each : shards_) {
    if (&each != &shard) each.mutex.unlock();
  }
  return moved > 0;
}

absl::Status OperationsInFlight::Add(std::shared_ptr<MessageOperation> operation) {
  MessageOperation& added = *operation;
  Shard& shard = shards_[added.shard_];
  std::lock_guard lock(shard.mutex);
  if (shard.permits == 0 && !Refill(shard)) {
    ++table_->counters()[&ActorStats::call_limit];
    const size_t most = table_->limits().max_calls;
    return WithDelivery(absl::ResourceExhaustedError(absl::StrCat(
                            "too many calls in flight: the limit max_calls is ", most)),
                        Delivery::kRejected);
  }
  if (shard.carrier == nullptr || added.finished_) return SystemStoppedError();
  --shard.permits;
  ++table_->counters().Part(&ActorStats::under_way, added.shard_);
  if (auto* const threads = actor_threads_.load(); threads != nullptr) [[unlikely]] {
    added.of_actor_ = threads->get_executor().running_in_this_thread();
  }
  // A list is ordered by deadline. Inherited deadlines come in any order, so each has its own list.
  const EncodedMessage& message = added.message_;
  const bool inherited = message.meta != nullptr && message.meta->deadline == message.deadline;
  added.list_ = inherited ? -std::abs(message.deadline.time_since_epoch().count())
                          : added.core_->policy().deadline.count();
  List& list = shard.lists[added.list_];
  added.carrier_ = shard.carrier;
  added.before_ = list.last;
  (list.last != nullptr ? list.last->after_ : list.first) = &added;
  list.last = &added;
  added.held_ = std::move(operation);
  SetAlarm(shard, added.message_.deadline);
  return absl::OkStatus();
}

std::shared_ptr<MessageOperation> OperationsInFlight::Unlink(Shard& shard,
                                                             MessageOperation& operation) {
  if (operation.held_ == nullptr) return nullptr;
  const auto found = shard.lists.find(operation.list_);
  List& list = found->second;
  (operation.before_ != nullptr ? operation.before_->after_ : list.first) = operation.after_;
  (operation.after_ != nullptr ? operation.after_->before_ : list.last) = operation.before_;
  operation.before_ = operation.after_ = nullptr;
  // The last list stays, because most calls have the same timeout.
  if (list.first == nullptr && shard.lists.size() > 1) shard.lists.erase(found);
  ++shard.permits;
  --table_->counters().Part(&ActorStats::under_way, operation.shard_);
  return std::move(operation.held_);
}

void OperationsInFlight::Remove(MessageOperation& operation) {
  std::shared_ptr<MessageOperation> held;  // released without the lock
  Shard& shard = shards_[operation.shard_];
  std::lock_guard lock(shard.mutex);
  operation.finished_ = true;
  held = Unlink(shard, operation);
}

void OperationsInFlight::SetAlarm(Shard& shard, TimePoint at) {
  if (shard.alarm.has_value() && shard.alarm->first <= at) return;
  if (shard.alarm.has_value()) table_->alarms().Cancel(*shard.alarm);
  shard.alarm = table_->alarms().At(at, IfAlive(this, &OperationsInFlight::OnAlarm, &shard));
}

void OperationsInFlight::OnAlarm(Shard* shard) {
  const TimePoint now = table_->clock().Now();
  std::vector<std::shared_ptr<MessageOperation>> expired;
  {
    std::lock_guard lock(shard->mutex);
    TimePoint next = TimePoint::max();
    for (const auto& [timeout, list] : shard->lists) {
      MessageOperation* at = list.first;
      for (; at != nullptr && at->message_.deadline <= now; at = at->after_) {
        expired.push_back(at->held_);
      }
      if (at != nullptr) next = std::min(next, at->message_.deadline);
    }
    for (const auto& operation : expired) Unlink(*shard, *operation);
    shard->alarm.reset();
    if (next != TimePoint::max()) SetAlarm(*shard, next);
  }
  table_->counters()[&ActorStats::verbs_expired] += expired.size();
  for (const auto& operation : expired) {
    operation->End(absl::DeadlineExceededError("the deadline of the call has passed"));
  }
}

void OperationsInFlight::AddUnfinished(SentBy senders, UnfinishedWork& work) {
  if (senders == SentBy::kNone) return;
  for (Shard& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    for (const auto& [timeout, list] : shard.lists) {
      for (MessageOperation* at = list.first; at != nullptr; at = at->after_) {
        // A name may never get its holder.
        const bool optional = senders == SentBy::kActors || at->core_->policy().wait_for_holder;
        if (optional && !at->of_actor_) continue;
        work.emplace_back([&shard, operation = at->held_] {
          std::lock_guard later(shard.mutex);
          return operation->held_ == nullptr;
        });
      }
    }
  }
}

void OperationsInFlight::Close(const absl::Status& why) {
  std::vector<std::shared_ptr<MessageOperation>> ended;
  for (Shard& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    shard.carrier = nullptr;
    const size_t first = ended.size();
    for (const auto& [timeout, list] : shard.lists) {
      for (MessageOperation* at = list.first; at != nullptr; at = at->after_) {
        ended.push_back(at->held_);
      }
    }
    for (size_t i = first; i < ended.size(); ++i) Unlink(shard, *ended[i]);
  }
  for (const auto& operation : ended) operation->End(why);
}

}  // namespace grid::internal
