// ActorMonitor: warnings and statistics about blocked threads, stuck actors and waiting messages.
// Its owner calls it once in each kPeriod, on the control thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_SYSTEM_ACTOR_MONITOR_H_
#define GRID_GRID_ACTOR_INTERNAL_SYSTEM_ACTOR_MONITOR_H_

#include <chrono>
#include <string>

#include "grid/actor/internal/actor_runtime.h"
#include "grid/actor/internal/system/resident_index.h"
#include "grid/base/log_limit.h"

namespace grid::internal {

class ActorMonitor {
 public:
  static constexpr std::chrono::seconds kPeriod{1};
  static constexpr size_t kBatchSize = 1000;

  // Handlers have blocked all threads for a period. Counts that, and logs it once a minute.
  void OnStarved(ActorRuntime& runtime, TimePoint now);
  // The residents to check in this period. The first batch follows the last.
  ResidentList NextBatch(const ResidentIndex& index);
  // Logs the actors that are stuck, or have awaited for too long.
  void Check(const ResidentList& batch, TimePoint now);
  // Adds the waiting messages and the stuck actors. Any thread.
  static void AddBacklogs(const ResidentList& residents, TimePoint now, ActorStats& stats);

 private:
  LogLimit starved_warnings_{std::chrono::minutes(1), 1};
  LogLimit awaiting_warnings_{std::chrono::minutes(1), 1000};  // by kind
  std::string cursor_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SYSTEM_ACTOR_MONITOR_H_
