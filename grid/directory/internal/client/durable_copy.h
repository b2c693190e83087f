// DurableCopy: a member's copy of the durable and away entries of a hosted directory. That table is not
// replicated, so its successor learns from the copies which names are expected back.
//
// A watch fills the copy. A table that this member opens inherits it. Any other new table asks for it in
// a grant, and waits for it as for the member's claims. The member then sends, in batches, the entries that
// the table may lack.
//
// Belongs to the directory's thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_CLIENT_DURABLE_COPY_H_
#define GRID_GRID_DIRECTORY_INTERNAL_CLIENT_DURABLE_COPY_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "grid/directory/entry.h"
#include "grid/directory/internal/directory_backend.h"

namespace grid::internal {

class DirectoryCore;
class DirectoryWatch;

class DurableCopy {
 public:
  explicit DurableCopy(DirectoryCore& core) : core_(core) {}

  // For LeaseCall::copy_at.
  uint64_t table() const { return watch_.expired() ? 0 : settled_table_; }
  void OnGranted(const LeaseGrant& grant);

 private:
  void SetKept(bool kept);
  std::vector<Entry> EntriesAbove(uint64_t epoch) const;
  void Send();

  DirectoryCore& core_;
  std::weak_ptr<DirectoryWatch> watch_;
  uint64_t settled_table_ = 0;  // the last one that has had the whole copy, or has not asked for it
  uint64_t asking_table_ = 0;   // the one for which `unsent_` was chosen
  std::vector<Entry> unsent_;
  bool sending_ = false;
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_CLIENT_DURABLE_COPY_H_
