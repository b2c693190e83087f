#include "grid/actor/internal/host/mailbox_end.h"

#include <boost/asio/post.hpp>
#include <optional>
#include <vector>

#include "grid/base/if_alive.h"

namespace grid::internal {

MailboxEnd::MailboxEnd(std::shared_ptr<ActorRuntime> runtime, Name name,
                       const MailboxOptions& options, Holding holding, uint64_t epoch,
                       LeaseToken lease)
    : ResidentBox(std::move(runtime), std::move(name), options, holding) {
  epoch_ = epoch;
  lease_ = std::move(lease);
}

void MailboxEnd::StartReceive(Completion<absl::StatusOr<Letter>> completion) {
  Holds();
  asio::cancellation_slot slot = completion.cancellation_slot();
  {
    std::unique_lock lock(mutex_);
    const absl::Status refused =
        receiver_ ? absl::FailedPreconditionError("another Receive on this mailbox is in progress")
                  : why_;
    if (!refused.ok()) {
      lock.unlock();
      const CallGate::Pass pass(runtime_->gate);
      return pass ? Finish(std::move(completion), refused) : completion.Post(refused);
    }
    receiver_ = std::move(completion);
    ++receives_;
    // By number, as it may come when another one waits.
    if (slot.is_connected()) slot.assign(IfAlive(this, &MailboxEnd::CancelReceive, receives_));
  }
  if (Serve() && on_waiting_) on_waiting_();
}

bool MailboxEnd::receiving() {
  std::lock_guard lock(mutex_);
  return static_cast<bool>(receiver_);
}

// The reader may be the thread that stops the node, so only one that makes progress is waited for.
bool MailboxEnd::IsBusyWith(TimePoint arrived) {
  constexpr std::chrono::seconds kLongestPause{2};
  std::lock_guard lock(mutex_);
  return !queue_.empty() && taken_through_ <= arrived &&
         runtime_->clock->Now() < taken_at_ + kLongestPause;
}

bool MailboxEnd::Serve() {
  const CallGate::Pass pass(runtime_->gate);
  // In a process that was suspended nobody may have told us.
  Holds();
  const TimePoint now = runtime_->clock->Now();
  Receiver receiver;
  std::optional<Letter> found;
  std::vector<Letter> late;
  std::vector<ReplyToken> delivered;
  bool waits = false;
  {
    std::lock_guard lock(mutex_);
    while (receiver_ && !waits) {
      std::optional<Letter> letter = queue_.Take(delivered);
      if (!letter.has_value()) {
        looking_ = false;
        waits = true;
      } else if (IsLate(*letter, now)) {
        late.push_back(*std::move(letter));
      } else {
        taken_at_ = now;
        taken_through_ = letter->arrived;
        found = std::move(letter);
        Observe(*found);
        receiver = std::move(receiver_);
      }
    }
  }
  for (ReplyToken& token : delivered) token.Answer(Buffer());
  for (Letter& one : late) RefuseLate(one, now);
  if (receiver) Finish(std::move(receiver), *std::move(found));
  return waits;
}

void MailboxEnd::Observe(Letter& letter) {
  if (letter.reply.observed()) return;  // by the actor whose loop reads this mailbox
  LetterCounters& counters = CountersOf(letter);
  counters.Add(letter.body().size());
  runtime_->ends.Observe(name().text(), letter, answers_, counters);
}

// Never inside what starts it.
void MailboxEnd::Finish(Receiver receiver, absl::StatusOr<Letter> result) {
  asio::post(runtime_->threads, [runtime = runtime_, receiver = std::move(receiver),
                                 result = std::move(result)]() mutable {
    receiver.Complete(&runtime->threads, std::move(result));
  });
}

void MailboxEnd::CancelReceive(uint64_t receive, asio::cancellation_type) {
  const CallGate::Pass pass(runtime_->gate);
  Receiver receiver;
  {
    std::lock_guard lock(mutex_);
    if (receives_ != receive || !receiver_) return;
    receiver = std::move(receiver_);
  }
  Finish(std::move(receiver), absl::CancelledError("the Receive was cancelled"));
}

bool MailboxEnd::StopBecause(StopMode /*mode*/, const absl::Status& why) {
  const CallGate::Pass pass(runtime_->gate);
  const absl::Status error = why.ok() ? absl::CancelledError("the mailbox was closed") : why;
  std::vector<Letter> refused;
  Receiver receiver;
  {
    std::lock_guard lock(mutex_);
    if (!why_.ok()) return false;
    why_ = error;
    refused = queue_.CloseAndTakeAll();
    receiver = std::move(receiver_);
  }
  RefuseClosed(std::move(refused));
  if (receiver) Finish(std::move(receiver), error);
  SetStopped();
  return true;
}

}  // namespace grid::internal
