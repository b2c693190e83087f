// StateRecord: one state as a StateStore keeps it, with the epoch of its last holder. Its text is
// the content of a file, or the value of a key in etcd:
//
//   grid-state 1 EPOCH SIZE\n      SIZE: of the state in bytes; - if none was saved
//   ...
#ifndef GRID_GRID_DIRECTORY_INTERNAL_STATE_RECORD_H_
#define GRID_GRID_DIRECTORY_INTERNAL_STATE_RECORD_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/directory/name.h"

namespace grid::internal {

struct StateRecord {
  uint64_t epoch = 0;
  std::optional<std::string> state = std::nullopt;

  std::string ToString() const;
  // kDataLoss: it is none, or damaged.
  static absl::StatusOr<StateRecord> Parse(std::string_view text);

  // Lets the holder with `epoch` in; kFailedPrecondition if a later one was there. For a Load,
  // the error carries the fence.
  enum class Access { kLoad, kSave };
  absl::Status Enter(const Name& name, uint64_t holder, Access access);
};

// kResourceExhausted if `state` is larger than StateStore::kMaxBytes.
absl::Status CheckStateSize(const Name& name, const std::string& state);

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_STATE_RECORD_H_
