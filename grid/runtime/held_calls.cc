#include "grid/runtime/held_calls.h"

#include <algorithm>
#include <utility>

namespace grid {

bool HeldCalls::MustWait(const Demand& demand) const {
  return demand.priority != Priority::kControl &&
         session_.QueuedResponses(demand.priority) > limit_ &&
         session_.LargeResponseOf(*demand.entry) != 0;
}

HeldCalls::Verdict HeldCalls::Judge(const Demand& demand) {
  if (demand.priority == Priority::kControl) return Verdict::kStart;
  const Line& line = LineOf(demand);
  if (session_.ResponseWouldBeLate(*demand.entry, demand.priority, line.expected, demand.received,
                                   demand.deadline, demand.received)) {
    return Verdict::kLate;
  }
  const bool follows = !line.calls.empty() && session_.LargeResponseOf(*demand.entry) != 0;
  return follows || MustWait(demand) ? Verdict::kHold : Verdict::kStart;
}

bool HeldCalls::HasJustFilled() {
  const size_t backlog = session_.QueuedResponses(Priority::kBulk);
  const bool was_full = std::exchange(full_, backlog > (full_ ? limit_ / 2 : limit_));
  return full_ && !was_full;
}

void HeldCalls::Hold(std::unique_ptr<WorkerTask> call, bool oldest) {
  Line& line = LineOf(call->demand());
  if (line.calls.empty()) {
    line.backlog = session_.QueuedResponses(call->demand().priority);
    line.credit = 0;
  }
  line.expected += call->held_for_ = session_.LargeResponseOf(*call->demand().entry);
  line.calls.insert(oldest ? line.calls.begin() : line.calls.end(), *call.release());
  ++size_;
}

std::unique_ptr<WorkerTask> HeldCalls::Withdraw(WorkerTask& call) {
  if (call.held_for_ == 0) return nullptr;
  Line& line = LineOf(call.demand());
  line.calls.erase(line.calls.iterator_to(call));
  line.expected -= std::exchange(call.held_for_, 0);
  --size_;
  return std::unique_ptr<WorkerTask>(&call);
}

HeldCalls::Released HeldCalls::Next(TimePoint now) {
  for (Line& line : lines_) {
    if (line.calls.empty()) continue;
    WorkerTask& call = line.calls.front();
    const Demand& demand = call.demand();
    const size_t backlog = session_.QueuedResponses(demand.priority);
    const size_t gone = std::max(line.backlog, backlog) - backlog;
    line.backlog = backlog;
    if (backlog > limit_) continue;
    line.credit += static_cast<int64_t>(backlog < limit_ / 2 ? 2 * gone : gone);
    if (backlog > 0 && line.credit <= 0) continue;
    const bool late = session_.ResponseWouldBeLate(*demand.entry, demand.priority, 0,
                                                   demand.received, demand.deadline, now);
    if (!late && backlog > 0) line.credit -= static_cast<int64_t>(call.held_for_);
    // The scheduler must not take this wait for one of its own.
    call.demand_.received = now;
    return {Withdraw(call), late};
  }
  return {};
}

}  // namespace grid
