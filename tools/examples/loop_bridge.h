// LoopBridge passes functions and completions from a manager's threads to a foreign event loop, such as
// libuv's. A handler uses RegisterStarter, and posts its request and its reply.
//
// Shut down in this order:
//   1. Stop starting calls, also from completions, and call ShutDown, which drains the manager. Do not
//      call Stop on the loop: it would wait for any handler that waits for the loop.
//   2. Keep the loop running. Handlers respond, and the remaining calls complete with an error.
//   3. In `close_loop`, close the wakeup handle and end the loop.
//   4. Destroy the manager, and then the bridge and the objects that the completions use.
#ifndef GRID_TOOLS_EXAMPLES_LOOP_BRIDGE_H_
#define GRID_TOOLS_EXAMPLES_LOOP_BRIDGE_H_

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/execution.hpp>
#include <boost/asio/execution_context.hpp>
#include <chrono>
#include <functional>
#include <mutex>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "grid/manager.h"

class LoopBridge : public boost::asio::execution_context {
 public:
  // `wake` makes the loop call RunQueued, as uv_async_send does. It is called on any thread.
  explicit LoopBridge(std::function<void()> wake) : wake_(std::move(wake)) {}

  void Post(absl::AnyInvocable<void()> function) {
    const std::lock_guard lock(mutex_);
    queue_.push_back(std::move(function));
    wake_();  // under the lock, so that the loop cannot run the function and close first
  }
  // Returns false if the queue was empty.
  bool RunQueued() {
    std::unique_lock lock(mutex_);
    auto batch = std::exchange(queue_, {});
    lock.unlock();
    for (auto& function : batch) function();
    return !batch.empty();
  }

  struct Executor {
    boost::asio::execution_context& query(boost::asio::execution::context_t) const noexcept {
      return *bridge;
    }
    static constexpr boost::asio::execution::blocking_t::never_t query(
        boost::asio::execution::blocking_t) noexcept {
      return {};
    }
    template <typename Function>
    void execute(Function function) const {
      bridge->Post(std::move(function));
    }
    bool operator==(const Executor&) const noexcept = default;

    LoopBridge* bridge;
  };
  // Makes a completion run on the loop: kEcho.Call(peer, 1, {}, bridge.OnLoop(callback)).
  template <typename Callback>
  auto OnLoop(Callback callback) {
    return boost::asio::bind_executor(Executor{this}, std::move(callback));
  }

 private:
  const std::function<void()> wake_;
  std::mutex mutex_;
  std::vector<absl::AnyInvocable<void()>> queue_;
};

// The loop keeps running until `close_loop` is called, because handlers need it to finish.
inline void ShutDown(grid::Manager& manager, LoopBridge& bridge,
                     const std::function<void()>& close_loop) {
  manager.Drain(std::chrono::seconds(5), [&bridge, close_loop] { bridge.Post(close_loop); });
}

#endif  // GRID_TOOLS_EXAMPLES_LOOP_BRIDGE_H_
