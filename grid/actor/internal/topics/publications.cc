#include "grid/actor/internal/topics/publications.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/rejections.h"
#include "grid/actor/internal/topics/topic_protocol.h"
#include "grid/base/invariant.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

// Beyond this, a publication waits although fewer than max_under_way are in flight.
constexpr size_t kMaxBytesUnderWay = size_t{4} << 20;
// For larger messages an allocation does not matter.
constexpr size_t kMaxRetiredBytes = 1024;

}  // namespace

bool TopicItem::HasReceiver() const {
  size_t left = 0;
  for (const Exception& exception : exceptions) {
    if (exception.target != nullptr) return true;
    left += exception.index != kUnlisted;
  }
  return left < audience->size();
}

void TopicItem::Complete(RecipientsContext* context) {
  const auto complete = [context](auto completion, auto result) {
    if (context == nullptr) return completion(std::move(result));
    context->Complete(std::move(completion), std::move(result));
  };
  if (with_status && exceptions.empty()) {
    return complete(std::move(with_status), refused);
  }
  if (!refused.ok()) {
    return complete(std::move(with_report), absl::StatusOr<PublishReport>(refused));
  }
  PublishReport report{.publication = *message.publication, .reached = {}};
  report.reached.reserve(audience->size());
  // Free the exceptions with this call, because the message may stay queued for a long time.
  std::vector<Exception> sorted = std::exchange(exceptions, {});
  std::ranges::sort(sorted, {}, &Exception::index);
  auto exception = sorted.begin();
  for (size_t i = 0; i < audience->size() || exception != sorted.end(); ++i) {
    if (i < audience->size() && (exception == sorted.end() || exception->index != i)) {
      report.reached.push_back((*audience)[i]->target);
      continue;
    }
    const auto& [index, only_queued, target, status] = *exception++;
    if (target == nullptr) continue;
    if (status.ok()) {
      (only_queued ? report.queued : report.reached).push_back(target->target);
    } else {
      report.failed.push_back({.target = target->target, .status = status});
    }
  }
  if (again != nullptr) report = std::exchange(again, nullptr)->Merge(std::move(report));
  if (with_status) return complete(std::move(with_status), report.status());
  complete(std::move(with_report), absl::StatusOr<PublishReport>(std::move(report)));
}

bool Publications::HasWindow(size_t subscribers) const {
  if (in_flight_ == 0) return true;
  if (!waits_for_slow()) return in_flight_ < options_.max_queue;
  return in_flight_ < options_.max_under_way && in_flight_bytes_ < kMaxBytesUnderWay &&
         (in_flight_ + 1) * subscribers <= kMaxDeliveriesInFlight;
}

absl::Status Publications::Add(const TopicItemPtr& item, size_t subscribers) {
  const bool starts = waiting_.empty() && HasWindow(subscribers);
  if (!starts && (!waits_for_slow() || waiting_.size() >= options_.max_queue ||
                  (!waiting_.empty() && waiting_bytes_ + item->bytes > options_.max_queue_bytes))) {
    ++stats_.queue_limit;
    return WithDelivery(
        absl::ResourceExhaustedError(absl::StrCat(
            "too many publications are waiting: the limit PublisherOptions::max_queue is ",
            options_.max_queue, ", and max_queue_bytes is ", options_.max_queue_bytes)),
        Delivery::kRejected);
  }
  if (!retired_.empty()) retired_.pop_back();
  waiting_.push_back(item);
  waiting_bytes_ += item->bytes;
  return absl::OkStatus();
}

TopicItem* Publications::AdmitNext(size_t subscribers) {
  if (waiting_.empty() || !HasWindow(subscribers)) return nullptr;
  TopicItem& item = *waiting_.front();
  unaddressed_.splice(unaddressed_.end(), waiting_, waiting_.begin());
  Deduct(waiting_bytes_, item.bytes);
  in_flight_bytes_ += item.bytes;
  ++in_flight_;
  item.position = ++admitted_;
  ++(item.again != nullptr ? stats_.republished : stats_.published);
  return &item;
}

void Publications::OnAddressed() {
  GRID_INVARIANT(!unaddressed_.empty() && unaddressed_.size() <= in_flight_);
  const TopicItemPtr& item = unaddressed_.front();
  if (item->queues > 0) item->self = item;
  if (item->holding == 0) LeaveWindow(*item);
  if (item->awaited == 0) finished_.push_back(item);
  if (item->absent > 0) OfferToPass(*item);
  unaddressed_.pop_front();
}

