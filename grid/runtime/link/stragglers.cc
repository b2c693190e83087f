#include "grid/runtime/link/stragglers.h"

#include <chrono>

namespace grid::internal {

void Stragglers::Add(const std::string& route, TimePoint now) {
  constexpr std::chrono::seconds kRememberedFor{30};
  std::lock_guard lock(mutex_);
  std::erase_if(expiries_, [now](const auto& entry) { return entry.second <= now; });
  expiries_.try_emplace(route, now + kRememberedFor);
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
