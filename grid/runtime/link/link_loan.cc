// Link: direct reads, by a thread that makes one blocking call after another (InputLoan).
//
// That thread may hold the program's locks, so none of the program's code may run on it. It therefore
// borrows only the socket's input, and never runs the io_context. It takes only the plain response to its
// own call. Any other input, and any event of the link, returns the input to the I/O thread, which
// meanwhile runs its timers and its other links as usual.
#include <utility>

#include "grid/runtime/io/loop_runner.h"
#include "grid/runtime/io/poll_trial.h"
#include "grid/runtime/link/link.h"
#include "handlers/internal/wake_batch.h"

namespace grid {

// One loan. It and its link keep each other alive until the recall.
class Link::Borrower final : public internal::ReplyReader::Source {
 public:
  Borrower(std::shared_ptr<Link> link, std::shared_ptr<LentInput> input)
      : link_(std::move(link)), input_(std::move(input)) {}

  void ReadResponse(uint64_t mux_id) override {
    // Send the batched wake-ups before waiting, because the caller may be another manager's I/O thread.
    internal::WakeBatch::End();
    Response response;
    const auto take = [&](BytesView message) { return Take(message, mux_id, response); };
    bool polls = trial_.polls() && link_->runner_->HasQuotaToPoll();
    const TimePoint begin = polls ? std::chrono::steady_clock::now() : TimePoint();
    bool goes_on = true;
    for (int round = 0; goes_on && response.call == nullptr; ++round) {
      polls = polls && trial_.Pause(round) - begin < PollTrial::kBudget;
      if (!polls) input_->Await();
      goes_on = input_->TryRead(take);
    }
    if (!goes_on || response.needs_event) link_->AfterDirectWrite(/*written=*/false);
    if (response.call == nullptr) return;
    ReplyHandler::Of(response.call)
        .Reply(link_->loop_.io(), link_->pool(), std::move(response.payload));
  }

 private:
  struct Response {
    PendingCall* call = nullptr;
    Buffer payload;
    bool needs_event = false;
  };

  bool Take(BytesView message, uint64_t mux_id, Response& response) ABSL_NO_THREAD_SAFETY_ANALYSIS {
    const std::unique_lock lock(link_->loop_.lock(), std::try_to_lock);
    if (!lock) return false;
    const TimePoint now = link_->context_.clock->Now();
    BytesView payload;
    response.call = link_->session_.TakePlainResponse(message, mux_id, now, &payload);
    if (response.call == nullptr) return false;
    link_->loan_.OnResponse();
    link_->pace_.OnResponse(payload.size());
    response.payload = PayloadRef(payload).Take(link_->pool());
    response.needs_event = link_->NeedsEvent();
    trial_.AddRead(message.size());
    trial_.Advance(now);
    return true;
  }

  const std::shared_ptr<Link> link_;
  const std::shared_ptr<LentInput> input_;
  const LoopRunner::PollingThread counted_;
  PollTrial trial_;  // of the thread that has InputLoan's state kReading
};

// Under the loop's lock, before a direct write.
InputLoan::Step Link::StepOfCall(const CallArgs& args, const ReplyHandler& handler, TimePoint now) {
  // The release of an attachment is code of the program.
  return loan_.OnCall(lends_input_ && handler.reader() != nullptr &&
                          handler.reader()->IsOfThisThread() &&
                          args.payload.attached_bytes() == 0 && HasNoCalls(),
                      now);
}

bool Link::HasNoCalls() const {
  return counters_.outgoing_requests.Get() == 0 && counters_.incoming_requests.Get() == 0 &&
         counters_.outgoing_streams.Get() == 0 && counters_.incoming_streams.Get() == 0;
}

// At the end of a read, while the loop still holds its lock.
void Link::LendInput() {
  if (down_ || writing_ || event_posted_ || !tasks_.empty() || !HasNoCalls()) return;
  loan_.Lend();
  std::shared_ptr<LentInput> input = transport_->LendInput();
  if (input == nullptr) return loan_.OnRecall(/*has_input=*/false);
  borrower_ = std::make_shared<Borrower>(shared_from_this(), std::move(input));
  if (!loan_timer_.has_value())
    loan_timer_.emplace(loop_.io(), *context_.clock, [this] { OnLoanTimer(); });
  loan_timer_->Set(loan_.expiry());
}

void Link::RecallInput() {
  loan_timer_->Clear();
  loan_.OnRecall(transport_->RecallInput());
  borrower_ = nullptr;
}

void Link::OnLoanTimer() {
  // Don't take the loop's lock, because a caller that finds it taken ends the loan.
  if (const TimePoint expiry = loan_.expiry(); context_.clock->Now() < expiry)
    return loan_timer_->Set(expiry);
  BeginEvent();
  EndEvent(/*last=*/true);
}

}  // namespace grid
