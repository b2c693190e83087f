#include "grid/directory/internal/client/confirmation_queue.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/directory/internal/client/directory_core.h"
#include "grid/directory/internal/server/subscription_confirmer.h"

namespace grid::internal {

void ConfirmationQueue::Add(Name name, bool spends_credit, Completion<absl::Status> completion) {
  credit_ += kCreditPerSubscription;
  UpdateCredit();
  const bool exhausted = spends_credit && credit_ <= Duration(0);
  if (exhausted) {
    CountUnconfirmed(1,
                     "subscribing has used up its time for slow or distant publishers; "
                     "Node::Subscribe with a completion token has no such limit");
  }
  if (exhausted || closed_) return completion.Complete(&core_.io(), absl::OkStatus());
  spending_ += spends_credit;
  waiting_.push_back({std::move(name), spends_credit, std::move(completion)});
  if (waiting_.size() == 1) SendBatch();
}

void ConfirmationQueue::Close() {
  closed_ = true;
  CompleteFirst(waiting_.size());
}

void ConfirmationQueue::SendBatch() {
  std::vector<Name> names;
  for (size_t i = 0; i < std::min(waiting_.size(), kNamesPerConfirmation); ++i)
    names.push_back(waiting_[i].name);
  core_.backend().Confirm(names, SubscriptionConfirmer::kLongestWait + core_.options().attempt,
                          [this, size = names.size()](const auto& late) { OnBatch(size, late); });
}

void ConfirmationQueue::OnBatch(size_t size, const absl::StatusOr<std::vector<std::string>>& late) {
  if (closed_) return;
  if (!late.ok()) {
    // End the later batches too, because each would wait for the same leader.
    size = waiting_.size();
    CountUnconfirmed(size, absl::StrCat("check the directory leader: ", late.status().message()));
  } else if (!late->empty() && late->front().empty()) {
    CountUnconfirmed(late->size(), "the directory leader has changed");
  } else if (!late->empty()) {
    CountUnconfirmed(
        late->size(),
        absl::StrCat("the publisher ", late->front(),
                     " has not responded in time; check whether it is frozen or overloaded"));
  }
  CompleteFirst(size);
  if (!waiting_.empty()) SendBatch();
}

void ConfirmationQueue::CompleteFirst(size_t count) {
  UpdateCredit();
  for (; count > 0; --count) {
    Waiting first = std::move(waiting_.front());
    waiting_.pop_front();
    spending_ -= first.spends_credit;
    first.completion.Complete(&core_.io(), absl::OkStatus());
  }
}

void ConfirmationQueue::UpdateCredit() {
  const TimePoint now = core_.Now();
  const Duration elapsed = now - std::exchange(credited_, now);
  if (spending_ > 0) credit_ -= elapsed;
  credit_ = std::min<Duration>(credit_ + elapsed / 10, kFullCredit);
}

void ConfirmationQueue::CountUnconfirmed(size_t count, const std::string& cause) {
  core_.stats()[&DirectoryStats::subscriptions_unconfirmed] += count;
  if (!warnings_.Due("", core_.Now())) return;
  core_.Log(LogLevel::kWarning,
            "a new subscription is unconfirmed, and may miss its first publications: " + cause);
}

}  // namespace grid::internal
