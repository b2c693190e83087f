#include "grid/actor/internal/system/actor_monitor.h"

#include <algorithm>

#include "grid/actor/internal/host/actor_cell.h"
#include "grid/base/timeouts.h"

namespace grid::internal {
namespace {

std::map<std::string, uint64_t> WithMost(const std::map<std::string, uint64_t>& kinds) {
  std::vector<std::pair<uint64_t, std::string>> most;
  for (const auto& [kind, count] : kinds) most.emplace_back(count, kind);
  std::sort(most.rbegin(), most.rend());
  most.resize(std::min(most.size(), kMostInStats));
  std::map<std::string, uint64_t> result;
  for (auto& [count, kind] : most) result.emplace(std::move(kind), count);
  return result;
}

}  // namespace

void ActorMonitor::OnStarved(ActorRuntime& runtime, TimePoint now) {
  Count(runtime.counters[&ActorStats::starved]);
  if (!starved_warnings_.Due("", now)) return;
  runtime.log->Log(
      LogLevel::kWarning,
      "actor handlers have blocked all actor threads for over a second, and other actors are "
      "waiting; move blocking work to other threads, or raise NodeOptions::actor_threads");
}

ResidentList ActorMonitor::NextBatch(const ResidentIndex& index) {
  ResidentList batch = index.NextBatch(cursor_, kBatchSize);
  GRID_INVARIANT(batch.size() >= kBatchSize || cursor_.empty());
  return batch;
}

void ActorMonitor::Check(const ResidentList& batch, TimePoint now) {
  for (const std::shared_ptr<Resident>& resident : batch) {
    const std::shared_ptr<ActorCell> cell = CellOf(*resident);
    if (cell == nullptr) continue;
    cell->LogIfStuck(now);
    cell->LogIfAwaiting(now, awaiting_warnings_);
  }
}

void ActorMonitor::AddBacklogs(const ResidentList& residents, TimePoint now, ActorStats& stats) {
  std::map<std::string, uint64_t> waiting, by_name, stuck;
  for (const std::shared_ptr<Resident>& resident : residents) {
    const std::shared_ptr<ResidentBox> box = resident->box();
    auto* const cell = dynamic_cast<ActorCell*>(box.get());
    const TimePoint deadline = cell != nullptr ? cell->EarliestDeadline() : Letter::kNoDeadline;
    if (deadline <= now - kStuckPastDeadline) {
      ++stats.stuck;
      stuck[box->name().text()] =
          static_cast<uint64_t>((now - deadline) / std::chrono::milliseconds(1));
    }
    const size_t letters = box == nullptr ? 0 : box->waiting();
    stats.mailbox_letters += letters;
    if (letters == 0) continue;
    waiting[std::string(KindOfName(box->name().text()))] += letters;
    by_name[box->name().text()] += letters;
  }
  stats.waiting_by_kind = WithMost(waiting);
  stats.waiting_by_name = WithMost(by_name);
  stats.stuck_by_name = WithMost(stuck);
}

}  // namespace grid::internal
