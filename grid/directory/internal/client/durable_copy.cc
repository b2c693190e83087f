#include "grid/directory/internal/client/durable_copy.h"

#include <utility>

#include "grid/directory/internal/client/directory_core.h"
#include "grid/directory/internal/client/directory_watch.h"
#include "grid/directory/internal/client/reregistration.h"

namespace grid::internal {

void DurableCopy::OnGranted(const LeaseGrant& grant) {
  if (sending_) return;
  if (!grant.wants_copy_above.has_value()) {
    settled_table_ = grant.table;
    unsent_ = std::vector<Entry>();
    return SetKept(grant.standby || core_.backend().copy_role() == CopyRole::kVoter);
  }
  if (std::exchange(asking_table_, grant.table) != grant.table)
    unsent_ = EntriesAbove(*grant.wants_copy_above);
  Send();
}

void DurableCopy::SetKept(bool kept) {
  std::shared_ptr<DirectoryWatch> watch = watch_.lock();
  if (kept == (watch != nullptr)) return;
  if (!kept) return watch->End(absl::CancelledError("this member keeps no copy any more"));
  watch_ = watch = std::make_shared<DirectoryWatch>(
      core_.shared_from_this(), Selector::Under(Path::Root()).Where(kDurable, "true").WithAway(),
      WatchUse::kCopy, nullptr);
  core_.backend().OnCopy(std::shared_ptr<const WatchView>(watch, &watch->view()));
  core_.StartWatch(watch);
}

std::vector<Entry> DurableCopy::EntriesAbove(uint64_t epoch) const {
  const std::shared_ptr<DirectoryWatch> watch = watch_.lock();
  if (watch == nullptr) return {};
  std::vector<Entry> entries = watch->view().Entries();
  // Keep every away entry, because a live name becomes one under its old epoch.
  std::erase_if(entries,
                [epoch](const Entry& entry) { return entry.epoch <= epoch && !entry.away(); });
  return entries;
}

void DurableCopy::Send() {
  if (unsent_.empty()) {
    settled_table_ = asking_table_;
    return core_.OnCopySent();
  }
  std::vector<Entry> batch;
  for (size_t bytes = 0; batch.size() < unsent_.size() && !IsBatchFull(batch.size(), bytes);) {
    batch.push_back(unsent_.rbegin()[std::ssize(batch)]);
    bytes += BatchedSize(batch.back().name, batch.back().attributes);
  }
  sending_ = true;
  const size_t left = unsent_.size() - batch.size();
  core_.backend().SendCopy(
      std::move(batch), core_.options().attempt,
      [this, left, core = core_.shared_from_this()](const absl::Status& status) {
        sending_ = false;
        // Leave the retry to the next grant, because that may be another table's.
        if (MayPass(status) || core->stopped()) return;
        unsent_.erase(unsent_.begin() + static_cast<ptrdiff_t>(left), unsent_.end());
        Send();
      });
}

}  // namespace grid::internal
