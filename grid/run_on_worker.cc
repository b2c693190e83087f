#include "grid/run_on_worker.h"

#include <memory>

#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/scheduler/worker_pool.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

class WorkTask final : public WorkerTask {
 public:
  WorkTask(ManagerCore& core, const HandlerEntry& entry, Activity activity,
           absl::AnyInvocable<void(const absl::Status&)> work)
      : WorkerTask({.entry = &entry, .received = core.context().clock->Now()}),
        workers_(*core.context().workers),
        activity_(std::move(activity)),
        work_(std::move(work)) {}

  void RunOnWorker(const Permit& /*permit*/) override { work_(absl::OkStatus()); }
  void Reject(std::unique_ptr<WorkerTask> /*self*/, Shed why) override {
    work_(workers_.ErrorFor(why, *entry_));
  }
  absl::Status cancellation() const override { return absl::OkStatus(); }

 private:
  const HandlerTable::Shared entry_ = demand().entry->self.lock();
  WorkerPool& workers_;
  const Activity activity_;
  absl::AnyInvocable<void(const absl::Status&)> work_;
};

}  // namespace

void StartOnWorker(ManagerCore& core, absl::AnyInvocable<void(const absl::Status&)> work,
                   const RequestContext* call) {
  Activity activity = core.Inherited() ? nullptr : core.activity();
  if (activity == nullptr) {
    return work(NotSent(absl::FailedPreconditionError("the manager is not running")));
  }
  // This manager would never learn that another manager's handler was removed.
  const bool ours = call != nullptr && call->interceptors() == &core.context().server_interceptors;
  core.context().workers->SubmitWork(ours ? call->handler() : HandlerId(0).Named("RunOnWorker"),
                                     ours ? call->subroute() : "", [&](const HandlerEntry& entry) {
                                       return std::make_unique<WorkTask>(
                                           core, entry, std::move(activity), std::move(work));
                                     });
}

}  // namespace grid::internal
