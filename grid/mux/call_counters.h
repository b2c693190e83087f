// CallCounters: what the calls of one handler come to on one I/O thread, at either end.
//
// Written by that thread only, read by any.
#ifndef GRID_GRID_MUX_CALL_COUNTERS_H_
#define GRID_GRID_MUX_CALL_COUNTERS_H_

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/base/durations.h"
#include "grid/mux/counters.h"
#include "grid/mux/shed.h"

namespace grid {

class DurationCounters {
 public:
  void Add(Duration took, uint64_t times = 1) {
    counts_[Durations::BucketOf(took)].Add(times);
    sum_ns_.Add(static_cast<uint64_t>(took.count()) * times);
  }
  void AddTo(Durations* sum) const {
    for (size_t i = 0; i < counts_.size(); ++i) sum->counts[i] += counts_[i].Get();
    sum->sum += std::chrono::nanoseconds(sum_ns_.Get());
  }

 private:
  std::array<Counter, Durations::kBuckets> counts_;
  Counter sum_ns_;
};

class alignas(64) CallCounters {
 public:
  // Of absl::StatusCode.
  static constexpr size_t kCodes = 17;

  enum class Side : uint8_t { kServed, kCalled };

  CallCounters(Side side, uint16_t handler, std::string subroute, std::string name = {})
      : side_(side), handler_(handler), subroute_(std::move(subroute)), name_(std::move(name)) {}

  // Which calls these are.
  Side side() const { return side_; }
  uint16_t handler() const { return handler_; }
  const std::string& subroute() const { return subroute_; }
  const std::string& name() const { return name_; }  // of the handler; empty: none
  bool stream() const { return stream_.load(std::memory_order_relaxed); }
  void set_stream() { stream_.store(true, std::memory_order_relaxed); }

  void Begin(size_t bytes) {
    begun_.Add(1);
    request_bytes_.Add(bytes);
  }
  void End(absl::StatusCode code) {
    ended_.Add(1);
    if (code != absl::StatusCode::kOk) AddError(code);
  }
  void AddError(absl::StatusCode code) { errors_[static_cast<size_t>(code) % kCodes].Add(1); }
  void AddRequestBytes(size_t bytes) { request_bytes_.Add(bytes); }
  void AddResponseBytes(size_t bytes) { response_bytes_.Add(bytes); }
  void AddDuration(Duration took) { duration_.Add(took); }
  // Of calls that are answered at once only some are timed: each that is due.
  bool IsDue() const { return untimed_left_ == 0; }
  void AddUntimed() {
    --untimed_left_;
    ++untimed_;
  }
  // Stands for the untimed ones before it too. `untimed`: how many may follow.
  void AddTimed(Duration took, uint32_t untimed) {
    const uint64_t times = 1 + std::exchange(untimed_, 0);
    duration_.Add(took, times);
    in_handler_.Add(took, times);
    untimed_left_ = untimed;
    deferred_ = false;
  }
  // The call that was due was not answered at once. The next one is due in its place.
  void Defer() { deferred_ = true; }
  bool deferred() const { return deferred_; }
  // How long it has waited for a worker.
  void AddQueued(Duration waited) { queued_.Add(waited); }
  void AddInHandler(Duration took) { in_handler_.Add(took); }
  void AddShed(Shed why) { shed_[static_cast<size_t>(why)].Add(1); }

  uint64_t begun() const { return begun_.Get(); }
  uint64_t running() const {
    const uint64_t ended = ended_.Get();  // first, since calls go on
    return std::max(begun_.Get(), ended) - ended;
  }
  uint64_t request_bytes() const { return request_bytes_.Get(); }
  uint64_t response_bytes() const { return response_bytes_.Get(); }
  uint64_t errors(size_t code) const { return errors_[code].Get(); }
  uint64_t shed(Shed why) const { return shed_[static_cast<size_t>(why)].Get(); }
  // Without calls since the last that was timed.
  const DurationCounters& duration() const { return duration_; }
  const DurationCounters& queued() const { return queued_; }
  const DurationCounters& in_handler() const { return in_handler_; }

 private:
  // What each call touches stands together.
  Counter begun_, ended_, request_bytes_, response_bytes_;
  uint32_t untimed_ = 0;       // since the last one that was timed
  uint32_t untimed_left_ = 0;  // until the next is
  bool deferred_ = false;
  const Side side_;
  const uint16_t handler_;
  DurationCounters duration_, queued_, in_handler_;
  std::array<Counter, kCodes> errors_;
  std::array<Counter, static_cast<size_t>(Shed::kCount)> shed_;
  const std::string subroute_, name_;
  std::atomic<bool> stream_{false};
};

}  // namespace grid

#endif  // GRID_GRID_MUX_CALL_COUNTERS_H_
