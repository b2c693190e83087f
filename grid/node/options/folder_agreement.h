// FolderAgreement: keeps a member from using a state folder that is not its cluster's, such as a bare mount
// point. It judges by what the members publish in their ComparedSettings:
//
//   "/var/lib/shop"=5f0c, state=5f0c    the id, by the folder's path and as the node's own store
//   folder-5f0c=12                      the folder with that id has 12 states
//   folder-5f0c="refused for 77a1"      the member refuses it, and awaits the folder with that id
//
// A folder that is in use stays admitted, unless it began empty, no other member was seen with it, and
// another one has more states.
//
// Any thread.
#ifndef GRID_GRID_NODE_OPTIONS_FOLDER_AGREEMENT_H_
#define GRID_GRID_NODE_OPTIONS_FOLDER_AGREEMENT_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "grid/directory/internal/store_guard.h"
#include "grid/membership/member.h"
#include "grid/node/options/compared_settings.h"
#include "grid/node_options.h"

namespace grid::internal {

// What one member says of its folder.
struct FolderReport {
  uint64_t incarnation = 0;  // smaller for an older member
  std::string id = {};
  size_t states = 0;
  std::string awaited = {};  // the id of the folder for which it refuses its own
};

// Returns the id of the cluster's folder: the one with the most states, and among equals the oldest
// member's. States are never deleted, so the folder that has served for longest has the most. A refused
// folder counts as having none. If no folder has any, it is the one that the oldest member has or awaits.
std::string JudgeFolder(const FolderReport& own, std::vector<FolderReport> others);

// Whether a member with these settings refuses one of its folders.
bool RefusesFolder(const ComparedSettings& settings);

class FolderAgreement final : public StoreGuard {
 public:
  // This member first, and then the others that are not down. An error refuses every folder for now.
  using Members = std::function<absl::StatusOr<std::vector<Member>>()>;

  // `own_store`: the folder of the node's own store, which is compared whatever its path is; may be empty.
  FolderAgreement(const NodeOptions& options, std::string cluster, const std::string& own_store);

  // Null ends the use of the former function. Without one, every folder is admitted.
  void SetMembers(Members members);
  // Judges the folders without waiting for a use, so that a refusal outlasts the other members. Returns
  // whether any is refused.
  bool Review();
  // Adds the entries that ComparedSettingsOf lacks.
  void AddTo(ComparedSettings& settings) const;

  const std::string& cluster() const override { return cluster_; }
  absl::Status Admit(const std::string& path, const StateFolder& folder) override;

 private:
  struct Refusal {
    std::string id, awaited;
  };

  bool IsCompared(const std::string& path) const;
  // FolderReport::awaited of this member.
  std::string Awaited(const std::string& path, const StateFolder& folder) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // The id of the cluster's folder at `path`, or the error of `members_`.
  absl::StatusOr<std::string> Expected(const std::string& path, const StateFolder& folder)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::string cluster_, own_store_;
  std::vector<std::string> exempt_;  // paths
  mutable std::mutex mutex_;
  Members members_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, Refusal> refusals_ ABSL_GUARDED_BY(mutex_);  // by path
  std::set<std::string> shared_ ABSL_GUARDED_BY(mutex_);  // paths whose id another member has had
};

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_OPTIONS_FOLDER_AGREEMENT_H_
