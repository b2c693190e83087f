// A Scheduler under test, whose calls do nothing. The time is a variable.
#ifndef GRID_TESTS_UNIT_RUNTIME_SCHEDULER_SCHEDULER_KIT_H_
#define GRID_TESTS_UNIT_RUNTIME_SCHEDULER_SCHEDULER_KIT_H_

#include <chrono>
#include <deque>
#include <memory>
#include <string>
#include <utility>

#include "grid/runtime/scheduler/scheduler.h"

namespace grid::scheduler_test {

using namespace std::chrono_literals;  // NOLINT(google-build-using-namespace)

// What a Manager has by default, on two cores.
inline constexpr SchedulerOptions kDefaults = {.threads = 8, .max_threads = 512, .cores = 2};

class IdleTask final : public WorkerTask {
 public:
  IdleTask(const Demand& demand, std::string name) : WorkerTask(demand), name(std::move(name)) {}
  void RunOnWorker(const Permit&) override {}
  void Reject(std::unique_ptr<WorkerTask>, Shed) override {}
  absl::Status cancellation() const override { return absl::OkStatus(); }

  const std::string name;
};

class Handlers {
 public:
  const HandlerEntry& Add(HandlerLimits limits = {}, std::string subroute = {}) {
    const int id = static_cast<int>(entries_.size()) + 1;
    return entries_.emplace_back(HandlerEntry{
        .id = HandlerId{id}, .subroute = std::move(subroute), .function = {}, .limits = limits});
  }

  // The same handler on another subroute.
  const HandlerEntry& AddSubroute(const HandlerEntry& entry) {
    HandlerEntry& added = entries_.emplace_back(entry);
    added.subroute = std::to_string(entries_.size());
    return added;
  }

 private:
  std::deque<HandlerEntry> entries_;
};

}  // namespace grid::scheduler_test

#endif  // GRID_TESTS_UNIT_RUNTIME_SCHEDULER_SCHEDULER_KIT_H_
