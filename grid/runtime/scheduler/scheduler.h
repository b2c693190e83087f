// Scheduler: decides which waiting call starts next, and which calls are rejected.
//
// A state machine without threads or a clock: the time is an argument. WorkerPool drives it.
//
//   Submit --> waits in its flow --> Next --> runs --> Finish
//      |             |                 |
//      +-------------+-----------------+--> rejected, or withdrawn by its caller
//
// A flow is the calls of one peer to one route (a handler on a subroute) with one priority. Its
// calls start in their order. The next call is chosen in three steps:
//
//   1. the highest priority, except that a lower one gets a start after kPatience others, both
//      among all routes and within each Bulkhead;
//   2. the peer whose waiting flows have the fewest running calls, or else the one whose last start
//      is the longest ago;
//   3. that peer's flow with the fewest running calls, or else with the oldest call.
//
// A flow is passed over while its route is at a limit: its HandlerLimits, its adaptive limit
// (route_load.h), its CPU limit, or the reserve. The reserve is the last eighth of the threads. Each
// route gets only a small part of it, and the routes of one handler together get only a part too. So
// routes that are stuck always leave threads for the others.
// There is no reserve unless max_worker_threads exceeds worker_threads.
//
// The flows of an ordered handler run one call at a time, together with those of their caller's earlier
// connections.
//
// A choice does not visit all subroutes. The waiting flows of a peer and handler are sorted as in step
// 3, and those that can't start are parked until a call ends.
#ifndef GRID_GRID_RUNTIME_SCHEDULER_SCHEDULER_H_
#define GRID_GRID_RUNTIME_SCHEDULER_SCHEDULER_H_

#include <array>
#include <boost/intrusive/list.hpp>
#include <boost/intrusive/set.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/node_hash_map.h"
#include "grid/mux/lateness.h"
#include "grid/mux/output_queue.h"
#include "grid/runtime/scheduler/batch_meter.h"
#include "grid/runtime/scheduler/inline_policy.h"
#include "grid/runtime/scheduler/route_load.h"
#include "grid/runtime/scheduler/throughput.h"
#include "grid/runtime/scheduler/worker_task.h"

namespace grid {

struct SchedulerOptions {
  // Stands for `threads` and `max_threads` if the threads are not ours, and their number is unknown.
  static constexpr size_t kUnknown = size_t{1} << 30;

  size_t threads = 8;                       // for short calls
  size_t max_threads = 0;                   // including those for long calls; at least `threads`
  size_t max_queue = 100'000;               // calls that wait
  std::chrono::milliseconds long_call{10};  // the pool replaces the thread of a longer call
  size_t cores = 1;
  bool automatic = true;  // Limits::automatic
  bool adapts = true;     // false: without the adaptive limit and the CPU limit
};

namespace scheduling {

inline constexpr size_t kPriorities = OutputQueue::kBulk + 1;

// A flow is also in the list of all flows of its Bulkhead, and in a FlowSet.
using BulkheadHook =
    boost::intrusive::list_base_hook<boost::intrusive::tag<struct OfBulkhead>,
                                     boost::intrusive::link_mode<boost::intrusive::auto_unlink>>;
using SetHook =
    boost::intrusive::set_base_hook<boost::intrusive::link_mode<boost::intrusive::normal_link>>;

// The state of one HandlerLimits, which several routes may share.
struct Bulkhead : ListHook {
  HandlerLimits limits;
  TimePoint last_end = {};  // of a call
  size_t running = 0;
  size_t waiting = 0;
  boost::intrusive::list<Flow, boost::intrusive::base_hook<BulkheadHook>,
                         boost::intrusive::constant_time_size<false>>
      flows;  // those with waiting calls come first
  boost::intrusive::list<Flow, boost::intrusive::base_hook<ListHook>> parked;
  std::array<size_t, kPriorities> passed{};  // its starts of higher priorities, while one waited
};

// One handler on all its subroutes.
struct HandlerLoad {
  size_t running = 0;
  size_t in_reserve = 0;  // of those that run
  size_t waiting = 0;
  Duration last_time{0};  // of a call
  Throughput throughput;
};

struct Route {
  const HandlerEntry* entry;
  HandlerLoad& handler;
  bool needs_thread;
  bool automatic;  // estimates may reject its calls
  bool adapts;     // the adaptive limit and the CPU limit apply
  std::shared_ptr<Bulkhead> bulkhead;
  RouteLoad load;
  CallTimes times = {};
  ShortHandler length = {};
  std::optional<size_t> blocked = {};  // of the calls that run; set while the others compute
  Misses misses = {};                  // of all flows
  size_t running = 0;
  size_t in_reserve = 0;  // of those that run
  size_t waiting = 0;
  TimePoint last_progress = {};  // a call has ended, or has started within the limits
  Throughput throughput = {};
  // A worker returns its permit after the response, when the handler may have been removed.
  HandlerTable::Shared kept = entry->self.lock();
  bool removed = false;
  bool completes = false;  // that of the last Flow whose call ended, which may be erased since
};

struct PeerLoad;

// The calls of one caller to an ordered route with one priority, over all its connections.
struct Line {
  std::string caller;
  bool busy = false;
};

// The flows of one peer, priority and handler that have waiting calls and are not parked.
struct FlowSet : ListHook {
  boost::intrusive::multiset<Flow, boost::intrusive::base_hook<SetHook>> flows;
};
using FlowSets = std::array<FlowSet, 2>;  // by Flow::completes

struct Flow : ListHook, BulkheadHook, SetHook {
  Flow(Route& to, PeerLoad& from, OutputQueue::Class priority, FlowSets& of_handler)
      : route(to), peer(from), of(priority), sets(of_handler) {}

