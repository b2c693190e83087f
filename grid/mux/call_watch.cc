#include "grid/mux/call_watch.h"

#include <mutex>
#include <random>
#include <utility>

namespace grid {

uint64_t CallWatch::Add(Watcher watcher, bool exports_spans) {
  std::lock_guard lock(mutex_);
  if (exports_spans && exporters_.empty()) {
    std::random_device device;
    random_ = (uint64_t{device()} << 32) | device();
  }
  if (exports_spans) exporters_.insert(next_);
  watchers_.emplace(next_, std::move(watcher));
  active_.store(true, std::memory_order_relaxed);
  return next_++;
}

void CallWatch::Remove(uint64_t number) {
  std::lock_guard lock(mutex_);
  watchers_.erase(number);
  exporters_.erase(number);
  active_.store(!watchers_.empty(), std::memory_order_relaxed);
}

uint64_t CallWatch::NewSpan(const TraceContext& trace) {
  if (!trace || !trace.sampled()) return 0;
  std::shared_lock lock(mutex_);
  // Odd, so never 0, and without a repetition for 2^63 calls.
  return exporters_.empty() ? 0 : (random_ += 0x9e3779b97f4a7c16) | 1;
}

void CallWatch::Inspect(EndedCall& call, bool is_request, BytesView payload) const {
  if (const Inspector inspector = inspector_) inspector(call, is_request, payload);
}

void CallWatch::Report(const EndedCall& call) {
  std::shared_lock lock(mutex_);
  for (const auto& [number, watcher] : watchers_) watcher(call);
}

}  // namespace grid
