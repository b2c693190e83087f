// AwayEntries: the away entries of a Registry (away.h), and their expiry. Not thread-safe.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_SERVER_AWAY_ENTRIES_H_
#define GRID_GRID_DIRECTORY_INTERNAL_SERVER_AWAY_ENTRIES_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "grid/base/clock.h"
#include "grid/directory/internal/away.h"

namespace grid::internal {

class AwayEntries {
 public:
  using OnRemoved = std::function<void(const Name& name, uint64_t epoch)>;

  // Beyond `most` entries, the oldest expire early.
  AwayEntries(size_t most, OnRemoved on_removed)
      : most_(most), on_removed_(std::move(on_removed)) {}

  const Entry& Add(Entry entry, TimePoint now) {
    entry.presence = Entry::Presence::kAway;
    ends_.emplace_back(now + kAwayTime, entry.name, entry.epoch);
    return names_[entry.name.text()].insert_or_assign(entry.epoch, entry).first->second;
  }
  // Without `member`, it removes the entry of any member.
  void Remove(const Name& name, uint64_t epoch, const std::string* member = nullptr) {
    const auto holders = names_.find(name.text());
    if (holders == names_.end()) return;
    const auto found = holders->second.find(epoch);
    if (found == holders->second.end() || (member != nullptr && found->second.member != *member))
      return;
    holders->second.erase(found);
    if (holders->second.empty()) names_.erase(holders);
    on_removed_(name, epoch);
  }
  // Returns whether there were any.
  bool RemoveReplacedBy(const Entry& holder) {
    const auto holders = names_.find(holder.name.text());
    if (holders == names_.end()) return false;
    std::vector<const Entry*> away;
    for (const auto& [epoch, entry] : holders->second) {
      if (epoch < holder.epoch) away.push_back(&entry);
    }
    for (const Entry* entry : ReplacedBy(holder, away, &Entry::member))
      Remove(holder.name, entry->epoch);
    return !away.empty();
  }
  void Expire(TimePoint now) {
    for (; next_expiry() <= now || ends_.size() > most_; ends_.pop_front())
      Remove(std::get<Name>(ends_.front()), std::get<uint64_t>(ends_.front()));
  }

  TimePoint next_expiry() const {
    return ends_.empty() ? TimePoint::max() : std::get<TimePoint>(ends_.front());
  }
  // By the text of the name, and then by epoch.
  const std::map<std::string, std::map<uint64_t, Entry>>& names() const { return names_; }

 private:
  const size_t most_;
  const OnRemoved on_removed_;
  std::map<std::string, std::map<uint64_t, Entry>> names_;
  std::deque<std::tuple<TimePoint, Name, uint64_t>> ends_;  // also of removed entries
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_SERVER_AWAY_ENTRIES_H_
