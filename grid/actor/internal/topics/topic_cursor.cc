// How the messages of a topic stream reach one subscriber, in order.
#include <chrono>
#include <mutex>
#include <optional>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/internal/send/actor_protocol.h"
#include "grid/actor/internal/send/delivery_order.h"
#include "grid/actor/internal/topics/topic_session.h"
#include "handlers/delivery.h"
#include "handlers/recycling_allocator.h"
#include "handlers/recycling_new.h"

namespace grid::internal {
namespace {

// If messages are acknowledged before they are handled, a burst would overflow the mailbox of a
// subscriber that is only waiting for the CPU. So a cursor pauses when the mailbox is nearly full,
// until it is half empty. A subscriber that needs longer than kLongestPause is slow, and gets no
// further pause until it has caught up.
constexpr double kNearlyFull = 0.75, kHalfEmpty = 0.5;
constexpr std::chrono::milliseconds kPauseStep{1}, kLongestPause{25};
// For the handlers' errors in one acknowledgement.
constexpr size_t kMaxErrorBytes = size_t{1} << 20;

Bytes OutcomeBytes(const absl::Status& failure) {
  Buffer outcome;
  EncodeOutcome(failure, outcome);
  return {outcome.view().begin(), outcome.view().end()};
}

}  // namespace

class TopicServer::Cursor::Sink final : public OutcomeSink, public RecyclingNew<Sink> {
 public:
  Sink(std::shared_ptr<Cursor> cursor, uint64_t position)
      : cursor_(std::move(cursor)), position_(position) {}
  void Complete(LetterOutcome outcome) override { cursor_->OnOutcome(position_, outcome.status()); }
  bool Continue(Letter& letter, TimePoint now) override {
    const std::optional<uint64_t> sequence = cursor_->Continue(position_, letter, now);
    if (!sequence.has_value()) return false;
    ++position_;
    if (sender_ == nullptr) letter.sender = sender_ = std::make_shared<Sender>(*letter.sender);
    sender_->publication->sequence = *sequence;
    return true;
  }

