// Tombstones: incarnations of members that were declared down. In the directory each is a shared
// name, sys/member/<its URL as a segment>/down/<incarnation>, with the URL as an attribute. It
// lasts as long as any of the members that declared it holds the name.
//
// Only an incarnation is declared down, never an address: the next incarnation may join.
//
// Pure; one thread.
#ifndef GRID_GRID_MEMBERSHIP_INTERNAL_TOMBSTONES_H_
#define GRID_GRID_MEMBERSHIP_INTERNAL_TOMBSTONES_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "grid/directory/entry.h"
#include "grid/directory/name.h"

namespace grid::internal {

// The path below which members register.
inline constexpr char kMemberPath[] = "sys/member";

// A member's name, and the incarnation that is down.
using Tombstone = std::pair<std::string, uint64_t>;

// The name that it is registered as. kInvalidArgument if the member's name can't be a segment.
absl::StatusOr<Name> TombstoneName(const Tombstone& tombstone);
// Nothing if the entry is no tombstone, or its URL and its name differ.
std::optional<Tombstone> TombstoneOf(const Entry& entry);

class Tombstones {
 public:
  explicit Tombstones(size_t most) : most_(most) {}

  // Adds a registration. False, and it is left out, when there are `most` tombstones.
  bool Put(const Tombstone& tombstone, uint64_t epoch);
  void Remove(const Tombstone& tombstone, uint64_t epoch);
  void Clear() { epochs_.clear(); }

  bool contains(const Tombstone& tombstone) const { return epochs_.contains(tombstone); }
  size_t size() const { return epochs_.size(); }
  // By member and incarnation, with the epochs of the registrations.
  const std::map<Tombstone, std::set<uint64_t>>& all() const { return epochs_; }

 private:
  const size_t most_;
  std::map<Tombstone, std::set<uint64_t>> epochs_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_MEMBERSHIP_INTERNAL_TOMBSTONES_H_
