// CallOperation: sends one message to one of a handle's targets, with all that it takes until there
// is an outcome: questions to the directory, attempts, pauses.
//
//          +------- asked anew ("no such target") <------+
//          v                                              |
// start --> pick --> delivered --> outcome: over, or -----+--> pause --> pick
//            |  ^
//            v  |
//        directory asked (nothing known yet, or nobody) --> started by this call, or waited for
//
// One of these steps at a time; each may be on another thread. The end may come from outside at any
// time: the deadline, the caller's cancellation, the system's stop.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_CALL_OPERATION_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_CALL_OPERATION_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "grid/actor/internal/send/message_operation.h"

namespace grid::internal {

class CallOperation final : public MessageOperation, private Attempt {
 public:
  // `first`: the target of the first attempt, if it has been picked already; may be null.
  CallOperation(std::shared_ptr<RecipientsCore> core, EncodedMessage&& message,
                CallCompletion completion, CandidatePtr first)
      : MessageOperation(std::move(core), std::move(message), /*one=*/true),
        completion_(std::move(completion)),
        first_(std::move(first)) {}

  bool End(absl::Status why) override;

 private:
  // The request of the attempt that is under way, if that goes over a connection.
  struct Sent final : ReplyOperation {
    Sent() : ReplyOperation({}) {}
    void Reply(asio::io_context& io, BufferPool& pool, PayloadRef reply) override;
    void Fail(asio::io_context* io, absl::Status why) override;
    void Drop() override;

    std::shared_ptr<CallOperation> call;  // until the outcome
    CallCancellation cancellation;
  };

  // Picks a target, and delivers the message to it.
  void Proceed() override;
  void Fail(const absl::Status& why) override;
  void OnOutcome(size_t index, LetterOutcome&& outcome) override;
  std::unique_ptr<OutcomeSink> AsSink() override { return SinkFor(0); }
  Request AsRequest() override;

  CandidatePtr Pick();
  // The holder of the last target's name on the last target's member.
  [[gnu::cold]] CandidatePtr PickLast();
  [[gnu::cold]] void ProceedWithoutTarget();
  // For the holder of a name whose member is not up. True: the operation goes on by itself.
  [[gnu::cold]] bool AvoidFailedMember(Candidate& holder);
  // True: the operation goes on by itself.
  bool StartCallee();
  void OnCalleeStarted(const CalleeStart& start);
  // `io`: as for Completion::Complete.
  void OnAnswer(RawResult&& result, asio::io_context* io);
  void OnFailure(const absl::Status& failure);
  void Complete(CallCompletion completion, RawResult&& result, asio::io_context* io = nullptr);

  Sent sent_;
  CallCompletion completion_ ABSL_GUARDED_BY(mutex_);
  CandidatePtr delivered_ ABSL_GUARDED_BY(mutex_);  // a message is under way to it
  RetryState attempts_ ABSL_GUARDED_BY(mutex_);

  // Of the step that is under way.
  CandidatePtr first_;
  bool callee_started_ = false;                  // or tried to, since the last wait
  bool has_started_ = false;                     // a start has succeeded
  bool starts_callee_ = true;                    // as far as is known, calls start the actor
  TimePoint expected_until_ = TimePoint::min();  // as the CalleeStarter says
  absl::Status start_error_;                     // of the last start
  std::vector<CandidatePtr> tried_;
  // The last target tried. Where its member remembers the call, only that member may be asked
  // again: another one would execute the call once more.
  CandidatePtr last_;
  bool only_last_ = false;

  std::optional<Alarms::Id> pause_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_CALL_OPERATION_H_
