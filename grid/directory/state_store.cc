#include "grid/directory/state_store.h"

#include <map>
#include <mutex>

#include "absl/base/thread_annotations.h"
#include "absl/strings/cord.h"
#include "absl/strings/numbers.h"
#include "grid/directory/internal/state_record.h"

namespace grid {
namespace {

// Payloads that begin with "grid/" also arrive from an isolated actor.
constexpr char kFenceUrl[] = "grid/state/fence";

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

void StateStore::StartErase(Name name, uint64_t, Completion<absl::Status> completion) {
  completion.Post(
      absl::UnimplementedError(name.text() + ": this StateStore does not implement StartErase"));
}

absl::Status WithFence(absl::Status status, uint64_t epoch) {
  status.SetPayload(kFenceUrl, absl::Cord(std::to_string(epoch)));
  return status;
}

std::optional<uint64_t> FenceOf(const absl::Status& status) {
  const auto text = status.GetPayload(kFenceUrl);
  uint64_t epoch = 0;
  if (!text.has_value() || !absl::SimpleAtoi(std::string(*text), &epoch)) return std::nullopt;
  return epoch;
}

std::shared_ptr<StateStore> MakeMemoryStateStore() { return std::make_shared<MemoryStateStore>(); }

}  // namespace grid