  bool operator<(const Flow& other) const { return rank < other.rank; }

  bool IsHopeless(Duration timeout) const { return timeout < usual; }
  // A call with this timeout has missed its deadline, or was rejected because it would.
  void OnMiss(Duration timeout, TimePoint now) {
    misses.OnMiss(timeout, now);
    if (IsHopeless(timeout)) return;
    route.misses.OnMiss(timeout, now);
    route.load.OnMiss();
  }

  Route& route;
  PeerLoad& peer;
  const OutputQueue::Class of;
  boost::intrusive::list<WorkerTask> tasks;  // owned
  std::shared_ptr<Line> line;                // null unless its handler is ordered
  FlowSets& sets;
  // While it is in one of them: `running`, and the number of its oldest call.
  std::pair<size_t, uint64_t> rank;
  bool parked = false;  // it is in Bulkhead::parked instead
  // Its last call ended while most threads were taken, so it is not stuck with those that took them.
  bool completes = false;
  size_t running = 0;
  uint64_t starts = 0;
  CallTimes times;    // peers differ in the size of their calls
  Duration usual{0};  // the lowest mean of `times`, which is that under a light load
  Misses misses;
};

// The flows of one peer and priority that have waiting calls.
struct Backlog : ListHook {
  boost::intrusive::list<FlowSet> sets;
  size_t running = 0;       // calls of their flows
  uint64_t last_start = 0;  // in Scheduler::starts_
};

struct PeerLoad {
  uint64_t id = 0;
  absl::flat_hash_map<std::pair<const HandlerEntry*, OutputQueue::Class>, std::unique_ptr<Flow>>
      flows;
  size_t used_flows = 0;  // at the last search for unused ones
  absl::node_hash_map<std::pair<const HandlerLoad*, OutputQueue::Class>, FlowSets> sets;
  std::array<Backlog, kPriorities> backlogs;
  size_t waiting = 0;
  size_t running = 0;
  bool gone = false;
};

}  // namespace scheduling

class Scheduler {
 public:
  // Starts of other priorities, after which a priority that waits gets one.
  static constexpr size_t kPatience = 16;
  // Calls with Priority::kControl that may wait beside max_queue.
  static constexpr size_t kControlQueue = 1'000;
  // Reading a call's CPU time takes system calls, which is worth it only for calls of this length.
  static constexpr std::chrono::microseconds kMeasureCpuFrom{100};

  struct Rejected {
    std::unique_ptr<WorkerTask> task;
    Shed why;
  };
  using Rejections = std::vector<Rejected>;
  struct Started {
    std::unique_ptr<WorkerTask> task;  // null: none can start
    Permit permit;
  };
  struct RouteState {
    HandlerTable::Shared entry;
    size_t waiting;
    size_t limit;  // SIZE_MAX: none
  };

  explicit Scheduler(const SchedulerOptions& options);
  ~Scheduler();  // destroys the tasks that wait
  Scheduler(const Scheduler&) = delete;
  Scheduler& operator=(const Scheduler&) = delete;

