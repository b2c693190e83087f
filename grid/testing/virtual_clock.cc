#include "grid/testing/virtual_clock.h"

#include <algorithm>
#include <atomic>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <map>
#include <stdexcept>
#include <type_traits>
#include <utility>

#include "grid/loop/driven_clock.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/loop_timer.h"

namespace grid::testing {
namespace {

using std::chrono::hours;
using std::chrono::seconds;

constexpr TimePoint kStart{seconds{1000}};
// 2026-01-01T12:00:00Z.
constexpr WallTime kWallStart{seconds{1767268800}};

// Far beyond what any test has ready at one instant.
constexpr size_t kMaxHandlersPerInstant = 1'000'000;

// How far ahead of time interleaving may fire an alarm while handlers are ready.
constexpr Duration kSoon = std::chrono::microseconds(20);

// What an alarm calls. Shared with whoever is firing it, so that an alarm may be destroyed by its
// own callback.
using Fire = std::shared_ptr<absl::AnyInvocable<void()>>;
// The second part is the order of setting.
using Key = std::pair<TimePoint, uint64_t>;

// --- Lets the steady timers of an io_context follow a virtual clock, on the thread that drives it ---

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

// The time until the first timer expires; the maximum if none does.
Duration UntilNextAsioTimer(asio::io_context& io) {
  // Creating the service would make each poll of `io` a system call.
  if (!asio::has_service<TimerService>(io)) return Duration::max();
  const auto& timers = TimersOf(io);
  if (timers.empty() || timers.front().time_ == TimePoint::max()) return Duration::max();
  const TimePoint now = std::chrono::steady_clock::now();
  return std::max(timers.front().time_, now) - now;
}

// Brings all timers forward by `time`, and runs the handlers of those that have expired.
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

}  // namespace

struct VirtualClock::State {
  std::atomic<TimePoint> now = kStart;
  std::atomic<Duration> suspended = Duration::zero();
  uint64_t settings = 0;
  std::map<Key, Fire> alarms;

  bool FireFirst() {
    if (alarms.empty()) return false;
    const auto first = alarms.begin();
    now = std::max(now.load(), first->first.first);
    const Fire fire = std::move(first->second);
    alarms.erase(first);
    (*fire)();
    return true;
  }
};

class VirtualClock::VirtualAlarm final : public Alarm {
 public:
  VirtualAlarm(std::shared_ptr<State> state, absl::AnyInvocable<void()> fire)
      : state_(std::move(state)),
        fire_(std::make_shared<absl::AnyInvocable<void()>>(std::move(fire))) {}
  ~VirtualAlarm() override { Clear(); }

  void Set(TimePoint at) override {
    Clear();
    key_ = {at, ++state_->settings};
    state_->alarms.emplace(key_, fire_);
  }
  void Clear() override { state_->alarms.erase(key_); }

 private:
  const std::shared_ptr<State> state_;
  const Fire fire_;
  Key key_{TimePoint::min(), 0};
};

VirtualClock::VirtualClock() : state_(std::make_shared<State>()) {}
VirtualClock::~VirtualClock() = default;

TimePoint VirtualClock::Now() const { return state_->now; }

TimePoint VirtualClock::LeaseNow() const { return Now() + state_->suspended.load(); }
WallTime VirtualClock::WallNow() const { return kWallStart + (LeaseNow() - kStart); }
void VirtualClock::Suspend(Duration by) { state_->suspended = state_->suspended.load() + by; }

std::unique_ptr<Alarm> VirtualClock::NewAlarm(absl::AnyInvocable<void()> fire) {
  return std::make_unique<VirtualAlarm>(state_, std::move(fire));
}

std::optional<TimePoint> VirtualClock::NextAlarm() const {
  if (state_->alarms.empty()) return std::nullopt;
  return state_->alarms.begin()->first.first;
}

bool VirtualClock::AdvanceToNextAlarm() { return state_->FireFirst(); }

void VirtualClock::Advance(Duration by) {
  const TimePoint end = Now() + by;
  while (!state_->alarms.empty() && state_->alarms.begin()->first.first <= end) {
    state_->FireFirst();
  }
  MoveTo(end);
}

void VirtualClock::MoveTo(TimePoint at) {
  if (const auto next = NextAlarm()) at = std::min(at, *next);
  state_->now = std::max(Now(), at);
}

size_t VirtualClock::pending() const { return state_->alarms.size(); }

size_t Drain(asio::io_context& io) {
  IoStrand::Of(io).DriveByThisThread();
  // poll_one() stops an io_context that is out of work, and a stopped one runs nothing.
  io.restart();
  size_t total = 0;
  while (io.poll_one() > 0) {
    if (++total > kMaxHandlersPerInstant) {
      throw std::runtime_error("handlers post each other without end at one instant");
    }
  }
  return total;
}

bool RunUntil(asio::io_context& io, VirtualClock& clock, absl::FunctionRef<bool()> predicate,
              Duration limit, Random* interleave) {
  IoStrand::Of(io).DriveByThisThread();
  const grid::internal::DrivenClock driven(clock);
  const TimePoint end = clock.Now() + std::min(limit, TimePoint::max() - clock.Now());
  // Fired from inside the io_context: to the code under test that is its I/O thread.
  const auto fire_next = [&] { asio::post(io, [&clock] { clock.AdvanceToNextAlarm(); }); };
  size_t at_this_instant = 0;
  for (;;) {
    if (interleave == nullptr) {
      Drain(io);
    } else {
      io.restart();
      while (io.poll_one() > 0) {
        const std::optional<TimePoint> next = clock.NextAlarm();
        if (next && *next <= std::min(end, clock.Now() + kSoon) && interleave->OneIn(4)) {
          fire_next();
        }
      }
    }
    if (predicate()) return true;
    const std::optional<TimePoint> next = clock.NextAlarm();
    const Duration step =
        std::max(std::min(next.value_or(end), end) - clock.Now(), Duration::zero());
    const Duration to_timer = UntilNextAsioTimer(io);
    if (to_timer < step) {
      clock.MoveTo(clock.Now() + to_timer);
      AdvanceAsioTimers(io, to_timer);
      continue;
    }
    if (to_timer != Duration::max() && step > Duration::zero()) {
      // The timers that this brings close to their end expire in a later round.
      AdvanceAsioTimers(io, step - Duration(1));
    }
    if (!next || *next > end) {
      clock.MoveTo(end);
      return predicate();
    }
    if (*next > clock.Now()) at_this_instant = 0;
    if (++at_this_instant > kMaxHandlersPerInstant) {
      throw std::runtime_error("alarms set each other without end at one instant");
    }
    fire_next();
  }
}

void RunFor(asio::io_context& io, VirtualClock& clock, Duration duration, Random* interleave) {
  RunUntil(
      io, clock, [] { return false; }, duration, interleave);
}

asio::awaitable<void> Sleep(asio::io_context& io, Clock& clock, Duration duration) {
  // A wait that never ends by itself: the io_context owns the suspended coroutine, as with any
  // other operation, and cancelling it is what wakes the coroutine.
  asio::steady_timer wait(io, asio::steady_timer::time_point::max());
  LoopTimer timer(io, clock, [&wait] { wait.cancel(); });
  timer.Set(clock.Now() + duration);
  co_await wait.async_wait(asio::as_tuple(asio::use_awaitable));
}

}  // namespace grid::testing
