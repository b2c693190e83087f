// RouteLoad: the adaptive limit on the concurrency of one handler.
//
// The pool adds threads while handlers block. That helps if they wait for something that serves any
// number of them. If they compete for a disk or a lock, it only moves the queue into the handler,
// where every call becomes late and none can be rejected. Slow calls alone do not tell these two
// apart. The evidence for a bottleneck is that calls get slower because more of them run.
//
// So every change of the limit is an experiment, which compares the batches of calls before and
// after it (batch_meter.h):
//
//   calls end late              lower the limit; keep that if the throughput has held
//   calls wait for the limit    raise it; take that back if it only made calls slower
//
// After an experiment that has failed, the next one waits for a number of batches that doubles.
// A sudden overload is an experiment by itself: calls pile up, and get slower in proportion. It
// sets the limit at once, before the calls have taken all threads.
//
// A state machine without threads or a clock.
#ifndef GRID_GRID_RUNTIME_SCHEDULER_ROUTE_LOAD_H_
#define GRID_GRID_RUNTIME_SCHEDULER_ROUTE_LOAD_H_

#include <cstddef>
#include <cstdint>

#include "grid/base/clock.h"
#include "grid/runtime/scheduler/batch_meter.h"

namespace grid {

class RouteLoad {
 public:
  static constexpr size_t kNoLimit = SIZE_MAX;

  // The limit never falls below `least`. With `most` calls the handler is out of threads.
  RouteLoad(size_t least, size_t most) : least_(least), most_(most) {}

  // A call starts. `running` includes it, and `waiting` does not. `hopeless`: it would miss
  // its deadline even under a light load, so it is no reason for a limit. Returns CallSample::batch.
  uint32_t OnStart(size_t running, size_t waiting, Duration timeout, bool hopeless, TimePoint now);
  // `running` still includes the call.
  void OnEnd(const CallSample& sample, size_t running, TimePoint now);
  // A call has missed its deadline, or was rejected because it would.
  void OnMiss() { ++period_.misses; }

  size_t limit() const { return limit_; }
  // The same, but without an experiment that lowers it. Calls that would succeed may exceed limit()
  // up to this number, so that a failed experiment does not harm them.
  size_t proven_limit() const { return experiment_ == Experiment::kLower ? previous_ : limit_; }

 private:
  enum class Experiment : uint8_t { kNone, kLower, kRaise };
  // What has happened while a batch was measured.
  struct Period {
    bool held = false;  // calls waited for the limit
    uint32_t ends = 0, misses = 0;

    bool lost_calls() const;
  };

  bool IsComparable(size_t running, size_t waiting, Duration timeout, TimePoint now);
  void OnBatch(const Measurement& batch, size_t running, TimePoint now);
  void JudgeLowering(const Measurement& after, const Period& period);
  void JudgeRaising(const Measurement& after, const Period& period);
  void Plan(const Measurement& batch, const Period& period);
  void WatchForPileUp(const CallSample& sample, size_t running, TimePoint now);

  void Try(Experiment experiment, double limit);
  void Pause();
  // After a change of the limit. `recent`: the calls before it, of which `running` are left.
  void AwaitEffect(const Measurement& recent, size_t running, TimePoint now);
  void KeepLimitFor(Duration timeout, TimePoint now);
  void RestartBatch();

  const size_t least_, most_;
  size_t limit_ = kNoLimit;
  TimePoint drained_at_ = {};  // the running calls have come down to a lowered limit by then
  TimePoint unused_at_ = {};   // the limit ends then, unless it is needed before

  BatchMeter meter_;
  Period period_;
  Measurement last_;      // batch
  Measurement light_;     // the latest batch that was not slower because more calls ran
  uint32_t skipped_ = 0;  // consecutive hopeless calls

  Experiment experiment_ = Experiment::kNone;
  size_t previous_ = kNoLimit;       // the limit before the experiment
  bool raise_next_ = false;          // if calls are slow and also wait, experiments alternate
  uint32_t pause_ = 0, paused_ = 0;  // in batches: the last pause, and what is left of it

  CallSums slower_;            // consecutive calls that took clearly longer than the last batch
  TimePoint last_quick_ = {};  // the latest start of a call that did not
  size_t last_running_ = 0;    // at the latest start
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_SCHEDULER_ROUTE_LOAD_H_
