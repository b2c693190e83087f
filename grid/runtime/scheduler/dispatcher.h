// Dispatcher: starts the scheduled calls that one I/O thread has read. Short calls run inline, on that
// thread, which saves two thread switches. All others go to the WorkerPool's queue.
//
// An inline call is never queued, and usually takes no lock that I/O threads share. The dispatcher
// keeps two things from call to call for that:
//
//   - The place of an idle worker (WorkerPool::Loan). The pool recalls it as soon as a queued call
//     lacks a worker, so an inline call never takes the thread of a call that waits.
//   - The scheduler's InlineTerms for each route. They are renewed when they expire, and after a call
//     that was not short.
//
// Inline calls run after the event, outside the loop (LoopRunner). If one blocks, the standby thread
// registers it with the scheduler, and queues the calls behind it. inline_policy.h chooses the calls.
#ifndef GRID_GRID_RUNTIME_SCHEDULER_DISPATCHER_H_
#define GRID_GRID_RUNTIME_SCHEDULER_DISPATCHER_H_

#include <cstddef>
#include <cstdint>
#include <memory>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "grid/base/light_mutex.h"
#include "grid/mux/counters.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/io/loop_runner.h"
#include "grid/runtime/scheduler/inline_policy.h"
#include "grid/runtime/scheduler/worker_pool.h"

namespace grid {

// Aligned, so that the dispatchers of two threads share no cache line.
class alignas(64) Dispatcher final : private LoopRunner::Work {
 public:
  // `runner`: that of `loop`; null: no call runs inline.
  Dispatcher(IoLoop& loop, LoopRunner* runner, WorkerPool& workers)
      : loop_(loop),
        runner_(runner),
        workers_(workers),
        loan_(workers.NewLoan()),
        budget_(workers.cores()) {}

  // On the loop, in place of WorkerPool::Submit. `alone`: no other connection of the loop is active.
  void Submit(WorkerTasks& tasks, TimePoint now, bool alone);
  // On the loop. Queues the calls that were going to run inline, so that they can be withdrawn.
  void QueuePending();
  // The handler was removed, and its calls have ended.
  void Forget(const HandlerEntry& entry);
  // Any thread.
  uint64_t inline_calls() const { return inline_calls_.Get(); }

 private:
  struct Route {
    InlineTerms terms;
    InlineTimes unreported;
  };

  void Queue(WorkerTasks& tasks, TimePoint now, bool alone);
  bool FitsInline(const WorkerTasks& tasks, TimePoint now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Renew(const HandlerEntry& entry, Route& route, TimePoint now);
  void QueueRest() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void RunPending() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool StartNext(TimePoint now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Duration RunStarted() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) ABSL_NO_THREAD_SAFETY_ANALYSIS;

  // LoopRunner::Work
  void Run() override;
  void OnTakeOver() override;

  IoLoop& loop_;
  LoopRunner* const runner_;
  WorkerPool& workers_;
  WorkerPool::Loan& loan_;
  Counter inline_calls_;
  // Of the loop.
  TimePoint woken_at_;          // calls were last queued without deferring the wake-up
  bool wake_deferred_ = false;  // queued calls wait for a wake-up that is posted

  // Only the two threads of this loop take it. They run at the same time after a takeover.
  internal::LightMutex mutex_;
  InlineBudget budget_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<const HandlerEntry*, Route> routes_ ABSL_GUARDED_BY(mutex_);
  WorkerTasks pending_ ABSL_GUARDED_BY(mutex_);  // to run inline, the next one last
  // The call whose handler runs. Its permit has no flow unless the scheduler counts the call.
  std::unique_ptr<WorkerTask> running_ ABSL_GUARDED_BY(mutex_);
  Permit permit_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_SCHEDULER_DISPATCHER_H_
