// GatherOperation: one message to several targets, and their results as they come.
//
// Targets are grouped by member: each group is one message, and at most max_fan_out of them are
// under way at a time. Retries go the same way after their pause, those of one group together.
//
//   queue_ --(fan-out)--> DeliverMany --> result
//     ^                        |
//     +--- pause, or asked the directory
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
    RetryState attempts = {};
    bool over = false;
  };
  struct Pausing {
    std::vector<size_t> slots = {};
    Alarms::Id alarm = {};
  };

  void Proceed() override;
  void Fail(const absl::Status& why) override { Finish(why, /*show_open=*/false); }
  void OnOutcome(size_t slot, LetterOutcome&& outcome) override;

  void Enqueue(const std::vector<size_t>& slots) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Pump();
  void Pause(size_t slot, std::chrono::milliseconds pause) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void OnPaused(const Group& group);
  // Enqueues the slots again. `gone`: not OK if the directory was asked because there was no such
  // target; this is then the result of a slot that has no other.
  void TryAgain(const std::vector<size_t>& slots, const absl::Status& gone);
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

  std::vector<Slot> slots_ ABSL_GUARDED_BY(mutex_);
  std::set<std::pair<Name, uint64_t>> known_ ABSL_GUARDED_BY(mutex_);  // all that were in slots_
  std::deque<std::pair<Group, std::vector<size_t>>> queue_ ABSL_GUARDED_BY(mutex_);
  std::map<Group, Pausing> pausing_ ABSL_GUARDED_BY(mutex_);
  size_t messages_ ABSL_GUARDED_BY(mutex_) = 0;  // under way
  bool pumping_ ABSL_GUARDED_BY(mutex_) = false;
  size_t open_ ABSL_GUARDED_BY(mutex_) = 0;  // slots that are not over
  size_t succeeded_ ABSL_GUARDED_BY(mutex_) = 0;

  absl::Status status_ ABSL_GUARDED_BY(mutex_);
  size_t cancelled_ ABSL_GUARDED_BY(mutex_) = 0;
  std::deque<RawResult> results_ ABSL_GUARDED_BY(mutex_);  // not read yet
  NextCompletion next_ ABSL_GUARDED_BY(mutex_);
  uint64_t next_number_ ABSL_GUARDED_BY(mutex_) = 0;
  ResultsCompletion all_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_GATHER_OPERATION_H_
