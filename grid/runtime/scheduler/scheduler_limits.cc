// Scheduler: how many calls of a route may run.
#include <algorithm>
#include <chrono>

#include "grid/runtime/scheduler/scheduler.h"

namespace grid {
namespace {

// The CPU limit. A few calls for each core let short ones pass long ones.
constexpr size_t kComputingPerCore = 4;
// While no call ends, it lets one more start at intervals of at least this.
constexpr std::chrono::seconds kSpinning{1};
// The throughput of fewer calls is too uncertain to add threads for.
constexpr uint64_t kMeasuredCalls = 32;

// A route has stalled if no call has ended for this long.
Duration StallOf(const scheduling::Route& route) {
  const auto& times = route.times.estimate();
  return std::chrono::milliseconds(10) + 2 * (times.has_value() ? times->high : route.times.mean());
}

// How long an experiment may delay a call that would succeed: a part of the usual time of its flow's
// calls, and half of the time that it can spare.
Duration HarmlessDelay(const scheduling::Flow& flow, Duration timeout) {
  const auto& times = flow.times.estimate();
  const Duration spare = times.has_value() ? (timeout - times->high) / 2 : Duration(0);
  return std::min(flow.times.mean() * 2 / 5, std::max(spare, timeout / 20));
}

}  // namespace

size_t Scheduler::CpuLimitOf(const Route& route, TimePoint now) const {
  if (!route.blocked.has_value()) return RouteLoad::kNoLimit;
  // Sharing a core makes every call slower, which calls that miss their deadlines can't afford.
  const size_t per_core = route.misses.Threaten(now) && route.blocked == 0 ? 1 : kComputingPerCore;
  return std::max(options_.threads, *route.blocked + per_core * options_.cores);
}

size_t Scheduler::LimitOf(const Route& route, TimePoint now) const {
  const uint32_t given = route.bulkhead->limits.max_concurrent;
  return std::min({given == HandlerLimits::kUnlimited ? RouteLoad::kNoLimit : given,
                   route.load.proven_limit(), CpuLimitOf(route, now)});
}

bool Scheduler::BelowLimit(const Flow& flow, TimePoint now) const {
  const Route& route = flow.route;
  return route.bulkhead->running < route.bulkhead->limits.max_concurrent &&
         (!route.blocked.has_value() || BelowCpuLimit(flow, now)) &&
         (route.running < route.load.limit() || MayExceedAdaptiveLimit(flow, now));
}

bool Scheduler::BelowCpuLimit(const Flow& flow, TimePoint now) const {
  const Route& route = flow.route;
  size_t limit = CpuLimitOf(route, now);
  // Calls that compute for long must not keep out those of a peer with a light load.
  if (flow.running < limit / 4 && !route.misses.Threaten(now)) limit += limit / 2;
  // Calls may also spin while they wait for one that has not started.
  return route.running < limit || now - route.last_progress >= kSpinning + StallOf(route);
}

bool Scheduler::MayExceedAdaptiveLimit(const Flow& flow, TimePoint now) {
  const Route& route = flow.route;
  // The running calls may be waiting for one that has not started. So while none ends, the limit
  // applies once more for each period of the stall.
  const auto periods = std::max(now - route.last_progress, Duration(0)) / StallOf(route);
  if (route.running / route.load.limit() <= static_cast<size_t>(periods)) return true;

  if (route.running >= route.load.proven_limit() || flow.tasks.empty()) return false;
  const Demand& next = flow.tasks.front().demand();
  return !flow.misses.Threaten(next.timeout(), now) &&
         now - next.received >= HarmlessDelay(flow, next.timeout());
}

// Returns the number of calls that would each take most of `long_call` at the throughput just measured
// (Little's law); 0 until it is measured. If further threads raise the throughput, this number keeps
// rising. If the calls compete for a lock or a disk, it stays, and they never count as long.
size_t Scheduler::UsefulSleepers(Route& route, Duration long_call, TimePoint now) {
  const uint64_t calls = route.times.count() - route.measured_from;
  if (calls < kMeasuredCalls) return 0;
  route.measured_from += calls;
  const Duration period = std::max(now - std::exchange(route.measured_since, now), long_call);
  const Duration aim = std::max(long_call * 3 / 4, std::min(route.time_alone, long_call) * 3 / 2);
  if (route.times.mean() >= aim) return 0;
  return static_cast<size_t>(aim * static_cast<Duration::rep>(calls) / period);
}

void Scheduler::ObserveCpu(const HandlerEntry& entry, size_t seen, size_t computing,
                           TimePoint now) {
  if (seen == 0) return;
  Route& route = RouteOf(entry);
  if (route.adapts) {
    route.blocked = route.running - route.running * computing / seen;
    if (computing == 0) route.blocked.reset();
  }
  const size_t sleepers = UsefulSleepers(route, options_.long_call, now);
  const size_t useful =
      std::min(2 * computing > seen ? options_.cores : sleepers, LimitOf(route, now));
  if (useful > route.running) more_threads_ += std::min(useful - route.running, route.waiting);
}

bool Scheduler::IsBlocked(const Route& route) const {
  if (route.bulkhead->running >= route.bulkhead->limits.max_concurrent) return true;
  const size_t free = max_threads_ - busy_threads_;
  return route.needs_thread && free <= reserve_ &&
         route.in_reserve * kReservePart + reserve_ / kReservePart >= free;
}

bool Scheduler::HasThreadFor(const Flow& flow) const {
  size_t free = max_threads_ - busy_threads_;
  if (free > reserve_ || !flow.route.needs_thread) return true;
  if (flow.of != OutputQueue::kControl) free -= std::min(free, reserve_ / kReservePart);
  // A flow that holds many threads already leaves its route's part to other peers.
  return std::max(flow.route.in_reserve, flow.running) * kReservePart < free;
}

size_t Scheduler::WantedThreads(size_t long_calls, TimePoint now) {
  const size_t wanted =
      std::max(long_calls + options_.threads, busy_threads_ + std::exchange(more_threads_, 0));
  // Dropping calls keeps the queue short, and would otherwise hide that threads are missing.
  if (std::exchange(starved_, false)) return std::min(threads_ + options_.threads, max_threads_);
  return Choose(now) != nullptr ? std::min(wanted, max_threads_) : 0;
}

const HandlerEntry* Scheduler::OutOfThreads(TimePoint now) const {
  const Route* most = nullptr;
  ForEachWaiting([&](const Flow& flow) {
    if (HasThreadFor(flow) || !BelowLimit(flow, now)) return;
    if (most == nullptr || flow.route.running > most->running) most = &flow.route;
  });
  return most == nullptr ? nullptr : most->entry;
}

std::vector<Scheduler::RouteState> Scheduler::Routes(TimePoint now) const {
  std::vector<RouteState> routes;
  routes.reserve(routes_.size());
  for (const auto& [entry, route] : routes_) {
    routes.push_back({entry, route->waiting, LimitOf(*route, now)});
  }
  return routes;
}

}  // namespace grid
