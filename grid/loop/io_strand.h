// IoStrand: runs all functions of this library on one io_context one at a time, however many
// threads run the io_context.
//
//   PostTo(io, [this] { Next(); });
//   watcher.Next(BindTo(io, [this](auto event) { OnEvent(event); }));
//
// What this library calls "the thread of an io_context" is its IoStrand: the functions that run
// there see each other's writes, and never run at the same time. Each io_context has one, which
// ends with it. Any thread, unless a function says otherwise.
#ifndef GRID_GRID_LOOP_IO_STRAND_H_
#define GRID_GRID_LOOP_IO_STRAND_H_

#include <atomic>
#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/bind_allocator.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/dispatch.hpp>
#include <boost/asio/execution_context.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/strand.hpp>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>
#include <type_traits>
#include <utility>

#include "absl/functional/function_ref.h"
#include "handlers/recycling_new.h"

namespace grid {

class IoStrand final : public boost::asio::execution_context::service {
 public:
  // Looks the strand up. Code that posts for every message should keep the reference.
  static IoStrand& Of(boost::asio::io_context& io);

  // For Asio; use Of.
  explicit IoStrand(boost::asio::io_context& io);

  // From now on only one thread at a time may run the io_context: its own queue is then enough,
  // without a lock. Must not be called while another thread uses the io_context.
  void AssumeOneThread() { strand_.reset(); }

  // Declares that only this thread runs the io_context, now and then, as in the test kit. So this
  // thread must not wait for it, even between two runs.
  void DriveByThisThread() {
    // Write only once, because the threads of blocking handlers read these members.
    if (DrivenByThisThread()) return;
    AssumeOneThread();
    driver_.store(std::this_thread::get_id(), std::memory_order_relaxed);
  }
  bool DrivenByThisThread() const {
    return driver_.load(std::memory_order_relaxed) == std::this_thread::get_id();
  }

  // Whether the caller is inside a function that runs here.
  bool RunningHere() const {
    return strand_.has_value() ? strand_->running_in_this_thread()
                               : io_.get_executor().running_in_this_thread();
  }

  // For GRID_INVARIANT: whether the caller may use state that belongs to this strand. It may if it runs
  // here or inside RunNow, if it drives the io_context, or if the io_context has stopped. A LoopRunner
  // also stops its io_context for each inline handler, so a wrong thread passes during those.
  bool IsHeldByCaller() const;

  // Runs `function` here, after this call has returned.
  template <typename Function>
  void Post(Function&& function) {
    PostTask(MakeTask(std::forward<Function>(function)));
  }

  // The same, but inside this call where that is possible.
  template <typename Function>
  void Dispatch(Function&& function) {
    DispatchTask(MakeTask(std::forward<Function>(function)));
  }

  // Runs `function` inside this call, on this thread, while no other function runs here: for
  // destructors. It waits for the function that runs, which must not wait for this thread; it does
  // not wait for coroutines. After AssumeOneThread it may only be called on that thread, or while
  // that thread does not run the io_context.
  void RunNow(absl::FunctionRef<void()> function);

  // For coroutines that are to run here. Not to be kept for longer than the io_context.
  boost::asio::any_io_executor executor() const;

  // Wraps `handler`, to be called here. It must have no associated executor, allocator or slot.
  template <typename Handler>
  auto Bind(Handler&& handler) {
    return boost::asio::bind_executor(executor(), Locked(std::forward<Handler>(handler)));
  }

  // Begins an operation of Asio's on this io_context whose handler is to run here, by
  // `start(handler)`. Cheaper than Bind.
  template <typename Handler, typename Start>
  void Begin(Handler handler, Start&& start) {
    if (strand_.has_value()) {
      start(boost::asio::bind_executor(*strand_, Locked(std::move(handler))));
    } else {
      start(std::move(handler));
    }
  }

  // For Asio: identifies the service in an io_context.
  static boost::asio::execution_context::id id;

 private:
  void shutdown() override {}

  // Posted functions have this one type. Otherwise Asio's strand would be compiled once more for each,
  // which costs about 10 KB of code every time.
  class Task {
   public:
    virtual ~Task() = default;
    virtual void Run() = 0;
  };
  template <typename Function>
  class TaskFor final : public Task, public RecyclingNew<TaskFor<Function>> {
   public:
    explicit TaskFor(Function function) : function_(std::move(function)) {}
    void Run() override { std::move(function_)(); }

   private:
    Function function_;
  };
  template <typename Function>
  static std::unique_ptr<Task> MakeTask(Function&& function) {
    return std::unique_ptr<Task>(
        new TaskFor<std::decay_t<Function>>(std::forward<Function>(function)));
  }
  void PostTask(std::unique_ptr<Task> task);
  void DispatchTask(std::unique_ptr<Task> task);

  // The strand runs one function at a time, so the lock is free but for RunNow.
  template <typename Function>
  auto Locked(Function&& function) {
    return [this, function = std::decay_t<Function>(std::forward<Function>(function))](
               auto&&... arguments) mutable {
      const std::lock_guard lock(running_);
      std::move(function)(std::forward<decltype(arguments)>(arguments)...);
    };
  }

  boost::asio::io_context& io_;
  std::recursive_mutex running_;  // what runs here may call RunNow
  std::atomic<std::thread::id> driver_{};
  // Empty after AssumeOneThread.
  std::optional<boost::asio::strand<boost::asio::io_context::executor_type>> strand_;
};

// Runs `function` on the strand of `io`, after this call has returned.
template <typename Function>
void PostTo(boost::asio::io_context& io, Function&& function) {
  IoStrand::Of(io).Post(std::forward<Function>(function));
}

// Wraps `handler`, to be called on the strand of `io`.
template <typename Handler>
auto BindTo(boost::asio::io_context& io, Handler&& handler) {
  return IoStrand::Of(io).Bind(std::forward<Handler>(handler));
}

}  // namespace grid

#endif  // GRID_GRID_LOOP_IO_STRAND_H_
