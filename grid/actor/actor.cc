#include "grid/actor/actor.h"

namespace grid {

asio::awaitable<absl::Status> Actor::OnStart(ActorContext& context) {
  // Spare most starts a coroutine. An override that awaits this function calls it later, and needs one.
  if (context.launching_) return {};
  return []() -> asio::awaitable<absl::Status> { co_return absl::OkStatus(); }();
}
void Actor::OnStop(const absl::Status&) {}
void Actor::OnMailboxEnd(const absl::Status&) {}

const Actor::Behaviour* Actor::Find(std::string_view type) const {
  if (last_found_ != nullptr && last_found_->first == type) return last_found_->second.get();
  const auto found = behaviours_.find(absl::string_view(type.data(), type.size()));
  if (found == behaviours_.end()) return other_.get();
  last_found_ = &*found;
  return found->second.get();
}

void Actor::Set(std::string_view type, Behaviour behaviour) {
  last_found_ = nullptr;
  Replace(behaviours_[std::string(type)], std::move(behaviour));
}

void Actor::Replace(std::unique_ptr<Behaviour>& slot, Behaviour behaviour) {
  if (slot != nullptr) replaced_.push_front(std::move(slot));
  slot = std::make_unique<Behaviour>(std::move(behaviour));
}

}  // namespace grid
