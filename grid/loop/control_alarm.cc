#include "grid/loop/control_alarm.h"

#include <utility>

#include "grid/base/if_alive.h"
#include "grid/loop/io_strand.h"

namespace grid::internal {

std::shared_ptr<ControlAlarm> ControlAlarm::Make(boost::asio::io_context& io,
                                                 std::shared_ptr<Clock> clock,
                                                 absl::AnyInvocable<void()> fire) {
  // The timer belongs to its thread, to its very end; and it may be what drops this.
  const auto destroy = [&io](ControlAlarm* alarm) {
    PostTo(io, [owned = std::unique_ptr<ControlAlarm>(alarm)] {});
  };
  return {new ControlAlarm(io, std::move(clock), std::move(fire)), destroy};
}

ControlAlarm::ControlAlarm(boost::asio::io_context& io, std::shared_ptr<Clock> clock,
                           absl::AnyInvocable<void()> fire)
    : io_(io),
      clock_(std::move(clock)),
      fire_(std::move(fire)),
      timer_(io_, *clock_, [this] { Fire(); }) {}

void ControlAlarm::Ask(TimePoint at) {
  IoStrand& strand = IoStrand::Of(io_);
  // Callers hold locks that what runs there may want.
  strand.RunningHere() ? Set(at) : strand.Post(IfAlive(this, &ControlAlarm::Set, at));
}

void ControlAlarm::Set(TimePoint at) {
  if (at >= at_) return;
  at_ = at;
  timer_.Set(at);
}

void ControlAlarm::Fire() {
  at_ = TimePoint::max();
  fire_();
}

}  // namespace grid::internal
