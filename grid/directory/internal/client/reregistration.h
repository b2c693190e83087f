// Reregistration: claims a member's registrations at a table that does not have them, after a
// restart of the directory or a failover. It sends batches, a few at a time, so that the time is
// linear in the number of names and renewals get through in between.
//
// Belongs to the directory's thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_CLIENT_REREGISTRATION_H_
#define GRID_GRID_DIRECTORY_INTERNAL_CLIENT_REREGISTRATION_H_

#include <cstddef>
#include <deque>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/directory/entry.h"

namespace grid::internal {

class DirectoryCore;
class HeldRegistration;

inline constexpr size_t kClaimsPerBatch = 256;

// The size with which a registration counts for its batch.
size_t BatchedSize(const Name& name, const Attributes& attributes);
bool IsBatchFull(size_t count, size_t bytes);

class Reregistration {
 public:
  using Holds = std::deque<std::shared_ptr<HeldRegistration>>;

  explicit Reregistration(DirectoryCore& core) : core_(core) {}

  // Replaces the registrations that wait to be sent. If a batch does not reach the table, the rest
  // is dropped; the next renewal starts again with those that are still unclaimed.
  void Start(Holds holds);

 private:
  void Send();
  void OnBatch(const Holds& batch, const absl::StatusOr<std::vector<absl::Status>>& statuses);

  DirectoryCore& core_;
  Holds waiting_;
  size_t in_flight_ = 0;  // batches
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_CLIENT_REREGISTRATION_H_
