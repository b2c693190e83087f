#include "grid/runtime/io/process_mark.h"

#include <pthread.h>

#include <mutex>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "handlers/delivery.h"

namespace grid {
namespace {

std::mutex fork_mutex;
void BeginFork() ABSL_NO_THREAD_SAFETY_ANALYSIS { fork_mutex.lock(); }
void EndFork() ABSL_NO_THREAD_SAFETY_ANALYSIS { fork_mutex.unlock(); }

}  // namespace

std::atomic<uint32_t> ProcessMark::generation_{1};

void ProcessMark::OnFork() {
  EndFork();
  generation_.fetch_add(1, std::memory_order_relaxed);
}

std::unique_lock<std::mutex> ProcessMark::DelayForks() { return std::unique_lock(fork_mutex); }

void ProcessMark::Set() {
  [[maybe_unused]] static const int registered = pthread_atfork(BeginFork, EndFork, OnFork);
  made_.store(generation_.load(std::memory_order_relaxed), std::memory_order_relaxed);
}

absl::Status InheritedError() {
  return WithDelivery(absl::FailedPreconditionError("this is a Manager of the process that made "
                                                    "it; make a Manager after fork()"),
                      Delivery::kNotSent);
}

void KeepInherited(std::shared_ptr<void> object) {
  static auto& mutex = *new std::mutex;
  static auto& kept = *new std::vector<std::shared_ptr<void>>;
  const std::lock_guard lock(mutex);
  kept.push_back(std::move(object));
}

}  // namespace grid
