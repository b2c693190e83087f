#include "grid/runtime/link/held_calls.h"

#include <algorithm>
#include <chrono>
#include <iterator>

#include "grid/mux/lateness.h"

namespace grid {
namespace {

constexpr std::chrono::milliseconds kHeldCallsCheck{100};

}  // namespace

void HeldCalls::Hold(std::unique_ptr<WorkerTask> call) {
  const WorkerTask* const task = call.get();
  Calls::key_type key(OutputQueue::ClassOf(task->demand().priority), task->demand().deadline);
  const auto later = calls_.upper_bound({key.first, key.second + kDeadlineTolerance});
  if (later != calls_.begin()) key = std::max(key, std::prev(later)->first);
  places_[task] = calls_.emplace_hint(later, key, std::move(call));
}

void HeldCalls::Append(std::unique_ptr<WorkerTask> call) {
  const WorkerTask* const task = call.get();
  places_[task] = calls_.emplace(Calls::key_type(), std::move(call));
}

std::unique_ptr<WorkerTask> HeldCalls::Withdraw(const WorkerTask& call) {
  const auto place = places_.extract(&call);
  return place.empty() ? nullptr : std::move(calls_.extract(place.mapped()).mapped());
}

std::unique_ptr<WorkerTask> HeldCalls::Next(TimePoint now) {
  if (empty()) return nullptr;
  const size_t room = session_.RoomForResponses();
  const size_t all_running = session_.counters().incoming_requests.Get() - calls_.size();
  earlier_calls_ = room == 0 ? all_running : std::min(earlier_calls_, all_running);
  const size_t running = all_running - earlier_calls_;
  // Calls that don't respond, such as long polls, must not keep the others from an idle connection.
  if (now >= next_check_) {
    least_running_ = session_.has_backlog() ? running + 1 : 2 * running + 1;
    next_check_ = now + kHeldCallsCheck;
  }
  if (room == 0) {
    least_running_ = 1;
    return nullptr;
  }
  const WorkerTask& call = *calls_.begin()->second;
  if (running >= std::max(least_running_, room / session_.LargestResponseOf(*call.demand().entry)))
    return nullptr;
  return TakeFirst(now);
}

std::unique_ptr<WorkerTask> HeldCalls::TakeFirst(TimePoint now) {
  WorkerTask& call = *calls_.begin()->second;
  // The scheduler must not take this wait for one of its own.
  call.demand_.received = now;
  return Withdraw(call);
}

}  // namespace grid
