#include "grid/runtime/scheduler/worker_pool.h"

#include <fcntl.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <boost/asio/post.hpp>
#include <map>
#include <memory>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "handlers/background.h"
#include "handlers/internal/resources.h"

namespace grid {
namespace {

// The pool whose task this thread runs.
thread_local const WorkerPool* current_pool = nullptr;

Duration CpuTimeOfThread() {
  timespec time{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

pid_t ThreadId() {
  thread_local const pid_t id = gettid();
  return id;
}

// Whether a thread of this process runs or waits for a CPU. Its CPU time would not show the latter.
// False if the system does not say.
bool IsRunnable(pid_t thread) {
  const int file =
      open(absl::StrCat("/proc/self/task/", thread, "/stat").c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0) return false;
  std::array<char, 64> start{};  // "id (name) state ...", with a name of at most 16 bytes
  const ssize_t size = read(file, start.data(), start.size());
  close(file);
  const std::string_view text(start.data(), static_cast<size_t>(std::max<ssize_t>(size, 0)));
  const size_t end_of_name = text.rfind(')');
  return end_of_name != std::string_view::npos && text.substr(end_of_name).starts_with(") R");
}

// The monitor asks for the state of at most this many threads at a time. Each takes some microseconds.
constexpr size_t kObservedThreads = 32;

// So many shortages in each of so many looks of the monitor show that short tasks keep the pool busy.
constexpr size_t kManyShortages = 64, kBusyLooks = 2;

// Between two warnings of too few threads.
constexpr std::chrono::minutes kWarnEvery{1};

// They are an eighth of all threads, like the scheduler's reserve.
size_t SparesFor(size_t workers) { return (workers + 6) / 7; }

class Current {
 public:
  explicit Current(const WorkerPool* pool) : outer_(std::exchange(current_pool, pool)) {}
  ~Current() { current_pool = outer_; }

 private:
  const WorkerPool* const outer_;
};

// A call that is cancelled while it waits is withdrawn. This covers the moments before and after.
void RejectIfCancelled(std::unique_ptr<WorkerTask>& task, Scheduler::Rejections& rejected) {
  const absl::Status why = task->cancellation();
  if (!why.ok()) rejected.push_back({std::move(task), ShedFor(why)});
}

WorkerPoolOptions WithCores(WorkerPoolOptions options) {
  if (options.cores == 0) options.cores = internal::Resources().Cores();
  return options;
}

SchedulerOptions SchedulerOptionsOf(const WorkerPoolOptions& options) {
  SchedulerOptions scheduler = options.scheduler;
  scheduler.cores = options.cores;
  if (options.executor) {
    scheduler.threads = scheduler.max_threads = SchedulerOptions::kUnknown;
    scheduler.adapts = false;
  }
  return scheduler;
}

}  // namespace

WorkerPool::WorkerPool(WorkerPoolOptions options)
    : options_(WithCores(std::move(options))), scheduler_(SchedulerOptionsOf(options_)) {}

WorkerPool::~WorkerPool() { Stop(); }

void WorkerPool::Start() {
  ForgetInheritedMonitor();
  if (options_.executor) return;
  std::lock_guard lock(mutex_);
  AddSpares(options_.scheduler.threads);
  UseSpares(options_.scheduler.threads);
  StartMonitor();
}

void WorkerPool::SetWatchdog(std::function<Duration()> check) {
  ForgetInheritedMonitor();
  std::lock_guard lock(mutex_);
  watchdog_ = std::move(check);
  watchdog_due_ = true;
  StartMonitor();
  watch_.notify_one();
}

// After a failed start only the monitor runs, and the program may still fork. The child lacks that thread,
// so it replaces the objects that the thread was using, without their destructors.
void WorkerPool::ForgetInheritedMonitor() {
  if (!monitor_process_.Inherited()) return;
  monitor_process_.Set();
  std::construct_at(&monitor_);
  std::construct_at(&watch_);
  std::construct_at(&mutex_);
}

void WorkerPool::StartMonitor() {
  if (stopping_ || monitor_.joinable()) return;
  monitor_process_.Set();
  monitor_ = internal::NamedThread("grid-monitor", [this] { Monitor(); });
}

bool WorkerPool::Submit(WorkerTasks& tasks, Loan* loan, bool may_defer) {
  if (tasks.empty()) return false;
  const TimePoint now = tasks.back()->demand().received;
  Due due;
  for (auto& task : tasks) RejectIfCancelled(task, due.rejected);
  std::unique_lock lock(mutex_);
  for (auto& task : tasks) {
    if (task != nullptr) scheduler_.Submit(std::move(task), now, due.rejected);
  }
  if (loan != nullptr) Recall(*loan);
  const bool defers = may_defer && !waking_ && !idle_.empty() &&
                      scheduler_.waiting() < options_.scheduler.max_queue / 8;
  defers ? Watch() : FindWorkers(tasks.size(), due);
  lock.unlock();
  tasks.clear();
  Do(due);
  return defers;
}

void WorkerPool::WakeWorker() {
  Due due;
  {
    std::lock_guard lock(mutex_);
    FindWorkers(1, due);
  }
  Do(due);
}

std::unique_ptr<WorkerTask> WorkerPool::Withdraw(WorkerTask& task) {
  const TimePoint now = options_.clock->Now();
  std::lock_guard lock(mutex_);
  return scheduler_.Withdraw(task, now);
}

void WorkerPool::SubmitWork(
    HandlerId handler, std::string_view subroute,
    absl::FunctionRef<std::unique_ptr<WorkerTask>(const HandlerEntry&)> make) {
  Due due;
  {
    std::lock_guard lock(mutex_);
    std::shared_ptr<HandlerEntry>& entry = work_entries_[{handler.value(), std::string(subroute)}];
    if (entry == nullptr) {
      entry = std::make_shared<HandlerEntry>(HandlerEntry{.id = HandlerId(handler.value()),
                                                          .subroute = std::string(subroute),
                                                          .function = SingleFunction(),
                                                          .limits = {.automatic = false},
                                                          .name = std::string(handler.name()),
                                                          .has_calls = false});
      entry->self = entry;
    }
    scheduler_.Submit(make(*entry), Now(), due.rejected);
    FindWorkers(1, due);
  }
  Do(due);
}

Scheduler::Started WorkerPool::StartOrJoinLine(std::unique_ptr<WorkerTask> task) {
  const Demand& demand = task->demand();
  Due due;
  {
    std::lock_guard lock(mutex_);
    if (scheduler_.MayStartInline(demand, demand.received))
      return {std::move(task), scheduler_.StartInline(demand, demand.received)};
    scheduler_.Submit(std::move(task), demand.received, due.rejected);
  }
  Do(due);
  return {};
}

void WorkerPool::Finish(const Permit& permit, TimePoint ended, Loan* loan) {
  Due due;
  std::unique_lock lock(mutex_);
  if (loan != nullptr) loan->worker_->task = {};
  Scheduler::Started next = scheduler_.FinishAndContinueLine(permit, ended);
  if (next.task == nullptr) FindWorkers(1, due);
  lock.unlock();
  Do(due);
  if (WorkerTask* const task = next.task.get()) {
    task->RunOnWorker(next.permit);
    task->PassOn(std::move(next.task));
  }
}

void WorkerPool::Forget(uint64_t peer) {
  std::lock_guard lock(mutex_);
  scheduler_.Forget(peer);
}

void WorkerPool::Forget(const HandlerEntry& entry) {
  std::lock_guard lock(mutex_);
  scheduler_.Forget(entry);
  if (const auto work = work_entries_.extract({entry.id.value(), entry.subroute}))
    scheduler_.Forget(*work.mapped());
}

absl::Status WorkerPool::ErrorFor(Shed why, const HandlerEntry& entry) const {
  switch (why) {
    case Shed::kExpired:
      return absl::DeadlineExceededError("the deadline passed before the handler started");
    case Shed::kCancelled:
      return absl::CancelledError("the call was cancelled before the handler started");
    case Shed::kDisconnected:
      return absl::UnavailableError("the connection was lost before the handler started");
    case Shed::kHandlerRemoved:  // a caller without error codes knows it by the first two words
      return absl::UnimplementedError(
          absl::StrCat("Invalid Handler: ", entry.Describe(), " has been removed"));
    case Shed::kHandlerQueueLimit:
      return absl::ResourceExhaustedError(absl::StrCat("overloaded: the queue of ",
                                                       entry.Describe(), " is full: max_queued is ",
                                                       entry.limits.max_queued));
    case Shed::kCancelledLimit:
      return absl::ResourceExhaustedError(
          absl::StrCat("overloaded: ", entry.Describe(),
                       " finishes none of its RunOnWorker functions, and too many belong to "
                       "streams that have ended"));
    case Shed::kWorkerQueueLimit:
      return absl::ResourceExhaustedError(
          absl::StrCat("overloaded: too many calls wait for a worker: max_worker_queue is ",
                       options_.scheduler.max_queue));
    default:
      return absl::ResourceExhaustedError(
          absl::StrCat("overloaded: the call would wait too long for ", entry.Describe(),
                       " to meet its deadline"));
  }
}

// --- Loans ---

WorkerPool::Loan& WorkerPool::NewLoan() {
  std::lock_guard lock(mutex_);
  return loans_.emplace_back();
}

bool WorkerPool::Enter(Loan& loan) {
  Loan::State unused = Loan::State::kUnused;
  if (loan.state_.compare_exchange_strong(unused, Loan::State::kInUse)) return true;
  std::lock_guard lock(mutex_);
  // While a worker is on its way, tasks wait. It takes the new ones too.
  if (idle_.empty() || waking_ || stopping_) return false;
  loan.worker_ = idle_.back();
  idle_.pop_back();
  loan.worker_->lent = true;
  loan.state_ = Loan::State::kInUse;
  lent_.push_back(&loan);
  return true;
}

void WorkerPool::RunInPlace(Loan& loan, absl::FunctionRef<void()> tasks) {
  const Current current(this);
  loan.thread_ = ThreadId();
  tasks();
  Loan::State in_use = Loan::State::kInUse;
  if (loan.state_.compare_exchange_strong(in_use, Loan::State::kUnused)) return;
  {
    std::lock_guard lock(mutex_);
    TakeBack(loan);
  }
  WakeWorker();
}

void WorkerPool::Recall(Loan& loan) {
  if (loan.recalled()) return;
  std::erase(lent_, &loan);
  if (loan.state_.exchange(Loan::State::kRecalled) == Loan::State::kUnused) TakeBack(loan);
}

void WorkerPool::TakeBack(Loan& loan) {
  Worker& worker = *std::exchange(loan.worker_, nullptr);
  worker.lent = false;
  idle_.push_back(&worker);
  if (stopping_) worker.wake->notify_one();
}

InlineTerms WorkerPool::RenewTerms(const HandlerEntry& entry, const InlineTimes& ran,
                                   TimePoint now) {
  std::lock_guard lock(mutex_);
  return scheduler_.RenewTerms(entry, ran, now);
}

Permit WorkerPool::StartInline(Loan& loan, const Demand& demand, TimePoint started,
                               bool runs_already) {
  std::lock_guard lock(mutex_);
  if (!runs_already && !scheduler_.MayStartInline(demand, started)) return {};
  loan.worker_->task = {.entry = demand.entry, .began = looks_, .thread = loan.thread_};
  return scheduler_.StartInline(demand, started);
}

// --- Workers ---

// Whenever tasks and idle workers both wait, a worker is on its way, or WakeWorker is due. If that
// worker leaves tasks behind it calls this before it runs its own, and so on until no task can start
// or no worker is idle. Then loans are recalled, and the monitor watches.
void WorkerPool::FindWorkers(size_t tasks, Due& due) {
  if (!scheduler_.MayHaveWork() || stopping_) return;
  if (options_.executor) {
    due.posts = std::min(tasks, scheduler_.waiting() - std::min(scheduler_.waiting(), posted_));
    posted_ += due.posts;
    return;
  }
  if (waking_) return;
  if (idle_.empty()) {
    ++shortages_;
    Watch();
    while (idle_.empty() && !lent_.empty()) Recall(*lent_.front());
    if (idle_.empty()) return;
  }
  waking_ = idle_.back()->wanted = true;
  due.wake = idle_.back()->wake;
  idle_.pop_back();
}

void WorkerPool::Do(Due& due) {
  if (due.wake != nullptr) due.wake->notify_one();
  for (size_t i = 0; i < due.posts; ++i) {
    boost::asio::post(options_.executor, [weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->WorkOnce();
    });
  }
  for (auto& [task, why] : due.rejected) {
    WorkerTask& rejected = *task;
    rejected.Reject(std::move(task), why);
  }
}

// False: there was nothing to do, and the lock was not released. `now` is kept up to date. `worker` is
// null on the executor.
bool WorkerPool::RunNext(std::unique_lock<std::mutex>& lock, TimePoint& now, Worker* worker) {
  Due due;
  auto [task, permit] = scheduler_.Next(now, due.rejected);
  if (task == nullptr && due.rejected.empty()) return false;
  const bool measures = worker != nullptr && permit.expected >= Scheduler::kMeasureCpuFrom;
  if (worker != nullptr && task != nullptr) {
    // A call that is going to be long counts as long at once. Otherwise the young calls alone would
    // fill the threads for short ones, and the pool would stop growing.
    worker->task = {.entry = task->demand().entry,
                    .began = permit.expected >= options_.scheduler.long_call ? 0 : looks_,
                    .thread = ThreadId(),
                    .timed = measures};
    FindWorkers(1, due);
  }
  lock.unlock();
  if (task != nullptr) RejectIfCancelled(task, due.rejected);
  const bool keeps_permit = task != nullptr && task->demand().entry->run_on == RunOn::kIoThread;
  Do(due);
  const Duration cpu_before = measures ? CpuTimeOfThread() : Duration();
  if (task != nullptr) task->RunOnWorker(permit);
  const Duration cpu = measures ? CpuTimeOfThread() - cpu_before : Duration();
  const TimePoint ended = options_.clock->Now();
  if (WorkerTask* const running = task.get()) running->PassOn(std::move(task));
  now = options_.clock->Now();
  lock.lock();
  if (worker != nullptr) worker->task = {};
  if (permit.flow != nullptr && !keeps_permit) scheduler_.Finish(permit, ended, cpu);
  return true;
}

// On the executor. The task is chosen only now, so priorities and shares hold there, too.
void WorkerPool::WorkOnce() {
  const Current current(this);
  TimePoint now = options_.clock->Now();
  std::unique_lock lock(mutex_);
  --posted_;
  if (stopping_ || !RunNext(lock, now, nullptr)) return;
  Due due;
  FindWorkers(1, due);  // a task may have waited for this one's permit
  lock.unlock();
  Do(due);
}

void WorkerPool::Work(Workers::iterator self) {
  const Current current(this);
  std::unique_lock lock(mutex_);
  while (self->spare && !stopping_) {
    if (!self->wake->wait_for(lock, options_.keep_idle) &&
        (workers_.size() <= options_.scheduler.threads ||
         (growth_.ok() && spares_.size() > SparesFor(workers_.size()))))
      break;
  }
  for (bool needed = !self->spare; needed; needed = AwaitWork(*self, lock)) {
    TimePoint now = options_.clock->Now();
    while (!stopping_ && RunNext(lock, now, &*self)) continue;
  }
  if (stopping_) return;
  ended_.splice(ended_.end(), self->spare ? spares_ : workers_, self);
  scheduler_.set_threads(workers_.size());
  watch_.notify_one();
}

// False: the worker is not needed any more.
bool WorkerPool::AwaitWork(Worker& self, std::unique_lock<std::mutex>& lock) {
  // The tasks that wait are at a limit. An adaptive one can end without any other event.
  if (scheduler_.waiting() > 0) Watch();
  const size_t threads = options_.scheduler.threads;
  // Skip the analysis, which can't see that the condition calls this with the lock held.
  const auto woken = [&]() ABSL_NO_THREAD_SAFETY_ANALYSIS {
    return self.wanted || (stopping_ && !self.lent);
  };
  idle_.push_back(&self);
  while (!woken()) {
    if (workers_.size() <= threads) {
      self.wake->wait(lock, woken);
    } else if (!self.wake->wait_for(lock, options_.keep_idle, woken)) {
      // Idle I/O threads must not keep the pool large.
      while (!lent_.empty()) Recall(*lent_.back());
      if (!self.lent && idle_.size() > threads) break;
    }
  }
  if (std::exchange(self.wanted, false)) {
    waking_ = false;
    return !stopping_;
  }
  std::erase(idle_, &self);
  return false;
}

// --- The monitor ---

void WorkerPool::Monitor() {
  using Clock = std::chrono::steady_clock;
  const auto stopping = [this]() ABSL_NO_THREAD_SAFETY_ANALYSIS { return stopping_; };
  Clock::time_point quiet_until = Clock::time_point::min();
  Clock::time_point next_check = Clock::time_point::max();
  bool was_exhausted = false;
  std::unique_lock lock(mutex_);
  while (!stopping_) {
    const auto has_work = [&]() ABSL_NO_THREAD_SAFETY_ANALYSIS {
      return watching_ || !ended_.empty() || stopping_ || watchdog_due_;
    };
    watch_.wait_until(lock, next_check, has_work);
    Workers ended;
    ended.swap(ended_);
    std::string trouble;
    if (watching_) {
      ++looks_;
      watch_.wait_for(lock, options_.scheduler.long_call, stopping);
      if (scheduler_.waiting() > 0) ObserveCpu(lock);
      busy_looks_ = std::exchange(shortages_, 0) >= kManyShortages ? busy_looks_ + 1 : 0;
      watching_ = scheduler_.waiting() > 0 || busy_looks_ > 0;
      if (!stopping_) trouble = AddWorkers();
      if (!trouble.empty() && !was_exhausted) ++exhausted_;
      was_exhausted = !trouble.empty();
    }
    const bool due = std::exchange(watchdog_due_, false) || Clock::now() >= next_check;
    const std::function<Duration()> check = due ? watchdog_ : nullptr;
    lock.unlock();
    if (check != nullptr) next_check = Clock::now() + check();
    for (Worker& worker : ended) worker.thread.join();
    if (!trouble.empty() && Clock::now() >= quiet_until) {
      // Log on another thread, because a log that blocks must not stop the watchdog.
      internal::RunInBackgroundOrHere(
          [log = options_.log, trouble] { log->Log(LogLevel::kWarning, trouble); });
      quiet_until = Clock::now() + kWarnEvery;
    }
    lock.lock();
  }
}

void WorkerPool::ObserveCpu(std::unique_lock<std::mutex>& lock) {
  std::vector<std::pair<pid_t, const HandlerEntry*>> threads;
  for (const Worker& worker : workers_) {
    const Worker::Task& task = worker.task;
    if (task.timed || task.began < looks_) threads.emplace_back(task.thread, task.entry);
  }
  if (threads.empty()) return;
  // An even sample, which is another one each time.
  const size_t step = (threads.size() + kObservedThreads - 1) / kObservedThreads;
  const size_t first = looks_ % step;
  struct Seen {
    size_t all = 0, computing = 0;
  };
  std::map<const HandlerEntry*, Seen> handlers;
  lock.unlock();
  for (size_t i = first; i < threads.size(); i += step) {
    Seen& seen = handlers[threads[i].second];
    ++seen.all;
    if (IsRunnable(threads[i].first)) ++seen.computing;
  }
  lock.lock();
  const TimePoint now = options_.clock->Now();
  for (const auto& [entry, seen] : handlers) {
    // It may have been removed meanwhile.
    if (scheduler_.Knows(entry)) scheduler_.ObserveCpu(*entry, seen.all, seen.computing, now);
  }
}

void WorkerPool::AddSpares(size_t threads) {
  while (workers_.size() + spares_.size() < threads) {
    Workers one(1);
    one.front().thread =
        internal::NamedThread("grid-worker", [this, worker = one.begin()] { Work(worker); });
    spares_.splice(spares_.end(), one);
  }
}

void WorkerPool::UseSpares(size_t workers) {
  while (workers_.size() < workers && !spares_.empty()) {
    spares_.front().spare = false;
    spares_.front().wake->notify_one();
    workers_.splice(workers_.end(), spares_, spares_.begin());
  }
  scheduler_.set_threads(workers_.size());
}

std::string WorkerPool::AddWorkers() {
  const size_t threads = options_.scheduler.threads;
  const size_t most = std::max(threads, options_.scheduler.max_threads);
  const auto busy = static_cast<size_t>(std::count_if(
      workers_.begin(), workers_.end(),
      [this](const Worker& worker)
          ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return worker.task.began < looks_; }));
  const TimePoint now = options_.clock->Now();
  size_t wanted = scheduler_.WantedThreads(busy, now);
  if (busy_looks_ >= kBusyLooks && threads > 1)
    wanted = std::max(wanted, std::min({2 * workers_.size(), busy + options_.cores, most}));
  if (wanted > workers_.size() || !growth_.ok()) {
    // After a refusal, only a whole further step shows that the system allows more.
    const size_t workers = std::max(wanted, workers_.size()) + (growth_.ok() ? 0 : threads);
    growth_ = internal::CreateThreads([&]() ABSL_NO_THREAD_SAFETY_ANALYSIS {
      AddSpares(std::min(workers + SparesFor(workers), most));
    });
    scheduler_.SetMaxThreads(growth_.ok() ? most : workers_.size() + spares_.size());
    UseSpares(wanted);
  }
  if (wanted > 0) {
    Due due;
    FindWorkers(1, due);
    Do(due);  // only a notification, which may be made with the lock
  }
  if (!growth_.ok() && scheduler_.OutOfThreads(now) != nullptr) {
    return absl::StrCat("calls wait for a worker thread: there are ", workers_.size(), ", and ",
                        growth_.message());
  }
  // Short calls that fill a small pool are ordinary load.
  const HandlerEntry* const entry = 2 * busy > most ? scheduler_.OutOfThreads(now) : nullptr;
  if (entry == nullptr) return "";
  return absl::StrCat("calls of ", entry->Describe(), " wait for a worker thread: long calls hold ",
                      busy, " of max_worker_threads (", most,
                      "). Check whether the handler is stuck; otherwise raise the limit, or make "
                      "handlers that wait coroutines");
}

// --- The end ---

void WorkerPool::Stop() {
  ForgetInheritedMonitor();
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
    while (!lent_.empty()) Recall(*lent_.back());
    for (const Worker* worker : idle_) worker->wake->notify_one();
    for (const Worker& spare : spares_) spare.wake->notify_one();
    watch_.notify_all();
  }
  // Then none is added.
  if (monitor_.joinable()) monitor_.join();
  Workers all;
  {
    std::lock_guard lock(mutex_);
    all.splice(all.end(), workers_);
    all.splice(all.end(), spares_);
    all.splice(all.end(), ended_);
  }
  for (Worker& worker : all) worker.thread.join();
}

size_t WorkerPool::waiting() const {
  std::lock_guard lock(mutex_);
  return scheduler_.waiting();
}

size_t WorkerPool::threads() const {
  std::lock_guard lock(mutex_);
  return workers_.size();
}

uint64_t WorkerPool::exhausted() const {
  std::lock_guard lock(mutex_);
  return exhausted_;
}

std::vector<Scheduler::RouteState> WorkerPool::Routes() const {
  const TimePoint now = options_.clock->Now();
  std::lock_guard lock(mutex_);
  return scheduler_.Routes(now);
}

bool WorkerPool::LacksPermitSince(const WorkerTask& task, TimePoint since) const {
  std::lock_guard lock(mutex_);
  return Scheduler::LacksPermitSince(task, since);
}

bool WorkerPool::RunningHere() const { return current_pool == this; }

}  // namespace grid
