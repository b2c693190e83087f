#include "grid/directory/internal/load_probe.h"

#include <mutex>
#include <set>
#include <utility>

namespace grid::internal {
namespace {

struct LoadProbes {
  std::mutex mutex;
  std::set<std::pair<uint64_t, LoadProbe*>> by_epoch;
};

LoadProbes& AllLoadProbes() {
  static auto* const all = new LoadProbes;
  return *all;
}

}  // namespace

LoadProbe::LoadProbe(uint64_t epoch) : epoch_(epoch) {
  const std::lock_guard lock(AllLoadProbes().mutex);
  AllLoadProbes().by_epoch.emplace(epoch_, this);
}

LoadProbe::~LoadProbe() {
  const std::lock_guard lock(AllLoadProbes().mutex);
  AllLoadProbes().by_epoch.erase({epoch_, this});
}

void LoadProbe::OnLoad(uint64_t epoch) {
  auto& [mutex, by_epoch] = AllLoadProbes();
  const std::lock_guard lock(mutex);
  auto probe = by_epoch.lower_bound({epoch, nullptr});
  for (; probe != by_epoch.end() && probe->first == epoch; ++probe) probe->second->loaded_ = true;
}

}  // namespace grid::internal
