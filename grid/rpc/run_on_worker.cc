#include "grid/run_on_worker.h"

#include <memory>

#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/scheduler/stream_work.h"
#include "grid/runtime/scheduler/worker_pool.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

class WorkTask final : public WorkerTask {
 public:
  // `stream` is null unless the handler of a stream has submitted it.
  WorkTask(ManagerCore& core, const HandlerEntry& entry, Activity activity,
           std::shared_ptr<StreamWork::Share> stream,
           absl::AnyInvocable<void(const absl::Status&)> work)
      : WorkerTask({.entry = &entry, .received = core.context().clock->Now()}),
        manager_(core.context()),
        activity_(std::move(activity)),
        stream_(std::move(stream)),
        work_(std::move(work)) {}

  void RunOnWorker(const Permit& /*permit*/) override {
    work_(absl::OkStatus());
    Record(StreamWork::Event::kFinished);
  }
  void Reject(std::unique_ptr<WorkerTask> /*self*/, Shed why) override {
    Record(StreamWork::Event::kRejected);
    work_(manager_.workers->ErrorFor(why, *entry_));
  }
  absl::Status cancellation() const override { return absl::OkStatus(); }

 private:
  void Record(StreamWork::Event event) {
    if (stream_ != nullptr) manager_.stream_work.Record(*stream_, event, manager_.clock->Now());
  }

  const HandlerTable::Shared entry_ = demand().entry->self.lock();
  ManagerContext& manager_;
  const Activity activity_;
  const std::shared_ptr<StreamWork::Share> stream_;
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
  std::shared_ptr<StreamWork::Share> stream = ours ? StreamContext::WorkOf(*call) : nullptr;
  if (stream != nullptr) {
    core.context().stream_work.Record(*stream, StreamWork::Event::kSubmitted,
                                      core.context().clock->Now());
  }
  core.context().workers->SubmitWork(ours ? call->handler() : HandlerId(0).Named("RunOnWorker"),
                                     ours ? call->subroute() : "", [&](const HandlerEntry& entry) {
                                       return std::make_unique<WorkTask>(
                                           core, entry, std::move(activity), std::move(stream),
                                           std::move(work));
                                     });
}

}  // namespace grid::internal
