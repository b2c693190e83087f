#include "grid/actor/internal/host/resident_box.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/rejections.h"
#include "grid/base/if_alive.h"
#include "handlers/delivery.h"

namespace grid::internal {

void BoxAnswers::OnAnswer(LetterOutcome& outcome, bool heard) {
  const bool rejected = !outcome.ok() && DeliveryOf(outcome.status()) == Delivery::kRejected;
  if (rejected) return Count(runtime_->counters[&ActorStats::unread]);
  if (killed_.load(std::memory_order_acquire)) {
    outcome = WithDelivery(absl::AbortedError(absl::StrCat(name_.text(), ": was killed")),
                           Delivery::kMaybeExecuted);
    return;
  }
  if (outcome.ok()) return;
  Count(runtime_->counters[&ActorStats::failed]);
  if (heard) return;
  Count(runtime_->counters[&ActorStats::unheard]);
  Log(LogLevel::kWarning,
      absl::StrCat("a handler failed, and no caller is waiting for the error: ",
                   absl::StatusCodeToString(outcome.status().code())),
      std::string(outcome.status().message()));
}

void BoxAnswers::OnNoReply() {
  if (!killed_.load(std::memory_order_acquire)) Count(runtime_->counters[&ActorStats::no_reply]);
}

void BoxAnswers::OnUnencodable(const absl::Status& error) {
  Count(runtime_->counters[&ActorStats::unencodable]);
  Log(LogLevel::kError, "can't send a response", std::string(error.message()));
}

void BoxAnswers::Log(LogLevel level, const std::string& event, const std::string& cause) const {
  if (!runtime_->log_limit.Due(KindOfName(name_.text()), event, runtime_->clock->Now())) return;
  runtime_->log->Log(level, absl::StrCat("actor ", name_.text(), ": ", event, ": ", cause));
}

ResidentBox::ResidentBox(std::shared_ptr<ActorRuntime> runtime, Name name,
                         const MailboxOptions& mailbox, Holding holding)
    : runtime_(std::move(runtime)),
      answers_(std::make_shared<BoxAnswers>(runtime_, name)),
      queue_(mailbox),
      name_(std::move(name)),
      mailbox_(mailbox),
      holding_(holding) {}

// --- Letters ---

bool ResidentBox::Put(Letter&& letter) {
  if (letter.sender->publication.has_value() && name_.text().starts_with(letter.sender->topic()))
    SetSubscriber();
  if (closed_to_others() && letter.sender->process.connection != 0) [[unlikely]] {
    RefuseClosed(letter);
    return false;
  }
  if (letter.arrived == TimePoint()) letter.arrived = runtime_->clock->Now();
  return (letter.acknowledge == Acknowledgement::kProcessed && Queue(letter)) ||
         PutAndSettle(letter);
}

bool ResidentBox::PutAndSettle(Letter& letter) {
  ReplyToken accepted;
  if (letter.acknowledge == Acknowledgement::kAccepted) accepted = std::move(letter.reply);
  const TimePoint now = letter.arrived;
  const TimePoint deadline = letter.deadline;
  bool wake = false;
  MailboxQueue::PutResult put = [&] {
    std::lock_guard lock(mutex_);
    MailboxQueue::PutResult result = queue_.Put(letter, now, held());
    if (result.outcome == MailboxQueue::Outcome::kQueued) wake = !std::exchange(looking_, true);
    return result;
  }();
  if (wake) Wake();
  // The next holder of the name can still take it.
  if (accepted && put.outcome == MailboxQueue::Outcome::kClosed) std::swap(accepted, letter.reply);
  // Only now: what its sender sends next comes behind it.
  const bool acknowledged = static_cast<bool>(accepted);
  if (acknowledged) accepted.Answer(Buffer());
  const bool waiting = put.outcome == MailboxQueue::Outcome::kWaiting;
  if (waiting && deadline != Letter::kNoDeadline) AskAlarm(deadline);
  Settle(letter, put);
  return acknowledged || waiting || put.outcome == MailboxQueue::Outcome::kQueued;
}

bool ResidentBox::PutAtOnce(Letter& letter) {
  letter.arrived = runtime_->clock->Now();
  return Queue(letter);
}

bool ResidentBox::Queue(Letter& letter) {
  bool wake = false;
  {
    std::lock_guard lock(mutex_);
    if (!queue_.HasRoomFor(letter, held())) return false;
    queue_.Push(std::move(letter));
    wake = !std::exchange(looking_, true);
  }
  if (wake) Wake();
  return true;
}

size_t ResidentBox::waiting() {
  std::lock_guard lock(mutex_);
  return queue_.size() + queue_.waiting() + held().letters;
}

void ResidentBox::SetHeld(size_t letters, size_t bytes) {
  held_letters_.store(letters, std::memory_order_relaxed);
  held_bytes_.store(bytes, std::memory_order_relaxed);
}

void ResidentBox::AskAlarm(TimePoint at) {
  std::lock_guard lock(mutex_);
  if (stopped_ || (alarm_.has_value() && alarm_->first <= at)) return;
  if (alarm_.has_value()) runtime_->alarms->Cancel(*alarm_);
  alarm_ = runtime_->alarms->At(at, IfAlive(this, &ResidentBox::OnAlarm));
}

void ResidentBox::OnAlarm() {
  std::vector<ReplyToken> delivered;
  std::vector<Letter> expired;
  TimePoint next = Letter::kNoDeadline;
  bool wake = false;
  {
    std::lock_guard lock(mutex_);
    if (stopped_) return;
    alarm_.reset();
    if (queue_.waiting() > 0) expired = queue_.TakeExpired(runtime_->clock->Now(), delivered);
    next = queue_.NextExpiry();
    alarm_due_.store(true, std::memory_order_release);
    wake = !std::exchange(looking_, true);
  }
  if (wake) Wake();
  if (next != Letter::kNoDeadline) AskAlarm(next);
  for (ReplyToken& token : delivered) token.Answer(Buffer());
  for (Letter& letter : expired) RefuseExpired(letter);
}

// --- Letters that are never handled ---

void ResidentBox::Refuse(Letter& letter, const absl::Status& why) const {
  if (!letter.reply && !letter.reply.observed())
    runtime_->ends.OnUnhandled(EndedMessage::Of(name_.text(), letter), why);
  letter.reply.Refuse(why);
}

void ResidentBox::Settle(Letter& letter, MailboxQueue::PutResult& put) const {
  using Outcome = MailboxQueue::Outcome;
  if (put.delivered) put.delivered.Answer(Buffer());
  for (Letter& dropped : put.dropped) {
    Count(runtime_->counters[&ActorStats::dropped_oldest]);
    Refuse(dropped, AsDropped(FullError()));
  }
  if (put.outcome == Outcome::kWaiting) Count(runtime_->counters[&ActorStats::waited]);
  if (put.outcome == Outcome::kClosed) RefuseClosed(letter);
  if (put.outcome == Outcome::kFull) {
    Count(runtime_->counters[&ActorStats::rejected_full]);
    Refuse(letter, FullError());
  }
  if (put.outcome == Outcome::kNoCredit && !RefuseLate(letter, runtime_->clock->Now())) {
    Count(runtime_->counters[&ActorStats::waiting_rejected]);
    Refuse(letter, MailboxFullError(absl::StrCat(
                       name_.text(), kMailboxIsFull, ", and ", mailbox_.max_waiting,
                       " messages or ", mailbox_.max_bytes,
                       " bytes wait for room (MailboxOptions::max_waiting, max_bytes)")));
  }
}

absl::Status ResidentBox::FullError() const {
  return MailboxFullError(absl::StrCat(name_.text(), kMailboxIsFull, ": ", mailbox_.capacity,
                                       " messages or ", mailbox_.max_bytes,
                                       " bytes (MailboxOptions::capacity, max_bytes)"));
}

void ResidentBox::RefuseClosed(std::vector<Letter> letters, const absl::Status& cause) const {
  for (Letter& letter : letters) RefuseClosed(letter, cause);
}

void ResidentBox::RefuseClosed(Letter& letter, const absl::Status& cause) const {
  Count(runtime_->counters[&ActorStats::closed]);
  has_refused_.store(true, std::memory_order_relaxed);
  if (!letter.reply) ++runtime_->lost;
  const absl::Status closed = ClosedBecause(name_.text(), cause);
  const bool unsubscribed = has_unsubscribed() && letter.sender->publication.has_value();
  Refuse(letter, unsubscribed ? WithFate(closed, TargetFate::kEnded) : closed);
}

void ResidentBox::RefuseExpired(Letter& letter) const {
  Count(runtime_->counters[&ActorStats::expired]);
  if (letter.reply && letter.reply.ClaimFailure()) {
    runtime_->ends.OnTimeout(EndedMessage::Of(name_.text(), letter));
  }
  Refuse(letter, absl::DeadlineExceededError(
                     absl::StrCat(name_.text(), ": the deadline passed in the mailbox")));
}

bool ResidentBox::IsLate(const Letter& letter, TimePoint now) {
  if (letter.cancellation != nullptr && letter.cancellation->cancelled()) return true;
  return letter.deadline != Letter::kNoDeadline && letter.deadline <= now;
}

bool ResidentBox::RefuseLate(Letter& letter, TimePoint now) const {
  if (!IsLate(letter, now)) return false;
  if (letter.cancellation == nullptr || !letter.cancellation->cancelled()) {
    RefuseExpired(letter);
    return true;
  }
  Count(runtime_->counters[&ActorStats::cancelled]);
  Refuse(letter, absl::CancelledError(absl::StrCat(name_.text(), ": cancelled in the mailbox: ",
                                                   letter.cancellation->why().message())));
  return true;
}

// --- The lease, and the end ---

bool ResidentBox::Holds(TimePoint lease_now) {
  if (holding_ == Holding::kShared || lease_.valid(*runtime_->clock, lease_now)) return true;
  LoseLease(lease_.why());
  return false;
}

void ResidentBox::LoseLease(const absl::Status& why) {
  if (holding_ != Holding::kExclusive) return;
  const absl::Status error =
      absl::AbortedError(absl::StrCat(name_.text(), ": the lease was lost: ", why.message()));
  NoteEnding(Ending::kLeaseLost);
  if (StopBecause(StopMode::kKill, error)) Count(runtime_->counters[&ActorStats::leases_lost]);
}

void ResidentBox::OnStopped(StoppedFunction callback) {
  absl::Status why;
  {
    std::lock_guard lock(mutex_);
    if (!stopped_) return on_stopped_.push_back(std::move(callback));
    why = why_;
  }
  callback(why);
}

absl::Status ResidentBox::why() {
  std::lock_guard lock(mutex_);
  return why_;
}

void ResidentBox::SetStopped() {
  absl::Status why;
  std::vector<StoppedFunction> callbacks;
  {
    std::lock_guard lock(mutex_);
    stopped_ = true;
    why = why_;
    callbacks.swap(on_stopped_);
    if (alarm_.has_value()) runtime_->alarms->Cancel(*alarm_);
  }
  for (StoppedFunction& callback : callbacks) callback(why);
}

}  // namespace grid::internal
