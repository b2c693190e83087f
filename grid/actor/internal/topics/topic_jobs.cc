// A publication to groups is a job, and needs a worker. Without any, it waits among the unaddressed ones.
#include "grid/actor/internal/topics/publisher_core.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/rejections.h"
#include "handlers/delivery.h"

namespace grid::internal {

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
