// MailboxEnd: the implementation of Mailbox: its letters, and the Receive that waits for one.
//
// Any thread. Completions run on their associated executor, otherwise on the system's threads.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_MAILBOX_END_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_MAILBOX_END_H_

#include <boost/asio/cancellation_type.hpp>
#include <cstdint>
#include <memory>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/actor_options.h"
#include "grid/actor/internal/host/resident_box.h"
#include "handlers/completion.h"

namespace grid::internal {

class MailboxEnd final : public ResidentBox {
 public:
  // `options` were checked. `holding`: the lease is checked only if this is exclusive.
  MailboxEnd(std::shared_ptr<ActorRuntime> runtime, Name name, const MailboxOptions& options,
             Holding holding, uint64_t epoch, LeaseToken lease);

  // As Mailbox::Receive.
  void StartReceive(Completion<absl::StatusOr<Letter>> completion);
  // Whether a Receive waits for a letter.
  bool receiving();
  bool IsBusyWith(TimePoint arrived) override;
  // Calls `callback` whenever a Receive begins to wait, on its thread. Set before the first one.
  void OnWaiting(absl::AnyInvocable<void()> callback) { on_waiting_ = std::move(callback); }

  // Closes the mailbox at once, whatever the mode; its letters are answered "closed, not executed".
  // From now on Receive fails with `why`, or with kCancelled if that is OK.
  bool StopBecause(StopMode mode, const absl::Status& why) override;

 private:
  using Receiver = Completion<absl::StatusOr<Letter>>;

  void Wake() override { Serve(); }
  // Gives the oldest letter to the Receive that waits. True: there is none, and it waits on.
  bool Serve();
  void Observe(Letter& letter) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Finish(Receiver receiver, absl::StatusOr<Letter> result);
  void CancelReceive(uint64_t receive, asio::cancellation_type type);

  absl::AnyInvocable<void()> on_waiting_;
  Receiver receiver_ ABSL_GUARDED_BY(mutex_);
  // When the last letter was taken, and when it had arrived.
  TimePoint taken_at_ ABSL_GUARDED_BY(mutex_), taken_through_ ABSL_GUARDED_BY(mutex_);
  uint64_t receives_ ABSL_GUARDED_BY(mutex_) = 0;  // the last one's number
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_MAILBOX_END_H_
