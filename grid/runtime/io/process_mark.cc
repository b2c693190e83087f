#include "grid/runtime/io/process_mark.h"

#include <pthread.h>

#include <mutex>
#include <utility>
#include <vector>

#include "handlers/delivery.h"

namespace grid {

std::atomic<uint32_t> ProcessMark::generation_{1};

void ProcessMark::OnFork() { generation_.fetch_add(1, std::memory_order_relaxed); }

void ProcessMark::Set() {
  [[maybe_unused]] static const int registered = pthread_atfork(nullptr, nullptr, OnFork);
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