  // Queues `task`, or adds it to `rejected`. If a queue is full, a call of a longer backlog may be
  // rejected in its place.
  void Submit(std::unique_ptr<WorkerTask> task, TimePoint now, Rejections& rejected);
  // Takes `task` out of its queue, because it has expired or was cancelled. Null if it is in none.
  std::unique_ptr<WorkerTask> Withdraw(WorkerTask& task, TimePoint now);
  // For a thread that is free. Adds the calls that it finds to be too late to `rejected`.
  Started Next(TimePoint now, Rejections& rejected);
  // For an I/O thread, which reports the calls that it has run since it last asked.
  InlineTerms RenewTerms(const HandlerEntry& entry, const InlineTimes& ran, TimePoint now);
  // Whether a call that was not submitted is within its limits, and would overtake no call that waits
  // for them.
  bool MayStartInline(const Demand& demand, TimePoint now);
  // Counts such a call as running. If it needs a thread, it must have the place of a worker.
  Permit StartInline(const Demand& demand, TimePoint started);
  // `cpu`: the CPU time of the call; 0: it was not measured.
  void Finish(const Permit& permit, TimePoint now, Duration cpu = {});
  // As Finish. Also starts the next call of the flow, if that waits only for its line.
  Started FinishAndContinueLine(const Permit& permit, TimePoint now);
  // Of `seen` running calls of a handler, `computing` were using or waiting for a CPU just now.
  void ObserveCpu(const HandlerEntry& entry, size_t seen, size_t computing, TimePoint now);
  // The peer submits nothing more.
  void Forget(uint64_t peer);
  // The handler was removed. Its route ends with its last task.
  void Forget(const HandlerEntry& entry);
  bool Knows(const HandlerEntry* entry) const { return routes_.contains(entry); }
  // How many threads there are at present, idle ones included.
  void set_threads(size_t threads) { threads_ = threads; }
  // Replaces max_threads, while the system allows fewer. At least those that there are.
  void SetMaxThreads(size_t threads);

  size_t waiting() const { return waiting_; }
  // False if it is obvious that no call can start before another has ended.
  bool MayHaveWork() const {
    return waiting_ > 0 && (last_flow_ == nullptr || last_flow_->tasks.size() < waiting_ ||
                            !AwaitsPermit(*last_flow_));
  }
  // For tests: how many flows were examined to start, admit or evict a call.
  uint64_t flows_visited() const { return flows_visited_; }
  // How many threads there should be, if `long_calls` of them are taken by such calls. 0: more would
  // not help. It also considers the calls that were dropped or observed since it was last called.
  size_t WantedThreads(size_t long_calls, TimePoint now);
  // A handler whose calls wait because it may take no more threads; null if there is none.
  const HandlerEntry* OutOfThreads(TimePoint now) const;
  // Whether `task` waits for max_concurrent, and no permit has been freed after `since`.
  static bool LacksPermitSince(const WorkerTask& task, TimePoint since) {
    return task.flow_ != nullptr && AwaitsPermit(*task.flow_) &&
           task.flow_->route.bulkhead->last_end <= since;
  }
  std::vector<RouteState> Routes(TimePoint now) const;

 private:
  using Backlog = scheduling::Backlog;
  using Bulkhead = scheduling::Bulkhead;
  using Flow = scheduling::Flow;
  using FlowSet = scheduling::FlowSet;
  using HandlerLoad = scheduling::HandlerLoad;
  using PeerLoad = scheduling::PeerLoad;
  using Route = scheduling::Route;

  // The reserve is this part of all threads. A route gets this part of the reserve that is free, and
  // this part of the reserve is left to control calls.
  static constexpr size_t kReservePart = 8;

