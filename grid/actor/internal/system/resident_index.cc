#include "grid/actor/internal/system/resident_index.h"

#include "grid/actor/internal/host/actor_cell.h"
#include "grid/directory/internal/name_index.h"

namespace grid::internal {

std::shared_ptr<ActorCell> CellOf(const Resident& resident) {
  return std::dynamic_pointer_cast<ActorCell>(resident.box());
}

void ResidentIndex::Add(const std::shared_ptr<Resident>& resident) {
  all_.emplace(resident->target().name.text(), resident);
  CountInKind(resident->target().name, /*added=*/true);
}

void ResidentIndex::NoteEnded() {
  GRID_INVARIANT(any_running());
  ++ended_;
}

void ResidentIndex::Remove(const Resident& ended) {
  Deduct(ended_, 1);
  for (auto [at, end] = all_.equal_range(ended.target().name.text()); at != end; ++at) {
    if (at->second.get() != &ended) continue;
    CountInKind(ended.target().name, /*added=*/false);
    all_.erase(at);
    return;
  }
}

void ResidentIndex::CountInKind(const Name& name, bool added) {
  const std::string kind(KindOfName(name.text()));
  uint64_t& size = kind_sizes_[kind];
  kinds_by_size_.erase(std::pair(added ? size++ : size--, kind));
  if (size > 0) kinds_by_size_.emplace(size, kind);
  if (size == 0) kind_sizes_.erase(kind);
  GRID_INVARIANT(kinds_by_size_.size() == kind_sizes_.size());
}

ActorStats ResidentIndex::Counts() const {
  ActorStats stats;
  stats.residents = all_.size();
  for (const auto& [size, kind] : kinds_by_size_) {
    if (stats.residents_by_kind.size() == kMostInStats) break;
    stats.residents_by_kind.emplace(kind, size);
  }
  return stats;
}

std::shared_ptr<Resident> ResidentIndex::Find(const Name& name, uint64_t epoch) const {
  for (auto [at, end] = all_.equal_range(name.text()); at != end; ++at) {
    if (epoch == 0 || at->second->target().epoch == epoch) return at->second;
  }
  return nullptr;
}

std::shared_ptr<ResidentBox> ResidentIndex::FencedPredecessor(const Target& next) const {
  for (auto [at, end] = all_.equal_range(next.name.text()); at != end; ++at) {
    std::shared_ptr<ActorCell> cell = CellOf(*at->second);
    if (cell != nullptr && cell->options().fenced_stop_hook &&
        cell->options().holding == Holding::kExclusive && at->second->target().epoch < next.epoch) {
      return cell;
    }
  }
  return nullptr;
}

ResidentList ResidentIndex::Under(const Path& path) const {
  ResidentList all;
  ForEachUnder(all_, path, [&](const auto& resident) { all.push_back(resident); });
  return all;
}

ResidentList ResidentIndex::NextBatch(std::string& cursor, size_t size) const {
  ResidentList batch;
  auto at = all_.upper_bound(cursor);
  for (; at != all_.end() && (batch.size() < size || at->first == cursor); ++at) {
    batch.push_back(at->second);
    cursor = at->first;
  }
  if (at == all_.end()) cursor.clear();
  return batch;
}

}  // namespace grid::internal
