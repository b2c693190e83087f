// InlineCalls: runs calls of short worker handlers on the I/O thread that has read them, which saves
// two thread switches.
//
// The calls pass the scheduler as all others do. But no worker is woken: after the event, the I/O
// thread leaves its loop (LoopRunner) and takes the place of an idle worker (WorkerPool::RunInline).
// inline_policy.h decides when it does so. One for each loop.
#ifndef GRID_GRID_RUNTIME_SCHEDULER_INLINE_CALLS_H_
#define GRID_GRID_RUNTIME_SCHEDULER_INLINE_CALLS_H_

#include <cstddef>

#include "grid/runtime/io/loop_runner.h"
#include "grid/runtime/scheduler/inline_policy.h"
#include "grid/runtime/scheduler/worker_pool.h"

namespace grid {

class InlineCalls final : private LoopRunner::Work {
 public:
  InlineCalls(LoopRunner& runner, WorkerPool& workers, size_t cores)
      : runner_(runner), workers_(workers), budget_(cores) {}

  // On the loop, in place of WorkerPool::Submit.
  void Submit(WorkerTasks& tasks, TimePoint now) {
    // While Run goes on after a takeover, CanLeave is false. So one thread at a time uses the budget.
    if (!runner_.CanLeave()) return workers_.Submit(tasks);
    if (workers_.SubmitInline(tasks, budget_.Available(now))) runner_.Leave(*this);
  }

 private:
  // Twice the budget, because the estimate of the calls' times is only a mean.
  void Run() override { budget_.Spend(workers_.RunInline(2 * InlineBudget::kMost)); }
  void OnTakeOver() override { workers_.WakeWorker(); }

  LoopRunner& runner_;
  WorkerPool& workers_;
  InlineBudget budget_;
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_SCHEDULER_INLINE_CALLS_H_
