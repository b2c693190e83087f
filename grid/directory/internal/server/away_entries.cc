#include "grid/directory/internal/server/away_entries.h"

#include <algorithm>
#include <vector>

#include "grid/directory/internal/away.h"

namespace grid::internal {

const Entry& AwayEntries::Add(Entry entry, TimePoint until) {
  entry.presence = Entry::Presence::kAway;
  // Mark a live name too, because the members' copies select by this attribute.
  entry.attributes[kDurable] = "true";
  const auto [at, added] = names_[entry.name.text()].try_emplace(entry.epoch, entry, until);
  if (added) ends_.emplace(until, entry.name, entry.epoch);
  return at->second.entry;
}

void AwayEntries::Release(const Name& name, uint64_t epoch, const std::string& member) {
  const auto holders = names_.find(name.text());
  if (holders == names_.end()) return;
  const auto found = holders->second.find(epoch);
  if (found != holders->second.end() && found->second.entry.member == member) Remove(name, epoch);
}

TimePoint AwayEntries::RemoveReplacedBy(const Entry& holder) {
  TimePoint until = TimePoint::min();
  const auto holders = names_.find(holder.name.text());
  if (holders == names_.end()) return until;
  std::vector<const Entry*> away;
  for (const auto& [epoch, record] : holders->second) {
    if (epoch < holder.epoch) away.push_back(&record.entry);
  }
  for (const Entry* entry : ReplacedBy(holder, std::move(away), &Entry::member))
    until = std::max(until, Remove(holder.name, entry->epoch));
  return until;
}

void AwayEntries::Expire(TimePoint now) {
  while (!ends_.empty() && (next_expiry() <= now || ends_.size() > most_))
    Remove(std::get<Name>(*ends_.begin()), std::get<uint64_t>(*ends_.begin()));
}

TimePoint AwayEntries::Remove(Name name, uint64_t epoch) {
  const auto holders = names_.find(name.text());
  const TimePoint until = holders->second.extract(epoch).mapped().until;
  if (holders->second.empty()) names_.erase(holders);
  on_removed_(name, epoch);
  ends_.erase({until, std::move(name), epoch});
  return until;
}

}  // namespace grid::internal
