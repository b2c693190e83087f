// WorkerPool: runs the calls that its Scheduler chooses, on threads of its own or on an executor of
// the host program. Thread-safe.
//
// A short task costs mostly its wake-up, so workers are woken one at a time: Submit wakes one idle
// worker for all its tasks, and a worker that leaves tasks behind wakes the next before it runs its
// own. A burst of short tasks costs a wake-up or two; one that blocks delays nothing while a worker
// is idle. The worker that became idle last is woken first: its caches are warm, and the others stay
// idle long enough to end.
//
// A long task keeps its worker. While others could start, a monitor thread adds a worker for each
// long one, so that `threads` are left for short tasks, up to `max_threads` in all. Idle workers
// beyond `threads` end after `keep_idle`. The monitor also reports to the scheduler which tasks
// compute. Short tasks that compute get a worker for each core, and those that sleep get workers as
// long as that raises their throughput.
//
// The system may refuse a thread long before `max_threads`, when stuck tasks already hold all workers.
// So a pool that grows first creates a spare thread for every seven workers. After a refusal, the
// threads that exist are the maximum, and the spares are its reserve.
//
// An I/O thread may run short tasks inline (dispatcher.h). It borrows the place of an idle worker, whose
// own thread stays asleep. So no more tasks run at once than there are workers.
//
// The shortest tasks end before the monitor can observe them. If they keep finding no idle worker, the
// pool doubles until it has a worker for each core. A pool of one worker does not.
//
// A task is long once it has held its worker for 10 ms, or from its start if its handler's calls
// take that long on average. throughput.h derives the threads for short tasks that sleep. The pool
// never adds threads to the program's executor. It posts a function there for each waiting task,
// which chooses its task only when it runs.
#ifndef GRID_GRID_RUNTIME_SCHEDULER_WORKER_POOL_H_
#define GRID_GRID_RUNTIME_SCHEDULER_WORKER_POOL_H_

#include <sys/types.h>

#include <atomic>
#include <boost/asio/any_io_executor.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/runtime/io/process_mark.h"
#include "grid/runtime/scheduler/scheduler.h"
#include "handlers/internal/steady_condition.h"

namespace grid {

struct WorkerPoolOptions {
  SchedulerOptions scheduler = {};
  // Runs the tasks instead of threads of the pool's own. The scheduler's numbers of threads are
  // ignored then.
  boost::asio::any_io_executor executor = {};
  std::shared_ptr<Clock> clock = RealClock();
  std::shared_ptr<LogSink> log = NullLog();  // gets a warning when max_threads are too few
  std::chrono::milliseconds keep_idle{10'000};
  size_t cores = 0;  // 0: those that the process may use
};

// Must be owned by a shared_ptr: the executor may keep functions for longer than the pool lives.
class WorkerPool final : public std::enable_shared_from_this<WorkerPool> {
  struct Worker;

 public:
  // The place of a worker, which one I/O thread may keep between its inline tasks.
  class alignas(64) Loan {
   public:
    // After Enter: the pool needs the worker, so no further task may start.
    bool recalled() const { return state_.load(std::memory_order_relaxed) == State::kRecalled; }

   private:
    friend class WorkerPool;
    // The borrower switches between the first two without the lock. Other changes need it.
    enum class State : uint8_t { kUnused, kInUse, kRecalled };

    std::atomic<State> state_{State::kRecalled};
    Worker* worker_ = nullptr;
    pid_t thread_ = 0;  // of the borrower
  };

  explicit WorkerPool(WorkerPoolOptions options);
  ~WorkerPool();  // Stop()