void Publications::RefuseNext(absl::Status why) {
  Refuse(unaddressed_.front(), std::move(why));
  unaddressed_.pop_front();
}

void Publications::Return(const TopicItemPtr& item) {
  GRID_INVARIANT(item->queues == 0 && item->awaited == 0 && item->holding == 0);
  item->exceptions.clear();
  in_flight_bytes_ += item->bytes;
  ++in_flight_;
  const auto later = [&](const TopicItemPtr& one) { return one->position > item->position; };
  unaddressed_.insert(std::ranges::find_if(unaddressed_, later), item);
}

bool Publications::Withdraw(const TopicItemPtr& item, const absl::Status& why) {
  if (std::erase(unaddressed_, item) > 0) {
    Refuse(item, why);
    return true;
  }
  if (std::erase(waiting_, item) == 0) return false;
  Deduct(waiting_bytes_, item->bytes);
  item->refused = why;
  finished_.push_back(item);
  return true;
}

void Publications::Close(const absl::Status& why) {
  while (!unaddressed_.empty()) RefuseNext(why);
  for (const TopicItemPtr& item : std::exchange(waiting_, {})) {
    item->refused = SystemStoppedError();
    finished_.push_back(item);
  }
  waiting_bytes_ = 0;
}

QueuedItem Publications::Hold(QueuedItem pending) {
  ++queued_;
  ++pending.item->queues;
  pending.item->awaited += !pending.reported;
  pending.item->holding += !pending.reported && !pending.passed;
  pending.item->absent += pending.absent;
  return pending;
}

void Publications::MarkAbsent(const QueuedItem& pending) {
  pending.item->absent += !pending.absent;
  OfferToPass(*pending.item);
}

void Publications::OfferToPass(TopicItem& item) {
  if (item.on_absent == nullptr || item.absent != item.awaited) return;
  absl::Status failure =
      absl::UnavailableError("a subscriber is away, or its member does not respond");
  Delivery worst = item.audience->size() > item.absent + item.exceptions.size()
                       ? Delivery::kExecuted
                       : Delivery::kMaybeExecuted;
  // The decision is for the whole batch, so another subscriber's error takes precedence.
  for (const TopicItem::Exception& exception : item.exceptions) {
    if (exception.status.ok() || exception.target == nullptr) continue;
    failure = exception.status;
    worst = std::max(worst, DeliveryOf(failure));
  }
  only_absent_(item, WithDelivery(failure, worst));
}

void Publications::Report(const QueuedItem& pending, const CandidatePtr& target,
                          const absl::Status& status, bool only_queued) {
  GRID_INVARIANT(!pending.reported && pending.item->awaited > 0);
  if (target != nullptr && !only_queued) ++(status.ok() ? stats_.reached : stats_.failed);
  TopicItem& item = *pending.item;
  if (!status.ok() || only_queued || pending.index == TopicItem::kUnlisted ||
      target != (*item.audience)[pending.index]) {
    item.exceptions.push_back({pending.index, only_queued, target, status});
  }
  Pass(pending);
  if (--item.awaited == 0) finished_.push_back(item.self);
  if (pending.absent) --item.absent;
  if (item.absent > 0) OfferToPass(item);
}

void Publications::Release(TopicItem& item) {
  --queued_;
  if (--item.queues == 0) std::exchange(item.self, nullptr);
}

void Publications::Drop(TopicItem& item) {
  ++stats_.missed;
  Release(item);
}

void Publications::Refuse(const TopicItemPtr& item, absl::Status why) {
  item->refused = std::move(why);
  ++stats_.not_published;
  LeaveWindow(*item);
  finished_.push_back(item);
}

void Publications::LeaveWindow(const TopicItem& item) {
  --in_flight_;
  Deduct(in_flight_bytes_, item.bytes);
}

void Publications::Retire(Finished& completed) {
  if (completed.size() <= 1) return;
  for (TopicItemPtr& item : completed) {
    const bool small = item->bytes <= kMaxRetiredBytes;
    if (small && retired_.size() < options_.max_under_way) retired_.push_back(std::move(item));
  }
}

}  // namespace grid::internal
