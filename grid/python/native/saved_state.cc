#include "grid/python/native/port.h"

#include <string>

#include "grid/python/native/saved_state.h"

namespace grid::python {
namespace {

using StateHandle = std::shared_ptr<SavedState>;

std::shared_ptr<StateStore> StoreOf(const StateHandle& state) {
  std::shared_ptr<StateStore> store = state->store.lock();
  if (store == nullptr)
    Check(absl::FailedPreconditionError("the actor's node has no store: pass the option state"));
  return store;
}

// Replies with None if nothing is saved.
void LoadState(ReplyTo reply, const StateHandle& state) {
  StoreOf(state)->Load(state->name, state->epoch, [reply, state](const StateStore::Loaded& loaded) {
    state->fence = FenceOf(loaded.status()).value_or(0);
    loaded.ok() && loaded->has_value() ? reply(Buffer::CopyOf(**loaded)) : reply(loaded.status());
  });
}

void SaveState(ReplyTo reply, const StateHandle& state, const Borrowed& value) {
  StoreOf(state)->Save(state->name, state->epoch, std::string(AsText(value.view())),
                       std::move(reply));
}

void EraseState(ReplyTo reply, const StateHandle& state) {
  StoreOf(state)->Erase(state->name, state->epoch, std::move(reply));
}

[[maybe_unused]] const bool kStateExports[] = {
    Export<LoadState>("load_state", "reply", "state"),
    Export<SaveState>("save_state", "reply", "state", "value"),
    Export<EraseState>("erase_state", "reply", "state")};

}  // namespace
}  // namespace grid::python
