// CallOperation: one message to one of a handle's targets. It carries out the attempts that its
// Outbox asks for, and completes the call.
//
// The end may come from outside at any time: the deadline, the caller's cancellation, the system's
// stop.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_CALL_OPERATION_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_CALL_OPERATION_H_

#include <atomic>
#include <memory>
#include <string>

#include "grid/actor/internal/send/message_operation.h"
#include "grid/actor/internal/send/queued_message.h"

namespace grid::internal {

class CallOperation final : public MessageOperation, private QueuedMessage, private Attempt {
 public:
  // `first`: the target of the first attempt, if it has been picked already; may be null.
  CallOperation(std::shared_ptr<RecipientsCore> core, EncodedMessage&& message,
                CallCompletion completion, CandidatePtr first)
      : MessageOperation(std::move(core), std::move(message), /*one=*/true),
        completion_(std::move(completion)),
        first_(std::move(first)) {}

  bool End(absl::Status why) override;

 private:
  // The request of the attempt in flight, if that goes over a connection.
  struct Sent final : ReplyOperation {
    Sent() : ReplyOperation({}) {}
    void Reply(asio::io_context& io, BufferPool& pool, PayloadRef reply) override;
    void Fail(asio::io_context* io, absl::Status why) override;
    void Drop() override;

    std::shared_ptr<CallOperation> call;  // until the outcome
    CallCancellation cancellation;
  };

  void Begin() override;
  void Fail(const absl::Status& why) override;
  void OnOutcome(size_t index, LetterOutcome&& outcome) override;
  bool ClaimFailure(size_t /*index*/) override { return !failed_.exchange(true); }

  std::shared_ptr<QueuedMessage> Share() override;
  CandidatePtr Pick() override;
  const Name* Callee() const override;
  std::string Address() const override { return core_->selector().ToString(); }
  void Go() override;

  std::unique_ptr<OutcomeSink> AsSink() override { return SinkFor(0); }
  Request AsRequest() override;

  // `io`: as for Completion::Complete.
  void OnAnswer(RawResult&& result, asio::io_context* io);
  // True for the first caller, which must Complete.
  bool Claim() { return !over_.exchange(true); }
  void Complete(RawResult&& result, asio::io_context* io = nullptr);
  // The arguments are those of EndsHere.
  void CompleteWith(absl::Status error, const absl::Status& last);

  Sent sent_;
  std::atomic<bool> over_{false}, failed_{false};
  CallCompletion completion_;
  CandidatePtr first_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_CALL_OPERATION_H_
