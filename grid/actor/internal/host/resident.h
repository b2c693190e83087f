// Resident: one target of this process, an actor or a mailbox: its registration, its box, and the
// calls that wait for its end.
//
//   running --> ending (its box has ended; the name is being given back) --> over
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_RESIDENT_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_RESIDENT_H_

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/actor/actor_options.h"
#include "grid/actor/internal/host/resident_box.h"
#include "grid/actor/target.h"
#include "grid/directory/directory.h"
#include "grid/directory/internal/name_holder.h"
#include "grid/loop/waiting_list.h"
#include "handlers/completion.h"

namespace grid::internal {

// What the directory has of a resident: `attributes`, and kTrustedCallers by this list only.
Attributes WithTrustedCallers(Attributes attributes,
                              const std::vector<std::string>& trusted_callers);

// Sets kUnsubscribed before the release, because a quiet publisher can't ask this member once that has
// gone too. Without `release`, the registration is dropped, which releases it too.
void MarkAndRelease(Registration registration, bool unsubscribed,
                    std::function<void(Registration&)> release = nullptr);

class Resident final : public std::enable_shared_from_this<Resident> {
 public:
  // Completions without an executor of their own run on `io`. `trusted_callers` stay the same.
  Resident(std::shared_ptr<ActorRuntime> runtime, Registration registration,
           std::vector<std::string> trusted_callers);

  // As registered. A shared holder that was registered again after a lost lease is another target.
  Target target() const;
  Entry entry() const;
  LeaseToken lease() const;
  const std::vector<std::string>& trusted_callers() const { return trusted_callers_; }
  // The running actor or mailbox; null before SetBox, and once it has ended.
  std::shared_ptr<ResidentBox> box() const;
  CallGate& gate() const { return runtime_->gate; }
  bool over() const { return over_.load(); }

  // Must be called once. Stops the box at once, if Stop was called before.
  void SetBox(std::shared_ptr<ResidentBox> box);
  void Stop(StopMode mode);
  void Retire();  // see ResidentBox
  bool stopping() const;
  // Whether the caller is inside a function of the actor's.
  bool RunsHere() const;
  // kFailedPrecondition for a coroutine of the actor itself, as the end waits for it.
  void StartWait(Completion<absl::Status> completion);
  void StartUpdate(Attributes attributes, std::chrono::milliseconds timeout,
                   Completion<absl::Status> completion);
  // Completes once the publishers of other nodes know of this subscription, perhaps inside this call.
  // See ConfirmationQueue for the credit.
  void AwaitPublishers(bool spends_credit, Completion<absl::Status> completion);
  // Marks the registration kDraining, so that resolvers skip it, and with the attribute `reason` unless
  // that is null. `done` is called when the directory has responded.
  void MarkDraining(
      const char* reason = nullptr, std::function<void()> done = [] {});
  // Keeps what registers a shared name again, until the resident ends. Null afterwards.
  void SetHolder(std::shared_ptr<NameHolder> holder);
  std::shared_ptr<NameHolder> holder() const;
  // Replaces a lost registration. False: the resident is ending, and `registration` is given back.
  bool Replace(Registration& registration);
  // Before End, which then leaves the release of the name to the caller.
  Registration TakeRegistration();
  // The box has ended: gives the name back, calls `done`, then completes the calls that wait.
  void End(const absl::Status& why, std::function<void()> done);

 private:
  // Notes that the resident is to stop, and returns its box.
  std::shared_ptr<ResidentBox> AskToStop(StopMode mode);
  // Never inside this call.
  void Refuse(Completion<absl::Status> completion, absl::Status why);

  const std::shared_ptr<ActorRuntime> runtime_;
  const std::vector<std::string> trusted_callers_;
  std::atomic<bool> over_{false};
  mutable std::mutex mutex_;
  Entry entry_ ABSL_GUARDED_BY(mutex_);
  LeaseToken lease_ ABSL_GUARDED_BY(mutex_);
  Registration registration_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<ResidentBox> box_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<NameHolder> holder_ ABSL_GUARDED_BY(mutex_);
  std::optional<StopMode> asked_ ABSL_GUARDED_BY(mutex_);
  std::optional<absl::Status> why_ ABSL_GUARDED_BY(mutex_);
  const std::shared_ptr<WaitingList> waiting_;  // the calls that wait for its end
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_RESIDENT_H_
