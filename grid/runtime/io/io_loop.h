// IoLoop: one I/O thread: an io_context with its strand.
// IoLoops: all I/O threads of a manager; runs them, unless the host program does.
#ifndef GRID_GRID_RUNTIME_IO_IO_LOOP_H_
#define GRID_GRID_RUNTIME_IO_IO_LOOP_H_

#include <atomic>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <shared_mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "grid/base/light_mutex.h"
#include "grid/base/log.h"
#include "grid/base/log_limit.h"
#include "grid/loop/io_strand.h"
#include "grid/mux/call_ledger.h"
#include "grid/runtime/io/loop_meter.h"
#include "grid/runtime/io/process_mark.h"
#include "handlers/completion.h"
#include "handlers/delivery.h"
#include "handlers/reply_handler.h"
#include "serialization/buffer.h"
#include "serialization/buffer_pool.h"

namespace grid {

// LoopLock: lets another thread use the sessions of an I/O thread, and their counters, while that
// thread does not.
//
// The I/O thread has the lock from the start. It takes the lock again whenever it enters a link, and
// releases it only where it returns to its io_context. A missed release costs speed, never safety.
// Other threads only try the lock, and under it make no system call and run no code of the program.
class LoopLock {
 public:
  LoopLock() { mutex_.lock(); }

  // On the loop. Both are idempotent.
  void Hold() {
    if (held_) return;
    mutex_.lock();
    held_ = true;
  }
  void Release() {
    if (std::exchange(held_, false)) mutex_.unlock();
  }

  // For other threads, through std::unique_lock.
  bool try_lock() { return mutex_.try_lock(); }
  void unlock() { mutex_.unlock(); }

 private:
  internal::LightMutex mutex_;
  bool held_ = true;  // by the loop
};

namespace asio = boost::asio;

class LoopRunner;

class IoLoop {
 public:
  // `meter` is null for a loop of the host program.
  IoLoop(asio::io_context& io, size_t index, LoopMeter* meter = nullptr)
      : io_(io), strand_(IoStrand::Of(io)), index_(index), meter_(meter) {}

  asio::io_context& io() const { return io_; }
  size_t index() const { return index_; }
  // Whether the caller runs on this loop, and may use what belongs to it.
  bool RunningHere() const { return strand_.RunningHere(); }
  bool DrivenByThisThread() const { return strand_.DrivenByThisThread(); }
  // Runs `function` on this loop, later. Any thread, while the loop is sure to run.
  template <typename Function>
  void Post(Function&& function) {
    strand_.Post(std::forward<Function>(function));
  }
  // For coroutines that are to run on this loop.
  asio::any_io_executor executor() const { return strand_.executor(); }

  // Counts calls by handler from now on. Before there are links.
  void CountCalls(std::shared_ptr<const CalledNames> names, std::shared_ptr<CallWatch> watch) {
    calls_ = std::make_unique<CallLedger>(std::move(names), std::move(watch));
  }
  // Guards the sessions of this loop's links, and calls().
  LoopLock& lock() { return lock_; }
  // Null: nobody counts.
  CallLedger* calls() const { return calls_.get(); }

  // For a link that begins to handle what it has read. False if another link did so last: then the
  // thread has more than one peer to keep busy. On the loop; `link` is only compared.
  bool TakeTurn(const void* link) { return std::exchange(last_, link) == link; }
  // On the loop. Shows that it makes progress, and keeps the meter's period short while it is busy.
  void CountEvent() {
    const uint64_t events = progress_->events.Get() + 1;
    progress_->events.Set(events);
    if (events % 256 == 0 && meter_ != nullptr) meter_->Read();
  }
  // Any thread. Probe adds an event, behind those that wait.
  uint64_t events() const { return progress_->events.Get(); }
  void Probe();
  // The kernel's id of the thread that has run the last probe, or 0.
  int thread_id() const { return progress_->thread_id; }

 private:
  struct Progress {
    Counter events;
    std::atomic<int> thread_id{0};
  };

