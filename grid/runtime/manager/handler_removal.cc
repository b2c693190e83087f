#include "grid/runtime/manager/handler_removal.h"

#include <utility>

#include "absl/container/flat_hash_set.h"
#include "grid/runtime/link/link.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/scheduler/dispatcher.h"
#include "handlers/internal/user_code.h"

namespace grid::internal {
namespace {

// Runs `visit` on each loop from `index` on, and then `done`. A stop waits for both. If the manager
// does not run, there are no links, and only `done` is called.
void VisitLoops(const std::shared_ptr<ManagerCore>& core, absl::AnyInvocable<void(IoLoop&)> visit,
                absl::AnyInvocable<void()> done, size_t index = 0) {
  const Activity running = core->activity();
  if (running == nullptr || index == core->context().loops->size()) return done();
  IoLoop& loop = core->context().loops->at(index);
  loop.Post([core, running, &loop, visit = std::move(visit), done = std::move(done)]() mutable {
    visit(loop);
    VisitLoops(core, std::move(visit), std::move(done), loop.index() + 1);
  });
}

void EraseHandler(const std::shared_ptr<ManagerCore>& core, const HandlerEntry& entry,
                  absl::AnyInvocable<void()> removed) {
  ManagerContext& context = core->context();
  const auto forget = [&context, &entry](IoLoop& loop) {
    loop.lock().Hold();
    if (!context.dispatchers.empty()) context.dispatchers[loop.index()]->Forget(entry);
    if (context.calls != nullptr) context.calls->Retire(entry, *loop.calls());
    for (const std::shared_ptr<Link>& link : context.links.All()) {
      if (&link->loop() == &loop) link->session().Forget(entry);
    }
  };
  VisitLoops(core, forget, [&context, &entry, removed = std::move(removed)]() mutable {
    context.workers->Forget(entry);
    context.handlers.Erase(entry);
    if (removed != nullptr) RunCallback(nullptr, removed);
  });
}

// A link has to search all its calls, so one search serves all handlers that were removed meanwhile.
void NotifyCallsOfUnlinked(const std::shared_ptr<ManagerCore>& core) {
  ManagerContext& context = core->context();
  auto notify = [&context, uses = context.TakeUnlinked()](IoLoop& loop) {
    absl::flat_hash_set<const HandlerEntry*> removed;
    for (const HandlerTable::Shared& use : uses) removed.insert(use.get());
    for (const std::shared_ptr<Link>& link : context.links.All()) {
      if (&link->loop() == &loop)
        link->OnHandlersRemoved([&](const HandlerEntry* entry) { return removed.contains(entry); });
    }
  };
  VisitLoops(core, std::move(notify), [] {});
}

}  // namespace

absl::Status RemoveHandler(std::shared_ptr<ManagerCore> core, HandlerId handler,
                           std::string_view subroute, absl::AnyInvocable<void()> removed) {
  if (core->Inherited()) return InheritedError();
  ManagerContext& context = core->context();
  absl::StatusOr<HandlerTable::Shared> use = context.handlers.Unlink(
      handler.value(), subroute,
      [core, removed = std::move(removed)](const HandlerEntry& entry) mutable {
        EraseHandler(core, entry, std::move(removed));
      });
  if (!use.ok()) return use.status();
  if (!context.AddUnlinked(*std::move(use))) return absl::OkStatus();
  if (const Activity running = core->activity()) {
    context.loops->at(0).Post([core, running] { NotifyCallsOfUnlinked(core); });
  } else {
    NotifyCallsOfUnlinked(core);
  }
  return absl::OkStatus();
}

}  // namespace grid::internal
