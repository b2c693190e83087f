#include "grid/runtime/link/call_list.h"

#include <algorithm>
#include <iterator>

#include "handlers/internal/reserved_ids.h"
#include "handlers/internal/user_code.h"

namespace grid {
namespace {

// Watches and topic streams stay open, so they would always be the oldest calls.
bool IsRoutineCall(const CallInFlight& call) {
  return !call.stuck && internal::reserved::Contains(call.handler) &&
         (call.stream || call.handler == internal::reserved::kMemberReports ||
          call.handler == internal::reserved::kOperate);
}

}  // namespace

void CallList::Add(CallInFlight call, TimePoint begun, TimePoint deadline,
                   const HandlerEntry* served) {
  if (served != nullptr) {
    call.incoming = true;
    call.stream = served->is_stream();
    call.handler = HandlerId(served->id.value());  // the entry's id refers to the entry's name
  }
  if (!library_ && IsRoutineCall(call)) return;
  const std::pair rank(!call.stuck, begun);
  std::lock_guard lock(mutex_);
  ++result_.total;
  if (oldest_.size() == std::min(limit_, kMost)) {
    if (oldest_.empty() || rank >= oldest_.rbegin()->first) return;
    oldest_.erase(std::prev(oldest_.end()));
  }
  if (served != nullptr && call.subroute.empty()) {
    call.handler_name = served->name;
    call.subroute = served->subroute;
  }
  call.age = std::max(now_ - begun, Duration(0));
  if (deadline != TimePoint::max()) call.time_left = deadline - now_;
  oldest_.emplace(rank, std::move(call));
}

void CallList::OnLoopListed() {
  std::unique_lock lock(mutex_);
  if (--result_.silent_io_threads != 0) return;
  lock.unlock();
  Finish();
}

void CallList::FinishBy(std::chrono::steady_clock::time_point limit) {
  std::unique_lock lock(mutex_);
  finished_.wait_until(lock, limit, [&]() ABSL_NO_THREAD_SAFETY_ANALYSIS { return !done_; });
  lock.unlock();
  Finish();
}

void CallList::Finish() {
  std::unique_lock lock(mutex_);
  const auto done = std::exchange(done_, nullptr);
  CallsInFlight result = result_;
  for (auto& [rank, call] : oldest_) result.oldest.push_back(std::move(call));
  oldest_.clear();
  lock.unlock();
  finished_.notify_all();
  if (done != nullptr) internal::RunCallback(nullptr, [&] { done(std::move(result)); });
}

}  // namespace grid
