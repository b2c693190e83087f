// Letter: one message on its way to one actor. ReplyToken: the right to respond to it, once.
//
// A Letter holds the bytes of the message and, if its sender waits, a ReplyToken. The receiver
// either responds or drops the Letter. Dropping it sends the error "no reply" at once, so that the
// sender does not wait in vain.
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
#include <concepts>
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
#include "absl/container/inlined_vector.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/message_type.h"
#include "grid/actor/publication.h"
#include "grid/base/abseil_compat.h"
#include "grid/base/clock.h"
#include "grid/base/light_mutex.h"
#include "grid/directory/call_policy.h"
#include "grid/directory/name.h"
#include "handlers/call_meta.h"
#include "handlers/cancellation.h"
#include "handlers/context.h"
#include "serialization/buffer.h"
#include "serialization/codec.h"

namespace grid {

// The sender of a message.
struct Sender {
  // The sending process, as its connection states it. For a sender in this process only `host`, this
  // member's name, and the role kMember are set.
  Caller process = {};
  // The sending actor, if an actor sent the message. The sending process states this; it is not
  // verified.
  std::optional<Name> actor = {};
  // The number of the message, if it was published. This is not verified either.
  std::optional<Publication> publication = {};
  // Trace and metadata of the message (Recipients::With); null: none.
  std::shared_ptr<const KeptCallMeta> meta = {};
  Priority priority = Priority::kDefault;  // inherited from a parent call
  // The publication goes to all subscribers, and not to one of each group. Not set for isolated actors.
  bool for_all = false;
  uint16_t excess_us = 0;                         // for the library: RequestContext::excess_us
  absl::InlinedVector<char, 64> topic_text = {};  // for the library

  // The path to which the message was published, as the publisher states it. Empty for a plain message.
  std::string_view topic() const { return {topic_text.data(), topic_text.size()}; }
  void set_topic(std::string_view topic) { topic_text.assign(topic.begin(), topic.end()); }
};

// The result that the sender gets: a response, or an error with its delivery class.
using LetterOutcome = absl::StatusOr<Buffer>;

struct Letter;

// Receives the outcome of a message. Complete is called once, on any thread, perhaps inside the
// function that delivers the message.
class OutcomeSink {
 public:
  virtual ~OutcomeSink() = default;
  virtual void Complete(LetterOutcome outcome) = 0;
  // Null if the message can't be cancelled.
  virtual std::shared_ptr<Cancellation> cancellation() { return nullptr; }
  // An empty Buffer for a response of about `bytes`. Complete must follow without delay.
  virtual Buffer NewBuffer(size_t bytes);
  // The message in `letter` has succeeded, without a response. If its sender has another message of
  // the same type ready, this replaces the message by that one and returns true. Complete is then
  // about the new message.
  virtual bool Continue(Letter& /*letter*/, TimePoint /*now*/) { return false; }
  // Called before the message's failure is counted, or its end is traced. False if it has ended
  // already, by its timeout.
  virtual bool ClaimFailure() { return true; }
};

namespace internal {

class LetterCounters;

// Tells the actor that handles a message about the response, from the ReplyToken. Any thread.
class AnswerObserver {
 public:
  virtual ~AnswerObserver() = default;
  // Called before a response is sent, and may replace it. `heard` is true if the sender waits for
  // it.
  virtual void OnAnswer(LetterOutcome& outcome, bool heard) = 0;
  // The message was dropped while its sender waits. OnAnswer comes next.
  virtual void OnNoReply() = 0;
  // The response can't be encoded. OnAnswer comes next, with `error`.
  virtual void OnUnencodable(const absl::Status& error) = 0;
  // After OnAnswer: the response does not end the message (message_ends.h).
  virtual void OnEndsElsewhere() {}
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
    success_ = other.success_;
    traced_ = other.traced_;
    return *this;
  }
  // Sends the error "no reply", unless a response was sent.
  ~ReplyToken() {
    if (sink_ != nullptr || observer_ != nullptr) Drop();
  }

  // False if no sender waits, or the response has been sent.
  explicit operator bool() const { return sink_ != nullptr; }

  // Sends the response. If no sender waits, an error is logged and nothing else happens. An error
  // without a delivery class counts as the actor's own, kExecuted. To pass on the error of another
  // call, which carries that call's class, use Fail.
  void Answer(LetterOutcome outcome);
  // Responds with an error of the actor's own. The sender sees kExecuted, whatever class `error`
  // carries.
  void Fail(const absl::Status& error);
  // Responds that the message was not executed (kRejected).
  void Refuse(const absl::Status& why);
  // Responds that the response to a message of `type` can't be encoded (kInternal, kExecuted), and
  // logs that.
  void FailEncoding(std::string_view type, const absl::Status& why);

  // As OutcomeSink's. A sender must be waiting.
  Buffer NewBuffer(size_t bytes) { return sink_->NewBuffer(bytes); }
  bool ClaimFailure() { return sink_->ClaimFailure(); }

  // For the actor that begins to handle the message: `observer` is notified of the response, once.
  // `counters` must live as long as `observer`.
  void Observe(std::shared_ptr<internal::AnswerObserver> observer,
               internal::LetterCounters* counters, bool traced = false) {
    observer_ = std::move(observer);
    counters_ = counters;
    traced_ = traced;
  }
  bool observed() const { return observer_ != nullptr; }

  // For an actor that handles a run of messages with one token. After AllowPostponing, a handler
  // that has succeeded without a response may call Postpone instead of Answer; false: it must
  // answer. The actor then calls Answer, or Continue (as OutcomeSink's).
  void AllowPostponing() { success_ = traced_ ? Success::kAnswered : Success::kMayBePostponed; }
  bool Postpone() {
    if (success_ != Success::kMayBePostponed) return false;
    success_ = Success::kPostponed;
    return true;
  }
  bool postponed() const { return success_ == Success::kPostponed; }
  bool Continue(Letter& letter, TimePoint now) { return sink_->Continue(letter, now); }

