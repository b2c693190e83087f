// Scheduler: which calls are rejected.
//
// A call is checked against its deadline twice. On arrival the wait can only be estimated. Before
// the start the wait is known, and that check catches the rest.
//
// Both checks reject only a call that would be late even if it were as quick as the quickest recent
// one. That can't harm a healthy server. Under overload, however, it would start most calls just too
// late. So once the calls of a flow miss their deadlines, they must have time for a slow call.
#include <algorithm>
#include <tuple>

#include "grid/runtime/scheduler/scheduler.h"

namespace grid {
namespace {

// The time that a call should have left when it ends, for its response to reach the caller. Twice
// as much is demanded on arrival, so that few calls are admitted only to be rejected later.
Duration MarginOf(Duration timeout) {
  return std::min<Duration>(timeout / 10, std::chrono::milliseconds(50));
}

constexpr size_t kShortQueue = 1024;

size_t Minus(size_t a, size_t b) { return a - std::min(a, b); }

// `time` times `numerator` / `denominator`, without overflow.
Duration Scaled(Duration time, size_t numerator, size_t denominator) {
  const double scaled = static_cast<double>(time.count()) * static_cast<double>(numerator) /
                        static_cast<double>(denominator);
  return Duration(static_cast<Duration::rep>(std::min(scaled, 1e18)));
}

}  // namespace

void Scheduler::Submit(std::unique_ptr<WorkerTask> task, TimePoint now, Rejections& rejected) {
  const Demand& demand = task->demand();
  if (now >= demand.deadline) return rejected.push_back({std::move(task), Shed::kExpired});
  Flow& flow = FlowOf(demand);
  if (flow.route.running == 0) flow.route.times.ExpireIfOld(now);
  if (flow.running == 0) flow.times.ExpireIfOld(now);
  if (!CanMeetDeadline(flow, demand, now)) {
    return rejected.push_back({std::move(task), Shed::kCannotMeetDeadline});
  }
  const Bulkhead* const bulkhead = flow.route.bulkhead.get();
  const bool route_full = IsFull(*bulkhead);
  const size_t beside = flow.of == OutputQueue::kControl ? kControlQueue : 0;
  if (route_full || Minus(waiting_, beside) >= options_.max_queue) {
    const Shed why = route_full ? Shed::kHandlerQueueLimit : Shed::kWorkerQueueLimit;
    std::unique_ptr<WorkerTask> evicted = EvictFor(flow, route_full ? bulkhead : nullptr);
    if (evicted == nullptr) return rejected.push_back({std::move(task), why});
    rejected.push_back({std::move(evicted), why});
  }
  Enqueue(std::move(task), flow);
}

// --- Deadlines ---

bool Scheduler::CanMeetDeadline(Flow& flow, const Demand& demand, TimePoint now) const {
  const Route& route = flow.route;
  if (demand.deadline == TimePoint::max() || !route.automatic) return true;
  const Duration timeout = demand.timeout();
  // The usual case: no estimate below can come near the timeout.
  const TimePoint since = flow.tasks.empty()
                              ? route.last_progress
                              : std::min(route.last_progress, flow.tasks.front().demand().received);
  if (now - since < timeout / 16 &&
      route.times.mean() < timeout / (16 * Duration::rep{kShortQueue}) &&
      route.waiting < kShortQueue)
    return true;
  const CallTimes::Estimate times = route.times.estimate().value_or(CallTimes::Estimate{});
  const Duration each = flow.misses.Threaten(timeout, now) ? times.mean : times.low;
  // A call that hardly waits always runs, as its handler may have become faster.
  const Duration may_wait = std::max(demand.deadline - now - times.low, timeout / 10);
  const size_t capacity = CapacityOf(route, now);
  const size_t free = Minus(capacity, route.running);
  const auto fits_behind = [&](size_t calls) {
    return Scaled(each, Minus(calls + 1, free), capacity) <= may_wait;
  };
  const Duration observed = ObservedWait(flow, now);
  // Mostly the first number is enough, which needs no search.
  if (observed <= may_wait && (fits_behind(route.waiting) || fits_behind(CallsAhead(flow))))
    return true;
  // A rejection by the estimate alone is no evidence. It would confirm itself.
  if (2 * observed > may_wait) {
    flow.OnMiss(timeout, now);
  } else if (!flow.IsHopeless(timeout)) {
    flow.route.load.OnMiss();
  }
  return false;
}

// A call that has hardly waited runs, like one that has not waited at all.
bool Scheduler::IsTooLate(Flow& flow, const Demand& demand, TimePoint now) {
  if (demand.deadline == TimePoint::max()) return false;
  const Duration timeout = demand.timeout(), left = demand.deadline - now;
  if (left > Duration(0) && (timeout - left < timeout / 10 || !flow.route.automatic)) return false;
  const CallTimes::Estimate times = flow.times.estimate().value_or(CallTimes::Estimate{});
  // A doubtful call makes room only for a better one: a new arrival, or one with enough time left.
  const Demand& newest = flow.tasks.back().demand();
  const bool threatened = flow.misses.Threaten(timeout, now);
  const bool arriving = threatened && now - newest.received < timeout / 3;
  if (left <= (arriving ? times.high + MarginOf(timeout) : times.low)) {
    flow.OnMiss(timeout, now);
    return true;
  }
  return threatened && left < times.mean && newest.deadline - now >= times.mean;
}

// How many of its calls could run at a time, soon.
size_t Scheduler::CapacityOf(const Route& route, TimePoint now) const {
  if (!route.needs_thread) return LimitOf(route, now);
  // For short calls, the pool adds only the threads that prove useful.
  const size_t threads =
      route.times.mean() >= options_.long_call ? max_threads_ - reserve_ : threads_;
  const size_t limit =
      std::min(LimitOf(route, now),
               std::max(options_.threads, route.running + Minus(threads, busy_threads_)));
  // After a limit has fallen, the times are still those of the calls that run.
  return std::max(limit, route.running);
}

// The calls of its route that would start before a new call of `flow`.
size_t Scheduler::CallsAhead(const Flow& flow) const {
  size_t ahead = 0;
  ForEachWaiting([&](const Flow& other) {
    if (&other.route != &flow.route || other.of > flow.of) return;
    const size_t size = other.tasks.size();
    ahead += other.of < flow.of ? size : std::min(size, flow.tasks.size() + 1);
  });
  return ahead;
}

// Covers what the mean time of a call can't tell: other routes that compete for the threads, and
// handlers that are stuck. It never exceeds a wait that has really occurred.
Duration Scheduler::ObservedWait(const Flow& flow, TimePoint now) const {
  Duration wait{0};
  if (!flow.tasks.empty()) {
    const WorkerTask& oldest = flow.tasks.front();
    const size_t passed = flow.starts - oldest.starts_before_ + 1;
    wait = Scaled(now - oldest.demand().received, std::min(flow.tasks.size(), passed), passed);
  }
  if (!MayStart(flow, now) && flow.route.running > 0)
    wait = std::max(wait, now - flow.route.last_progress);
  return wait;
}

// --- Queue limits ---

// Calls that are about to start wait in the queue, too, but do not count for max_queued.
bool Scheduler::IsFull(const Bulkhead& bulkhead) const {
  const HandlerLimits& limits = bulkhead.limits;
  if (bulkhead.waiting < limits.max_queued) return false;
  size_t starting = Minus(limits.max_concurrent, bulkhead.running);
  if (limits.max_concurrent == HandlerLimits::kUnlimited) {
    const size_t idle = threads_ == SchedulerOptions::kUnknown ? 0 : Minus(threads_, busy_threads_);
    starting = std::max<size_t>(idle, bulkhead.running == 0 ? 1 : 0);
  }
  return bulkhead.waiting >= limits.max_queued + starting;
}

// Takes out the newest call of the longest flow of the peer with the most waiting calls. Null if
// that is `arriving` itself. `within`: considers only its routes; null: all.
std::unique_ptr<WorkerTask> Scheduler::EvictFor(const Flow& arriving, const Bulkhead* within) {
  const auto rank = [&](const Flow& flow) {
    const size_t length = flow.tasks.size() + (&flow == &arriving ? 1 : 0);
    const size_t of_peer = flow.peer.waiting + (&flow.peer == &arriving.peer ? 1 : 0);
    // Within a limit, a peer's calls to other routes are not to blame.
    return std::tuple(within == nullptr ? of_peer : 0, length, flow.of);
  };
  const Flow* worst = &arriving;
  ForEachWaiting([&](const Flow& flow) {
    if (within != nullptr && flow.route.bulkhead.get() != within) return;
    if (rank(flow) > rank(*worst)) worst = &flow;
  });
  if (worst == &arriving) return nullptr;
  return Dequeue(const_cast<WorkerTask&>(worst->tasks.back()));
}

}  // namespace grid