  // Throws std::system_error if the system refuses a thread.
  void Start();
  // The monitor thread calls `check` at once, and again after the time that it returns, until Stop.
  // Starts that thread if necessary, and then throws as Start does.
  void SetWatchdog(std::function<Duration()> check);
  // Runs or rejects each of `tasks`, and leaves that empty.
  void Submit(WorkerTasks& tasks) { Submit(tasks, nullptr); }
  // Also recalls the caller's `loan`, so that its later tasks do not overtake these. With `may_defer` it
  // may wake no worker and return true. The caller must then call WakeWorker soon. If it is held up,
  // the monitor does so.
  bool Submit(WorkerTasks& tasks, Loan* loan, bool may_defer = false);
  void WakeWorker();
  // Submits a task that is no call, but shares the threads like a call to that handler and subroute.
  // `make` runs under the lock, and gets the entry for its Demand, which has no limits and no line.
  void SubmitWork(HandlerId handler, std::string_view subroute,
                  absl::FunctionRef<std::unique_ptr<WorkerTask>(const HandlerEntry&)> make);
  // For a task that waits only for its line. Returns it with a permit if the line is free. Otherwise
  // the Finish of its predecessor starts it.
  Scheduler::Started StartOrJoinLine(std::unique_ptr<WorkerTask> task);

  // It lives as long as the pool, and has no worker yet.
  Loan& NewLoan();
  // Begins a use of `loan`. Takes the lock only if it has no worker. False: none can be spared.
  bool Enter(Loan& loan);
  // Must follow each successful Enter. During `tasks`, this thread counts as the borrowed worker.
  void RunInPlace(Loan& loan, absl::FunctionRef<void()> tasks);
  // These two pass on to the scheduler. A permit without a flow means that the task may not start.
  InlineTerms RenewTerms(const HandlerEntry& entry, const InlineTimes& ran, TimePoint now);
  Permit StartInline(Loan& loan, const Demand& demand, TimePoint started, bool runs_already);

  // Takes back a task that has not started. Null if it has, or if it was not submitted.
  std::unique_ptr<WorkerTask> Withdraw(WorkerTask& task);
  // Returns the permit of a handler that does not run on a worker. `loan`: that of StartInline.
  void Finish(const Permit& permit, TimePoint ended, Loan* loan = nullptr);
  // The peer submits nothing more.
  void Forget(uint64_t peer);
  // The handler was removed, and none of its calls waits.
  void Forget(const HandlerEntry& entry);
  // Waits for running tasks; no other starts. Not on a worker, and not on two threads at once.
  // Idempotent.
  void Stop();

  // What the caller of a rejected call is told.
  absl::Status ErrorFor(Shed why, const HandlerEntry& entry) const;

  size_t waiting() const;
  size_t threads() const;
  // How often tasks began to wait because long ones had all the threads that they may use, or
  // because the system gave no more threads.
  uint64_t exhausted() const;
  size_t cores() const { return options_.cores; }
  TimePoint Now() const { return options_.clock->Now(); }
  std::vector<Scheduler::RouteState> Routes() const;
  bool LacksPermitSince(const WorkerTask& task, TimePoint since) const;  // see Scheduler
  // True inside a task, also on the host program's executor.
  bool RunningHere() const;

 private:
  struct Worker {
    // What the monitor knows of the task that runs in this place.
    struct Task {
      const HandlerEntry* entry = nullptr;  // null: there is none
      uint64_t began = UINT64_MAX;          // looks_ at that time
      pid_t thread = 0;
      bool timed = false;  // its CPU time is measured
    };

    std::thread thread;
    // Shared, as it is notified without the lock, when the worker may have ended.
    std::shared_ptr<internal::SteadyCondition> wake = std::make_shared<internal::SteadyCondition>();
    bool spare = true;    // it is in spares_
    bool wanted = false;  // it was taken from idle_
    bool lent = false;    // an I/O thread has its place
    Task task;
  };
  using Workers = std::list<Worker>;
  // What is to be done once the lock is released.
  struct Due {
    std::shared_ptr<internal::SteadyCondition> wake;
    size_t posts = 0;  // to the executor
    Scheduler::Rejections rejected;
  };

