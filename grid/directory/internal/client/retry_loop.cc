#include "grid/directory/internal/client/retry_loop.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/directory/internal/client/directory_core.h"

namespace grid::internal {

bool MayPass(const absl::Status& status) {
  return absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status) ||
         absl::IsCancelled(status) || absl::IsAborted(status);
}

RetryLoop::RetryLoop(std::shared_ptr<DirectoryCore> core, TimePoint deadline, Attempt attempt,
                     Done finished)
    : core_(std::move(core)),
      deadline_(deadline),
      attempt_(std::move(attempt)),
      finished_(std::move(finished)),
      timer_(core_->io(), *core_->options().clock, core_->options().back_off, core_->random(),
             [this] { OnTimer(); }) {}

void RetryLoop::Run() {
  const TimePoint now = core_->Now();
  if (now >= deadline_) return OnTimer();
  pausing_ = sleeping_ = false;
  // No attempt lasts beyond the deadline, so one timer does for both.
  deadline_ == TimePoint::max() ? timer_.Clear() : timer_.Set(deadline_);
  attempt_(
      std::min<Duration>(core_->options().attempt, deadline_ - now),
      [self = shared_from_this()](absl::Status status) { self->OnAttempted(std::move(status)); });
}

void RetryLoop::OnAttempted(absl::Status status) {
  if (finished_ == nullptr) return;
  if (!MayPass(status)) return End(std::move(status));
  last_ = std::move(status);
  pausing_ = true;
  sleeping_ = shares_polling_ && !core_->MayPoll(this);
  if (!sleeping_) return timer_.SetAfterFailure(deadline_);
  // Let all sleepers together still try ten times a second, because a name may turn out to be taken.
  timer_.Set(std::min<TimePoint>(
      deadline_, core_->Now() + std::chrono::milliseconds(100 * core_->operations())));
}

bool RetryLoop::EndSleep() {
  if (!std::exchange(sleeping_, false)) return false;
  timer_.Set(core_->Now());
  return true;
}

void RetryLoop::Wake() {
  if (!pausing_ || sleeping_) return;
  ++core_->stats()[&DirectoryStats::retries];
  Run();
}

void RetryLoop::OnTimer() {
  sleeping_ = false;
  if (core_->Now() < deadline_) return Wake();
  End(absl::DeadlineExceededError(last_.ok()
                                      ? "the directory did not answer in time"
                                      : absl::StrCat("not done in time: ", last_.message())));
}

void RetryLoop::End(absl::Status why) {
  if (finished_ == nullptr) return;
  const auto self = shared_from_this();
  auto finished = std::exchange(finished_, nullptr);
  pausing_ = false;
  timer_.Clear();
  core_->Forget(this);
  core_->OnPollerEnded(this, !MayPass(why));
  // Not the attempt: it may be what called us.
  finished(std::move(why));
}

}  // namespace grid::internal
