#include "grid/runtime/link/handler_calls.h"

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "grid/runtime/link/stats_sum.h"
#include "grid/runtime/scheduler/worker_pool.h"

namespace grid::internal {
namespace {

// By handler and subroute.
using Sums = std::map<std::pair<uint16_t, std::string>, HandlerStats>;

std::vector<HandlerStats> InOrder(Sums&& sums) {
  std::vector<HandlerStats> handlers;
  handlers.reserve(sums.size());
  for (auto& [key, sum] : sums) {
    sum.handler = key.first;
    sum.subroute = key.second;
    handlers.push_back(std::move(sum));
  }
  return handlers;
}

}  // namespace

HandlerCalls::HandlerCalls(std::shared_ptr<IoLoops> loops)
    : loops_(std::move(loops)), unsent_(names_, watch_) {
  for (size_t i = 0; i < loops_->size(); ++i) loops_->at(i).CountCalls(names_, watch_);
}

void HandlerCalls::CountUnsent(const std::string& peer, HandlerId handler,
                               const SubrouteId* subroute, const absl::Status& why) {
  std::lock_guard lock(mutex_);
  unsent_.AddUnsent(peer, handler.value(), subroute, why.code());
}

void HandlerCalls::CountRetryPrevented(HandlerId handler, const SubrouteId* subroute) {
  std::lock_guard lock(mutex_);
  unsent_.Called(handler.value(), subroute).AddShed(Shed::kRetryBudget);
}

void HandlerCalls::Retire(const HandlerEntry& entry, CallLedger& ledger) {
  std::lock_guard lock(retired_mutex_);
  const std::unique_ptr<CallCounters> counters = ledger.TakeServed(entry);
  if (counters == nullptr) return;
  HandlerStats& sum = retired_[entry.id.value()];
  sum.handler = entry.id.value();
  sum.name = entry.name;
  AddCallStats(*counters, &sum);
}

std::set<uint16_t> HandlerCalls::Unknown() const {
  std::set<uint16_t> unknown;
  for (size_t i = 0; i < loops_->size(); ++i)
    unknown.insert_range(loops_->at(i).calls()->Unknown());
  return unknown;
}

void HandlerCalls::AddTo(const WorkerPool& workers, ManagerStats* stats) const {
  Sums served, called;
  const auto add = [&](const CallCounters& counters) {
    Sums& sums = counters.side() == CallCounters::Side::kServed ? served : called;
    HandlerStats& sum = sums[{counters.handler(), counters.subroute()}];
    AddCallStats(counters, &sum);
    if (sum.name.empty()) sum.name = counters.name();
  };
  {
    std::lock_guard lock(retired_mutex_);
    for (size_t i = 0; i < loops_->size(); ++i) loops_->at(i).calls()->ForEach(add);
    for (const auto& [handler, sum] : retired_) stats->unregistered.push_back(sum);
  }
  ABSL_TS_UNCHECKED_READ(unsent_).ForEach(add);  // as for the loops, any thread may call that
  for (const Scheduler::RouteState& route : workers.Routes()) {
    HandlerStats& sum = served[{route.entry->id.value(), route.entry->subroute}];
    sum.name = route.entry->name;
    sum.waiting = route.waiting;
    sum.concurrency_limit = route.limit == SIZE_MAX ? 0 : route.limit;
  }
  stats->served = InOrder(std::move(served));
  stats->called = InOrder(std::move(called));
}

}  // namespace grid::internal
