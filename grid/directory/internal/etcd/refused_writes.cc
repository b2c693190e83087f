#include "grid/directory/internal/etcd/refused_writes.h"

#include <utility>

namespace grid::internal {

RefusedWrites& RefusedWrites::OfProcess() {
  static auto* const writes = new RefusedWrites();
  return *writes;
}

void RefusedWrites::Note(uint64_t etcd, Write write) {
  const std::lock_guard lock(mutex_);
  const auto found = writes_.find(etcd);
  if (!write.result.ok()) {
    // One denied key must not hide that etcd refuses all keys.
    const bool hides = found != writes_.end() && absl::IsPermissionDenied(write.result) &&
                       !absl::IsPermissionDenied(found->second.result);
    if (!hides) writes_.insert_or_assign(etcd, std::move(write));
    return;
  }
  if (found == writes_.end()) return;
  if (!absl::IsPermissionDenied(found->second.result) || found->second.key == write.key)
    writes_.erase(found);
}

void RefusedWrites::ForgetWriter(const void* writer) {
  const std::lock_guard lock(mutex_);
  std::erase_if(writes_, [writer](const auto& entry) { return entry.second.writer == writer; });
}

void RefusedWrites::Retry(TimePoint now) const {
  const std::lock_guard lock(mutex_);  // also keeps the writers from being destroyed
  for (const auto& [etcd, write] : writes_) {
    if (write.until > now && write.retry != nullptr) write.retry();
  }
}

std::optional<RefusedWrites::Write> RefusedWrites::Find(uint64_t etcd, TimePoint now) const {
  const std::lock_guard lock(mutex_);
  const auto found = writes_.find(etcd);
  if (found == writes_.end() || found->second.until <= now) return std::nullopt;
  return found->second;
}

absl::Status RefusedWrites::Error(TimePoint now) const {
  const std::lock_guard lock(mutex_);
  for (const auto& [etcd, write] : writes_) {
    if (write.until > now) return write.result;
  }
  return absl::OkStatus();
}

}  // namespace grid::internal
