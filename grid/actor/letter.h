// Letter: one message on its way to one actor. ReplyToken: the right to answer it, once.
//
// A letter holds the bytes of the message and, if its sender waits, a ReplyToken. The receiver
// answers the letter or drops it, which answers "no reply" at once, so that no sender waits in
// vain.
//
//   if (letter.Is(kAdd)) {
//     absl::StatusOr<Add> add = letter.Read(kAdd);
//     if (!add.ok()) return letter.reply.Refuse(add.status());
//     letter.Answer(kAdd, total += add->by);
//   }
//
// Values, each used by one thread at a time, except where a comment says otherwise.
#ifndef GRID_GRID_ACTOR_LETTER_H_
#define GRID_GRID_ACTOR_LETTER_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/message_type.h"
#include "grid/actor/publication.h"
#include "grid/base/clock.h"
#include "grid/base/light_mutex.h"
#include "grid/directory/call_policy.h"
#include "grid/directory/name.h"
#include "handlers/call_meta.h"
#include "handlers/context.h"
#include "serialization/buffer.h"
#include "serialization/codec.h"

namespace grid {

// Who sent a letter.
struct Sender {
  // The sending process, as its connection states it. For a sender in this process only `host` is
  // set, to our own member.
  Caller process = {};
  // The sending actor, if an actor sent the letter. The process claims this; it is not verified.
  std::optional<Name> actor = {};
  // If the letter was published, its number. The process claims this as well.
  std::optional<Publication> publication = {};
  // Trace and metadata of the letter (Recipients::With); null: none.
  std::shared_ptr<const KeptCallMeta> meta = {};
};

// What the sender of a letter gets: an answer, or an error with its delivery class.
using LetterOutcome = absl::StatusOr<Buffer>;

// Tells the receiver of a letter whether the sender has given up waiting for the answer. Any
// thread.
class Cancellation {
 public:
  bool cancelled() const { return cancelled_.load(std::memory_order_acquire); }
  // Why; OK while cancelled() is false.
  absl::Status why() const;
  // Runs `callback` once, on the thread that cancels; at once if that has happened. The callback
  // must not throw, and may still be running when Forget returns on another thread. `owner` is any
  // address that identifies the callback for Forget.
  void OnCancel(absl::AnyInvocable<void()> callback, const void* owner = nullptr);
  // Drops the callbacks of `owner` that have not run.
  void Forget(const void* owner = nullptr);
  // For the sender's side. The first reason stays; `why` must not be OK.
  void Cancel(const absl::Status& why);

 private:
  struct Callback {
    absl::AnyInvocable<void()> run;
    const void* owner;
  };

  std::atomic<bool> cancelled_{false};
  mutable internal::LightMutex mutex_;
  absl::Status why_ ABSL_GUARDED_BY(mutex_);
  std::vector<Callback> callbacks_ ABSL_GUARDED_BY(mutex_);
};

// Receives the outcome of a letter. Complete is called once, on any thread, perhaps inside the
// function that delivers the letter.
class OutcomeSink {
 public:
  virtual ~OutcomeSink() = default;
  virtual void Complete(LetterOutcome outcome) = 0;
  // Null if the letter can't be cancelled.
  virtual std::shared_ptr<Cancellation> cancellation() { return nullptr; }
  // An empty Buffer for an answer of about `bytes`. Complete must follow without delay.
  virtual Buffer NewBuffer(size_t bytes);
};

namespace internal {

class LetterCounters;

// Tells the actor that handles a letter about the answer, from the ReplyToken. Any thread.
class AnswerObserver {
 public:
  virtual ~AnswerObserver() = default;
  // Called before an answer is given, and may replace it. `heard`: the sender waits for it.
  virtual void OnAnswer(LetterOutcome& outcome, bool heard) = 0;
  // The letter was dropped while its sender waits. OnAnswer comes next.
  virtual void OnNoReply() = 0;
  // The answer can't be encoded. OnAnswer comes next, with `error`.
  virtual void OnUnencodable(const absl::Status& error) = 0;
};

}  // namespace internal

class ReplyToken {
 public:
  ReplyToken() = default;  // no sender waits
  explicit ReplyToken(std::unique_ptr<OutcomeSink> sink) : sink_(std::move(sink)) {}
  ReplyToken(ReplyToken&&) noexcept = default;
  ReplyToken& operator=(ReplyToken&& other) noexcept {
    if (sink_ != nullptr) Drop();
    sink_ = std::move(other.sink_);
    observer_ = std::move(other.observer_);
    counters_ = other.counters_;
    return *this;
  }
  // Answers "no reply", unless it was answered.
  ~ReplyToken() {
    if (sink_ != nullptr) Drop();
  }

  // False: no sender waits, or the answer was given.
  explicit operator bool() const { return sink_ != nullptr; }

  // Gives the answer. If no sender waits, an error is logged, and nothing else happens. An error
  // without a delivery class is the actor's own, kExecuted. For an error that comes from another
  // call, and carries the class of that, use Fail.
  void Answer(LetterOutcome outcome);
  // Answers with an error of the actor's own: kExecuted, whatever class it carries.
  void Fail(const absl::Status& error);
  // Answers that nothing was done: kRejected.
  void Refuse(const absl::Status& why);
  // Answers that the answer to a `type` can't be encoded: kInternal, kExecuted, and logged.
  void FailEncoding(std::string_view type, const absl::Status& why);

