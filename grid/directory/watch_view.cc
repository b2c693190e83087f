#include "grid/directory/watch_view.h"

#include <algorithm>

namespace grid {

WatchView::WatchView(Selector selector, size_t max_events, bool changes_only)
    : selector_(std::move(selector)),
      max_events_(std::max<size_t>(max_events, 1) * (changes_only ? 20 : 1)),
      changes_only_(changes_only) {}

void WatchView::Reset(std::vector<Entry> entries, bool complete) {
  complete_ = complete;
  whole_ = true;
  if (complete) known_.clear();
  for (Entry& entry : entries) {
    if (!selector_.Matches(entry)) continue;
    RemoveReplaced(entry);
    Key key(entry.name, entry.epoch);
    known_.insert_or_assign(std::move(key), std::move(entry));
  }
  events_.clear();
  filled_ = true;
}

void WatchView::Complete(std::vector<Entry> entries) {
  const auto known = [this](const Entry& entry) {
    const auto found = known_.find(Key(entry.name, entry.epoch));
    return found != known_.end() && found->second == entry;
  };
  if (changes_only_ || entries.size() != known_.size() ||
      !std::all_of(entries.begin(), entries.end(), known)) {
    return Reset(std::move(entries));
  }
  complete_ = true;
}

void WatchView::RemoveReplaced(const Entry& entry) {
  if (complete_) return;
  std::vector<uint64_t> replaced;
  for (auto at = known_.lower_bound(Key(entry.name, 0));
       at != known_.end() && at->first < Key(entry.name, entry.epoch); ++at) {
    const Entry& older = at->second;
    const bool shared = older.holding == Holding::kShared && entry.holding == Holding::kShared;
    if (!shared || (older.member == entry.member && older.incarnation != entry.incarnation)) {
      replaced.push_back(older.epoch);
    }
  }
  const bool is_new = !known_.contains(Key(entry.name, entry.epoch));
  for (const uint64_t epoch : replaced) Erase(Key(entry.name, epoch), /*replaced=*/is_new);
}

void WatchView::Apply(const WatchEvent& event) {
  // The other view has kept what an incomplete list lacks.
  if (event.whole()) return Reset(event.entries);
  for (const Entry& entry : event.entries) {
    event.kind == WatchEvent::Kind::kRemoved ? Remove(entry.name, entry.epoch) : Put(entry);
  }
}

void WatchView::Put(const Entry& entry) {
  // One whose attributes fit no longer has gone, as far as this watch is concerned.
  if (!selector_.Matches(entry)) return Remove(entry.name, entry.epoch);
  if (changes_only_) return Push(WatchEvent::Kind::kAdded, entry);
  RemoveReplaced(entry);
  const auto [at, added] = known_.try_emplace(Key(entry.name, entry.epoch), entry);
  if (added) return Push(WatchEvent::Kind::kAdded, entry);
  if (at->second == entry) return;
  at->second = entry;
  Push(WatchEvent::Kind::kChanged, entry);
}

void WatchView::Remove(const Name& name, uint64_t epoch) {
  if (!changes_only_) return Erase(Key(name, epoch), /*replaced=*/false);
  if (selector_.MatchesName(name)) Push(WatchEvent::Kind::kRemoved, {.name = name, .epoch = epoch});
}

void WatchView::Erase(const Key& key, bool replaced) {
  const auto found = known_.find(key);
  if (found == known_.end()) return;
  const Entry entry = std::move(found->second);
  known_.erase(found);
  Push(WatchEvent::Kind::kRemoved, entry, replaced);
}

WatchEvent WatchView::Take() {
  if (!whole_) {
    WatchEvent event = std::move(events_.front());
    events_.pop_front();
    return event;
  }
  whole_ = false;
  return {.kind = std::exchange(told_, true) ? WatchEvent::Kind::kResynchronised
                                             : WatchEvent::Kind::kSnapshot,
          .entries = Entries(),
          .complete = complete_};
}

std::vector<Entry> WatchView::Entries() const {
  std::vector<Entry> entries;
  entries.reserve(known_.size());
  for (const auto& [key, entry] : known_) entries.push_back(entry);
  return entries;
}

void WatchView::Push(WatchEvent::Kind kind, const Entry& entry, bool replaced) {
  if (whole_ || !filled_) return;  // told with the rest
  if (events_.size() == max_events_) {
    events_.clear();
    whole_ = true;
    ++coalesced_;
    return;
  }
  events_.push_back({.kind = kind, .entries = {entry}, .replaced = replaced});
}

}  // namespace grid
