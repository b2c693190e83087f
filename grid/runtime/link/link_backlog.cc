// Link: the calls whose responses would meet a backlog on the connection (held_calls.h).
#include <algorithm>
#include <utility>
#include <vector>

#include "grid/runtime/link/link.h"
#include "grid/runtime/link/running_call.h"

namespace grid {

// Inside an event.
void Link::StartHeldCalls() {
  while (!down_) {
    std::unique_ptr<WorkerTask> call = held_.Next(now_);
    if (call == nullptr) return;
    if (call->demand().entry->is_scheduled()) {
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
        if (!held_.MustWait(*call.demand().entry, call.demand().priority)) return;
        if (auto task = services_.workers->Withdraw(call)) calls.push_back(std::move(task));
      },
      [](StreamSink*) {});
  std::stable_sort(calls.begin(), calls.end(), [](const auto& a, const auto& b) {
    return a->demand().received < b->demand().received;
  });
  for (auto& call : calls) held_.Hold(std::move(call));
}

}  // namespace grid