  // As OutcomeSink's. A sender must be waiting.
  Buffer NewBuffer(size_t bytes) { return sink_->NewBuffer(bytes); }

  // For the actor that begins to handle the letter: `observer` is told of the answer, once. The
  // first observer stays. `counters` may be null, and lives as long as `observer`.
  void Observe(std::shared_ptr<internal::AnswerObserver> observer,
               internal::LetterCounters* counters = nullptr) {
    if (observer_ != nullptr) return;
    observer_ = std::move(observer);
    counters_ = counters;
  }

 private:
  void Drop();

  std::unique_ptr<OutcomeSink> sink_;
  std::shared_ptr<internal::AnswerObserver> observer_;
  internal::LetterCounters* counters_ = nullptr;  // only with an observer
};

// "no reply": kInternal, kExecuted. The receiver has dropped the letter.
absl::Status NoReplyError();
// "closed, not executed": kUnavailable, kRejected.
absl::Status ClosedError(std::string_view name);
// Whether `status` is a ClosedError, so that this target takes no more letters. False if an actor
// has passed on the error of a call of its own.
bool IsClosed(const absl::Status& status);

struct Letter {
  static constexpr TimePoint kNoDeadline = TimePoint::max();

  // The name of the letter's type begins at `offset`, and the body follows it.
  Buffer message = {};
  uint32_t offset = 0;
  uint32_t type_bytes = 0;
  bool nil_body = false;  // there is no body, not even an empty one
  // When the sender gets its acknowledgement: at once, when the letter is in the mailbox, or when
  // it was processed.
  Acknowledgement acknowledge = Acknowledgement::kProcessed;
  TimePoint deadline = kNoDeadline;
  std::shared_ptr<const Sender> sender = {};        // never null once it is delivered
  std::shared_ptr<Cancellation> cancellation = {};  // may be null
  ReplyToken reply = {};
  TimePoint arrived = {};  // when it was read from the connection, or put into its mailbox

  // Valid until the letter is changed or moved. A moved-from letter has an empty type.
  std::string_view type() const {
    return message.is_nil() ? std::string_view() : AsText(content().first(type_bytes));
  }
  BytesView body() const { return nil_body ? BytesView() : content().subspan(type_bytes); }
  // The type's name and the body: what a copy of the letter needs, and what a mailbox counts.
  // `message` may have other bytes in front of them.
  BytesView content() const { return message.view().subspan(offset); }

  template <typename Req, typename Resp>
  bool Is(const MessageType<Req, Resp>& type) const {
    return this->type() == type.name();
  }
  // Decodes the message. kInvalidArgument names the field that can't be read, or the type that the
  // letter has instead.
  template <typename Req, typename Resp>
  absl::StatusOr<Req> Read(const MessageType<Req, Resp>& type) const;
  // Answers with a value of the type's, or with an error of the actor's own (kExecuted). A value
  // that can't be encoded is answered with kInternal, kExecuted.
  template <typename Req, typename Resp>
  void Answer(const MessageType<Req, Resp>& type,
              const std::type_identity_t<absl::StatusOr<Resp>>& answer);
};

namespace internal {

absl::Status WrongTypeError(std::string_view type, std::string_view wanted);
// The actor `name` has no handler for `type`.
absl::Status UnknownTypeError(std::string_view name, std::string_view type);
absl::Status UnreadableError(std::string_view type, const absl::Status& why);

template <typename Resp>
void AnswerWith(ReplyToken& token, std::string_view type, const absl::StatusOr<Resp>& answer) {
  if (!answer.ok()) return token.Fail(answer.status());
  if (!token) return;
  if constexpr (std::is_same_v<Resp, NoPayload>) {
    token.Answer(Buffer());
  } else {
    Buffer bytes = token.NewBuffer(SizeHint(*answer));
    absl::Status encoded;
    try {
      encoded = Encode(*answer, bytes);
    } catch (...) {
      token.FailEncoding(type, absl::InternalError("an exception"));  // as NewBuffer demands
      throw;
    }
    if (!encoded.ok()) return token.FailEncoding(type, encoded);
    token.Answer(std::move(bytes));
  }
}

}  // namespace internal

template <typename Req, typename Resp>
absl::StatusOr<Req> Letter::Read(const MessageType<Req, Resp>& type) const {
  if (!Is(type)) return internal::WrongTypeError(this->type(), type.name());
  absl::StatusOr<Req> request(absl::in_place);
  const absl::Status read = Decode(body(), *request, type.limits());
  if (!read.ok()) request = internal::UnreadableError(type.name(), read);
  return request;
}

template <typename Req, typename Resp>
void Letter::Answer(const MessageType<Req, Resp>& type,
                    const std::type_identity_t<absl::StatusOr<Resp>>& answer) {
  internal::AnswerWith(reply, type.name(), answer);
}

}  // namespace grid

#endif  // GRID_GRID_ACTOR_LETTER_H_