  void Work(Workers::iterator self);
  void WorkOnce();
  bool RunNext(std::unique_lock<std::mutex>& lock, TimePoint& now, Worker* worker)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) ABSL_NO_THREAD_SAFETY_ANALYSIS;
  bool AwaitWork(Worker& self, std::unique_lock<std::mutex>& lock)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Up to `tasks` more tasks may be able to start.
  void FindWorkers(size_t tasks, Due& due) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Do(Due& due);
  // The worker becomes idle: at once, or when the present use of the loan ends.
  void Recall(Loan& loan) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void TakeBack(Loan& loan) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  void Watch() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (!std::exchange(watching_, true)) watch_.notify_one();
  }
  void ForgetInheritedMonitor();
  void StartMonitor() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Monitor();
  void ObserveCpu(std::unique_lock<std::mutex>& lock)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) ABSL_NO_THREAD_SAFETY_ANALYSIS;
  // Until there are so many threads in all. Throws as Start does.
  void AddSpares(size_t threads) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Until there are so many workers, or no spares.
  void UseSpares(size_t workers) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Returns the warning, if there are too few.
  std::string AddWorkers() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const WorkerPoolOptions options_;

  mutable std::mutex mutex_;
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  // For SubmitWork, by handler and subroute, until that handler is removed.
  std::map<std::pair<uint16_t, std::string>, std::shared_ptr<HandlerEntry>> work_entries_
      ABSL_GUARDED_BY(mutex_);
  Scheduler scheduler_ ABSL_GUARDED_BY(mutex_);
  size_t posted_ ABSL_GUARDED_BY(mutex_) = 0;  // calls of WorkOnce that wait at the executor
  Workers workers_ ABSL_GUARDED_BY(mutex_);
  Workers spares_ ABSL_GUARDED_BY(mutex_);
  absl::Status growth_ ABSL_GUARDED_BY(mutex_);        // of the last attempt to add threads
  std::vector<Worker*> idle_ ABSL_GUARDED_BY(mutex_);  // the last to become idle is last
  bool waking_ ABSL_GUARDED_BY(mutex_) = false;        // a worker was woken, and has not looked yet

  std::list<Loan> loans_ ABSL_GUARDED_BY(mutex_);
  std::vector<Loan*> lent_ ABSL_GUARDED_BY(mutex_);  // those that were not recalled

  std::thread monitor_;
  ProcessMark monitor_process_;
  internal::SteadyCondition watch_;
  bool watching_ ABSL_GUARDED_BY(mutex_) = false;  // tasks wait: the monitor looks again and again
  uint64_t looks_ ABSL_GUARDED_BY(mutex_) = 0;
  size_t shortages_ ABSL_GUARDED_BY(mutex_) = 0;  // tasks found no idle worker, since the last look
  size_t busy_looks_ ABSL_GUARDED_BY(mutex_) = 0;  // in a row, with many shortages
  Workers ended_ ABSL_GUARDED_BY(mutex_);          // to be joined by the monitor
  uint64_t exhausted_ ABSL_GUARDED_BY(mutex_) = 0;
  std::function<Duration()> watchdog_ ABSL_GUARDED_BY(mutex_);
  bool watchdog_due_ ABSL_GUARDED_BY(mutex_) = false;
};

// Returns a Permit to its pool when it is destroyed or reset. The pool must outlive that.
class HeldPermit {
 public:
  HeldPermit() = default;
  HeldPermit(const HeldPermit&) = delete;
  HeldPermit& operator=(const HeldPermit&) = delete;
  ~HeldPermit() { Reset(); }

  void Hold(WorkerPool& pool, const Permit& permit) {
    held_ = std::make_unique<Held>(Held{pool, permit});
  }
  void Reset() {
    if (held_ != nullptr) held_->pool.Finish(held_->permit, held_->pool.Now());
    held_.reset();
  }

 private:
  struct Held {
    WorkerPool& pool;
    Permit permit;
  };
  std::unique_ptr<Held> held_;  // few calls have one
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_SCHEDULER_WORKER_POOL_H_
