#include "tests/load/server_model.h"

#include <algorithm>
#include <deque>
#include <functional>
#include <memory>
#include <queue>
#include <tuple>
#include <utility>
#include <vector>

#include "grid/runtime/scheduler/scheduler.h"

namespace grid::load_test {
namespace {

constexpr size_t kNoCall = SIZE_MAX;
// Nested calls come over the node's connection to itself.
constexpr uint64_t kOwnNode = 100;

class ModelTask final : public WorkerTask {
 public:
  ModelTask(const Demand& demand, size_t index) : WorkerTask(demand), call(index) {}
  void RunOnWorker(const Permit&) override {}
  void Reject(std::unique_ptr<WorkerTask>, Shed) override {}
  absl::Status cancellation() const override { return absl::OkStatus(); }

  const size_t call;
};

class Server {
 public:
  Server(const HandlerWorkload& workload, const HandlerLimits& limits)
      : workload_(workload),
        entry_{.id = HandlerId{9}, .function = {}, .limits = limits},
        options_{.threads = kWorkerThreads,
                 .max_threads = workload.max_threads,
                 .cores = shares_cpu() ? workload.slots : 2,
                 .adapts = limits.max_concurrent == HandlerLimits::kUnlimited},
        scheduler_(options_),
        threads_(kWorkerThreads + workload.idle_threads),
        now_(workload.start) {
    scheduler_.set_threads(threads_);
  }

  Outcomes Run(TimePoint from) {
    for (const PlannedCall& plan : workload_.calls) {
      if (plan.arrives < from) continue;
      RunUntil(plan.arrives);
      const CallerSpec& caller = workload_.callers[plan.caller];
      outcomes_.push_back(
          {.begun = now_, .size = caller.size, .caller = plan.caller, .counts = !caller.hopeless});
      Submit({.plan = plan, .deadline = now_ + caller.timeout, .outcome = outcomes_.size() - 1},
             plan.caller + 1u);
      StartCalls();
    }
    RunUntil(now_ + 2 * workload_.timeout);
    return std::move(outcomes_);
  }

 private:
  enum class Stage { kQueued, kWaits, kAwaitsChild, kAwaitsSlot, kWorks, kEnded };
  enum class Event { kWaited, kWorked, kDeadline, kLook };
  struct Call {
    PlannedCall plan;
    TimePoint deadline;
    size_t outcome = kNoCall;  // of a call from outside
    size_t parent = kNoCall;   // of a nested call
    Stage stage = Stage::kQueued;
    WorkerTask* task = nullptr;
    Permit permit = {};
    size_t place = 0;  // in running_
  };
  template <typename T>
  using Earliest = std::priority_queue<T, std::vector<T>, std::greater<>>;

  bool shares_cpu() const { return workload_.bottleneck == Bottleneck::kCpu; }
  // Of each call that computes. All of them share the cores equally.
  double speed() const {
    return std::min(1.0, static_cast<double>(workload_.slots) /
                             static_cast<double>(std::max<size_t>(computing_.size(), 1)));
  }

  void RunUntil(TimePoint until) {
    for (;; StartCalls()) {
      const TimePoint next_event = events_.empty() ? TimePoint::max() : std::get<0>(events_.top());
      const TimePoint next_computed =
          computing_.empty()
              ? TimePoint::max()
              : now_ + Times(std::max(computing_.top().first - computed_, {}), 1 / speed());
      const TimePoint next = std::min({next_event, next_computed, until});
      computed_ += Times(next - now_, speed());
      now_ = next;
      if (next == next_computed) {
        const size_t call = computing_.top().second;
        computing_.pop();
        End(call, true);
      } else if (next == next_event) {
        const auto [at, event, call] = events_.top();
        events_.pop();
        Handle(event, call);
      } else {
        return;
      }
    }
  }

  void Handle(Event event, size_t index) {
    if (event == Event::kLook) return Look();
    Call& call = calls_[index];
    if (event == Event::kWaited) return AfterWait(index);
    if (event == Event::kWorked) {
      --slots_in_use_;
      End(index, true);
      return FillSlots();
    }
    if (call.stage == Stage::kQueued) {
      scheduler_.Withdraw(*call.task, now_);
      End(index, false);
    } else if (call.stage == Stage::kAwaitsChild ||
               (call.stage == Stage::kAwaitsSlot && workload_.gives_up)) {
      End(index, false);
    }
  }

  // --- The worker pool ---

  void Submit(const Call& call, uint64_t peer) {
    const size_t index = calls_.size();
    const Demand demand{&entry_, peer, workload_.callers[call.plan.caller].priority, now_,
                        call.deadline};
    auto task = std::make_unique<ModelTask>(demand, index);
    calls_.emplace_back(call).task = task.get();
    scheduler_.Submit(std::move(task), now_, rejected_);
    if (rejected_.empty() || rejected_.back().task.get() != calls_[index].task) {
      events_.emplace(call.deadline, Event::kDeadline, index);
    }
  }

