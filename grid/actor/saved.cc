#include "grid/actor/saved.h"

#include <mutex>
#include <stdexcept>

#include "absl/container/flat_hash_set.h"

namespace grid::internal {
namespace {

// The actors that have a Saved. Its store plays no part, because two objects may stand for one folder.
struct SavedStates {
  static SavedStates& Get() {
    static auto& states = *new SavedStates;
    return states;
  }

  std::mutex mutex;
  absl::flat_hash_set<const ActorContext*> claimed;
};

}  // namespace

asio::awaitable<StateStore::Loaded> SavedBytes::Load(ActorContext& context) {
  if (store_ == nullptr) co_return absl::InvalidArgumentError("the store of a Saved is null");
  Release();
  {
    SavedStates& states = SavedStates::Get();
    const std::lock_guard lock(states.mutex);
    if (states.claimed.insert(&context).second) actor_ = &context;
  }
  if (actor_ == nullptr) {
    co_return absl::FailedPreconditionError(
        "this actor has another Saved, and each would overwrite the other: save "
        "one struct with both values");
  }
  holder_.emplace(context.name(), context.epoch());
  co_return co_await store_->Load(context.name(), context.epoch());
}

asio::awaitable<absl::Status> SavedBytes::Store(std::optional<std::string> state) {
  const auto& [name, epoch] = holder_.value();
  if (!state.has_value()) co_return co_await store_->Erase(name, epoch);
  co_return co_await store_->Save(name, epoch, *std::move(state));
}

void SavedBytes::ThrowNotLoaded() {
  throw std::logic_error("the state is not loaded: call Saved::Load in OnStart");
}

void SavedBytes::Release() {
  if (actor_ == nullptr) return;
  SavedStates& states = SavedStates::Get();
  const std::lock_guard lock(states.mutex);
  states.claimed.erase(std::exchange(actor_, nullptr));
}

}  // namespace grid::internal
