#include "grid/directory/internal/store_guard.h"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <mutex>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"

namespace grid::internal {
namespace {

constexpr char kClusterVariable[] = "GRID_STATE_CLUSTER";

struct StoreGuards {
  static StoreGuards& OfProcess() {
    static auto* const guards = new StoreGuards();
    return *guards;
  }

  std::vector<std::shared_ptr<StoreGuard>> Living() {
    std::vector<std::shared_ptr<StoreGuard>> living;
    const std::lock_guard lock(mutex);
    for (const auto& [process, weak] : added) {
      if (auto guard = weak.lock(); guard != nullptr && process == getpid())
        living.push_back(std::move(guard));
    }
    return living;
  }

  std::mutex mutex;
  std::vector<std::pair<pid_t, std::weak_ptr<StoreGuard>>> added;
};

}  // namespace

void AddStoreGuard(std::weak_ptr<StoreGuard> guard) {
  StoreGuards& guards = StoreGuards::OfProcess();
  const std::lock_guard lock(guards.mutex);
  std::erase_if(guards.added, [](const auto& entry) { return entry.second.expired(); });
  guards.added.emplace_back(getpid(), std::move(guard));
}

absl::Status AskStoreGuards(const std::string& path, const StateFolder& folder) {
  absl::Status status;
  for (const auto& guard : StoreGuards::OfProcess().Living())
    status.Update(guard->Admit(path, folder));
  return status;
}

std::string ClusterOfProcess() {
  const auto guards = StoreGuards::OfProcess().Living();
  if (!guards.empty()) {
    const std::string& first = guards.front()->cluster();
    const auto is_same = [&](const auto& guard) { return guard->cluster() == first; };
    return std::ranges::all_of(guards, is_same) ? first : "";
  }
  const char* const variable = std::getenv(kClusterVariable);
  absl::string_view pinned = variable != nullptr ? variable : "";
  // Compare the process ids, because the actor's own children inherit the variable.
  return absl::ConsumePrefix(&pinned, absl::StrCat(getppid(), ",")) ? std::string(pinned) : "";
}

std::string PinClusterOfProcess() {
  return absl::StrCat(kClusterVariable, "=", getpid(), ",", ClusterOfProcess());
}

}  // namespace grid::internal