  // The queues, and the order of starts.
  Flow& FlowOf(const Demand& demand);
  Route& RouteOf(const HandlerEntry& entry);
  void Enqueue(std::unique_ptr<WorkerTask> task, Flow& flow);
  std::unique_ptr<WorkerTask> Dequeue(WorkerTask& task);
  void AddToBacklog(Flow& flow);
  void RemoveFromBacklog(Flow& flow);
  void Rerank(Flow& flow, bool completes);
  void Park(Flow& flow);
  void RemoveFromParked(Flow& flow);
  void Unpark(Bulkhead& bulkhead);
  void UnparkForThreads(TimePoint now);
  void DropIfUnused(PeerLoad& peer);
  Flow* Choose(TimePoint now);
  Flow* ChooseIn(size_t priority, TimePoint now);
  Flow* ChooseIn(FlowSet& set, size_t& running, TimePoint now);
  Flow& YieldWithinBulkhead(Flow& chosen, TimePoint now);
  void PassOthers(Flow& flow);
  // `waiting`: the other calls of its route that wait.
  Permit Start(Flow& flow, const Demand& demand, size_t waiting, TimePoint now);
  // Calls `visit` for each flow that has waiting calls.
  template <typename Visit>
  void ForEachWaiting(Visit visit) const {
    for (const auto& backlogs : backlogs_) {
      for (const Backlog& backlog : backlogs) {
        for (const FlowSet& set : backlog.sets) {
          for (const Flow& flow : set.flows) visit(flow);
        }
      }
    }
    for (const Bulkhead& bulkhead : parked_) {
      for (const Flow& flow : bulkhead.parked) visit(flow);
    }
  }

  // How many calls of a route may run.
  bool MayStart(const Flow& flow, TimePoint now) const {
    return BelowLimit(flow, now) && HasThreadFor(flow);
  }
  bool BelowLimit(const Flow& flow, TimePoint now) const;
  bool BelowCpuLimit(const Flow& flow, TimePoint now) const;
  static bool MayExceedAdaptiveLimit(const Flow& flow, TimePoint now);
  bool HasThreadFor(const Flow& flow) const;
  // The free threads that `flow` may count on; SIZE_MAX before the reserve.
  size_t FreeReserveFor(const Flow& flow) const;
  // The part of HasThreadFor that is the same for all flows of a FlowSet.
  bool HasThreadForHandlerOf(const Flow& flow) const;
  // Only the end of a call of its Bulkhead lets it start.
  static bool AwaitsPermit(const Flow& flow);
  size_t ThreadsForObservedCalls(TimePoint now);
  size_t CpuLimitOf(const Route& route, TimePoint now) const;
  size_t LimitOf(const Route& route, TimePoint now) const;

  // Which calls are rejected.
  bool CanMeetDeadline(Flow& flow, const Demand& demand, TimePoint now) const;
  static bool IsTooLate(Flow& flow, const Demand& demand, TimePoint now);
  size_t CapacityOf(const Route& route, TimePoint now) const;
  size_t CallsAhead(const Flow& flow) const;
  Duration ObservedWait(const Flow& flow, TimePoint now) const;
  bool IsFull(const Bulkhead& bulkhead) const;
  std::unique_ptr<WorkerTask> EvictFor(const Flow& arriving, const Bulkhead* within);

  const SchedulerOptions options_;
  size_t max_threads_ = 0;
  size_t reserve_ = 0;
  size_t threads_;

  std::map<std::pair<HandlerId, RunOn>, HandlerLoad> handlers_;
  absl::flat_hash_map<const HandlerEntry*, std::unique_ptr<Route>> routes_;
  std::map<std::string, std::shared_ptr<Bulkhead>> shared_bulkheads_;  // by subroute
  absl::flat_hash_map<uint64_t, std::unique_ptr<PeerLoad>> peers_;
  Flow* last_flow_ = nullptr;  // of the last Submit: calls mostly come in runs

  // By priority, the peer with the oldest last start first.
  std::array<boost::intrusive::list<Backlog>, scheduling::kPriorities> backlogs_;
  std::array<size_t, scheduling::kPriorities> passed_{};  // starts of others while it waited
  boost::intrusive::list<Bulkhead> parked_;               // those with parked flows
  std::vector<Flow*> to_park_;                            // during a choice
  // Flows that are parked for lack of threads are checked again once more are free, or at that time.
  size_t unpark_above_ = SIZE_MAX;
  TimePoint unpark_at_;
  // The sums of ObserveCpu since WantedThreads.
  struct Observed {
    size_t seen = 0, computing = 0;
    size_t more_threads = 0;  // for each of its routes alone
    bool spread = false;      // its calls run on several routes
  };
  absl::flat_hash_map<HandlerLoad*, Observed> observed_;
  bool starved_ = false;  // a long call was dropped while no thread was free
  size_t waiting_ = 0;
  size_t busy_threads_ = 0;
  uint64_t arrivals_ = 0;
  uint64_t starts_ = 0;
  mutable uint64_t flows_visited_ = 0;
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_SCHEDULER_SCHEDULER_H_
