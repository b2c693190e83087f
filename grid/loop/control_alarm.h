// ControlAlarm: fires on the thread of an io_context at a time that any thread may ask for.
//
// Each actor and mailbox has one for all its timers, made when the first is needed.
#ifndef GRID_GRID_LOOP_CONTROL_ALARM_H_
#define GRID_GRID_LOOP_CONTROL_ALARM_H_

#include <boost/asio/io_context.hpp>
#include <memory>

#include "absl/functional/any_invocable.h"
#include "grid/base/clock.h"
#include "grid/loop/loop_timer.h"

namespace grid::internal {

class ControlAlarm : public std::enable_shared_from_this<ControlAlarm> {
 public:
  // Dropping it, on any thread, cancels it. `fire` may still begin until the thread of `io` has heard
  // of that. `io` must outlive it.
  static std::shared_ptr<ControlAlarm> Make(boost::asio::io_context& io,
                                            std::shared_ptr<Clock> clock,
                                            absl::AnyInvocable<void()> fire);

  // Any thread. Fires once, at the earliest of the times that were asked for. Later ones must then
  // be asked for again.
  void Ask(TimePoint at);

 private:
  ControlAlarm(boost::asio::io_context& io, std::shared_ptr<Clock> clock,
               absl::AnyInvocable<void()> fire);

  // The thread of `io`.
  void Set(TimePoint at);
  void Fire();

  boost::asio::io_context& io_;
  const std::shared_ptr<Clock> clock_;
  absl::AnyInvocable<void()> fire_;
  TimePoint at_ = TimePoint::max();
  LoopTimer timer_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_LOOP_CONTROL_ALARM_H_
