// StoreGuard: keeps the state stores of a member's process from serving states that are not its cluster's.
// A store knows no node, so each member adds its guard for the whole process. Any thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_STORE_GUARD_H_
#define GRID_GRID_DIRECTORY_INTERNAL_STORE_GUARD_H_

#include <cstddef>
#include <memory>
#include <string>

#include "absl/status/status.h"

namespace grid::internal {

// A state folder, as it was last read.
struct StateFolder {
  std::string id = {};       // empty if it never had one
  size_t states = 0;         // CountStates
  bool in_use = false;       // the guards have admitted it
  bool began_empty = false;  // it had no states then
};

class StoreGuard {
 public:
  virtual ~StoreGuard() = default;

  // ManagerOptions::cluster of the member.
  virtual const std::string& cluster() const = 0;
  // Before the first use of the folder at `path`, and after DoubtStateFolder. kUnavailable says
  // why it is not the cluster's folder.
  virtual absl::Status Admit(const std::string& path, const StateFolder& folder) = 0;
};

// The guard counts for as long as it lives, but not in a forked child.
void AddStoreGuard(std::weak_ptr<StoreGuard> guard);
// The first error of any guard's Admit.
absl::Status AskStoreGuards(const std::string& path, const StateFolder& folder);

// The cluster that all members of this process name; in an isolated actor's process, that of its
// member. Empty if there is none.
std::string ClusterOfProcess();
// NAME=VALUE for the environment of an isolated actor's process.
std::string PinClusterOfProcess();

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_STORE_GUARD_H_
