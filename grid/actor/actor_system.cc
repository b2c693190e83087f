#include "grid/actor/actor_system.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/rejections.h"
#include "grid/actor/internal/system/system_core.h"

namespace grid {

absl::StatusOr<std::unique_ptr<ActorSystem>> internal::SystemCore::MakeSystem(
    Manager& manager, Directory& directory, ActorSystemOptions options) {
  if (options.threads < -1 || options.threads > 1024) {
    return absl::InvalidArgumentError(
        absl::StrCat("NodeOptions::actor_threads must be -1 to 1024, not ", options.threads));
  }
  if (options.drain < std::chrono::milliseconds(0) || options.drain > std::chrono::hours(24)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "NodeOptions::drain_timeout must be 0 to a day, not ", options.drain.count(), " ms"));
  }
  if (options.clock == nullptr) options.clock = RealClock();
  options.log = internal::GuardedLog(options.log);
  std::unique_ptr<ActorSystem> system(new ActorSystem(nullptr));
  system->core_ =
      std::make_shared<internal::SystemCore>(manager, directory, std::move(options), system.get());
  if (absl::Status status = system->core_->Serve(manager); !status.ok()) return status;
  return system;
}

ActorSystem::~ActorSystem() {
  core_->Close();
  core_->entry_gate().Close();
}
void ActorSystem::Kill() { core_->Close(); }

const std::string& ActorSystem::self() const { return core_->self(); }

Recipients ActorSystem::To(Selector selector, Routing routing, CallPolicy policy,
                           std::optional<Name> from) const {
  return Recipients(internal::RecipientsCore::Make(core_->context(), std::move(selector),
                                                   std::move(routing), policy, std::move(from)));
}

Recipients ActorSystem::To(std::string_view name, CallPolicy policy) const {
  return Recipients(internal::RecipientsCore::Make(core_->context(), name, policy, std::nullopt));
}

Publisher ActorSystem::Topic(std::string_view path) const {
  return core_->publishers().Of(
      path, [this](Path parsed) { return To(Selector::Under(std::move(parsed)), Routing::All()); });
}

std::vector<Entry> ActorSystem::Residents() const { return core_->List(); }
size_t ActorSystem::MarkDraining() { return core_->MarkAllDraining(); }
ActorStats ActorSystem::Stats() const { return core_->Stats(); }

void ActorSystem::BeginStart(const std::shared_ptr<internal::SystemCore>& core, const Name& name,
                             ActorFactory factory, const ActorOptions& options,
                             Completion<absl::StatusOr<ActorHandle>> completion) {
  const internal::CallGate::Pass pass(core->entry_gate());
  if (!pass) return completion.Post(internal::SystemStoppedError());
  core->Start(name, std::move(factory), options, std::move(completion));
}

void ActorSystem::BeginOpen(const std::shared_ptr<internal::SystemCore>& core, const Name& name,
                            const ActorOptions& options,
                            Completion<absl::StatusOr<Mailbox>> completion) {
  const internal::CallGate::Pass pass(core->entry_gate());
  if (!pass) return completion.Post(internal::SystemStoppedError());
  core->OpenMailbox(name, options, std::move(completion));
}

void ActorSystem::BeginStop(const std::shared_ptr<internal::SystemCore>& core,
                            Completion<absl::Status> completion) {
  const internal::CallGate::Pass pass(core->entry_gate());
  if (!pass) return completion.Post(internal::SystemStoppedError());
  core->Stop(std::move(completion));
}

}  // namespace grid
