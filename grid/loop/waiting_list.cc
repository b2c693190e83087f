#include "grid/loop/waiting_list.h"

#include <utility>
#include <vector>

#include "grid/base/if_alive.h"
#include "grid/loop/io_strand.h"

namespace grid::internal {

void CompleteOn(boost::asio::io_context& io, Completion<absl::Status> completion,
                absl::Status result) {
  PostTo(io, [completion = std::move(completion), result = std::move(result)]() mutable {
    completion(std::move(result));
  });
}

void WaitingList::Add(Completion<absl::Status> completion) {
  asio::cancellation_slot slot = completion.cancellation_slot();
  std::unique_lock lock(mutex_);
  if (told_.has_value()) {
    const absl::Status what = *told_;
    lock.unlock();
    return CompleteOn(io_, std::move(completion), what);
  }
  const uint64_t number = waiting_.Add(TimePoint::max(), std::move(completion));
  if (slot.is_connected()) slot.assign(IfAlive(this, &WaitingList::GiveUp, number));
}

void WaitingList::GiveUp(uint64_t number, asio::cancellation_type type) {
  if ((type & asio::cancellation_type::terminal) == asio::cancellation_type::none) return;
  // The post needs the lock too: once Tell has returned, the owner may destroy the io_context.
  std::lock_guard lock(mutex_);
  std::optional<Completion<absl::Status>> completion = waiting_.Take(number);
  if (completion) CompleteOn(io_, *std::move(completion), absl::CancelledError("cancelled"));
}

void WaitingList::Tell(const absl::Status& what) {
  std::vector<Completion<absl::Status>> waiting;
  {
    std::lock_guard lock(mutex_);
    if (told_.has_value()) return;
    told_ = what;
    waiting = waiting_.TakeAll();
  }
  for (auto& completion : waiting) CompleteOn(io_, std::move(completion), what);
}

}  // namespace grid::internal
