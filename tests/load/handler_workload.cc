#include "tests/load/handler_workload.h"

#include <algorithm>
#include <chrono>
#include <sstream>

#include "tests/load/draw.h"

namespace grid::load_test {
namespace {

// The part of the calls that are slow, poll, or make a nested call.
constexpr double kSpecialShare = 0.15;
constexpr double kHitShare = 0.5;
// A phase lasts for this many timeouts, or longer if that would be too few calls to measure 1 %.
constexpr double kLightPhase = 12, kLoadPhase = 40;
// The time to find a limit, in calls at capacity. Twice all threads may have to be served first.
constexpr double kCallsToLearn = 1'000;
constexpr double kFewestCalls = 2'000;
// Bounds the calls that fit into one timeout at capacity, and thus the time of a run.
constexpr double kMostCallsInTimeout = 400;

// A call that is slower than most, as a multiple of the usual one. Timeouts allow for it.
double SlowCall(const HandlerWorkload& workload) {
  switch (workload.service) {
    case Service::kTwoModes:
    case Service::kHeavyTail:
      return 10;
    case Service::kStepUp:
    case Service::kStepDown:
      return workload.step;
    case Service::kNestedCalls:
      return 2;
    default:
      return 1;
  }
}

void DrawCallers(HandlerWorkload& workload, Draw& draw) {
  const auto slots = static_cast<double>(workload.slots);
  const double slow = SlowCall(workload);
  const double most = std::max(3.0, std::min(100.0, kMostCallsInTimeout / slots / slow));
  double shares = 0;
  for (uint64_t count = 1 + draw.Below(4); count > 0; --count) {
    const double size = draw.OneOf({1.0, 1.0, 0.25, 2.0});
    const bool hopeless = !workload.callers.empty() && draw.OneIn(8);
    const double timeout = hopeless ? 0.01 : slow * draw.LogUniform(2, most);
    workload.callers.push_back({.share = draw.Uniform(0.2, 1),
                                .size = size,
                                .timeout = Times(workload.usual, size * timeout),
                                .priority = draw.OneOf({Priority::kNormal, Priority::kNormal,
                                                        Priority::kUrgent, Priority::kBulk}),
                                .hopeless = hopeless});
    shares += workload.callers.back().share;
  }
  workload.timeout = {};
  for (CallerSpec& caller : workload.callers) {
    caller.share /= shares;
    workload.timeout = std::max(workload.timeout, caller.timeout);
  }
}

PlannedCall DrawCall(const HandlerWorkload& workload, TimePoint at, bool slow_step, Draw& draw) {
  PlannedCall call{.arrives = at, .wait = {}, .work = {}, .child_work = {}, .caller = 0};
  double left = draw.Fraction();
  while (call.caller + 1u < workload.callers.size() &&
         (left -= workload.callers[call.caller].share) > 0) {
    ++call.caller;
  }
  const CallerSpec& caller = workload.callers[call.caller];
  call.work = Times(workload.usual, caller.size * (slow_step ? workload.step : 1));
  const double chance = draw.Fraction();
  const bool special = chance < kSpecialShare;
  if (workload.service == Service::kTwoModes && special) call.work *= 10;
  if (workload.service == Service::kHeavyTail) call.work = Times(call.work, draw.LogNormal());
  if (workload.service == Service::kNestedCalls && special) call.child_work = call.work;
  if (workload.service == Service::kCacheHits && chance < kHitShare) {
    call.wait = std::exchange(call.work, {}) / 20;
  }
  if (workload.service == Service::kLongPolls && special) {
    call.wait = Times(caller.timeout - call.work, 0.7 * !caller.hopeless);
  }
  return call;
}

// In calls per second, at the slower side of a step.
double CapacityOf(const HandlerWorkload& workload, Draw& draw) {
  constexpr int kSamples = 2'000;
  Duration work{0}, thread{0};
  for (int i = 0; i < kSamples; ++i) {
    const PlannedCall call = DrawCall(workload, {}, true, draw);
    work += call.work + call.child_work;
    thread += call.wait + call.work + 2 * call.child_work;
  }
  return kSamples * std::min(static_cast<double>(workload.slots) / Seconds(work),
                             0.875 * static_cast<double>(workload.max_threads) / Seconds(thread));
}

// A Poisson process. In bursts, the calls of each period arrive in its first part.
void AddCalls(HandlerWorkload& workload, TimePoint from, TimePoint until, double rate,
              Duration burst_period, Draw& draw) {
  const TimePoint step_at = workload.load_begins + (workload.settled - workload.load_begins) / 4;
  for (double seconds = 0;;) {
    seconds += draw.Exponential() / rate;
    Duration offset = Times(std::chrono::seconds(1), seconds);
    if (from + offset >= until) return;
    if (burst_period.count() > 0) {
      const Duration within = offset % burst_period;
      offset += Times(within, workload.burst_share) - within;
    }
    const TimePoint at = from + offset;
    const bool slow_step = (at >= step_at) == (workload.service == Service::kStepUp);
    workload.calls.push_back(DrawCall(workload, at, slow_step, draw));
  }
}

}  // namespace

HandlerWorkload::HandlerWorkload(uint64_t seed) {
  Draw draw(seed);
  service = draw.Any<Service>();
  bottleneck = draw.Any<Bottleneck>();
  if (bottleneck == Bottleneck::kNone) {
    // The threads bound the capacity. A run with all 512 takes long, so most have fewer.
    slots = max_threads = draw.OneOf<size_t>({32, 64, 64, 128, 128, 512});
  }
  if (bottleneck == Bottleneck::kSlots) slots = static_cast<size_t>(draw.LogUniform(2, 128));
  if (bottleneck == Bottleneck::kCpu) slots = draw.OneOf<size_t>({1, 2, 4, 16});
  usual = Times(std::chrono::milliseconds(1), draw.LogUniform(1, 200));
  if (service == Service::kStepUp || service == Service::kStepDown) step = draw.LogUniform(2, 20);
  gives_up = bottleneck != Bottleneck::kCpu && draw.OneIn(4);
  idle_threads = draw.OneIn(3) ? draw.Below(max_threads - kWorkerThreads) : 0;
  DrawCallers(*this, draw);
  load = draw.LogUniform(0.1, 10);
  if (draw.OneIn(2)) {
    burst_period = Times(timeout, draw.LogUniform(0.2, 5));
    burst_share = draw.LogUniform(0.01, 0.5);
  }

  const double capacity = CapacityOf(*this, draw);
  const double light = std::min(load, draw.Uniform(0.1, 0.6));
  const auto length = [&](double timeouts, double at_load) {
    const double enough = kFewestCalls / (capacity * std::min(at_load, 1.0));
    return std::max(Times(timeout, timeouts), Times(std::chrono::seconds(1), enough));
  };
  start = TimePoint(std::chrono::hours(1));
  // Some servers start into the load under test.
  load_begins = start + (draw.OneIn(4) ? Duration(0) : Times(timeout, kLightPhase));
  settled = load_begins + 5 * timeout + Times(std::chrono::seconds(1), kCallsToLearn / capacity);
  load_ends = settled + length(kLoadPhase, load);
  end = load_ends + length(kLightPhase, light);
  AddCalls(*this, start, load_begins, light * capacity, {}, draw);
  AddCalls(*this, load_begins, load_ends, load * capacity, burst_period, draw);
  AddCalls(*this, load_ends, end, light * capacity, {}, draw);
  if (service == Service::kSlowFirstCall) calls.front().work = 3 * timeout;
}

std::string HandlerWorkload::Describe() const {
  constexpr const char* kServices[] = {"constant",        "two modes",  "cache hits",
                                       "heavy tail",      "step up",    "step down",
                                       "slow first call", "long polls", "nested calls"};
  constexpr const char* kBottlenecks[] = {"none", "slots", "lock", "CPU"};
  const auto ms = [](Duration time) { return Seconds(time) * 1000; };
  std::ostringstream out;
  out.precision(3);
  out << kServices[static_cast<int>(service)] << " of " << ms(usual) << " ms";
  if (step != 1) out << " by " << step;
  out << "; bottleneck " << kBottlenecks[static_cast<int>(bottleneck)] << " (" << slots << ")"
      << (gives_up ? ", left at the deadline" : "") << "; load " << load;
  if (burst_period.count() > 0) {
    out << " in " << burst_share << " of each " << ms(burst_period) << " ms";
  }
  out << (load_begins == start ? " from the start" : "") << "; " << idle_threads << " idle threads";
  for (const CallerSpec& caller : callers) {
    out << "; caller: share " << caller.share << ", size " << caller.size << ", timeout "
        << ms(caller.timeout) << " ms, priority " << static_cast<int>(caller.priority);
  }
  return out.str();
}

}  // namespace grid::load_test
