// RetryLoop: one operation of a DirectoryCore, attempted until it succeeds, is refused for good, or
// its deadline has passed.
//
// Belongs to the directory's thread. The core keeps it until it is over.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_CLIENT_RETRY_LOOP_H_
#define GRID_GRID_DIRECTORY_INTERNAL_CLIENT_RETRY_LOOP_H_

#include <memory>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/base/creation_order.h"
#include "grid/loop/retries.h"

namespace grid::internal {

class DirectoryCore;

// True if a retry may help: the directory was not reached, or did not know our session.
bool MayPass(const absl::Status& status);

class RetryLoop final : public CreationNumber, public std::enable_shared_from_this<RetryLoop> {
 public:
  using Done = absl::AnyInvocable<void(absl::Status)>;
  // One attempt, to be over after `limit`; may call `done` at once.
  using Attempt = absl::AnyInvocable<void(Duration limit, Done done)>;

  // No deadline: TimePoint::max(). `finished` is called once, with the status of the last attempt,
  // or with kDeadlineExceeded, which names that.
  RetryLoop(std::shared_ptr<DirectoryCore> core, TimePoint deadline, Attempt attempt,
            Done finished);

  void Run();
  // Marks one of many operations that fail for the same reasons, so that only a few of them poll.
  void SharePolling() { shares_polling_ = true; }
  // Ends a pause early: the reason for the last failure may be gone.
  void Wake();
  // The same in a later event, if it has left the polling to other operations. False if it has not.
  bool EndSleep();
  // Gives up: calls `finished` with `why` before it returns, unless the loop is over. The result of
  // a pending attempt is ignored.
  void End(absl::Status why);

 private:
  void OnAttempted(absl::Status status);
  void OnTimer();

  const std::shared_ptr<DirectoryCore> core_;
  const TimePoint deadline_;
  Attempt attempt_;
  Done finished_;  // null once called
  RetryTimer timer_;
  bool shares_polling_ = false;
  bool pausing_ = false;
  bool sleeping_ = false;  // it pauses until a poller has ended
  absl::Status last_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_CLIENT_RETRY_LOOP_H_
