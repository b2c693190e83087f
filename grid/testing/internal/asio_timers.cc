#include "grid/testing/internal/asio_timers.h"

#include <algorithm>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <type_traits>
#include <utility>

namespace grid::testing {
namespace {

namespace asio = boost::asio;

// Asio has no way to ask for its timers. An explicit instantiation may name a private member, and
// this one hands it out. If Asio changes these members, this file stops compiling.
template <int kKey>
struct MemberKey {
#if defined(__GNUC__) && !defined(__clang__)
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wnon-template-friend"
#endif
  friend auto MemberOf(MemberKey);
#if defined(__GNUC__) && !defined(__clang__)
#pragma GCC diagnostic pop
#endif
};
template <int kKey, auto kMember>
struct RevealMember {
  friend auto MemberOf(MemberKey<kKey>) { return kMember; }
};

using TimerService = asio::detail::deadline_timer_service<asio::detail::chrono_time_traits<
    std::chrono::steady_clock, asio::wait_traits<std::chrono::steady_clock>>>;
template struct RevealMember<0, &TimerService::timer_queue_>;
using TimerQueue =
    std::remove_reference_t<decltype(std::declval<TimerService&>().*MemberOf(MemberKey<0>()))>;
template struct RevealMember<1, &TimerQueue::heap_>;

// The earliest timer is first.
auto& TimersOf(asio::io_context& io) {
  return asio::use_service<TimerService>(io).*MemberOf(MemberKey<0>()).*MemberOf(MemberKey<1>());
}

}  // namespace

Duration UntilNextAsioTimer(asio::io_context& io) {
  // Creating the service would make each poll of `io` a system call.
  if (!asio::has_service<TimerService>(io)) return Duration::max();
  const auto& timers = TimersOf(io);
  if (timers.empty() || timers.front().time_ == TimePoint::max()) return Duration::max();
  const TimePoint now = std::chrono::steady_clock::now();
  return std::max(timers.front().time_, now) - now;
}

void AdvanceAsioTimers(asio::io_context& io, Duration time) {
  for (auto& timer : TimersOf(io)) {
    if (timer.time_ != TimePoint::max())
      timer.time_ = std::max(timer.time_, TimePoint::min() + time) - time;
  }
  if (UntilNextAsioTimer(io) > Duration::zero()) return;
  // A new first timer makes the reactor look at all of them.
  bool fired = false;
  asio::steady_timer first(io, TimePoint::min());
  first.async_wait([&fired](const boost::system::error_code&) { fired = true; });
  io.restart();
  while (!fired && io.run_one() > 0) {
  }
}

}  // namespace grid::testing