  void StartCalls() {
    for (bool more = true; more || !rejected_.empty();) {
      for (const auto& rejected : rejected_)
        End(static_cast<ModelTask&>(*rejected.task).call, false);
      rejected_.clear();
      const auto [task, permit] =
          running_.size() < threads_ ? scheduler_.Next(now_, rejected_) : Scheduler::Started();
      more = task != nullptr;
      if (!more) continue;
      const size_t index = static_cast<ModelTask&>(*task).call;
      Call& call = calls_[index];
      call.permit = permit;
      call.stage = Stage::kWaits;
      call.place = running_.size();
      running_.push_back(index);
      if (call.plan.wait.count() == 0) {
        AfterWait(index);
      } else {
        events_.emplace(now_ + call.plan.wait, Event::kWaited, index);
      }
    }
    if (scheduler_.waiting() > 0 && !std::exchange(watching_, true)) {
      events_.emplace(now_ + options_.long_call, Event::kLook, kNoCall);
    }
  }

  // What the pool's monitor does while calls wait.
  void Look() {
    watching_ = false;
    if (scheduler_.waiting() > 0)
      scheduler_.ObserveCpu(entry_, running_.size(), computing_.size(), now_);
    if (threads_ == options_.max_threads) return;
    const auto is_long = [this](size_t index) {
      const Permit& permit = calls_[index].permit;
      return std::max(now_ - permit.started, permit.expected) >= options_.long_call;
    };
    const auto busy = static_cast<size_t>(std::count_if(running_.begin(), running_.end(), is_long));
    threads_ = std::max(threads_, scheduler_.WantedThreads(busy, now_));
    scheduler_.set_threads(threads_);
  }

  // --- The handler ---

  void AfterWait(size_t index) {
    Call& call = calls_[index];
    if (call.plan.child_work.count() == 0 || now_ >= call.deadline) return Work(index);
    call.stage = Stage::kAwaitsChild;
    PlannedCall child = call.plan;
    child.work = std::exchange(child.child_work, {});
    Submit({.plan = child, .deadline = call.deadline, .parent = index}, kOwnNode);
  }

  void Work(size_t index) {
    Call& call = calls_[index];
    if (call.plan.work.count() == 0) return End(index, true);
    call.stage = shares_cpu() ? Stage::kWorks : Stage::kAwaitsSlot;
    if (shares_cpu()) return computing_.emplace(computed_ + call.plan.work, index);
    awaiting_slot_.push_back(index);
    FillSlots();
  }

  void FillSlots() {
    for (; slots_in_use_ < workload_.slots && !awaiting_slot_.empty(); awaiting_slot_.pop_front()) {
      Call& call = calls_[awaiting_slot_.front()];
      if (call.stage != Stage::kAwaitsSlot) continue;
      call.stage = Stage::kWorks;
      ++slots_in_use_;
      events_.emplace(now_ + call.plan.work, Event::kWorked, awaiting_slot_.front());
    }
  }

  void End(size_t index, bool ok) {
    Call& call = calls_[index];
    if (std::exchange(call.stage, Stage::kEnded) != Stage::kQueued) {
      calls_[running_.back()].place = call.place;
      running_[call.place] = running_.back();
      running_.pop_back();
      const bool measured = shares_cpu() && call.permit.expected >= Scheduler::kMeasureCpuFrom;
      scheduler_.Finish(call.permit, now_, measured ? call.plan.work : Duration());
    }
    ok = ok && now_ < call.deadline;
    if (call.parent == kNoCall) {
      if (ok) outcomes_[call.outcome].took = now_ - call.plan.arrives;
    } else if (calls_[call.parent].stage == Stage::kAwaitsChild) {
      ok ? Work(call.parent) : End(call.parent, false);
    }
  }

  const HandlerWorkload& workload_;
  const HandlerEntry entry_;
  const SchedulerOptions options_;
  Scheduler scheduler_;
  Scheduler::Rejections rejected_;
  size_t threads_;
  bool watching_ = false;
  TimePoint now_;
  Earliest<std::tuple<TimePoint, Event, size_t>> events_;
  std::deque<Call> calls_;
  std::vector<size_t> running_;
  Outcomes outcomes_;

  size_t slots_in_use_ = 0;
  std::deque<size_t> awaiting_slot_;
  // The CPU time that a call would have got if it had computed since the start.
  Duration computed_{0};
  Earliest<std::pair<Duration, size_t>> computing_;  // by the computed_ at which each is done
};

}  // namespace

Outcomes Serve(const HandlerWorkload& workload, const HandlerLimits& limits, TimePoint from) {
  return Server(workload, limits).Run(from);
}

}  // namespace grid::load_test
