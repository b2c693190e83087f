// Scheduler: the queues, and the order in which calls start.
#include "grid/runtime/scheduler/scheduler.h"

#include <algorithm>
#include <chrono>
#include <tuple>

#include "absl/base/config.h"

namespace grid {
namespace {

// A peer with more flows loses those that are unused.
constexpr size_t kKeptFlows = 64;
// A route that is merely at its limit would have its flows parked and unparked for each call.
constexpr std::chrono::milliseconds kParkAfter{100};
// In a larger set that costs less than visiting them, so they are parked at once.
constexpr size_t kFewFlows = 8;

// How long InlineTerms last.
constexpr std::chrono::milliseconds kTermsOfShortHandler{20}, kTermsOfOtherHandler{1};

// With a sanitizer, even an empty handler would hardly be short, and inline calls would go unchecked.
#if defined(ABSL_HAVE_THREAD_SANITIZER) || defined(ABSL_HAVE_ADDRESS_SANITIZER)
constexpr int kSanitizerSlowdown = 5;
#else
constexpr int kSanitizerSlowdown = 1;
#endif

// The CPU limit. A few calls for each core let short ones pass long ones.
constexpr size_t kComputingPerCore = 4;
// While no call ends, it lets one more start at intervals of at least this.
constexpr std::chrono::seconds kSpinning{1};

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

// The time that a call should have left when it ends, for its response to reach the caller. Twice
// as much is demanded on arrival, so that few calls are admitted only to be rejected later.
Duration MarginOf(Duration timeout) {
  return std::min<Duration>(timeout / 10, std::chrono::milliseconds(50));
}

// For a new flow. A call of the caller's last connection may still run.
std::shared_ptr<scheduling::Line> LineFor(const scheduling::Flow& flow, const std::string& caller) {
  for (const scheduling::Flow& other : flow.route.bulkhead->flows) {
    if (&other.route == &flow.route && other.of == flow.of && other.line->caller == caller)
      return other.line;
  }
  return std::make_shared<scheduling::Line>(scheduling::Line{caller});
}

// Moves a flow to its position in the set that it now belongs to.
[[gnu::noinline]] void Reinsert(scheduling::Flow& flow, scheduling::FlowSet& from) {
  auto& sets = flow.peer.backlogs[flow.of].sets;
  scheduling::FlowSet& to = flow.sets[flow.completes];
  from.flows.erase(from.flows.iterator_to(flow));
  if (from.flows.empty()) sets.erase(sets.iterator_to(from));
  if (to.flows.empty()) sets.push_back(to);
  to.flows.insert(flow);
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

Scheduler::Scheduler(const SchedulerOptions& options)
    : options_(options), threads_(options.threads) {
  SetMaxThreads(options.max_threads);
}

void Scheduler::SetMaxThreads(size_t threads) {
  max_threads_ = std::max(options_.threads, threads);
  // One route can always use as many threads as the program has asked for.
  reserve_ = std::min(max_threads_ / kReservePart, max_threads_ - options_.threads);
}

Scheduler::~Scheduler() {
  for (const auto& [id, peer] : peers_) {
    for (const auto& [key, flow] : peer->flows) {
      flow->tasks.clear_and_dispose(std::default_delete<WorkerTask>());
    }
  }
}

// --- Queues ---

Scheduler::Route& Scheduler::RouteOf(const HandlerEntry& entry) {
  std::unique_ptr<Route>& route = routes_[&entry];
  if (route != nullptr) return *route;
  auto bulkhead = std::make_shared<Bulkhead>();
  if (entry.limits.whole_subroute) {
    bulkhead = shared_bulkheads_.emplace(entry.subroute, bulkhead).first->second;
  }
  bulkhead->limits = entry.limits;
  const bool needs_thread = entry.run_on == RunOn::kWorkerPool;
  // A rejection by an estimate would leave a needless gap in a line.
  const bool automatic = options_.automatic && entry.limits.automatic && !entry.id.ordered();
  // How long a stream lasts says nothing about contention.
  const bool adapts = automatic && options_.adapts && needs_thread && !entry.is_stream();
  route = std::make_unique<Route>(
      Route{.entry = &entry,
            .handler = handlers_[{HandlerId(entry.id.value()), entry.run_on}],
            .needs_thread = needs_thread,
            .automatic = automatic,
            .adapts = adapts,
            .bulkhead = std::move(bulkhead),
            .load = RouteLoad(options_.threads, max_threads_ - reserve_)});
  return *route;
}

Scheduler::Flow& Scheduler::FlowOf(const Demand& demand) {
  const OutputQueue::Class of = OutputQueue::ClassOf(demand.priority);
  if (last_flow_ != nullptr && last_flow_->route.entry == demand.entry &&
      last_flow_->peer.id == demand.peer && last_flow_->of == of) {
    return *last_flow_;
  }
  std::unique_ptr<PeerLoad>& peer = peers_[demand.peer];
  if (peer == nullptr) {
    peer = std::make_unique<PeerLoad>();
    peer->id = demand.peer;
  }
  const std::pair key(demand.entry, of);
  auto found = peer->flows.find(key);
  if (found == peer->flows.end()) {
    // Only when their number has doubled, so that the search costs little for each new flow.
    if (peer->flows.size() >= std::max(kKeptFlows, 2 * peer->used_flows)) {
      absl::erase_if(peer->flows, [](const auto& flow) {
        return flow.second->tasks.empty() && flow.second->running == 0;
      });
      peer->flows.rehash(0);
      peer->used_flows = peer->flows.size();
    }
    Route& route = RouteOf(*demand.entry);
    auto flow = std::make_unique<Flow>(route, *peer, of, peer->sets[{&route.handler, of}]);
    if (demand.entry->id.ordered()) flow->line = LineFor(*flow, *demand.caller);
    flow->completes = route.completes && route.running == 0;
    route.bulkhead->flows.push_back(*flow);
    found = peer->flows.emplace(key, std::move(flow)).first;
  }
  last_flow_ = found->second.get();
  return *last_flow_;
}

void Scheduler::AddToBacklog(Flow& flow) {
  Backlog& backlog = flow.peer.backlogs[flow.of];
  if (backlog.sets.empty()) {
    auto& all = backlogs_[flow.of];
    const bool first = all.empty() || backlog.last_start < all.front().last_start;
    all.insert(first ? all.begin() : all.end(), backlog);
  }
  FlowSet& set = flow.sets[flow.completes];
  if (set.flows.empty()) backlog.sets.push_back(set);
  flow.rank = {flow.running, flow.tasks.front().number_};
  set.flows.insert(flow);
  backlog.running += flow.running;
}

void Scheduler::RemoveFromBacklog(Flow& flow) {
  Backlog& backlog = flow.peer.backlogs[flow.of];
  backlog.running -= flow.rank.first;
  FlowSet& set = flow.sets[flow.completes];
  set.flows.erase(set.flows.iterator_to(flow));
  if (set.flows.empty()) backlog.sets.erase(backlog.sets.iterator_to(set));
  auto& all = backlogs_[flow.of];
  if (backlog.sets.empty()) all.erase(all.iterator_to(backlog));
}

// After a change of its running calls, its oldest call or `completes`. Its peer keeps its position.
[[gnu::always_inline]] inline void Scheduler::Rerank(Flow& flow, bool completes) {
  const bool completed = std::exchange(flow.completes, completes);
  if (flow.tasks.empty() || flow.parked) return;
  flow.peer.backlogs[flow.of].running += flow.running - flow.rank.first;
  flow.rank = {flow.running, flow.tasks.front().number_};
  if (completed != completes || flow.sets[completes].flows.size() > 1)
    Reinsert(flow, flow.sets[completed]);
}

void Scheduler::Park(Flow& flow) {
  RemoveFromBacklog(flow);
  flow.parked = true;
  Bulkhead& bulkhead = *flow.route.bulkhead;
  if (bulkhead.parked.empty()) parked_.push_back(bulkhead);
  bulkhead.parked.push_back(flow);
  if (!AwaitsPermit(flow)) unpark_above_ = std::min(unpark_above_, max_threads_ - busy_threads_);
}

void Scheduler::RemoveFromParked(Flow& flow) {
  flow.parked = false;
  Bulkhead& bulkhead = *flow.route.bulkhead;
  bulkhead.parked.erase(bulkhead.parked.iterator_to(flow));
  if (bulkhead.parked.empty()) parked_.erase(parked_.iterator_to(bulkhead));
}

void Scheduler::Unpark(Bulkhead& bulkhead) {
  for (auto next = bulkhead.parked.begin(); next != bulkhead.parked.end();) {
    Flow& flow = *next++;
    ++flows_visited_;
    if (AwaitsPermit(flow)) continue;
    if (HasThreadFor(flow)) {
      RemoveFromParked(flow);
      AddToBacklog(flow);
    } else {
      unpark_above_ = std::min(unpark_above_, max_threads_ - busy_threads_);
    }
  }
}

void Scheduler::UnparkForThreads(TimePoint now) {
  if (max_threads_ - busy_threads_ <= unpark_above_ && now < unpark_at_) return;
  unpark_above_ = SIZE_MAX;
  unpark_at_ = now + kParkAfter;
  for (auto next = parked_.begin(); next != parked_.end();) Unpark(*next++);
}

void Scheduler::Enqueue(std::unique_ptr<WorkerTask> task, Flow& flow) {
  task->flow_ = &flow;
  task->number_ = ++arrivals_;
  task->starts_before_ = flow.starts;
  flow.tasks.push_back(*task.release());
  if (flow.tasks.size() == 1) {
    AddToBacklog(flow);
    auto& flows = flow.route.bulkhead->flows;
    flows.splice(flows.begin(), flows, flows.iterator_to(flow));
  }
  ++flow.peer.waiting;
  ++flow.route.handler.waiting;
  ++flow.route.waiting;
  ++flow.route.bulkhead->waiting;
  ++waiting_;
}

std::unique_ptr<WorkerTask> Scheduler::Withdraw(WorkerTask& task, TimePoint now) {
  if (task.flow_ == nullptr) return nullptr;
  // The caller's own timer may cancel the call a little before ours.
  const Demand& demand = task.demand();
  if (demand.deadline - now <= demand.timeout() / 10) task.flow_->OnMiss(demand.timeout(), now);
  return Dequeue(task);
}

std::unique_ptr<WorkerTask> Scheduler::Dequeue(WorkerTask& task) {
  Flow* const flow = std::exchange(task.flow_, nullptr);
  flow->tasks.erase(flow->tasks.iterator_to(task));
  --flow->peer.waiting;
  --flow->route.handler.waiting;
  --flow->route.waiting;
  --flow->route.bulkhead->waiting;
  --waiting_;
  if (flow->tasks.empty()) {
    flow->parked ? RemoveFromParked(*flow) : RemoveFromBacklog(*flow);
    auto& flows = flow->route.bulkhead->flows;
    flows.splice(flows.end(), flows, flows.iterator_to(*flow));
    if (backlogs_[flow->of].empty()) passed_[flow->of] = flow->route.bulkhead->passed[flow->of] = 0;
    DropIfUnused(flow->peer);
  } else {
    Rerank(*flow, flow->completes);
  }
  return std::unique_ptr<WorkerTask>(&task);
}

void Scheduler::Forget(uint64_t peer) {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return;
  found->second->gone = true;
  DropIfUnused(*found->second);
}

void Scheduler::Forget(const HandlerEntry& entry) {
  const auto found = routes_.find(&entry);
  if (found == routes_.end()) return;
  Route& route = *found->second;
  route.removed = true;
  if (route.running > 0 || route.waiting > 0) return;
  last_flow_ = nullptr;
  for (auto next = route.bulkhead->flows.begin(); next != route.bulkhead->flows.end();) {
    const Flow& flow = *next++;
    if (&flow.route == &route) flow.peer.flows.erase(std::pair(&entry, flow.of));
  }
  // The two owners are this route and the map.
  if (route.bulkhead.use_count() == 2) shared_bulkheads_.erase(entry.subroute);
  routes_.erase(found);
}

void Scheduler::DropIfUnused(PeerLoad& peer) {
  if (!peer.gone || peer.waiting > 0 || peer.running > 0) return;
  last_flow_ = nullptr;
  const uint64_t id = peer.id;
  peers_.erase(id);
}

// --- Starting ---

[[gnu::always_inline]] inline Scheduler::Flow* Scheduler::Choose(TimePoint now) {
  if (waiting_ == 0) return nullptr;
  if (unpark_above_ != SIZE_MAX) UnparkForThreads(now);
  if (last_flow_ != nullptr && last_flow_->tasks.size() == waiting_) {  // there is no choice
    return MayStart(*last_flow_, now) ? last_flow_ : nullptr;
  }
  for (size_t priority = backlogs_.size(); priority-- > 0;) {
    if (passed_[priority] < kPatience) continue;
    if (Flow* const flow = ChooseIn(priority, now); flow != nullptr) return flow;
  }
  for (size_t priority = 0; priority < backlogs_.size(); ++priority) {
    if (Flow* const flow = ChooseIn(priority, now); flow != nullptr) return flow;
  }
  return nullptr;
}

// Only flows that compete for the next start count for a peer's share. Otherwise a peer with open
// streams or stuck calls would lose against every other peer, for ever.
Scheduler::Flow* Scheduler::ChooseIn(size_t priority, TimePoint now) {
  Flow* chosen = nullptr;
  size_t least = SIZE_MAX;
  for (Backlog& backlog : backlogs_[priority]) {
    Flow* next = nullptr;
    size_t running = backlog.running;
    for (FlowSet& set : backlog.sets) {
      Flow* const flow = ChooseIn(set, running, now);
      if (flow != nullptr && (next == nullptr || *flow < *next)) next = flow;
    }
    if (next == nullptr || running >= least) continue;
    chosen = next;
    least = running;
    if (least == 0) break;
  }
  for (Flow* const flow : to_park_) Park(*flow);
  to_park_.clear();
  return chosen;
}

// Returns the first flow that may start. Subtracts the calls of those that may not from `running`.
Scheduler::Flow* Scheduler::ChooseIn(FlowSet& set, size_t& running, TimePoint now) {
  const auto may_start = [&](Flow& flow) {
    ++flows_visited_;
    if (MayStart(flow, now)) return true;
    running -= flow.running;
    const bool stuck = now - flow.route.last_progress >= kParkAfter;
    if (AwaitsPermit(flow) ? stuck || set.flows.size() > kFewFlows : stuck && !HasThreadFor(flow))
      to_park_.push_back(&flow);
    return false;
  };
  const bool has_thread = HasThreadForHandlerOf(*set.flows.begin());
  const auto first =
      has_thread ? std::find_if(set.flows.begin(), set.flows.end(), may_start) : set.flows.end();
  if (has_thread && first == set.flows.end()) return nullptr;
  // The flows with the most running calls matter most for the peer's share.
  size_t startable = 0;
  for (auto last = set.flows.end();
       last != set.flows.begin() && --last != first && startable < kFewFlows;) {
    if (may_start(*last)) ++startable;
    if (last->running == 0) break;
  }
  return has_thread ? &*first : nullptr;
}

// The turn that a low priority gets among all routes may always go to those that have permits left.
// So it also gets a turn among the calls that compete for the same permits.
[[gnu::noinline]] Scheduler::Flow& Scheduler::YieldWithinBulkhead(Flow& chosen, TimePoint now) {
  Bulkhead& bulkhead = *chosen.route.bulkhead;
  for (size_t priority = backlogs_.size(); --priority > chosen.of;) {
    if (bulkhead.passed[priority] < kPatience) continue;
    Flow* oldest = nullptr;
    for (Flow& flow : bulkhead.flows) {
      if (flow.tasks.empty()) break;
      ++flows_visited_;
      if (flow.of != priority || flow.parked || !MayStart(flow, now)) continue;
      if (oldest == nullptr || flow < *oldest) oldest = &flow;
    }
    if (oldest != nullptr) return *oldest;
    bulkhead.passed[priority] = 0;
  }
  return chosen;
}

Scheduler::Started Scheduler::Next(TimePoint now, Rejections& rejected) {
  while (Flow* flow = Choose(now)) {
    if (flow->tasks.size() < flow->route.bulkhead->waiting) flow = &YieldWithinBulkhead(*flow, now);
    WorkerTask& task = flow->tasks.front();
    if (!IsTooLate(*flow, task.demand(), now)) {
      PassOthers(*flow);
      const Permit permit = Start(*flow, task.demand(), flow->route.waiting - 1, now);
      return {Dequeue(task), permit};
    }
    const Shed why = now >= task.demand().deadline ? Shed::kExpired : Shed::kCannotMeetDeadline;
    starved_ = starved_ ||
               (busy_threads_ + 1 >= threads_ && flow->route.times.mean() >= options_.long_call);
    rejected.push_back({Dequeue(task), why});
  }
  return {};
}

InlineTerms Scheduler::RenewTerms(const HandlerEntry& entry, const InlineTimes& ran,
                                  TimePoint now) {
  Route& route = RouteOf(entry);
  if (ran.calls > 0) {
    const auto calls = static_cast<Duration::rep>(ran.calls);
    if (calls > 1)
      route.length.AddMany(ran.calls - 1, ran.earlier / (calls - 1) / kSanitizerSlowdown);
    route.length.Add(ran.last / kSanitizerSlowdown, /*ran_inline=*/true, now);
    route.times.Add((ran.earlier + ran.last) / calls, now);
    route.last_progress = std::max(route.last_progress, now);
  }
  const std::optional<Duration> expected = route.length.Expected(now);
  // No automatic limit is below the number of threads. With most threads taken, see Flow::completes.
  const bool crowded = route.load.limit() != RouteLoad::kNoLimit ||
                       route.running >= options_.threads || 2 * busy_threads_ > max_threads_;
  return {.expected = expected,
          .needs_permit = crowded || entry.id.ordered() ||
                          entry.limits.max_concurrent != HandlerLimits::kUnlimited,
          .until = now + (expected.has_value() ? kTermsOfShortHandler : kTermsOfOtherHandler)};
}

bool Scheduler::MayStartInline(const Demand& demand, TimePoint now) {
  const Flow& flow = FlowOf(demand);
  const Bulkhead& bulkhead = *flow.route.bulkhead;
  // Without a limit, the ordered calls of different callers do not compete.
  const bool apart =
      flow.line != nullptr && bulkhead.limits.max_concurrent == HandlerLimits::kUnlimited;
  return (apart ? flow.tasks.empty() : bulkhead.waiting == 0) && MayStart(flow, now);
}

Permit Scheduler::StartInline(const Demand& demand, TimePoint started) {
  Flow& flow = FlowOf(demand);
  Permit permit = Start(flow, demand, flow.route.waiting, started);
  permit.runs_inline = true;
  Rerank(flow, flow.completes);
  return permit;
}

// The oldest call of `flow` is about to start.
[[gnu::always_inline]] inline void Scheduler::PassOthers(Flow& flow) {
  Backlog& backlog = flow.peer.backlogs[flow.of];
  if (flow.tasks.size() < waiting_) {  // others wait, too
    for (size_t priority = 0; priority < backlogs_.size(); ++priority) {
      if (backlogs_[priority].empty()) continue;
      ++passed_[priority];
      ++flow.route.bulkhead->passed[priority];
    }
    auto& all = backlogs_[flow.of];
    all.splice(all.end(), all, all.iterator_to(backlog));
  }
  passed_[flow.of] = flow.route.bulkhead->passed[flow.of] = 0;
  backlog.last_start = ++starts_;
}

Permit Scheduler::Start(Flow& flow, const Demand& demand, size_t waiting, TimePoint now) {
  Route& route = flow.route;
  const bool in_reserve = route.needs_thread && max_threads_ - busy_threads_ <= reserve_;
  if (flow.line != nullptr) flow.line->busy = true;
  ++flow.starts;
  ++flow.running;
  ++flow.peer.running;
  ++route.running;
  ++route.bulkhead->running;
  ++route.handler.running;
  if (in_reserve) {
    ++route.in_reserve;
    ++route.handler.in_reserve;
  }
  if (route.needs_thread) ++busy_threads_;
  if (route.running <= route.load.limit()) route.last_progress = now;
  return {.flow = &flow,
          .started = now,
          .deadline = demand.deadline,
          .timeout = demand.timeout(),
          .running = route.running,
          .batch = route.adapts ? route.load.OnStart(route.running, waiting, demand.timeout(),
                                                     flow.IsHopeless(demand.timeout()), now)
                                : 0,
          .in_reserve = in_reserve,
          .alone = route.handler.running == 1,
          .expected = route.times.count() > 0 ? route.times.mean() : route.handler.last_time};
}

void Scheduler::Finish(const Permit& permit, TimePoint now, Duration cpu) {
  Flow& flow = *permit.flow;
  Route& route = flow.route;
  // Count the usual time for an unused permit, so that a slow handler does not look short.
  const Duration took = permit.unused ? permit.expected : now - permit.started;
  route.times.Add(took, now);
  flow.times.Add(took, now);
  HandlerLoad& handler = route.handler;
  handler.last_time = took;
  handler.throughput.OnEnd(took);
  route.throughput.OnEnd(took);
  if (permit.alone) handler.throughput.OnEndAlone(took, busy_threads_ != handler.running);
  if (permit.running == 1) route.throughput.OnEndAlone(took, busy_threads_ != route.running);
  // A stream may wait for its peer at any time, however short its last calls were.
  if (route.needs_thread && !route.entry->is_stream())
    route.length.Add(took / kSanitizerSlowdown, permit.runs_inline, now);
  if (now < permit.deadline) {
    flow.misses.OnSuccess();
    route.misses.OnSuccess();
  } else {
    flow.OnMiss(permit.timeout, now);
  }
  if (route.adapts) {
    flow.usual =
        flow.times.has_enough() ? std::min(flow.usual, flow.times.mean()) : flow.times.mean();
    route.load.OnEnd(
        {permit.batch, permit.running, now - took, permit.deadline, permit.timeout, flow.usual},
        route.running, now);
    // A handler that is known to compute has its limit before a burst can take all idle threads.
    if (2 * cpu > took)
      route.blocked = std::min(route.blocked.value_or(SIZE_MAX), route.running - 1);
  }
  route.last_progress = now;
  if (route.needs_thread) --busy_threads_;
  if (permit.in_reserve) {
    --route.in_reserve;
    --handler.in_reserve;
  }
  if (flow.line != nullptr) flow.line->busy = false;
  --handler.running;
  --route.bulkhead->running;
  route.bulkhead->last_end = now;
  --route.running;
  --flow.running;
  --flow.peer.running;
  route.completes = 2 * busy_threads_ > max_threads_;
  Rerank(flow, route.completes);
  if (!route.bulkhead->parked.empty()) Unpark(*route.bulkhead);
  DropIfUnused(flow.peer);
  if (route.removed) Forget(*route.entry);
}

Scheduler::Started Scheduler::FinishAndContinueLine(const Permit& permit, TimePoint now) {
  Flow& flow = *permit.flow;
  // Finish may destroy a flow without waiting calls. Next rejects a call that has expired.
  const bool continues = !flow.tasks.empty() && flow.route.entry->waits_only_for_its_line() &&
                         now < flow.tasks.front().demand().deadline;
  Finish(permit, now);
  if (!continues) return {};
  const Permit next = Start(flow, flow.tasks.front().demand(), flow.route.waiting - 1, now);
  return {Dequeue(flow.tasks.front()), next};
}

// --- How many calls of a route may run ---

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
  return !AwaitsPermit(flow) && (!route.blocked.has_value() || BelowCpuLimit(flow, now)) &&
         (route.running < route.load.limit() || MayExceedAdaptiveLimit(flow, now));
}

[[gnu::noinline]] bool Scheduler::BelowCpuLimit(const Flow& flow, TimePoint now) const {
  const Route& route = flow.route;
  size_t limit = CpuLimitOf(route, now);
  // Calls that compute for long must not keep out those of a peer with a light load.
  if (flow.running < limit / 4 && !route.misses.Threaten(now)) limit += limit / 2;
  // Calls may also spin while they wait for one that has not started.
  return route.running < limit || now - route.last_progress >= kSpinning + StallOf(route);
}

[[gnu::noinline]] bool Scheduler::MayExceedAdaptiveLimit(const Flow& flow, TimePoint now) {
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

void Scheduler::ObserveCpu(const HandlerEntry& entry, size_t seen, size_t computing,
                           TimePoint now) {
  if (seen == 0) return;
  Route& route = RouteOf(entry);
  if (route.adapts) {
    route.blocked = route.running - route.running * computing / seen;
    if (computing == 0) route.blocked.reset();
  }
  const size_t sleepers = route.throughput.Take(route.times.mean(), options_.long_call, now).useful;
  const size_t useful =
      std::min(2 * computing > seen ? options_.cores : sleepers, LimitOf(route, now));
  Observed& observed = observed_[&route.handler];
  observed.seen += seen;
  observed.computing += computing;
  observed.more_threads += std::min(Minus(useful, route.running), route.waiting);
  observed.spread |= route.handler.running > route.running;
}

// A handler whose calls are spread over many routes has too few on each of them to measure.
size_t Scheduler::ThreadsForObservedCalls(TimePoint now) {
  size_t sum = 0;
  for (const auto& [handler, observed] : std::exchange(observed_, {})) {
    const auto [useful, used] =
        handler->throughput.Take(handler->throughput.mean(), options_.long_call, now);
    size_t more = observed.more_threads;
    if (observed.spread) {
      // At most twice as many, because the waiting calls may be at the limits of their routes.
      more = 2 * observed.computing > observed.seen
                 ? Minus(options_.cores, handler->running)
                 : std::max(more, std::min(Minus(useful, used), used));
    }
    sum += std::min(more, handler->waiting);
  }
  return sum;
}

bool Scheduler::AwaitsPermit(const Flow& flow) {
  const Bulkhead& bulkhead = *flow.route.bulkhead;
  return bulkhead.running >= bulkhead.limits.max_concurrent ||
         (flow.line != nullptr && flow.line->busy);
}

size_t Scheduler::FreeReserveFor(const Flow& flow) const {
  const size_t free = max_threads_ - busy_threads_;
  if (free > reserve_ || !flow.route.needs_thread) return SIZE_MAX;
  return flow.of == OutputQueue::kControl ? free : Minus(free, reserve_ / kReservePart);
}

// One hung disk may lie under hundreds of subroutes. So a handler gets at most half of the free
// reserve, and three quarters for flows that are known to complete their calls.
bool Scheduler::HasThreadForHandlerOf(const Flow& flow) const {
  return flow.route.handler.in_reserve / (flow.completes ? 3 : 1) < FreeReserveFor(flow);
}

bool Scheduler::HasThreadFor(const Flow& flow) const {
  const size_t free = FreeReserveFor(flow);
  if (free == SIZE_MAX) return true;
  const Route& route = flow.route;
  // Routes that may be stuck leave some of their handler's part to its idle routes. Those that
  // already use the reserve leave more, so that a healthy route with a long call can complete another.
  const size_t weight = route.in_reserve > 0 ? 3 : 2;
  if (!flow.completes && route.running > 0 && weight * route.handler.in_reserve >= free)
    return false;
  // A flow that holds many threads already leaves its route's part to other peers.
  return std::max(route.in_reserve, flow.running) * kReservePart < free &&
         HasThreadForHandlerOf(flow);
}

size_t Scheduler::WantedThreads(size_t long_calls, TimePoint now) {
  const size_t wanted =
      std::max(long_calls + options_.threads, busy_threads_ + ThreadsForObservedCalls(now));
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
    if (!route->removed && entry->has_calls)
      routes.push_back({{route->kept, entry}, route->waiting, LimitOf(*route, now)});
  }
  return routes;
}

// --- Which calls are rejected ---
//
// A call is checked against its deadline twice. On arrival the wait can only be estimated. Before
// the start the wait is known, and that check catches the rest.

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
  for (const Flow& other : flow.route.bulkhead->flows) {
    if (other.tasks.empty()) break;
    ++flows_visited_;
    if (&other.route != &flow.route || other.of > flow.of) continue;
    const size_t size = other.tasks.size();
    ahead += other.of < flow.of ? size : std::min(size, flow.tasks.size() + 1);
  }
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
  const auto consider = [&](const Flow& flow) {
    if (rank(flow) > rank(*worst)) worst = &flow;
  };
  if (within == nullptr) {
    ForEachWaiting(consider);
  } else {
    for (const Flow& flow : within->flows) {
      if (flow.tasks.empty()) break;
      ++flows_visited_;
      consider(flow);
    }
  }
  if (worst == &arriving) return nullptr;
  return Dequeue(const_cast<WorkerTask&>(worst->tasks.back()));
}

}  // namespace grid
