#include "grid/run_on_worker.h"

#include <memory>

#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/scheduler/worker_pool.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

// The scheduler treats all these functions as one handler, whose id 0 no other has.
const HandlerEntry& EntryOfWork() {
  static const HandlerEntry* const entry = new HandlerEntry{
      .function = SingleFunction(), .limits = {.automatic = false}, .name = "RunOnWorker"};
  return *entry;
}

class WorkTask final : public WorkerTask {
 public:
  WorkTask(ManagerCore& core, Activity activity, absl::AnyInvocable<void(const absl::Status&)> work)
      : WorkerTask({.entry = &EntryOfWork(), .received = core.context().clock->Now()}),
        workers_(*core.context().workers),
        activity_(std::move(activity)),
        work_(std::move(work)) {}

  void RunOnWorker(const Permit& /*permit*/) override { work_(absl::OkStatus()); }
  void Reject(std::unique_ptr<WorkerTask> /*self*/, Shed why) override {
    work_(workers_.ErrorFor(why, EntryOfWork()));
  }
  absl::Status cancellation() const override { return absl::OkStatus(); }

 private:
  WorkerPool& workers_;
  const Activity activity_;
  absl::AnyInvocable<void(const absl::Status&)> work_;
};

}  // namespace

void StartOnWorker(ManagerCore& core, absl::AnyInvocable<void(const absl::Status&)> work) {
  Activity activity = core.Inherited() ? nullptr : core.activity();
  if (activity == nullptr) {
    return work(NotSent(absl::FailedPreconditionError("the manager is not running")));
  }
  WorkerTasks tasks;
  tasks.push_back(std::make_unique<WorkTask>(core, std::move(activity), std::move(work)));
  core.context().workers->Submit(tasks);
}

}  // namespace grid::internal