 private:
  enum class Success : uint8_t { kAnswered, kMayBePostponed, kPostponed };

  void Drop();

  std::unique_ptr<OutcomeSink> sink_;
  std::shared_ptr<internal::AnswerObserver> observer_;
  internal::LetterCounters* counters_ = nullptr;  // only with an observer
  Success success_ = Success::kAnswered;
  bool traced_ = false;
};

// "no reply": kInternal, kExecuted. The receiver has dropped the message.
absl::Status NoReplyError();
// "closed, not executed": kUnavailable, kRejected.
absl::Status ClosedError(std::string_view name);
// Whether `status` is a ClosedError, which means that the target accepts no more messages. False if
// an actor has only passed on such an error from a call that it made.
bool IsClosed(const absl::Status& status);

struct Letter {
  static constexpr TimePoint kNoDeadline = TimePoint::max();

  // The name of the message's type begins at `offset`, and the body follows it.
  Buffer message = {};
  uint32_t offset = 0;
  uint32_t type_bytes = 0;
  bool nil_body = false;  // there is no body, not even an empty one
  // When the sender gets its acknowledgement: at once, when the message is in the mailbox, or when
  // it was processed.
  Acknowledgement acknowledge = Acknowledgement::kProcessed;
  TimePoint deadline = kNoDeadline;
  std::shared_ptr<const Sender> sender = {};        // never null once it is delivered
  std::shared_ptr<Cancellation> cancellation = {};  // may be null
  ReplyToken reply = {};
  TimePoint arrived = {};  // when it was read from the connection, or put into its mailbox

  // Valid until the Letter is changed or moved. A moved-from Letter has an empty type.
  std::string_view type() const {
    return message.is_nil() ? std::string_view() : AsText(content().first(type_bytes));
  }
  BytesView body() const { return nil_body ? BytesView() : content().subspan(type_bytes); }
  // The type's name and the body: what a copy of the message needs, and what a mailbox counts.
  // `message` may have other bytes in front of them.
  BytesView content() const { return message.view().subspan(offset); }

  template <typename Req, typename Resp>
  bool Is(const MessageType<Req, Resp>& type) const {
    return this->type() == type.name();
  }
  // Decodes the message. kInvalidArgument names the field that can't be decoded or, if the message
  // has another type, that type.
  template <typename Req, typename Resp>
  absl::StatusOr<Req> Read(const MessageType<Req, Resp>& type) const;
  // Responds with a value, or with an error of the actor's own (kExecuted). If the value can't be
  // encoded, the sender gets kInternal, kExecuted.
  template <typename Req, typename Resp>
  void Answer(const MessageType<Req, Resp>& type,
              const std::type_identity_t<absl::StatusOr<Resp>>& answer);
  // The same with a status. OK is a response only if Resp is NoPayload.
  template <typename Req, typename Resp, std::same_as<absl::Status> Status>
  void Answer(const MessageType<Req, Resp>& type, const Status& status);
};

namespace internal {

absl::Status WrongTypeError(std::string_view type, std::string_view wanted);
// A ClosedError that carries the error with which the actor has ended, and the text of that error.
absl::Status ClosedBecause(std::string_view name, const absl::Status& cause);
std::string CauseOfClosing(const absl::Status& closed);
// The actor `name` has no handler for `type`.
absl::Status UnknownTypeError(std::string_view name, std::string_view type);
absl::Status UnreadableError(std::string_view type, const absl::Status& why);

template <typename Resp>
void AnswerWithStatus(ReplyToken& token, const absl::Status& status) {
  if (!status.ok()) return token.Fail(status);
  if (!token) return;
  std::is_same_v<Resp, NoPayload> ? token.Answer(Buffer())
                                  : token.Fail(absl::InternalError("the handler gave no response"));
}

template <typename Resp>
void AnswerWith(ReplyToken& token, std::string_view type, const absl::StatusOr<Resp>& answer) {
  if (!answer.ok()) return token.Fail(answer.status());
  if (!token) return;
  if constexpr (std::is_same_v<Resp, NoPayload>) {
    token.Answer(Buffer());
  } else {
    Buffer bytes = token.NewBuffer(SizeHint(*answer));
    const absl::Status encoded = Encode(*answer, bytes);
    if (!encoded.ok()) return token.FailEncoding(type, encoded);
    token.Answer(std::move(bytes));
  }
}

}  // namespace internal

template <typename Req, typename Resp>
absl::StatusOr<Req> Letter::Read(const MessageType<Req, Resp>& type) const {
  if (!Is(type)) return internal::WrongTypeError(this->type(), type.name());
  absl::StatusOr<Req> request(internal::kInPlace);
  const absl::Status read = Decode(body(), *request, type.limits());
  if (!read.ok()) request = internal::UnreadableError(type.name(), read);
  return request;
}

template <typename Req, typename Resp>
void Letter::Answer(const MessageType<Req, Resp>& type,
                    const std::type_identity_t<absl::StatusOr<Resp>>& answer) {
  internal::AnswerWith(reply, type.name(), answer);
}

template <typename Req, typename Resp, std::same_as<absl::Status> Status>
void Letter::Answer(const MessageType<Req, Resp>& /*type*/, const Status& status) {
  internal::AnswerWithStatus<Resp>(reply, status);
}

}  // namespace grid

#endif  // GRID_GRID_ACTOR_LETTER_H_