 private:
  const std::shared_ptr<Cursor> cursor_;
  uint64_t position_;
  std::shared_ptr<Sender> sender_;  // that of the letter, once it has continued
};

void TopicServer::Cursor::Append(std::shared_ptr<const Batch> batch,
                                 std::vector<Interception> interceptions) {
  Run run{.batch = std::move(batch), .interceptions = std::move(interceptions)};
  Lock lock(mutex_);
  if (stopped_ || overflowed_) return Discard(run);
  const uint64_t in_flight = appended_ - position_ + run.batch->messages.size();
  if ((deliveries() += run.weight()) > server_.limits_.max_deliveries ||
      in_flight > kMaxMessagesPerFrame) {
    deliveries() -= run.weight();
    Count(server_.runtime_->counters[&ActorStats::delivery_limit]);
    overflowed_ = true;
    Discard(run);
  } else {
    appended_ += run.batch->messages.size();
    runs_.PushBack(std::move(run));
  }
  Advance(lock);
}

void TopicServer::Cursor::Skip(uint64_t position) {
  Lock lock(mutex_);
  if (position < position_ || position >= appended_ || runs_.empty()) return;
  if (position > position_ || !busy_) {
    skipped_.insert(position);
    return;
  }
  const absl::Status why = absl::CancelledError("the publisher has stopped waiting");
  const auto cancellation = std::exchange(cancellation_, std::make_shared<Cancellation>());
  busy_ = false;
  Pop(why);
  lock.unlock();
  cancellation->Cancel(why);
  lock.lock();
  Advance(lock);
}

void TopicServer::Cursor::Stop(bool now) {
  // A Reply may keep the cursor for longer than the actor's threads exist, but not the actor.
  std::shared_ptr<LetterBox> released;  // without the lock
  Lock lock(mutex_);
  stopped_ = true;
  if (!advancing_) released.swap(box_);
  if (!now || !std::exchange(busy_, false)) return;
  const absl::Status why = absl::UnavailableError("the topic's stream has ended");
  const std::shared_ptr<Cancellation> cancellation = cancellation_;
  Fail(WithDelivery(why, Delivery::kMaybeExecuted));
  lock.unlock();
  cancellation->Cancel(why);
}

void TopicServer::Cursor::OnOutcome(uint64_t position, const absl::Status& outcome) {
  Lock lock(mutex_);
  if (!busy_ || position != position_) return;
  busy_ = false;
  outcome.ok() || KeepError(outcome) ? Pop(outcome) : Fail(outcome);
  Advance(lock);
}

bool TopicServer::Cursor::KeepError(const absl::Status& failure) {
  if (!session_->takes_errors || DeliveryOf(failure) != Delivery::kExecuted) return false;
  Bytes outcome = OutcomeBytes(failure);
  if ((session_->error_bytes += outcome.size()) > kMaxErrorBytes) return false;
  errors_.emplace(done_, std::move(outcome));
  return true;
}

std::optional<uint64_t> TopicServer::Cursor::Continue(uint64_t position, Letter& letter,
                                                      TimePoint now) {
  Lock lock(mutex_);
  if (!busy_ || position != position_ || stopped_ || !skipped_.empty()) return std::nullopt;
  const Run& run = runs_.front();
  const std::vector<TopicMessage>& messages = run.batch->messages;
  if (run.next + 1 == messages.size() || !run.interceptions.empty()) return std::nullopt;
  const TopicMessage& next = messages[run.next + 1];
  if (AsText(next.content.first(next.type_bytes)) != letter.type()) return std::nullopt;
  Pop(absl::OkStatus());
  letter.message.Resize(0);
  letter.message.Append(next.content);
  letter.nil_body = next.nil_body;
  letter.deadline = now + session_->timeout;
  letter.arrived = now;
  const uint64_t sequence = next.sequence;
  Announce(lock, now);
  return sequence;
}

void TopicServer::Cursor::Pop(const absl::Status& outcome) {
  Run& run = runs_.front();
  if (!run.interceptions.empty() && run.interceptions[run.next].report.ok()) {
    run.interceptions[run.next].report->Send(outcome);
  }
  ++position_;
  ++done_;
  if (++run.next < run.batch->messages.size()) return;
  deliveries() -= run.weight();
  runs_.DropFront();
}

void TopicServer::Cursor::Fail(const absl::Status& why) {
  if (!runs_.empty()) {
    // The mailbox has recorded a timeout.
    if (IsRefusal(why) && !absl::IsDeadlineExceeded(why)) {
      const TopicMessage& message = runs_.front().batch->messages[runs_.front().next];
      server_.runtime_->ends.OnUnhandled({.actor = target_.name,
                                          .type = AsText(message.content.first(message.type_bytes)),
                                          .sender = session_->sender().process,
                                          .bytes = message.content.size() - message.type_bytes,
                                          .published = true},
                                         why);
    }
    Pop(why);
    --done_;
  }
  failure_ = why;
  stopped_ = true;
  DropRuns();
}

void TopicServer::Cursor::Discard(const Run& run) {
  for (size_t i = run.next; i < run.interceptions.size(); ++i) {
    if (!run.interceptions[i].report.ok()) continue;
    run.interceptions[i].report->Send(WithDelivery(
        absl::AbortedError("an earlier message of the publisher has failed"), Delivery::kRejected));
  }
}

void TopicServer::Cursor::DropRuns() {
  for (; !runs_.empty(); runs_.DropFront()) {
    Discard(runs_.front());
    deliveries() -= runs_.front().weight();
  }
}

Letter TopicServer::Cursor::NextLetter(TimePoint now) {
  const Run& run = runs_.front();
  const TopicMessage& message = run.batch->messages[run.next];
  // An acknowledged message may still wait in the mailbox, and must not be cancelled with this one.
  if (session_->acknowledge != Acknowledgement::kProcessed && cancellation_.use_count() > 1) {
    cancellation_ = std::allocate_shared<Cancellation>(RecyclingAllocator<Cancellation>());
  } else {
    cancellation_->Forget();
  }
  return {.message = server_.pool_->Copy(message.content),
          .type_bytes = message.type_bytes,
          .nil_body = message.nil_body,
          .acknowledge = session_->acknowledge,
          .deadline = now + session_->timeout,
          .sender = run.interceptions.empty() ? run.batch->SenderOf(run.next, session_->sender())
                                              : run.interceptions[run.next].sender,
          .cancellation = cancellation_,
          .reply = ReplyToken(std::make_unique<Sink>(shared_from_this(), position_)),
          .arrived = now};
}

bool TopicServer::Cursor::MustPause(LetterBox& box, TimePoint now) {
  const double fill = box.fill();
  if (fill <= kHalfEmpty) {
    slow_ = false;
    paused_since_.reset();
  }
  if (slow_ || (!paused_since_.has_value() && fill < kNearlyFull)) return false;
  paused_since_ = paused_since_.value_or(now);
  slow_ = now - *paused_since_ >= kLongestPause;
  paused_ = !slow_;
  if (paused_) server_.runtime_->alarms->At(now + kPauseStep, IfAlive(this, &Cursor::OnPaused));
  return paused_;
}

void TopicServer::Cursor::OnPaused() {
  Lock lock(mutex_);
  paused_ = false;
  Advance(lock);
  session_->Flush();
}

void TopicServer::Cursor::Advance(Lock& lock) {
  // An outcome that comes inside Put returns here, and the loop below goes on for it.
  if (std::exchange(advancing_, true)) return lock.unlock();
  const TimePoint now = server_.runtime_->clock->Now();
  absl::InlinedVector<std::shared_ptr<LetterBox>, 1> released;  // without the lock
  while (!busy_ && !stopped_ && !paused_ && !runs_.empty()) {
    const Run& run = runs_.front();
    if (!skipped_.empty() && skipped_.erase(position_) > 0) {
      Pop(absl::CancelledError("the publisher has stopped waiting"));
      continue;
    }
    if (!run.interceptions.empty() && !run.interceptions[run.next].report.ok()) {
      Fail(WithDelivery(run.interceptions[run.next].report.status(), Delivery::kRejected));
      break;
    }
    // For each frame, because the subscriber may have registered again under another epoch.
    if (box_ == nullptr || run.next == 0) {
      auto found = server_.residents_->Find(target_.name, target_.epoch, &session_->sender());
      if (found != box_ && box_ != nullptr) released.push_back(std::move(box_));
      box_ = std::move(found);
    }
    // Only this loop changes it.
    LetterBox* const box = box_.get();
    const bool unhandled = session_->acknowledge != Acknowledgement::kProcessed;
    if (unhandled && box != nullptr && MustPause(*box, now)) break;
    Letter letter = NextLetter(now);
    busy_ = true;
    lock.unlock();
    if (box == nullptr) {
      // It is refused there, or kept until the subscriber's registration has completed.
      server_.residents_->Deliver({.name = target_.name, .epoch = target_.epoch},
                                  std::move(letter));
    } else {
      box->Put(std::move(letter));
    }
    lock.lock();
  }
  if (overflowed_ && runs_.empty() && !stopped_) {
    Fail(WithDelivery(
        absl::ResourceExhaustedError(absl::StrCat(
            "too many messages are in flight: the limit ActorLimits::max_deliveries is ",
            server_.limits_.max_deliveries, ", and that of one subscriber is ",
            kMaxMessagesPerFrame)),
        Delivery::kRejected));
  }
  if (runs_.empty() || stopped_) released.push_back(std::move(box_));
  advancing_ = false;
  Announce(lock, now);
}

void TopicServer::Cursor::Announce(Lock& lock, TimePoint now) {
  const bool progressed = done_ > 0 || !failure_.ok();
  const bool first = progressed && !std::exchange(announced_, true);
  lock.unlock();
  if (progressed) session_->OnProgress(*this, first, now);
}

bool TopicServer::Cursor::Acknowledge(TopicAck& ack) {
  std::lock_guard lock(mutex_);
  announced_ = false;
  if (done_ > 0)
    ack.done.push_back({target_.slot, std::exchange(done_, 0), std::exchange(errors_, {})});
  if (failure_.ok()) return true;
  ack.failed.push_back({target_.slot, OutcomeBytes(std::exchange(failure_, absl::OkStatus()))});
  return false;
}

bool TopicServer::Cursor::settled() {
  std::lock_guard lock(mutex_);
  return !busy_ && done_ == 0 && failure_.ok();
}

}  // namespace grid::internal
