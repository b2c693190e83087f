#include <map>
#include <mutex>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "grid/directory/internal/state_record.h"
#include "grid/directory/state_store.h"

namespace grid {
namespace {

class MemoryStateStore final : public internal::RecordStore {
 public:
  MemoryStateStore() : RecordStore(UINT64_MAX) {}  // no change waits

 private:
  void StartChange(Change change) override { change.finish(Apply(change)).Post(); }
  Loaded Apply(Change& change) {
    std::lock_guard lock(mutex_);
    internal::StateRecord& record = records_[change.name];
    absl::Status fenced = record.Enter(change.name, change.epoch, change.access);
    if (!fenced.ok()) return fenced;
    return change.saves() ? std::exchange(record.state, std::move(change.state)) : record.state;
  }

  std::mutex mutex_;
  std::map<Name, internal::StateRecord> records_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace

std::shared_ptr<StateStore> MakeMemoryStateStore() { return std::make_shared<MemoryStateStore>(); }

}  // namespace grid
