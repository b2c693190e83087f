// StateRecord: one state as a StateStore keeps it, with the epoch of its last holder. Its text is
// the content of a file, or the value of a key in etcd:
//
//   grid-state 1 EPOCH SIZE\n      SIZE: of the state in bytes; - if none was saved
//   ...
#ifndef GRID_GRID_DIRECTORY_INTERNAL_STATE_RECORD_H_
#define GRID_GRID_DIRECTORY_INTERNAL_STATE_RECORD_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/directory/name.h"
#include "grid/directory/state_store.h"

namespace grid::internal {

struct StateRecord {
  uint64_t epoch = 0;
  std::optional<std::string> state = std::nullopt;

  std::string ToString() const;
  // The text of every record with this epoch begins with this, and a space.
  static std::string Head(uint64_t epoch);
  // kDataLoss: it is none, or damaged.
  static absl::StatusOr<StateRecord> Parse(std::string_view text);

  // Lets the holder with `epoch` in; kFailedPrecondition if a later one was there. For a Load,
  // the error carries the fence.
  enum class Access { kLoad, kSave };
  absl::Status Enter(const Name& name, uint64_t holder, Access access);
};

// The base of the library's stores. It turns each operation into one change of a record, and bounds
// the size of a state and the bytes of all unfinished changes. Any thread.
class RecordStore : public StateStore {
 public:
  struct Change {
    Name name;
    uint64_t epoch;
    StateRecord::Access access;
    std::optional<std::string> state;  // to save; an Erase saves none
    // Binds the caller's completion to the result. Only a Load uses the value. Call it once.
    absl::AnyInvocable<ReadyCompletion(Loaded)> finish = nullptr;
    // Whether the caller has cancelled. That ends only the retries: a healthy store makes the change.
    std::shared_ptr<std::atomic<bool>> cancelled = std::make_shared<std::atomic<bool>>(false);

    bool saves() const { return access == StateRecord::Access::kSave; }
  };

  explicit RecordStore(uint64_t max_waiting_bytes) : max_waiting_bytes_(max_waiting_bytes) {}

  void StartLoad(Name name, uint64_t epoch, Completion<Loaded> completion) final;
  void StartSave(Name name, uint64_t epoch, std::string state,
                 Completion<absl::Status> completion) final;
  void StartErase(Name name, uint64_t epoch, Completion<absl::Status> completion) final;

 private:
  // The changes of one name must take effect in the order of these calls.
  virtual void StartChange(Change change) = 0;
  template <typename Result>
  void Admit(Change change, Completion<Result> completion);

  const uint64_t max_waiting_bytes_;
  // Shared, because a change may outlive the store.
  const std::shared_ptr<std::atomic<uint64_t>> waiting_bytes_ =
      std::make_shared<std::atomic<uint64_t>>(0);
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_STATE_RECORD_H_
