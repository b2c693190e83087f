#include "grid/actor/internal/locate/missing_targets.h"

#include <algorithm>
#include <chrono>

#include "grid/actor/internal/locate/location_table.h"
#include "grid/base/if_alive.h"

namespace grid::internal {

void MissingTargets::LookUp(std::weak_ptr<Location> location, Target target) {
  const std::lock_guard lock(mutex_);
  unasked_.emplace_back(std::move(location), std::move(target));
  if (!std::exchange(busy_, true))
    alarms_->After(Duration(0), IfAlive(this, &MissingTargets::AskNext));
}

void MissingTargets::Close() {
  const std::lock_guard lock(mutex_);
  directory_ = nullptr;
}

void MissingTargets::AskNext() {
  const std::lock_guard lock(mutex_);
  std::vector<Missing> batch;
  std::vector<Name> names;
  for (; !unasked_.empty() && batch.size() < LocationTable::kNamesPerLookup; unasked_.pop_front()) {
    if (unasked_.front().first.expired()) continue;
    names.push_back(unasked_.front().second.name);
    batch.push_back(std::move(unasked_.front()));
  }
  busy_ = !batch.empty() && directory_ != nullptr;
  if (!busy_) return;
  directory_->Resolve(Selector::Of(names), LocationTable::kNameLookupTimeout,
                      IfAlive(this, &MissingTargets::OnResolved, std::move(batch)));
}

void MissingTargets::OnResolved(const std::vector<Missing>& batch,
                                const absl::StatusOr<Resolution>& resolution) {
  const bool fresh = resolution.ok() && !resolution->stale;
  std::vector<std::shared_ptr<Location>> changed;
  for (const auto& [weak, target] : batch) {
    const auto location = fresh ? weak.lock() : nullptr;
    if (location == nullptr || !location->OnMissingResolved(target, *resolution)) continue;
    if (std::ranges::find(changed, location) == changed.end()) changed.push_back(location);
  }
  for (const auto& location : changed) location->OnChanged();
  if (fresh && resolution->complete) return AskNext();
  constexpr std::chrono::milliseconds kPause{500};
  const std::lock_guard lock(mutex_);
  unasked_.insert(unasked_.end(), batch.begin(), batch.end());
  alarms_->After(kPause, IfAlive(this, &MissingTargets::AskNext));
}

}  // namespace grid::internal
