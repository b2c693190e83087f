// A publication to groups is a job, and needs a worker. Without any, it waits among the unaddressed ones.
#include "grid/actor/internal/topics/publisher_core.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/rejections.h"
#include "handlers/delivery.h"

namespace grid::internal {

bool PublisherCore::KeepsJobsInOrder() const {
  return options_.max_under_way == 1 && waits_for_slow_ && audience_.grouped();
}

Subscribers PublisherCore::BusyWorkers() const {
  Subscribers busy;
  if (publications_.queued() == 0 || !KeepsJobsInOrder()) return busy;
  for (const auto& [key, one] : subscribers_) {
    if (one->queue.awaited() > 0 && one->by_name == nullptr && audience_.InGroup(*one->target))
      busy.push_back(one);
  }
  return busy;
}

SubscriberPtr PublisherCore::NextWorker(const SubscriberPtr& chosen, const Subscribers& busy) {
  if (chosen->by_name != nullptr || !audience_.InGroup(*chosen->target)) return chosen;
  const size_t segments = audience_.GroupSegments();
  const std::string_view group = GroupOf(chosen->target->target.name, segments);
  SubscriberPtr absent;
  for (const SubscriberPtr& one : busy) {
    // Skip a worker that has gone, because HandOver passes its queue on.
    if (one->queue.HasKept() || one->presence.ended() || one->successor != nullptr ||
        GroupOf(one->target->target.name, segments) != group)
      continue;
    if (!one->IsAbsent()) return one;
    if (absent == nullptr || one->queue.awaited() > absent->queue.awaited()) absent = one;
  }
  if (absent == nullptr) return chosen;
  SubscriberPtr present = chosen->IsAbsent() ? StandIn(*chosen, /*present=*/true) : chosen;
  if (present == nullptr) return absent;
  MoveJobs(absent, present);
  return present;
}

void PublisherCore::MoveJobs(const SubscriberPtr& from, const SubscriberPtr& to) {
  if (!KeepsJobsInOrder()) return;
  SubscriberQueue& queue = from->queue;
  // Leave a deduplicated job that may have been executed, because only its member remembers it.
  size_t first = queue.sent();
  while (first < queue.size() && queue[first].call != 0 && queue[first].maybe_executed) ++first;
  if (first == queue.size()) return;
  while (first < queue.size()) Enqueue(to, queue.Take(first));
  if (first == 0 || queue.awaited() == 0) BeginNext(*from);
}

bool PublisherCore::HasWorker() {
  // Spread refuses an audience that is too large to be addressed.
  if (addressed_.size() != audience_.targets()->size()) return true;
  const auto listed = [this](const SubscriberPtr& one) {
    return !one->IsAbsent() || one->StandingAt(Now(), to_->policy()) < Standing::kExcused ||
           StandIn(*one, /*present=*/true) != nullptr;
  };
  const auto expected = [this](const SubscriberPtr& one) {
    return one->presence.expected() && StandingOf(*one) < Standing::kExcused;
  };
  return std::ranges::any_of(addressed_, listed) || std::ranges::any_of(vanished_, expected);
}

bool PublisherCore::AwaitWorker(const TopicItem& job) {
  if (!without_worker_since_.has_value()) without_worker_since_ = Now();
  // Count from the call, so that the jobs behind the window do not each wait in turn.
  const TimePoint end = std::max(job.began, *without_worker_since_) + TimeForWorker();
  if (end <= Now()) {
    publications_.RefuseNext(NoWorkerError());
    return false;
  }
  WakeAt(std::min<TimePoint>(end, Now() + kHealthCheck));
  return true;
}

std::chrono::milliseconds PublisherCore::TimeForWorker() const {
  const CallPolicy& policy = to_->policy();
  return policy.wait_for_holder ? policy.deadline : std::min(policy.hand_over, policy.deadline);
}

absl::Status PublisherCore::NoWorkerError() const {
  return NotSent(absl::NotFoundError(
      absl::StrCat("no worker has subscribed to ", to_->selector().ToString(), " within ",
                   TimeForWorker().count(), " ms; start one, or set CallPolicy::wait_for_holder")));
}

void PublisherCore::ReturnUnreceivedJobs(Publications::Finished& finished) {
  const auto returned = [this](const TopicItemPtr& job) {
    if (!job->refused.ok() || job->HasReceiver() || !TakeBack(*job)) return false;
    if (job->again != nullptr && job->again->HasReceiver()) return false;
    job->again = nullptr;  // no group has done it, so any worker may
    if (carrier_ == nullptr) {
      job->refused = SystemStoppedError();
      return false;
    }
    job->message.deadline = Now() + to_->policy().deadline;
    publications_.Return(job);
    return true;
  };
  finished.erase(std::remove_if(finished.begin(), finished.end(), returned), finished.end());
}

bool PublisherCore::TakeBack(TopicItem& job) {
  for (const auto& [key, subscriber] : subscribers_) {
    if (job.queues == 0) break;
    SubscriberQueue& queue = subscriber->queue;
    for (size_t i = queue.size(); job.queues > 0 && i-- > 0;) {
      if (queue[i].item != &job) continue;
      if (i < queue.sent() || queue[i].maybe_executed) {
        ++stats_.failed;
        job.exceptions.push_back({TopicItem::kUnlisted, /*only_queued=*/false, subscriber->target,
                                  subscriber->AbsentError(/*queued=*/true)});
        return false;
      }
      publications_.Release(*queue.Take(i).item);
      if (i == 0) BeginNext(*subscriber);
      MarkReady(subscriber);
    }
  }
  return true;
}

}  // namespace grid::internal
