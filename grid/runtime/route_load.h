// RouteLoad: how long the calls of one handler take, and how many of them should run at a time.
//
// The pool adds threads while handlers block. That helps if they wait for something that serves any
// number of them. If they compete for a disk, a lock or the CPU, it only moves the queue into the
// handler, where every call becomes late and none can be rejected. The adaptive limit keeps that
// queue short. It applies only while calls take a large part of their timeout, and much longer than
// they do when few of them run. Otherwise there is no limit: handlers may wait for each other.
//
// Calls that share the CPU all end late at once, so their times warn too late. A handler that is
// known to compute therefore has a limit from the start, which follows from the number of cores.
//
// A state machine without threads or a clock.
#ifndef GRID_GRID_RUNTIME_ROUTE_LOAD_H_
#define GRID_GRID_RUNTIME_ROUTE_LOAD_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "grid/base/clock.h"

namespace grid {

class RouteLoad {
 public:
  // One call that has ended.
  struct Sample {
    Duration took;
    Duration timeout;  // from its arrival to its deadline; Duration::max(): do not adapt to it
    size_t running_at_start;  // calls of this handler, including itself
    size_t running_at_end;
    Duration cpu = {};  // 0: not measured
  };

  // `least`: the limit never falls below it.
  RouteLoad(size_t least, size_t cores) : least_(least), cores_(cores) {}

  void Add(const Sample& sample, TimePoint now);

  // Both are 0 before the first sample.
  Duration mean() const { return mean_; }
  // Few calls take longer than this.
  Duration high() const { return mean_ + 2 * deviation_; }
  // SIZE_MAX: none.
  size_t limit(TimePoint now) const {
    return std::min(now < limited_until_ ? static_cast<size_t>(limit_) : SIZE_MAX, cpu_limit_);
  }

 private:
  void AddCpu(Duration cpu);
  void Adapt(const Sample& sample, TimePoint now);

  const size_t least_;
  const size_t cores_;
  int samples_ = 0;  // stops counting once the averages have their full weight
  Duration mean_{0};
  Duration deviation_{0};
  Duration uncontended_{0};  // the mean while at most `least_` run; 0: unknown
  double pressure_ = 0;      // the mean ratio of a call's time to the time that is aimed for
  Duration cpu_{0};
  size_t cpu_limit_ = SIZE_MAX;
  double limit_ = 0;
  TimePoint limited_until_ = TimePoint::min();
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_ROUTE_LOAD_H_
