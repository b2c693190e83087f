// InheritedEntries: the durable entries of an earlier Registry, as the members' copies have them. A new
// Registry collects them during its grace period. Not thread-safe.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_SERVER_INHERITED_ENTRIES_H_
#define GRID_GRID_DIRECTORY_INTERNAL_SERVER_INHERITED_ENTRIES_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "grid/directory/entry.h"

namespace grid::internal {

class InheritedEntries {
 public:
  // Beyond `most` registrations, further ones are ignored.
  explicit InheritedEntries(size_t most) : most_(most) {}

  void Add(Entry entry) {
    Key key(entry.epoch, entry.member);
    if (entries_.size() < most_) entries_.try_emplace(std::move(key), std::move(entry));
  }
  // Drops a registration for good, because a copy that still has it may arrive later.
  void Drop(uint64_t epoch, const std::string& member) {
    Key key(epoch, member);
    if (entries_.size() < most_ || entries_.contains(key)) entries_[std::move(key)].reset();
  }
  bool empty() const { return entries_.empty(); }
  // Returns the entries that are left, the oldest first.
  std::vector<Entry> Take() {
    std::vector<Entry> left;
    for (auto& [key, entry] : std::exchange(entries_, {})) {
      if (entry.has_value()) left.push_back(*std::move(entry));
    }
    return left;
  }

 private:
  using Key = std::pair<uint64_t, std::string>;

  const size_t most_;
  std::map<Key, std::optional<Entry>> entries_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_SERVER_INHERITED_ENTRIES_H_
