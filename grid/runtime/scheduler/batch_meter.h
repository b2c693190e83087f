// BatchMeter: measures one handler in batches of consecutive calls, one batch at a time.
//
// A batch is chosen when its calls start, and evaluated when they have ended. Taking the calls that
// end in some period instead would favor the quick ones. A batch is larger the more the times of the
// calls vary. No threads, no clock.
#ifndef GRID_GRID_RUNTIME_SCHEDULER_BATCH_METER_H_
#define GRID_GRID_RUNTIME_SCHEDULER_BATCH_METER_H_

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "grid/base/clock.h"

namespace grid {

inline double SecondsOf(Duration time) { return std::chrono::duration<double>(time).count(); }

// A call that has ended.
struct CallSample {
  uint32_t batch;  // as BatchMeter::Add has returned it; 0: none
  size_t running;  // calls of its handler at its start, including itself
  TimePoint started;
  TimePoint deadline;
  Duration timeout;
  Duration usual;  // the time of its peer's calls under a light load
};

// The means of some calls. Times are in seconds.
struct Measurement {
  double running = 0;
  double time = 0;
  double error = 0;     // the standard error of `time`
  double slowdown = 0;  // the ratio of a call's time to its usual one
  double timeout = 0;   // the harmonic mean, in which short timeouts weigh most
  // Parts of the calls: those that came close to their timeout, those that also missed their
  // deadline, and those that went on for long after it.
  double slow = 0, late = 0, overrun = 0;

  // In calls per second, by Little's law.
  double throughput() const { return running / time; }
};

// The sums that make a Measurement.
class CallSums {
 public:
  void Add(const CallSample& sample, TimePoint now);
  // Counts `calls` that still run with the times that they have taken so far, in all `time`.
  void AddUnfinished(double calls, double time, bool overdue);

  double calls() const { return calls_; }
  double time() const { return time_; }
  // Only after Add.
  Measurement Means() const;

 private:
  double calls_ = 0, time_ = 0, squares_ = 0, slow_ = 0, late_ = 0, overrun_ = 0;
  // Of the calls that have ended.
  double ended_ = 0, running_ = 0, slowdown_ = 0, inverse_timeouts_ = 0;
};

class BatchMeter {
 public:
  // A call starts. Returns the number of its batch, or 0 if the present batch is full.
  uint32_t Add(size_t running, Duration timeout, TimePoint now);
  void OnEnd(const CallSample& sample, TimePoint now);
  // The result of the batch, once it is complete. The next batch then begins.
  std::optional<Measurement> Take(TimePoint now) {
    return batch_.full ? Evaluate(now) : std::nullopt;
  }
  // Drops the present batch.
  void Restart();

  // Whether far more calls run now than did in the present batch.
  bool IsOutgrownBy(size_t running) const;

 private:
  struct Batch {
    TimePoint begun = {}, last_start = {};
    size_t started = 0;
    size_t running = 0;       // the sum over the starts
    Duration open_starts{0};  // the sum of the start times of its running calls, since `begun`
    Duration longest_timeout{0};
    CallSums ended;
    bool full = false;
  };

  std::optional<Measurement> Evaluate(TimePoint now);

  uint32_t number_ = 1;
  size_t size_ = 0;
  Batch batch_;
};

// CallTimes: how long the latest calls of a handler took, from all peers or from one. Not thread-safe.
class CallTimes {
 public:
  struct Estimate {
    Duration low;   // the quickest call
    Duration mean;  // without the slowest call, which may have met a pause of the process
    Duration high;  // few calls take longer
  };

  void Add(Duration took, TimePoint now) {
    last_ = now;
    Duration& oldest = times_[count_++ % kKept];
    sum_ += took - oldest;
    oldest = took;
  }
  // For a time at which no call runs. After a pause, the samples say nothing about the next calls.
  void ExpireIfOld(TimePoint now) {
    if (now - last_ <= kFreshFor) return;
    first_fresh_ = count_;
    estimate_.reset();
  }

  uint64_t count() const { return count_; }
  bool has_enough() const { return count_ > kKept / 2; }
  // Of all samples, however few or old. 0 before the first.
  Duration mean() const {
    if (count_ >= kKept) return sum_ / Duration::rep{kKept};
    return count_ > 0 ? sum_ / static_cast<Duration::rep>(count_) : Duration(0);
  }
  // Nothing while there are too few fresh samples.
  const std::optional<Estimate>& estimate() const;

 private:
  static constexpr size_t kKept = 64;
  static constexpr size_t kFewest = 8;
  static constexpr std::chrono::seconds kFreshFor{1};

  std::array<Duration, kKept> times_{};
  Duration sum_{0};
  TimePoint last_ = {};
  uint64_t count_ = 0;
  uint64_t first_fresh_ = 0;
  mutable uint64_t estimated_at_ = 0;  // count_
  mutable std::optional<Estimate> estimate_;
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_SCHEDULER_BATCH_METER_H_
