// Scheduler: the queues, and the order in which calls start.
#include "grid/runtime/scheduler/scheduler.h"

#include <algorithm>
#include <bit>
#include <tuple>

#include "absl/base/config.h"

namespace grid {
namespace {

// A peer with more flows loses those that are unused.
constexpr size_t kKeptFlows = 64;
// A route that is merely at its limit would have its flows parked and unparked for each call.
constexpr std::chrono::milliseconds kParkAfter{100};

// With a sanitizer, even an empty handler would hardly be short, and inline calls would go unchecked.
#if defined(ABSL_HAVE_THREAD_SANITIZER) || defined(ABSL_HAVE_ADDRESS_SANITIZER)
constexpr int kSanitizerSlowdown = 5;
#else
constexpr int kSanitizerSlowdown = 1;
#endif

}  // namespace

Scheduler::Scheduler(const SchedulerOptions& options)
    : options_(options),
      max_threads_(std::max(options.threads, options.max_threads)),
      // One route can always use as many threads as the program has asked for.
      reserve_(std::min(max_threads_ / kReservePart, max_threads_ - options.threads)),
      threads_(options.threads) {}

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
  auto bulkhead = std::make_shared<Bulkhead>(Bulkhead{entry.limits});
  if (entry.limits.whole_subroute) {
    bulkhead = shared_bulkheads_.emplace(entry.subroute, bulkhead).first->second;
  }
  const bool needs_thread = entry.run_on == RunOn::kWorkerPool;
  const bool automatic = options_.automatic && entry.limits.automatic;
  // How long a stream lasts says nothing about contention.
  const bool adapts = automatic && options_.adapts && needs_thread && !entry.is_stream();
  route =
      std::make_unique<Route>(Route{.entry = &entry,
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
    // Only when the map is about to grow, so that the search costs little for each new flow.
    if (const size_t flows = peer->flows.size();
        flows >= kKeptFlows && std::has_single_bit(flows)) {
      absl::erase_if(peer->flows, [](const auto& flow) {
        return flow.second->tasks.empty() && flow.second->running == 0;
      });
    }
    found =
        peer->flows.emplace(key, std::make_unique<Flow>(RouteOf(*demand.entry), *peer, of)).first;
  }
  last_flow_ = found->second.get();
  return *last_flow_;
}

void Scheduler::AddToBacklog(Flow& flow) {
  Backlog& backlog = flow.peer.backlogs[flow.of];
  if (backlog.flows.empty()) {
    auto& all = backlogs_[flow.of];
    const bool first = all.empty() || backlog.last_start < all.front().last_start;
    all.insert(first ? all.begin() : all.end(), backlog);
  }
  backlog.flows.push_back(flow);
}

void Scheduler::RemoveFromBacklog(Flow& flow) {
  Backlog& backlog = flow.peer.backlogs[flow.of];
  backlog.flows.erase(backlog.flows.iterator_to(flow));
  auto& all = backlogs_[flow.of];
  if (backlog.flows.empty()) all.erase(all.iterator_to(backlog));
}

void Scheduler::Park(Flow& flow) {
  RemoveFromBacklog(flow);
  flow.parked = true;
  parked_[&flow.route].push_back(flow);
}

void Scheduler::Unpark() {
  for (auto next = parked_.begin(); next != parked_.end();) {
    const auto of_route = next++;
    if (IsBlocked(*of_route->first)) continue;
    of_route->second.clear_and_dispose([this](Flow* flow) {
      flow->parked = false;
      AddToBacklog(*flow);
    });
    parked_.erase(of_route);
  }
}

void Scheduler::Enqueue(std::unique_ptr<WorkerTask> task, Flow& flow) {
  if (flow.tasks.empty()) AddToBacklog(flow);
  task->flow_ = &flow;
  task->number_ = ++arrivals_;
  task->starts_before_ = flow.starts;
  flow.tasks.push_back(*task.release());
  ++flow.peer.waiting;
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
  --flow->route.waiting;
  --flow->route.bulkhead->waiting;
  --waiting_;
  if (flow->tasks.empty()) {
    if (std::exchange(flow->parked, false)) {
      auto& flows = parked_[&flow->route];
      flows.erase(flows.iterator_to(*flow));
    } else {
      RemoveFromBacklog(*flow);
    }
    if (backlogs_[flow->of].empty()) passed_[flow->of] = 0;
    DropIfUnused(flow->peer);
  }
  return std::unique_ptr<WorkerTask>(&task);
}

void Scheduler::Forget(uint64_t peer) {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return;
  found->second->gone = true;
  DropIfUnused(*found->second);
}

void Scheduler::DropIfUnused(PeerLoad& peer) {
  if (!peer.gone || peer.waiting > 0 || peer.running > 0) return;
  last_flow_ = nullptr;
  const uint64_t id = peer.id;
  peers_.erase(id);
}

// --- Starting ---

Scheduler::Flow* Scheduler::Choose(TimePoint now) {
  if (waiting_ == 0) return nullptr;
  if (!parked_.empty()) Unpark();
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
  const auto rank = [](const Flow& flow) {
    return std::tuple(flow.running, flow.tasks.front().number_);
  };
  Flow* chosen = nullptr;
  size_t least = SIZE_MAX;
  std::vector<Flow*> stuck;
  for (Backlog& backlog : backlogs_[priority]) {
    Flow* next = nullptr;
    size_t running = 0;
    for (Flow& flow : backlog.flows) {
      if (!MayStart(flow, now)) {
        if (priority != OutputQueue::kControl && now - flow.route.last_progress >= kParkAfter &&
            IsBlocked(flow.route)) {
          stuck.push_back(&flow);
        }
        continue;
      }
      running += flow.running;
      if (next == nullptr || rank(flow) < rank(*next)) next = &flow;
    }
    if (next == nullptr || running >= least) continue;
    chosen = next;
    least = running;
    if (least == 0) break;
  }
  for (Flow* const flow : stuck) Park(*flow);
  return chosen;
}

Scheduler::Started Scheduler::Next(TimePoint now, Rejections& rejected, bool runs_inline) {
  while (Flow* const flow = Choose(now)) {
    if (runs_inline && !flow->route.length.Expected(now).has_value()) break;
    WorkerTask& task = flow->tasks.front();
    if (!IsTooLate(*flow, task.demand(), now)) {
      Permit permit = Start(*flow, task.demand(), now);
      permit.runs_inline = runs_inline;
      return {Dequeue(task), permit};
    }
    const Shed why = now >= task.demand().deadline ? Shed::kExpired : Shed::kCannotMeetDeadline;
    starved_ = starved_ ||
               (busy_threads_ + 1 >= threads_ && flow->route.times.mean() >= options_.long_call);
    rejected.push_back({Dequeue(task), why});
  }
  return {};
}

Permit Scheduler::Start(Flow& flow, const Demand& demand, TimePoint now) {
  Backlog& backlog = flow.peer.backlogs[flow.of];
  if (flow.tasks.size() < waiting_) {  // others wait, too
    for (size_t priority = 0; priority < backlogs_.size(); ++priority) {
      if (!backlogs_[priority].empty()) ++passed_[priority];
    }
    auto& all = backlogs_[flow.of];
    all.splice(all.end(), all, all.iterator_to(backlog));
  }
  passed_[flow.of] = 0;
  backlog.last_start = ++starts_;

  Route& route = flow.route;
  const bool in_reserve = route.needs_thread && max_threads_ - busy_threads_ <= reserve_;
  ++flow.starts;
  ++flow.running;
  ++flow.peer.running;
  ++route.running;
  ++route.bulkhead->running;
  if (in_reserve) ++route.in_reserve;
  if (route.needs_thread) ++busy_threads_;
  if (route.running <= route.load.limit()) route.last_progress = now;
  return {.flow = &flow,
          .started = now,
          .deadline = demand.deadline,
          .timeout = demand.timeout(),
          .running = route.running,
          .batch = route.adapts
                       ? route.load.OnStart(route.running, route.waiting - 1, demand.timeout(),
                                            flow.IsHopeless(demand.timeout()), now)
                       : 0,
          .in_reserve = in_reserve,
          .expected = route.times.mean()};
}

void Scheduler::Finish(const Permit& permit, TimePoint now, Duration cpu) {
  Flow& flow = *permit.flow;
  Route& route = flow.route;
  const Duration took = now - permit.started;
  route.times.Add(took, now);
  flow.times.Add(took, now);
  // Other routes may share its disk or lock, so beside them only a shorter time counts.
  if (permit.running == 1 && (route.time_alone.count() == 0 || took < route.time_alone ||
                              busy_threads_ == route.running)) {
    route.time_alone = took;
  }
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
        {permit.batch, permit.running, permit.started, permit.deadline, permit.timeout, flow.usual},
        route.running, now);
    // A handler that is known to compute has its limit before a burst can take all idle threads.
    if (2 * cpu > took)
      route.blocked = std::min(route.blocked.value_or(SIZE_MAX), route.running - 1);
  }
  route.last_progress = now;
  if (route.needs_thread) --busy_threads_;
  if (permit.in_reserve) --route.in_reserve;
  --route.bulkhead->running;
  --route.running;
  --flow.running;
  --flow.peer.running;
  DropIfUnused(flow.peer);
}

}  // namespace grid
