// Short calls that I/O threads dispatch to one worker pool, without sockets. Each thread of the
// benchmark waits for an I/O thread of its own, which has one call in flight.
//
//   build/release/bin/dispatch_bench
#include <benchmark/benchmark.h>

#include <cstdint>
#include <memory>
#include <semaphore>
#include <utility>

#include "grid/runtime/scheduler/dispatcher.h"

namespace grid {
namespace {

const HandlerEntry kHandler = {.id = HandlerId{9}, .function = {}};

WorkerPool& SharedPool() {
  static const std::shared_ptr<WorkerPool> pool = [] {
    auto made = std::make_shared<WorkerPool>(WorkerPoolOptions{.scheduler = {.max_threads = 512}});
    made->Start();
    return made;
  }();
  return *pool;
}

class IoThread {
 public:
  explicit IoThread(uint64_t peer) : peer_(peer) { loops_.Start(); }
  ~IoThread() { loops_.Stop(); }

  void Dispatch(int calls) {
    left_ = calls;
    PostNext();
    ended_.acquire();
  }
  uint64_t inline_calls() const { return dispatcher_.inline_calls(); }

 private:
  struct Call final : WorkerTask {
    Call(IoThread& of, TimePoint now)
        : WorkerTask({.entry = &kHandler, .peer = of.peer_, .received = now}), thread(of) {}
    void RunOnWorker(const Permit&) override {}
    void PassOn(std::unique_ptr<WorkerTask>) override { thread.PostNext(); }
    void Reject(std::unique_ptr<WorkerTask>, Shed) override { thread.PostNext(); }
    absl::Status cancellation() const override { return absl::OkStatus(); }

    IoThread& thread;
  };

  void PostNext() {
    loops_.PostIfRunning(0, [this] {
      if (left_-- == 0) return ended_.release();
      const TimePoint now = SharedPool().Now();
      calls_.push_back(std::make_unique<Call>(*this, now));
      dispatcher_.Submit(calls_, now, /*alone=*/true);
    });
  }

  IoLoops loops_{1};
  Dispatcher dispatcher_{loops_.at(0), &loops_.runner(0), SharedPool()};
  const uint64_t peer_;
  WorkerTasks calls_;
  int left_ = 0;
  std::binary_semaphore ended_{0};
};

void Dispatch(benchmark::State& state) {
  constexpr int kBatch = 20'000;
  IoThread thread(static_cast<uint64_t>(state.thread_index()));
  while (state.KeepRunningBatch(kBatch)) thread.Dispatch(kBatch);
  state.SetItemsProcessed(state.iterations());
  state.counters["inline"] = {static_cast<double>(thread.inline_calls()),
                              benchmark::Counter::kAvgIterations};
}

BENCHMARK(Dispatch)->Name("BM_Dispatch")->UseRealTime()->Threads(1)->Threads(2);

}  // namespace
}  // namespace grid
