#include "grid/runtime/manager/waiting_calls.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/mux/output_queue.h"

namespace grid::internal {

WaitingCalls::Room& WaitingCalls::RoomOf(const WaitingCall& waiter) {
  const UnsentCall& call = waiter.call;
  // No fragment size is agreed without a connection.
  const bool large = call.bytes > ExtensionOptions().fragment_bytes;
  const size_t kind = large ? 0 : call.priority == Priority::kControl ? 1 : 2;
  return rooms_[2 * kind + (waiter.awaits_first_dial ? 1 : 0)];
}

// A call that awaits the first dial has not asked to wait, so it gets only what a connection would take.
size_t WaitingCalls::LimitOf(const WaitingCall& waiter) const {
  return std::max(limits_.max_output_bytes,
                  waiter.awaits_first_dial ? 0 : limits_.max_buffered_bytes / 2);
}

size_t WaitingCalls::CountedBytes(const WaitingCall& waiter) const {
  return std::min(waiter.call.bytes, LimitOf(waiter) / 4);
}

bool WaitingCalls::AdmitBytes(const WaitingCall& waiter) {
  Room& room = RoomOf(waiter);
  room.limit = LimitOf(waiter);
  const bool fits = waiter.call.bytes == 0 || room.bytes + CountedBytes(waiter) <= room.limit;
  if (!waiter.call.ordered) return fits;
  // A smaller successor of a refused call would leave a gap in its line.
  const CallLine line(waiter.call.route, OutputQueue::ClassOf(waiter.call.priority));
  for (Room& any : rooms_) {
    if (any.refused.size() >= limits_.max_waiting) return false;
    const auto refused = any.refused.find(line);
    if (refused == any.refused.end()) continue;
    if (any.bytes + refused->second > any.limit) return false;
    any.refused.erase(refused);
  }
  if (!fits) room.refused.emplace(line, CountedBytes(waiter));
  return fits;
}

absl::StatusOr<uint64_t> WaitingCalls::Add(TimePoint until, WaitingCall waiter) {
  if (line_.size() >= limits_.max_waiting) {
    return absl::ResourceExhaustedError(absl::StrCat(
        "max_waiting (", line_.size(), ") requests wait for the connection to ", host_));
  }
  if (waiter.call.is_new && !AdmitBytes(waiter)) {
    const size_t limit = LimitOf(waiter);
    return absl::ResourceExhaustedError(
        absl::StrCat("too many bytes wait for the connection to ", host_, ": the limit is ", limit,
                     limit == limits_.max_output_bytes ? " (max_output_bytes)"
                                                       : " (half of max_buffered_bytes)"));
  }
  RoomOf(waiter).bytes += CountedBytes(waiter);
  waiter.until = until;
  return line_.Add(until, std::move(waiter));
}

void WaitingCalls::Release(const WaitingCall& waiter) {
  Room& room = RoomOf(waiter);
  room.bytes -= CountedBytes(waiter);
  if (room.bytes <= room.limit / 2) room.refused.clear();  // any call fits
}

std::vector<WaitingCall> WaitingCalls::Released(std::vector<WaitingCall> waiters) {
  for (const WaitingCall& waiter : waiters) Release(waiter);
  return waiters;
}

std::optional<WaitingCall> WaitingCalls::Take(uint64_t number) {
  std::optional<WaitingCall> waiter = line_.Take(number);
  if (waiter.has_value()) Release(*waiter);
  return waiter;
}

std::vector<WaitingCall> WaitingCalls::TakeDue(TimePoint now) {
  return Released(line_.TakeDue(now));
}

std::vector<WaitingCall> WaitingCalls::TakeIf(absl::FunctionRef<bool(const WaitingCall&)> leaves) {
  return Released(line_.TakeIf(leaves));
}

std::vector<WaitingCall> WaitingCalls::TakeAll() { return Released(line_.TakeAll()); }

}  // namespace grid::internal
