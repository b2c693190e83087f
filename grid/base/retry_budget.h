// RetryBudget: bounds the retries of calls that were rejected for overload, so that retries can't
// multiply the load that caused them.
//
// A token bucket. Each retry takes a token. Every tenth call adds one, and so does every tenth of a
// second, so that a caller with few calls can retry all of them. Thread-safe.
#ifndef GRID_GRID_BASE_RETRY_BUDGET_H_
#define GRID_GRID_BASE_RETRY_BUDGET_H_

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <mutex>

#include "grid/base/clock.h"

namespace grid {

class RetryBudget {
 public:
  static constexpr double kMostTokens = 100;
  static constexpr double kTokensPerCall = 0.1;
  static constexpr double kTokensPerSecond = 10;

  // Whether one more retry may be made. `calls`: all calls so far, without their retries.
  bool Take(uint64_t calls, TimePoint now) {
    const std::lock_guard lock(mutex_);
    // Another thread may have come first with later values.
    calls = std::max(calls, calls_);
    now = std::max(now, at_);
    tokens_ += kTokensPerCall * static_cast<double>(calls - calls_) +
               kTokensPerSecond * std::chrono::duration<double>(now - at_).count();
    tokens_ = std::min(tokens_, kMostTokens);
    calls_ = calls;
    at_ = now;
    if (tokens_ < 1) return false;
    tokens_ -= 1;
    return true;
  }

 private:
  std::mutex mutex_;  // guards all below
  double tokens_ = kMostTokens;
  uint64_t calls_ = 0;
  TimePoint at_;
};

}  // namespace grid

#endif  // GRID_GRID_BASE_RETRY_BUDGET_H_
