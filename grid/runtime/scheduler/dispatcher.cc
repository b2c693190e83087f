#include "grid/runtime/scheduler/dispatcher.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

namespace grid {
namespace {

// While several connections keep delivering calls, a worker is woken at these intervals.
constexpr std::chrono::microseconds kWakeInterval{200};

// A late wake-up must not delay an urgent call, nor fill a handler's queue.
bool CanWaitForWakeUp(const std::unique_ptr<WorkerTask>& task) {
  const Demand& demand = task->demand();
  return OutputQueue::ClassOf(demand.priority) >= OutputQueue::kNormal &&
         demand.entry->limits.max_queued == HandlerLimits::kUnlimited;
}

// Reverses the calls of one event, except that those with a higher priority come last.
void SortNextLast(WorkerTasks& tasks) {
  const auto urgent = [](const auto& a, const auto& b) {
    return OutputQueue::ClassOf(a->demand().priority) < OutputQueue::ClassOf(b->demand().priority);
  };
  if (!std::is_sorted(tasks.begin(), tasks.end(), urgent))
    std::stable_sort(tasks.begin(), tasks.end(), urgent);
  std::reverse(tasks.begin(), tasks.end());
}

}  // namespace

void Dispatcher::Submit(WorkerTasks& tasks, TimePoint now, bool alone) {
  if (runner_ != nullptr && !wake_deferred_) {
    const std::lock_guard lock(mutex_);
    if (FitsInline(tasks, now) && runner_->CanLeave() && workers_.Enter(loan_)) {
      pending_.assign(std::move_iterator(tasks.begin()), std::move_iterator(tasks.end()));
      tasks.clear();
      SortNextLast(pending_);
      return runner_->Leave(*this);
    }
    QueueRest();
  }
  Queue(tasks, now, alone);
}

// One wake-up can serve all connections that are ready, so it is posted behind their events.
void Dispatcher::Queue(WorkerTasks& tasks, TimePoint now, bool alone) {
  const bool may_defer = !alone && now - woken_at_ < kWakeInterval &&
                         std::all_of(tasks.begin(), tasks.end(), CanWaitForWakeUp);
  const bool posted = std::exchange(wake_deferred_, workers_.Submit(tasks, &loan_, may_defer));
  if (!wake_deferred_) {
    woken_at_ = now;
  } else if (!posted) {
    loop_.Post([this] {
      if (std::exchange(wake_deferred_, false)) workers_.WakeWorker();
    });
  }
}

bool Dispatcher::FitsInline(const WorkerTasks& tasks, TimePoint now) {
  Duration budget = budget_.Available(now);
  for (const auto& task : tasks) {
    const HandlerEntry& entry = *task->demand().entry;
    Route& route = routes_[&entry];
    if (now >= route.terms.until) Renew(entry, route, now);
    const std::optional<Duration> expected = route.terms.expected;
    if (!expected.has_value() || (budget -= *expected) < Duration(0)) return false;
  }
  return true;
}

void Dispatcher::Renew(const HandlerEntry& entry, Route& route, TimePoint now) {
  route.terms = workers_.RenewTerms(entry, std::exchange(route.unreported, {}), now);
}

void Dispatcher::QueuePending() {
  const std::lock_guard lock(mutex_);
  QueueRest();
}

void Dispatcher::QueueRest() {
  if (pending_.empty()) return;
  std::reverse(pending_.begin(), pending_.end());
  workers_.Submit(pending_, &loan_);
}

void Dispatcher::Forget(const HandlerEntry& entry) {
  const std::lock_guard lock(mutex_);
  routes_.erase(&entry);
}

void Dispatcher::Run() {
  const std::lock_guard lock(mutex_);
  workers_.RunInPlace(loan_, [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { RunPending(); });
}

void Dispatcher::RunPending() {
  TimePoint now = workers_.Now();
  // Twice the budget, because the estimate of the calls' times is only a mean.
  const TimePoint end = now + 2 * InlineBudget::kMost;
  Duration sum{0};
  while (!pending_.empty() && now < end && StartNext(now)) {
    sum += RunStarted();
    if (!pending_.empty()) now = workers_.Now();
  }
  budget_.Spend(sum);
  QueueRest();
}

// False: the call has to wait or to be rejected, which is the scheduler's job.
bool Dispatcher::StartNext(TimePoint now) {
  const WorkerTask& task = *pending_.back();
  const Demand& demand = task.demand();
  if (loan_.recalled() || now >= demand.deadline || !task.cancellation().ok()) return false;
  const InlineTerms& terms = routes_[demand.entry].terms;
  if (!terms.expected.has_value()) return false;
  permit_ = terms.needs_permit ? workers_.StartInline(loan_, demand, now, /*runs_already=*/false)
                               : Permit{.started = now};
  if (terms.needs_permit && permit_.flow == nullptr) return false;
  running_ = std::move(pending_.back());
  pending_.pop_back();
  inline_calls_.Add(1);
  return true;
}

// Returns the time of the handler. Releases the lock while code of the program may run.
Duration Dispatcher::RunStarted() {
  WorkerTask& task = *running_;
  Permit permit = permit_;
  mutex_.unlock();
  task.RunOnWorker(permit);
  const TimePoint ended = workers_.Now();
  const Duration took = ended - permit.started;
  mutex_.lock();

  permit = permit_;  // a takeover may have replaced it
  const HandlerEntry& entry = *task.demand().entry;
  Route& route = routes_[&entry];
  if (permit.flow == nullptr) {
    route.unreported.Add(took);
    if (took > ShortHandler::kShort) Renew(entry, route, ended);
  } else if (took > ShortHandler::kShort) {
    route.terms.until = ended;
  }
  std::unique_ptr<WorkerTask> self = std::move(running_);

  mutex_.unlock();
  task.PassOn(std::move(self));
  if (permit.flow != nullptr) workers_.Finish(permit, ended, &loan_);
  mutex_.lock();
  return took;
}

void Dispatcher::OnTakeOver() {
  const std::lock_guard lock(mutex_);
  if (running_ != nullptr && permit_.flow == nullptr) {
    const Demand& demand = running_->demand();
    Renew(*demand.entry, routes_[demand.entry], permit_.started);
    permit_ = workers_.StartInline(loan_, demand, permit_.started, /*runs_already=*/true);
  }
  QueueRest();
}

}  // namespace grid
