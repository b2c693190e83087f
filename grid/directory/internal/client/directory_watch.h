// DirectoryWatch: one watch of ours; the implementation of the user's Watcher. It has a
// subscription at the backend, which is begun again when it ends, and the view that this fills.
//
// Belongs to the directory's thread, as EventWatch says.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_CLIENT_DIRECTORY_WATCH_H_
#define GRID_GRID_DIRECTORY_INTERNAL_CLIENT_DIRECTORY_WATCH_H_

#include <memory>
#include <optional>

#include "grid/base/creation_order.h"
#include "grid/directory/internal/client/directory_core.h"
#include "grid/directory/internal/event_watch.h"
#include "grid/directory/watch_view.h"

namespace grid::internal {

class DirectoryWatch final : public CreationNumber,
                             public EventWatch<WatchEvent>,
                             public SubscriptionSink {
 public:
  DirectoryWatch(std::shared_ptr<DirectoryCore> core, Selector selector, WatchUse use,
                 Directory::NeededDespite needed);

  void Start();
  // Ends the pause of an interrupted watch early: the directory can be reached again.
  void Wake();
  // Whether it has an incomplete list. It must then subscribe again once the directory is complete.
  bool awaits_completion() const { return !ended() && !interrupted_ && !view_.complete(); }
  void Subscribe();
  const WatchView& view() const { return view_; }

  void OnAll(std::vector<Entry> entries) override;
  void OnIncomplete(std::vector<Entry> entries) override;
  void OnPut(Entry entry) override;
  void OnRemove(const Name& name, uint64_t epoch) override;
  void OnEnd(absl::Status why) override;
  void OnMark(absl::AnyInvocable<void()> applied) override;
  WatchUse use() const override { return use_; }

 private:
  std::optional<WatchEvent> Take() override;
  void OnEnded() override;
  void Reset(std::vector<Entry> entries, bool complete);
  void SetInterrupted(bool interrupted);

  const std::shared_ptr<DirectoryCore> core_;
  const WatchUse use_;
  const Directory::NeededDespite needed_;  // may be null
  WatchView view_;
  bool interrupted_ = false, warned_ = false;
  absl::AnyInvocable<void()> applied_;  // of the last mark; null once it was called
  // From Start to the end.
  std::optional<RetryTimer> retry_;
  std::unique_ptr<Subscription> subscription_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_CLIENT_DIRECTORY_WATCH_H_
