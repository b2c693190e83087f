// StreamIdleTimeout: adds up how long the reads of a stream have waited since the peer last sent data.
//
// It has no lock: its StreamEnd guards it. A read does not move the alarm. The alarm may therefore fire
// early, and Check then sets it again.
#ifndef GRID_GRID_RUNTIME_LINK_STREAM_IDLE_TIMEOUT_H_
#define GRID_GRID_RUNTIME_LINK_STREAM_IDLE_TIMEOUT_H_

#include <functional>
#include <optional>
#include <utility>

#include "grid/base/clock.h"
#include "grid/loop/alarms.h"

namespace grid {

class StreamIdleTimeout {
 public:
  // `on_alarm` must lead to a call of Check. `alarms` must outlive this object.
  StreamIdleTimeout(Duration limit, internal::Alarms& alarms, std::function<void()> on_alarm)
      : limit_(limit), alarms_(alarms), on_alarm_(std::move(on_alarm)) {}

  void OnReadWaits() {
    due_ = alarms_.Now() + left_;
    if (!alarm_.has_value()) alarm_ = alarms_.At(*due_, on_alarm_);
  }
  void OnReadCancelled() {
    if (due_.has_value()) left_ = *due_ - alarms_.Now();
    due_.reset();
  }
  void OnFragment() {
    left_ = limit_;
    if (due_.has_value()) OnReadWaits();
  }
  void OnMessage() {
    left_ = limit_;
    due_.reset();
  }
  void OnEnd() {
    if (alarm_.has_value()) alarms_.Cancel(*alarm_);
  }

  // Returns true if the reads have waited for the whole limit.
  bool Check() {
    alarm_.reset();
    if (!due_.has_value()) return left_ <= Duration::zero();
    if (*due_ <= alarms_.Now()) return true;
    alarm_ = alarms_.At(*due_, on_alarm_);
    return false;
  }

 private:
  const Duration limit_;
  internal::Alarms& alarms_;
  const std::function<void()> on_alarm_;
  Duration left_ = limit_;        // for the next read
  std::optional<TimePoint> due_;  // while a read waits
  std::optional<internal::Alarms::Id> alarm_;
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_STREAM_IDLE_TIMEOUT_H_
