// Link: the calls whose responses would meet a backlog on the connection (held_calls.h).
#include <algorithm>
#include <utility>
#include <vector>

#include "grid/runtime/link.h"
#include "grid/runtime/running_call.h"

namespace grid {

// Inside an event.
void Link::StartHeldCalls() {
  while (!down_) {
    auto [call, late] = held_.Next(now_);
    if (call == nullptr) return;
    WorkerTask& task = *call;
    if (late) {
      task.Reject(std::move(call), Shed::kLinkBacklog);
    } else if (task.demand().entry->is_scheduled()) {
      Schedule(std::move(call));
    } else {
      RunningCall::StartHeld(std::move(call));
    }
  }
}

// The calls of a burst reach the scheduler before their first response shows the backlog.
void Link::HoldScheduledCalls() {
  std::vector<std::unique_ptr<WorkerTask>> calls;
  session_.ForEachRunning(
      [&](RunningRequest* running) {
        RunningCall& call = *static_cast<RunningCall*>(running);
        if (!held_.MustWait(call.demand())) return;
        if (auto task = services_.workers->Withdraw(call)) calls.push_back(std::move(task));
      },
      [](StreamSink*) {});
  std::stable_sort(calls.begin(), calls.end(), [](const auto& a, const auto& b) {
    return a->demand().received < b->demand().received;
  });
  for (; !calls.empty(); calls.pop_back()) held_.Hold(std::move(calls.back()), /*oldest=*/true);
}

}  // namespace grid
