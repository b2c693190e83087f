#include "grid/actor/actor_handle.h"

#include "grid/actor/internal/host/resident.h"

namespace grid {

Target ActorHandle::target() const { return resident_->target(); }
LeaseToken ActorHandle::lease() const { return resident_->lease(); }
bool ActorHandle::running() const { return !resident_->over(); }

void ActorHandle::StartWait(const std::shared_ptr<internal::Resident>& resident,
                            std::optional<StopMode> stop, Completion<absl::Status> completion) {
  // The completion may destroy the handle on another thread before this call returns.
  const std::shared_ptr<internal::Resident> held = resident->shared_from_this();
  const internal::CallGate::Pass pass(held->gate());
  if (!pass) return held->StartWait(std::move(completion));
  if (const auto box = held->box()) box->MarkStopAwaited();
  held->StartWait(std::move(completion));
  if (stop.has_value()) held->Stop(*stop);
}

void ActorHandle::StartUpdate(const std::shared_ptr<internal::Resident>& resident,
                              Attributes attributes, std::chrono::milliseconds timeout,
                              Completion<absl::Status> completion) {
  resident->shared_from_this()->StartUpdate(std::move(attributes), timeout, std::move(completion));
}

}  // namespace grid
