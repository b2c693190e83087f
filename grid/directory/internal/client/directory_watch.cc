#include "grid/directory/internal/client/directory_watch.h"

#include <utility>

#include "absl/strings/str_cat.h"

namespace grid::internal {

DirectoryWatch::DirectoryWatch(std::shared_ptr<DirectoryCore> core, Selector selector)
    : EventWatch(core->io(), core->gate()),
      core_(std::move(core)),
      view_(std::move(selector), core_->options().limits.max_watch_events) {}

void DirectoryWatch::Start() {
  retry_.emplace(core_->io(), *core_->options().clock, core_->options().back_off, core_->random(),
                 [this] { Subscribe(); });
  Subscribe();
}

void DirectoryWatch::Subscribe() {
  subscription_ = core_->backend().Subscribe(view_.selector(), *this);
}

std::optional<WatchEvent> DirectoryWatch::Take() {
  if (!view_.ready()) return std::nullopt;
  return view_.Take();
}

void DirectoryWatch::OnEnded() {
  retry_.reset();
  subscription_.reset();
  SetInterrupted(false);
  core_->Forget(this);
}

void DirectoryWatch::OnAll(std::vector<Entry> entries) {
  retry_->Succeeded();
  SetInterrupted(false);
  if (view_.filled()) ++core_->stats()[&DirectoryStats::resubscribed];
  for (const Entry& entry : entries) core_->SawEpoch(entry.epoch);
  view_.Reset(std::move(entries));
  Deliver();
}

void DirectoryWatch::OnPut(Entry entry) {
  core_->SawEpoch(entry.epoch);
  view_.Put(entry);
  Deliver();
}

void DirectoryWatch::OnRemove(const Name& name, uint64_t epoch) {
  view_.Remove(name, epoch);
  Deliver();
}

void DirectoryWatch::OnEnd(absl::Status why) {
  subscription_.reset();
  if (!why.ok() && !MayPass(why)) return End(std::move(why));
  core_->Log(LogLevel::kDebug, absl::StrCat("restarting the watch of ", view_.selector().ToString(),
                                            ": ", why.message()));
  SetInterrupted(true);
  retry_->SetAfterFailure();
}

void DirectoryWatch::SetInterrupted(bool interrupted) {
  if (std::exchange(interrupted_, interrupted) == interrupted) return;
  const auto count = core_->stats()[&DirectoryStats::watches_interrupted];
  interrupted ? ++count : --count;
}

}  // namespace grid::internal