  asio::io_context& io_;
  IoStrand& strand_;
  const size_t index_;
  LoopMeter* const meter_;
  // A probe in an io_context of the host program may outlive the loop.
  const std::shared_ptr<Progress> progress_ = std::make_shared<Progress>();
  LoopLock lock_;
  const void* last_ = nullptr;
  std::unique_ptr<CallLedger> calls_;
};

class IoLoops {
 public:
  // Own io_contexts, with a thread each from Start on, which polls for up to `poll_budget`.
  explicit IoLoops(int threads, std::chrono::microseconds poll_budget = {});
  // Those of the host program, which runs them.
  explicit IoLoops(const std::vector<asio::io_context*>& external);
  ~IoLoops();  // Stop()

  // `log` gets the exceptions that completions and callbacks throw on own threads, and the lines about
  // blocked and saturated threads.
  void Start(std::shared_ptr<LogSink> log = NullLog());
  // Ends own threads, then runs what is still queued on the caller's thread. PostTo finds no loop
  // any more, and the host program's io_contexts are not used again. Must not be called on an own
  // thread, nor on two threads at once. Idempotent.
  void Stop();

  // True in a forked child of the process that started them: it has none of the threads. Only what
  // has no lock and needs no thread may be called then.
  bool Inherited() const { return started_.Inherited(); }

  // Calls `post` with the loop, which is sure to run what `post` gives it; or with null when no
  // thread runs the loop any more.
  template <typename Post>
  void PostTo(size_t index, Post&& post) {
    if (Inherited()) return post(nullptr);
    std::shared_lock lock(mutex_);
    post(running_ ? loops_[index].get() : nullptr);
  }
  // Runs `function` on that loop, later, unless no thread runs the loop any more. It then stays with
  // the caller, so its captures are not destroyed under the lock.
  template <typename Function>
  void PostIfRunning(size_t index, Function&& function) {
    PostTo(index, [&](IoLoop* loop) {
      if (loop != nullptr) loop->Post(std::forward<Function>(function));
    });
  }

  size_t size() const { return loops_.size(); }
  IoLoop& at(size_t index) { return *loops_[index]; }
  // Only for own io_contexts.
  LoopRunner& runner(size_t index) { return *runners_[index]; }
  // The loop on which the caller runs; null for none, and once stopped.
  IoLoop* Here() const;
  // Whether the caller runs on one of these threads, where waiting for a loop may dead-lock. False
  // on the host program's once stopped.
  bool OnTheirThread() const;
  // kFailedPrecondition on such a thread, before Start and in a forked child: a call that blocks
  // needs these threads to run.
  absl::Status CheckMayBlock() const;
  std::vector<asio::io_context*> contexts() const;
  uint64_t exceptions() const { return exceptions_.load(std::memory_order_relaxed); }
  uint64_t takeovers() const;
  std::vector<IoThreadStats> ThreadStats() const;
  // How many of `threads`, a result of ThreadStats, are saturated; and the sentence for the operator.
  size_t CountSaturated(const std::vector<IoThreadStats>& threads) const;
  std::string SaturationWarning() const;
  // Probes the loops that have finished no event since the last check. Returns how many have finished
  // none for 10 s after such a probe, and logs each new one. It never waits for a loop. Any thread.
  size_t CheckBlocked(TimePoint now);
  // Announces that CheckBlocked is called at least every kWatchInterval. A much longer gap is then a
  // pause of the process, and does not count against a loop.
  static constexpr std::chrono::seconds kWatchInterval{2};
  void BeginWatch();
  // CheckBlocked also logs a node's control thread, but does not count it. Null ends that.
  void WatchControlThread(asio::io_context* io);

  // Records why the manager does not run, until Start. StartFailure is that reason as the end of an
  // error message, or empty. Any thread.
  void NoteFailedStart(const absl::Status& why);
  std::string StartFailure() const;

 private:
  struct Progress {
    uint64_t events = UINT64_MAX;  // at the last check
    std::optional<TimePoint> probed = {};
    bool blocked = false;
  };

  void OnException(std::string_view line);
  void LogSaturation(size_t index) const;
  void LogBlocked(const IoLoop& loop) const;

