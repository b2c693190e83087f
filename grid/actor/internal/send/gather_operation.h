// GatherOperation: one message to several targets, and their results as they come.
//
// Targets are grouped by member: each group is one message, and at most max_fan_out of them are
// in flight at a time. Retries go the same way, those of one group together.
//
//   queue_ --(fan-out)--> DeliverMany --> result
//     ^                        |
//     +--- the Outbox: a pause or a lookup
//
// Any thread. The reader of the results holds it, too.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_GATHER_OPERATION_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_GATHER_OPERATION_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "grid/actor/internal/send/message_operation.h"
#include "grid/base/light_mutex.h"

namespace grid::internal {

class GatherOperation final : public MessageOperation {
 public:
  // `all` gets all results together. Without it they are read by Next.
  GatherOperation(std::shared_ptr<RecipientsCore> core, EncodedMessage&& message,
                  ResultsCompletion all = {})
      : MessageOperation(std::move(core), std::move(message), /*one=*/false),
        all_(std::move(all)) {}

  bool End(absl::Status why) override;

  // One call at a time.
  void Next(NextCompletion completion);
  // For a caller that does not read the results any more: cancels the rest.
  void Drop();

 private:
  // One message: the member, and the number of the call. Where the callee remembers calls by name,
  // targets that share a name go in different messages, as different calls.
  using Group = std::pair<std::string, uint64_t>;
  struct Slot {
    CandidatePtr candidate;
    uint64_t call = 0;
    std::shared_ptr<size_t> open = {};  // outcomes that are left of the message under way
    std::vector<CandidatePtr> tried = {};
    Attempts attempts = {};
    absl::Status gone = {};  // not OK: its result, unless a lookup finds a successor
    bool over = false;
    bool failed = false;  // see ClaimFailure
  };
  struct Retry {
    std::vector<size_t> slots = {};
    Outbox::Ticket ticket = {};
  };
  using RetryKey = std::pair<Group, NextStep::Kind>;

  void Begin() override;
  void WaitForList();
  void OnListed(const absl::Status& listed);
  void Fail(const absl::Status& why) override { Finish(why, /*show_open=*/false); }
  void OnOutcome(size_t slot, LetterOutcome&& outcome) override;
  bool ClaimFailure(size_t slot) override;

  void Enqueue(const std::vector<size_t>& slots) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Pump();
  void Schedule(size_t slot, NextStep step) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void TryAgain(const RetryKey& key, const absl::Status& due);
  // The target of the slot's next attempt; null: its target is not there any more, and no other one
  // may be asked instead.
  CandidatePtr NextTarget(Slot& slot) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void AddResult(size_t slot, absl::StatusOr<Buffer> answer) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool Enough() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Finishes, or goes on with what is left.
  void GoOn();
  // `show_open`: slots without a result get `status` as theirs. Otherwise there are enough results
  // without them. False: it had finished before.
  bool Finish(absl::Status status, bool show_open);
  // Passes on the results that are waited for.
  void Tell();
  void CancelNext(uint64_t number);

  LightMutex mutex_;  // taken before that of the Outbox
  bool over_ ABSL_GUARDED_BY(mutex_) = false;
  uint32_t budgeted_attempt_ ABSL_GUARDED_BY(mutex_) = 0;  // see FailedAttempt
  Outbox::Ticket listing_ ABSL_GUARDED_BY(mutex_);         // null: it has not waited for the list
  std::vector<Slot> slots_ ABSL_GUARDED_BY(mutex_);
  std::set<std::pair<Name, uint64_t>> known_ ABSL_GUARDED_BY(mutex_);  // all that were in slots_
  std::deque<std::pair<Group, std::vector<size_t>>> queue_ ABSL_GUARDED_BY(mutex_);
  std::map<RetryKey, Retry> retries_ ABSL_GUARDED_BY(mutex_);
  size_t messages_ ABSL_GUARDED_BY(mutex_) = 0;  // under way
  bool checked_missing_ = false;  // only OnListed uses it, and never on two threads at once
  bool pumping_ ABSL_GUARDED_BY(mutex_) = false;
  size_t open_ ABSL_GUARDED_BY(mutex_) = 0;  // slots that are not over
  size_t succeeded_ ABSL_GUARDED_BY(mutex_) = 0;

  absl::Status status_ ABSL_GUARDED_BY(mutex_);
  size_t cancelled_ ABSL_GUARDED_BY(mutex_) = 0;
  std::vector<Name> missing_ ABSL_GUARDED_BY(mutex_);
  std::deque<RawResult> results_ ABSL_GUARDED_BY(mutex_);  // not read yet
  NextCompletion next_ ABSL_GUARDED_BY(mutex_);
  uint64_t next_number_ ABSL_GUARDED_BY(mutex_) = 0;
  ResultsCompletion all_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_GATHER_OPERATION_H_
