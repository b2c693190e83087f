#include "grid/runtime/route_load.h"

#include <algorithm>
#include <chrono>

namespace grid {
namespace {

// A new sample is this part of a moving average.
constexpr int kAverageOver = 8;
// A handler whose calls take this many times their CPU time is not limited by the CPU.
constexpr Duration::rep kMostlyWaits = 16;
// The limit ends this long after calls were last slow.
constexpr std::chrono::seconds kLimitLasts{10};

}  // namespace

void RouteLoad::Add(const Sample& sample, TimePoint now) {
  if (samples_ < kAverageOver) {
    mean_ += (sample.took - mean_) / ++samples_;
  } else {
    // One call that met a pause of the process must not make a whole backlog look hopeless.
    const Duration took = std::min<Duration>(sample.took, 2 * mean_ + std::chrono::milliseconds(1));
    deviation_ += (std::chrono::abs(took - mean_) - deviation_) / kAverageOver;
    mean_ += (took - mean_) / kAverageOver;
  }
  if (std::max(sample.running_at_start, sample.running_at_end) <= least_) {
    const bool known = uncontended_.count() > 0;
    uncontended_ += known ? (sample.took - uncontended_) / kAverageOver : sample.took;
  }
  if (sample.cpu.count() > 0 || cpu_.count() > 0) AddCpu(sample.cpu);
  if (sample.timeout != Duration::max()) Adapt(sample, now);
}

void RouteLoad::AddCpu(Duration cpu) {
  cpu_ += cpu_.count() > 0 ? (cpu - cpu_) / kAverageOver : cpu;
  // So many calls keep a core busy. Twice as many are allowed.
  const Duration::rep per_core = cpu_.count() > 0 ? uncontended_ / cpu_ : kMostlyWaits;
  const bool computes = uncontended_.count() > 0 && per_core < kMostlyWaits;
  cpu_limit_ =
      computes ? std::max(least_, 2 * cores_ * static_cast<size_t>(per_core + 1)) : SIZE_MAX;
}

void RouteLoad::Adapt(const Sample& sample, TimePoint now) {
  const bool limited = now < limited_until_;
  if (!limited && sample.took < sample.timeout / 16) {
    // The usual case. The pressure must not decay into denormal numbers, which are slow.
    pressure_ = pressure_ > 0.01 ? 0.75 * pressure_ : 0;
    return;
  }
  // A long poll returns at its deadline, however few run. Such a call is no reason for a limit.
  if (!limited && std::chrono::abs(sample.took - sample.timeout) < sample.timeout / 10) return;
  // With nothing to compare it with, only a call that has missed its deadline is too slow.
  const Duration aim = limited || uncontended_.count() > 0
                           ? std::max(sample.timeout / 3, uncontended_ + uncontended_ / 2)
                           : sample.timeout;
  const double ratio = static_cast<double>(sample.took.count()) /
                       static_cast<double>(std::max<Duration::rep>(aim.count(), 1));
  pressure_ += (std::min(ratio, 4.0) - pressure_) / 4;

  const auto running = static_cast<double>(sample.running_at_start);
  const bool contended = std::max(sample.running_at_start, sample.running_at_end) > least_;
  if (contended && pressure_ > 1 && ratio > 1) {
    // At a bottleneck the time of a call is in proportion to the number that run (Little's law).
    const double fitting = std::max(0.9 * running / ratio, static_cast<double>(least_));
    limit_ = limited ? std::min(limit_, fitting) : fitting;
  } else if (!limited) {
    return;
  } else if (pressure_ < 0.8 && running + 1 >= limit_) {
    limit_ += 0.25;  // a quarter more with each round of calls
  }
  if (pressure_ > 0.5) limited_until_ = now + kLimitLasts;
}

}  // namespace grid
