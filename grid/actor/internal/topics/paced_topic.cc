#include "grid/actor/internal/topics/paced_topic.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/internal/send/gather_operation.h"
#include "handlers/delivery.h"

namespace grid::internal {

using Slow = PublisherOptions::Slow;

namespace {

// Before the next message, where one could not even be begun.
constexpr std::chrono::milliseconds kPause{100};

}  // namespace

// --- Into the queues ---

void PacedTopic::Publish(EncodedMessage&& message, PublishCompletion completion) {
  std::unique_lock lock(mutex_);
  if (arrived_.size() >= std::max<size_t>(options_.max_queue, 1)) {
    ++stats_.queue_limit;
    lock.unlock();
    return to_->env().Complete(
        std::move(completion),
        WithDelivery(absl::ResourceExhaustedError(
                         absl::StrCat("too many publications are waiting for the directory: the "
                                      "limit PublisherOptions::max_queue is ",
                                      options_.max_queue)),
                     Delivery::kRejected));
  }
  arrived_.push_back({.message = std::make_shared<EncodedMessage>(std::move(message)),
                      .completion = std::move(completion)});
  if (std::exchange(spreads_, true)) return;
  lock.unlock();
  if (to_->cache().Current()) return SpreadArrived(absl::OkStatus());
  // The function is dropped where nobody will answer any more.
  absl::Cleanup dropped = [self = shared_from_this()] {
    self->SpreadArrived(absl::CancelledError("the actor system is stopping"));
  };
  to_->cache().Refresh(
      [self = shared_from_this(), dropped = std::move(dropped)](const absl::Status& asked) mutable {
        std::move(dropped).Cancel();
        self->SpreadArrived(asked);
      });
}

void PacedTopic::SpreadArrived(const absl::Status& asked) {
  for (;;) {
    absl::StatusOr<PublishReport> report;
    std::vector<Subscriber> idle;
    PublishCompletion completion;
    {
      std::lock_guard lock(mutex_);
      if (arrived_.empty()) {
        spreads_ = false;
        return;
      }
      Arrived next = std::move(arrived_.front());
      arrived_.pop_front();
      completion = std::move(next.completion);
      report = asked.ok() ? Spread(std::move(next.message), idle) : NotSent(asked);
      ++(report.ok() ? stats_.published : stats_.not_published);
    }
    for (const Subscriber& subscriber : idle) Send(subscriber);
    to_->env().Complete(std::move(completion), std::move(report));
  }
}

absl::StatusOr<PublishReport> PacedTopic::Spread(std::shared_ptr<EncodedMessage> message,
                                                 std::vector<Subscriber>& idle) {
  const std::vector<CandidatePtr> subscribers = to_->cache().Select();
  const size_t most = to_->env().limits().max_targets;
  if (subscribers.size() > most) {
    return NotSent(absl::ResourceExhaustedError(
        absl::StrCat(subscribers.size(), " subscribers, max_targets is ", most)));
  }
  message->publication = next_;
  ++next_.sequence;
  PublishReport report{.publication = *message->publication, .reached = {}};
  std::map<Subscriber, absl::Status> there;
  for (const CandidatePtr& candidate : subscribers) {
    const Target& target = candidate->target;
    const auto [queued, is_new] = there.try_emplace(Subscriber(target.name, target.member));
    if (is_new) queued->second = Enqueue(target, message, idle);
    if (queued->second.ok()) {
      report.reached.push_back(target);
    } else {
      report.failed.push_back({.target = target, .status = queued->second});
    }
  }
  // Of those that have gone.
  std::erase_if(queues_, [&there](const auto& entry) {
    const Queue& queue = entry.second;
    return !queue.sends && queue.waiting.empty() && !there.contains(entry.first);
  });
  return report;
}

absl::Status PacedTopic::Enqueue(const Target& target, const Message& message,
                                 std::vector<Subscriber>& idle) {
  const Subscriber subscriber(target.name, target.member);
  Queue& queue = queues_[subscriber];
  const auto refused = [](const char* why) {
    return WithDelivery(absl::ResourceExhaustedError(why), Delivery::kRejected);
  };
  if (queue.given_up == target.epoch) {
    ++stats_.missed;
    return refused("the subscriber was evicted because it was too slow");
  }
  const size_t bytes = message->body.view().size();
  const auto is_full = [&] {
    return !queue.waiting.empty() && (queue.waiting.size() >= options_.max_behind ||
                                      queue.bytes + bytes > options_.max_queue_bytes);
  };
  while (is_full()) {
    if (options_.slow == Slow::kDropOldest) {
      ++stats_.missed;
      queue.bytes -= queue.waiting.front()->body.view().size();
      queue.waiting.pop_front();
      continue;
    }
    if (options_.slow == Slow::kDropNewest) {
      ++stats_.missed;
      return refused("the subscriber is too slow and misses this message");
    }
    ++stats_.given_up;
    stats_.missed += queue.waiting.size() + 1;
    queue.waiting.clear();
    queue.bytes = 0;
    queue.given_up = target.epoch;
    return refused("the subscriber is too slow and is evicted");
  }
  queue.given_up = 0;
  queue.bytes += bytes;
  queue.waiting.push_back(message);
  if (!std::exchange(queue.sends, true)) idle.push_back(subscriber);
  return absl::OkStatus();
}

// --- On their way ---

void PacedTopic::Send(const Subscriber& subscriber) {
  Message next;
  {
    std::lock_guard lock(mutex_);
    Queue& queue = queues_.at(subscriber);
    if (queue.waiting.empty()) {
      queue.sends = false;
      return;
    }
    next = std::move(queue.waiting.front());
    queue.waiting.pop_front();
    queue.bytes -= next->body.view().size();
  }
  const auto gather = std::make_shared<GatherOperation>(
      to_, EncodedMessage{.type = next->type, .same = next, .meta = next->meta},
      ResultsCompletion([self = shared_from_this(), subscriber](const RawResults& results) {
        self->OnSent(subscriber, results);
      }));
  gather->SetPublication(*next->publication);
  gather->SetOnly(subscriber.first, subscriber.second);
  gather->Start(&ActorStats::gathers);
}

void PacedTopic::OnSent(const Subscriber& subscriber, const RawResults& results) {
  const bool asked = results.status.ok() || !results.results.empty();
  {
    std::lock_guard lock(mutex_);
    stats_.failed += !asked;
    for (const RawResult& result : results.results) {
      ++(result.answer.ok() ? stats_.reached : stats_.failed);
    }
  }
  if (asked) return Send(subscriber);
  // Too many calls are under way, or the system ends: then this never comes.
  RecipientsContext& env = to_->env();
  env.alarms().At(env.clock().Now() + kPause,
                  [self = shared_from_this(), subscriber] { self->Send(subscriber); });
}

void PacedTopic::AddTo(PublisherStats& stats) const {
  std::lock_guard lock(mutex_);
  stats.published += stats_.published;
  stats.not_published += stats_.not_published;
  stats.reached += stats_.reached;
  stats.failed += stats_.failed;
  stats.missed += stats_.missed;
  stats.given_up += stats_.given_up;
  for (const auto& [subscriber, queue] : queues_) {
    stats.waiting += queue.waiting.size();
    stats.under_way += queue.sends;
  }
}

}  // namespace grid::internal
