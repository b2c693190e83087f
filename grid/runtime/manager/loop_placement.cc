#include "grid/runtime/manager/loop_placement.h"

#include <algorithm>
#include <tuple>

namespace grid::internal {

LoopPlacement::Place::Place(LoopPlacement& placement, Use use)
    : placement_(placement.shared_from_this()), use_(use) {
  // An incoming connection is probably that of a peer that awaits it, so those places only break ties.
  const auto load = [use](const Counts& of) {
    const size_t certain = of[kConnection] + of[kWillDial];
    return use == kConnection ? std::tuple(certain, of[kConnection], of[kMayDial])
                              : std::tuple(certain + of[kMayDial], certain, of[kConnection]);
  };
  std::lock_guard lock(placement.mutex_);
  const auto least =
      std::min_element(placement.counts_.begin(), placement.counts_.end(),
                       [&](const Counts& a, const Counts& b) { return load(a) < load(b); });
  loop_ = static_cast<size_t>(least - placement.counts_.begin());
  ++(*least)[use];
}

LoopPlacement::Place::~Place() {
  std::lock_guard lock(placement_->mutex_);
  --placement_->counts_[loop_][use_];
}

void LoopPlacement::Place::Set(size_t loop, Use use) {
  std::lock_guard lock(placement_->mutex_);
  --placement_->counts_[loop_][use_];
  loop_ = loop;
  use_ = use;
  ++placement_->counts_[loop_][use_];
}

}  // namespace grid::internal
