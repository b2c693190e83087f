#include "grid/runtime/link/stragglers.h"

#include <chrono>

namespace grid::internal {

void Stragglers::Add(const std::string& route, TimePoint now) {
  // Keep the first record short, so that a single pause costs a healthy replica few objects.
  constexpr std::chrono::seconds kFirstRecord{2}, kFurtherRecords{30};
  std::lock_guard lock(mutex_);
  std::erase_if(expiries_,
                [&](const auto& entry) { return entry.second + kFurtherRecords <= now; });
  TimePoint& expiry = expiries_.try_emplace(route, now + kFirstRecord).first->second;
  if (expiry <= now) expiry = now + kFurtherRecords;
  any_ = true;
}

void Stragglers::OnProgress(const std::string& route) {
  if (!any_) return;
  std::lock_guard lock(mutex_);
  expiries_.erase(route);
  any_ = !expiries_.empty();
}

bool Stragglers::Contains(const std::string& route, TimePoint now) const {
  if (!any_) return false;
  std::lock_guard lock(mutex_);
  const auto found = expiries_.find(route);
  return found != expiries_.end() && now < found->second;
}

}  // namespace grid::internal
