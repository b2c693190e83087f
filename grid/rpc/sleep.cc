#include "grid/sleep.h"

#include <algorithm>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <memory>

#include "grid/loop/driven_clock.h"

namespace grid {

boost::asio::awaitable<absl::Status> Sleep(Duration duration) {
  namespace asio = boost::asio;
  asio::steady_timer timer(co_await asio::this_coro::executor, duration);
  // On a virtual clock an alarm ends the wait, so that it takes exactly that long in every run.
  bool due = false;
  std::unique_ptr<Alarm> alarm;
  if (Clock* const clock = internal::DrivenClock::Current()) {
    timer.expires_at(TimePoint::max());
    alarm = clock->NewAlarm([&] {
      due = true;
      timer.cancel();
    });
    alarm->Set(clock->Now() + std::min(duration, TimePoint::max() - clock->Now()));
  }
  const auto [error] = co_await timer.async_wait(asio::as_tuple(asio::use_awaitable));
  co_return !error || due ? absl::OkStatus() : absl::CancelledError("the sleep was cancelled");
}

}  // namespace grid
