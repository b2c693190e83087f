// ResidentIndex: the local actors, mailboxes and subscriptions by name. Under its owner's lock.
//
//   BeginClaim --> registering --EndClaim, Add--> running --NoteEnded--> releasing --> Remove
#ifndef GRID_GRID_ACTOR_INTERNAL_SYSTEM_RESIDENT_INDEX_H_
#define GRID_GRID_ACTOR_INTERNAL_SYSTEM_RESIDENT_INDEX_H_

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "grid/actor/actor_stats.h"
#include "grid/actor/internal/host/resident.h"
#include "grid/base/invariant.h"

namespace grid::internal {

class ActorCell;
using ResidentList = std::vector<std::shared_ptr<Resident>>;

// The most kinds or names in each map of ActorStats.
inline constexpr size_t kMostInStats = 100;

// Null for a mailbox, and for an actor that has ended.
std::shared_ptr<ActorCell> CellOf(const Resident& resident);

class ResidentIndex {
 public:
  void BeginClaim() { ++claims_; }
  void EndClaim() { Deduct(claims_, 1); }
  void Add(const std::shared_ptr<Resident>& resident);
  void NoteEnded();
  void Remove(const Resident& ended);

  // The names in all three states.
  size_t occupied() const { return all_.size() + claims_; }
  bool any_running() const { return ended_ < all_.size(); }
  // Only `residents` and `residents_by_kind`.
  ActorStats Counts() const;

  // Epoch 0 matches any holder. Null if there is none.
  std::shared_ptr<Resident> Find(const Name& name, uint64_t epoch) const;
  // An earlier holder of the name whose fenced stop hook may still run; or null.
  std::shared_ptr<ResidentBox> FencedPredecessor(const Target& next) const;
  ResidentList Under(const Path& path) const;
  // The `size` residents after the name `cursor`, and the other holders of the last name. Advances
  // `cursor`, and clears it at the end.
  ResidentList NextBatch(std::string& cursor, size_t size) const;

 private:
  void CountInKind(const Name& name, bool added);

  std::multimap<std::string, std::shared_ptr<Resident>> all_;
  std::map<std::string, uint64_t> kind_sizes_;
  std::set<std::pair<uint64_t, std::string>, std::greater<>> kinds_by_size_;
  size_t claims_ = 0;  // registrations in flight
  size_t ended_ = 0;   // residents in all_ whose names the directory has yet to release
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SYSTEM_RESIDENT_INDEX_H_
