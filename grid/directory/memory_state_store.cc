#include <map>
#include <mutex>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "grid/directory/internal/state_record.h"
#include "grid/directory/state_store.h"

namespace grid {
namespace {

using Access = internal::StateRecord::Access;

class MemoryStateStore final : public StateStore {
 public:
  void StartLoad(Name name, uint64_t epoch, Completion<Loaded> completion) override {
    completion.Post(Load(name, epoch));
  }
  void StartSave(Name name, uint64_t epoch, std::string state,
                 Completion<absl::Status> completion) override {
    completion.Post(Save(name, epoch, std::move(state)));
  }

 private:
  Loaded Load(const Name& name, uint64_t epoch) {
    std::lock_guard lock(mutex_);
    internal::StateRecord& record = records_[name];
    if (absl::Status refused = record.Enter(name, epoch, Access::kLoad); !refused.ok())
      return refused;
    return record.state;
  }
  absl::Status Save(const Name& name, uint64_t epoch, std::string state) {
    absl::Status status = internal::CheckStateSize(name, state);
    std::lock_guard lock(mutex_);
    internal::StateRecord& record = records_[name];
    if (status.ok()) status = record.Enter(name, epoch, Access::kSave);
    if (status.ok()) record.state = std::move(state);
    return status;
  }

  std::mutex mutex_;
  std::map<Name, internal::StateRecord> records_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace

std::shared_ptr<StateStore> MakeMemoryStateStore() { return std::make_shared<MemoryStateStore>(); }

}  // namespace grid
