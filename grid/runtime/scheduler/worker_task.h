// WorkerTask: a call that waits in the Scheduler; and the Permit with which it runs.
#ifndef GRID_GRID_RUNTIME_SCHEDULER_WORKER_TASK_H_
#define GRID_GRID_RUNTIME_SCHEDULER_WORKER_TASK_H_

#include <boost/intrusive/list_hook.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/mux/shed.h"
#include "handlers/handler_table.h"
#include "handlers/priority.h"

namespace grid {

namespace scheduling {
struct Flow;
using ListHook =
    boost::intrusive::list_base_hook<boost::intrusive::link_mode<boost::intrusive::normal_link>>;
}  // namespace scheduling

// What the scheduler knows of a call.
struct Demand {
  const HandlerEntry* entry = nullptr;
  uint64_t peer = 0;  // Caller::connection
  Priority priority = Priority::kDefault;
  TimePoint received = {};
  TimePoint deadline = TimePoint::max();
  const std::string* caller = nullptr;  // Caller::host; needed for an ordered handler

  Duration timeout() const { return deadline - received; }
};

// A call's place among those that run. It goes back to the scheduler when the call ends.
struct Permit {
  scheduling::Flow* flow = nullptr;
  TimePoint started = {};
  TimePoint deadline = {};
  Duration timeout = {};
  size_t running = 0;  // calls of its route, including itself
  uint32_t batch = 0;  // of its handler's RouteLoad
  bool in_reserve = false;
  bool alone = false;           // no other call of its handler ran, on any subroute
  bool runs_inline = false;     // on an I/O thread, in the place of a worker
  Duration expected = {};       // the mean time of its handler's calls
  mutable bool unused = false;  // set by a task that has not run its handler
};

class WorkerTask : public scheduling::ListHook {
 public:
  explicit WorkerTask(const Demand& demand) : demand_(demand) {}
  virtual ~WorkerTask() = default;

  // RunOnWorker and PassOn are called, or else Reject, unless the task is withdrawn or the pool ends
  // first. `self` is this task, to be kept for as long as it is needed. None of them may throw.

  // Runs a handler that belongs on a worker; the permit ends when this returns. For other handlers, any
  // thread may call it: the task starts the handler on its I/O thread, and keeps the permit until the
  // call has ended.
  virtual void RunOnWorker(const Permit& permit) = 0;
  // Next on that worker: what is left to do does not count as the handler's time.
  virtual void PassOn(std::unique_ptr<WorkerTask> /*self*/) {}
  // On any thread: the handler will not run.
  virtual void Reject(std::unique_ptr<WorkerTask> self, Shed why) = 0;

  // OK while the caller waits for the call. Any thread.
  virtual absl::Status cancellation() const = 0;
  const Demand& demand() const { return demand_; }

 private:
  friend class HeldCalls;
  friend class Scheduler;

  Demand demand_;
  scheduling::Flow* flow_ = nullptr;  // where it waits; null: it does not
  uint64_t number_ = 0;               // in the order of arrival
  uint64_t starts_before_ = 0;        // of its flow, when it arrived
};

using WorkerTasks = std::vector<std::unique_ptr<WorkerTask>>;

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_SCHEDULER_WORKER_TASK_H_
