// The threads of bench_grpc: one drains a completion queue, and the client's main thread paces the calls.
#ifndef GRID_BENCH_PEERS_GRPC_THREADS_H_
#define GRID_BENCH_PEERS_GRPC_THREADS_H_

#include <grpcpp/completion_queue.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <thread>

#include "bench/common/workload.h"

namespace grid::bench {

// The tag of each operation points to one of these.
using Completion = std::function<void(bool ok)>;

// Runs the completions of a queue. The destructor shuts the queue down.
class QueueThread {
 public:
  explicit QueueThread(grpc::CompletionQueue& queue)
      : queue_(queue), thread_([this] { Drain(); }) {}
  ~QueueThread() { queue_.Shutdown(); }

 private:
  void Drain() {
    void* tag = nullptr;
    for (bool ok = false; queue_.Next(&tag, &ok);) (*static_cast<Completion*>(tag))(ok);
  }

  grpc::CompletionQueue& queue_;
  std::jthread thread_;
};

// Calls `fill` at the start, and in an open loop whenever a message may be due, until the window is
// over. `fill` says when that is next.
template <typename Fill>
void Pace(const Window& window, Fill fill) {
  // While everything is in flight what is due stays in the past, and the answers see to it.
  constexpr std::chrono::microseconds kAtLeast{20};
  for (;;) {
    const Clock::time_point wake = fill();
    const Clock::time_point now = Clock::now();
    if (now >= window.end) return;
    std::this_thread::sleep_until(std::min(std::max(wake, now + kAtLeast), window.end));
  }
}

}  // namespace grid::bench

#endif  // GRID_BENCH_PEERS_GRPC_THREADS_H_
