// An actor's stop hook: its permit, and its run.
//
//   Retire, or idle --> serves, and waits for a permit --> the mailbox closes --> the hook runs
//                                                                 | a backlog          ^
//                                                                 v                    |
//   Stop --> the mailbox closes --> works off its backlog without a permit --> waits for one
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/post.hpp>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/foreign_hook.h"
#include "grid/actor/internal/host/actor_cell.h"
#include "handlers/internal/user_code.h"

namespace grid::internal {
namespace {

// How long an actor keeps its permit for its last messages. Without this, actors that are always busy
// would pass the permit on at once, and all close their mailboxes together.
constexpr std::chrono::milliseconds kTimeForLastMessages{100};

}  // namespace

void ActorCell::Retire() {
  asked_to_retire_ = true;
  if (!started_with_hook_ || stopping() != Stopping::kNo) return Stop(StopMode::kAfterQueue);
  retiring_ = true;
  AskForEarlyPermit();
}

void ActorCell::AskForEarlyPermit() {
  if (wants_early_permit_.exchange(true)) return;
  const auto rank = [this] {
    return stop_awaited_ ? HookPermits::kOpenAndAwaited : HookPermits::kOpen;
  };
  runtime_->hook_permits->Acquire(
      {.owner = this, .granted = [self = Self()] { self->OnEarlyPermit(); }, .rank = rank});
}

// This does not wait for the strand, which a handler may block.
void ActorCell::OnEarlyPermit() {
  if (has_early_permit_.exchange(true)) runtime_->hook_permits->Release(this);
  wants_early_permit_ = false;
  runtime_->alarms->After(kTimeForLastMessages, [weak = std::weak_ptr<ActorCell>(Self())] {
    if (const auto self = weak.lock()) {
      self->ReturnEarlyPermit();
      self->CutBacklog();
    }
  });
  if (retiring_) Stop(StopMode::kAfterQueue);
  asio::post(strand_, [self = Self()] {
    self->StopIfIdle(/*has_permit=*/true);
    const bool used_again = self->stopping() == Stopping::kNo;
    if (used_again || self->finished_) self->ReturnEarlyPermit();
    if (used_again) self->AskTimers();
  });
}

void ActorCell::ReturnEarlyPermit() {
  if (has_early_permit_.exchange(false)) runtime_->hook_permits->Release(this);
}

void ActorCell::CutBacklog() {
  if (runtime_->cuts_backlogs && started_with_hook_ && stopping() == Stopping::kAfterQueue) {
    Stop(StopMode::kAfterCurrent);
  }
}

bool ActorCell::MayRunStopHook() {
  if (interrupted_ || !failure_.ok()) return false;
  Holds();  // notices a lease that has expired
  std::lock_guard lock(mutex_);
  return hook_survives_ || (stopping() != Stopping::kKill && why_.ok());
}

void ActorCell::BeginStopHook() {
  if (!MayRunStopHook()) return SkipStopHook();
  hook_waits_ = true;
  if (has_early_permit_.exchange(false)) return RunStopHook();
  const auto rank = [this] {
    if (has_refused_) return HookPermits::kHasRefused;
    return stop_awaited_ ? HookPermits::kClosedAndAwaited : HookPermits::kClosed;
  };
  runtime_->hook_permits->Acquire(
      {.owner = this,
       .granted = [self = Self()] { asio::post(self->strand_, [self] { self->RunStopHook(); }); },
       .rank = rank});
}

void ActorCell::RunStopHook() {
  const bool waited = hook_waits_;  // otherwise a kill has ended the actor
  hook_waits_ = false;
  if (!waited || !MayRunStopHook()) {
    runtime_->hook_permits->Release(this);
    if (waited) SkipStopHook();
    return;
  }
  const Lane lane = NewLane();
  // Without a limit, two hooks that call each other's actors would hold both names.
  const TimePoint end = runtime_->clock->Now() + options_.stop_timeout;
  const Alarms::Id limit = runtime_->alarms->At(end, [weak = std::weak_ptr<ActorCell>(Self())] {
    if (const auto self = weak.lock()) asio::post(self->strand_, [self] { self->CancelLanes(); });
  });
  auto ended = [self = Self(), lane, end, limit](const std::exception_ptr& thrown,
                                                 absl::Status status) {
    self->lanes_.erase(lane);
    self->runtime_->alarms->Cancel(limit);
    self->runtime_->hook_permits->Release(self.get());
    if (thrown != nullptr) status = absl::InternalError(ExceptionText(thrown));
    if (!status.ok() && self->runtime_->clock->Now() >= end) {
      status = absl::DeadlineExceededError(absl::StrCat(
          "the limit ActorOptions::stop_timeout is ", self->options_.stop_timeout.count(), " ms"));
    }
    RunAsHook(0, [&] { self->OnStopHookEnd(status); });
  };
  asio::co_spawn(HookExecutor(), AwaitStopHook(),
                 asio::bind_cancellation_slot(lane->slot(), std::move(ended)));
}

asio::awaitable<absl::Status> ActorCell::AwaitStopHook() {
  ActorContext context(*this, nullptr);
  const std::unique_ptr<StopHook> hook = std::move(actor_->stop_hook_);
  asio::awaitable<absl::Status> running = (*hook)(context);
  if (!running.valid()) co_return absl::OkStatus();
  co_return co_await std::move(running);
}

void ActorCell::SkipStopHook() {
  OnStopHookEnd(absl::AbortedError("it was skipped after a kill, a lost lease or an exception"));
}

void ActorCell::OnStopHookEnd(const absl::Status& status) {
  if (status.ok()) return Finish();
  const std::string text =
      absl::StrCat(name().text(), ": the stop hook failed: ", status.ToString());
  runtime_->failed_stop_hook.Set(text);
  Count(runtime_->counters[&ActorStats::stop_hooks_failed]);
  stop_hook_failed_ = true;
  if (stopping() == Stopping::kKill) {
    // With a limit, because a lost lease kills all actors at once.
    answers_->Log(LogLevel::kError, "the stop hook failed", status.ToString());
  } else {
    // Without a limit, because this line may be the only record of a lost state.
    runtime_->log->Log(LogLevel::kError, "actor " + text);
    std::lock_guard lock(mutex_);
    why_.Update(absl::DataLossError(text));
  }
  Finish();
}

absl::Status ActorCell::StopHookError() {
  if (!stop_hook_failed_) return absl::OkStatus();
  absl::Status cause = why();
  if (absl::IsDataLoss(cause)) return cause;
  // Don't name the hook after a kill, because each Python actor has one, even without on_stop.
  const char* const what =
      killed() ? " was killed before it had stopped" : ": the stop hook did not finish";
  return absl::DataLossError(
      absl::StrCat(name().text(), what, cause.ok() ? "" : ": ", cause.message()));
}

}  // namespace grid::internal