  std::vector<std::unique_ptr<asio::io_context>> owned_;
  std::vector<std::unique_ptr<IoLoop>> loops_;
  std::vector<std::unique_ptr<LoopRunner>> runners_;  // of owned_
  ProcessMark made_, started_;
  std::shared_ptr<LogSink> log_;
  std::atomic<uint64_t> exceptions_{0};
  mutable std::mutex log_mutex_;
  std::string start_failure_ ABSL_GUARDED_BY(log_mutex_);
  // A callback that always throws must not flood the log.
  LogLimit log_limit_ ABSL_GUARDED_BY(log_mutex_){std::chrono::seconds(10), 100};

  mutable std::shared_mutex mutex_;
  bool running_ ABSL_GUARDED_BY(mutex_) = false;

  std::mutex progress_mutex_;                                        // taken after mutex_
  std::vector<Progress> progress_ ABSL_GUARDED_BY(progress_mutex_);  // of each loop
  TimePoint next_probes_ ABSL_GUARDED_BY(progress_mutex_) = {};
  bool watched_ ABSL_GUARDED_BY(progress_mutex_) = false;
  std::optional<IoLoop> control_ ABSL_GUARDED_BY(progress_mutex_);  // its index is size()
};

// One loop of a manager's, for handles that may outlive the manager.
struct LoopRef {
  std::shared_ptr<IoLoops> loops;
  size_t index = 0;

  IoLoop& loop() const { return loops->at(index); }
  template <typename Function>
  void PostIfRunning(Function&& function) const {
    loops->PostIfRunning(index, std::forward<Function>(function));
  }
  // As IoLoops::PostTo. In a forked child, where that finds no loop, `post` gets one that a new
  // thread runs until it is out of work: Asio's system threads, too, may exist only in the parent.
  void PostCompletion(absl::FunctionRef<void(IoLoop*)> post) const;
};

// Calls `cancel` for any type of cancellation, if `slot` is connected.
template <typename Cancel>
void OnCancellation(asio::cancellation_slot slot, Cancel cancel) {
  if (!slot.is_connected()) return;
  slot.assign([cancel = std::move(cancel)](asio::cancellation_type type) {
    if ((type & asio::cancellation_type::all) != asio::cancellation_type::none) cancel();
  });
}

// For use inside an initiating function. The handler must not run there, because a coroutine is not
// ready to be resumed before it has been suspended. A handler without an executor of its own runs
// on the loop, or, when the loop has ended, on a system thread. A handler with one is posted
// there by the calling thread itself: a program that has stopped its callers has stopped all users
// of that executor. On the thread of a link, Link::Later does it with less work.
inline void CompleteLater(const LoopRef& home, ReadyCompletion ready) {
  home.PostCompletion([&](IoLoop* loop) {
    if (loop == nullptr || ready.HasExecutorBeside(loop->io())) return ready.Post();
    loop->Post([io = &loop->io(), ready = std::move(ready)]() mutable { ready.Run(io); });
  });
}

// The same for a request that has failed.
inline void FailLater(const LoopRef& home, ReplyHandler handler, absl::Status why) {
  home.PostCompletion([&](IoLoop* loop) {
    if (loop == nullptr) return handler.Fail(nullptr, std::move(why));
    loop->Post([io = &loop->io(), handler = std::move(handler), why = std::move(why)]() mutable {
      handler.Fail(io, std::move(why));
    });
  });
}

// The same for a request whose reply was kept. When the loop has ended, the request fails instead.
inline void ReplyLater(const LoopRef& home, std::shared_ptr<BufferPool> pool, ReplyHandler handler,
                       Buffer reply) {
  home.loops->PostTo(home.index, [&](IoLoop* loop) {
    if (loop == nullptr) {
      return handler.Fail(nullptr,
                          DisconnectedError("the manager has stopped", Delivery::kExecuted));
    }
    loop->Post(
        [io = &loop->io(), pool = std::move(pool), handler = std::move(handler),
         reply = std::move(reply)]() mutable { handler.Reply(*io, *pool, std::move(reply)); });
  });
}

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_IO_IO_LOOP_H_
