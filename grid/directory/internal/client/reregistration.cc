#include "grid/directory/internal/client/reregistration.h"

#include <utility>

#include "grid/directory/internal/client/directory_core.h"
#include "grid/directory/internal/client/held_registration.h"

namespace grid::internal {
namespace {

constexpr size_t kBatchesInFlight = 4;
// A batch ends with the registration that reaches this size.
constexpr size_t kBatchBytes = 32 << 10;

}  // namespace

size_t BatchedSize(const Name& name, const Attributes& attributes) {
  size_t size = name.text().size();
  for (const auto& [key, value] : attributes) size += key.size() + value.size();
  return size;
}

bool IsBatchFull(size_t count, size_t bytes) {
  return count >= kClaimsPerBatch || bytes >= kBatchBytes;
}

void Reregistration::Start(Holds holds) {
  waiting_ = std::move(holds);
  Send();
}

void Reregistration::Send() {
  while (in_flight_ < kBatchesInFlight && !waiting_.empty()) {
    Holds batch;
    std::vector<RegisterCall> calls;
    size_t bytes = 0;
    for (; !waiting_.empty() && !IsBatchFull(calls.size(), bytes); waiting_.pop_front()) {
      std::optional<RegisterCall> call = waiting_.front()->BeginClaim();
      if (!call.has_value()) continue;
      bytes += BatchedSize(call->name, call->attributes);
      calls.push_back(*std::move(call));
      batch.push_back(std::move(waiting_.front()));
    }
    if (calls.empty()) return;
    ++in_flight_;
    // The registrations keep the core alive, and with it this object.
    core_.backend().Reregister(std::move(calls), core_.options().attempt,
                               [this, batch = std::move(batch)](
                                   const absl::StatusOr<std::vector<absl::Status>>& statuses) {
                                 OnBatch(batch, statuses);
                               });
  }
}

void Reregistration::OnBatch(const Holds& batch,
                             const absl::StatusOr<std::vector<absl::Status>>& statuses) {
  --in_flight_;
  for (size_t i = 0; i < batch.size(); ++i) {
    const absl::Status& status = statuses.ok() ? statuses->at(i) : statuses.status();
    if (MayPass(status)) waiting_.clear();
    batch[i]->EndClaim(status);
  }
  Send();
  core_.OnClaimed();
}

}  // namespace grid::internal
