// MessageCarrier: brings messages to targets, in this process or over grid, for Recipients.
// Attempt: takes the outcome of one message to one target.
// LetterBox: where the letters for one target arrive.
// LocalLetters: makes the letters that stay in this process.
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_MESSAGE_CARRIER_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_MESSAGE_CARRIER_H_

#include <array>
#include <cstddef>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/internal/locate/destination.h"
#include "grid/actor/internal/send/encoded_message.h"
#include "grid/actor/letter.h"
#include "grid/actor/target.h"
#include "grid/runtime/link/call_cancellation.h"
#include "handlers/internal/interceptor_chain.h"
#include "handlers/reply_handler.h"
#include "handlers/stream.h"
#include "serialization/buffer_pool.h"

namespace grid::internal {

// Where the letters for one target arrive: an actor or a mailbox.
class LetterBox {
 public:
  virtual ~LetterBox() = default;
  // Takes the letter, whose sender and deadline are set, and answers its ReplyToken in any case.
  // Where letter.acknowledge is kDelivered, the answer is nil once the letter is in the mailbox;
  // where it is kAccepted, at once. An error of the handler is then only logged and counted.
  // False: the sender was told that the letter is rejected, and `letter` still has its bytes.
  virtual bool Put(Letter&& letter) = 0;
  // Takes a letter without a ReplyToken, if there is room. False: the letter is unchanged, and must
  // go through Put.
  virtual bool PutAtOnce(Letter& /*letter*/) { return false; }
  // How much of its capacity is used, from 0 to 1.
  virtual double fill() { return 0; }
  // Whether the library has begun to stop an actor with a stop hook. It serves until it has a permit.
  virtual bool retiring() const { return false; }
};

class LocalLetters {
 public:
  // `self`: our own member.
  explicit LocalLetters(std::string self);

  const std::string& self() const { return self_; }
  const Caller& process() const { return sender_->process; }
  // A letter with a copy of the message's bytes, without a ReplyToken and a Cancellation.
  Letter Make(const EncodedMessage& message) const;

 private:
  const std::string self_;
  const std::shared_ptr<const Sender> sender_;  // our process, no actor
  std::array<std::shared_ptr<const Sender>, 16> sender_by_thread_;
  const std::shared_ptr<BufferPool> pool_ = BufferPool::Create();
};

// The MessageCarrier calls one of the two functions, once.
class Attempt {
 public:
  struct Request {
    ReplyHandler reply;  // gets the bytes of an outcome (actor_protocol.h)
    std::shared_ptr<CallCancellation> cancellation;
  };

  virtual std::unique_ptr<OutcomeSink> AsSink() = 0;
  // For a message that goes over a connection: it costs less than a sink and its Cancellation.
  virtual Request AsRequest() = 0;

 protected:
  ~Attempt() = default;
};

// The client interceptors for the messages to one member.
struct ClientInterception {
  std::shared_ptr<const InterceptorChain> chain = {};  // null: none
  std::shared_ptr<const Caller> remote = {};
};

// Copies the bytes of a message before the function that gets it returns. The sinks get the
// outcomes on any thread, perhaps inside that function: the answer's bytes (nil where acknowledge
// is less than kProcessed), or a status with its delivery class. A message without an outcome is
// given up through its sinks' Cancellation, or that of its request: kCancelled, kMaybeExecuted unless
// it was never sent.
class MessageCarrier {
 public:
  virtual ~MessageCarrier() = default;

  // For targets of our own member, which are reached without a connection.
  virtual std::shared_ptr<const LocalLetters> letters() const = 0;

  // `to` is valid until the attempt has its outcome, which may be before this function returns.
  // The headroom of the message's body may be written to.
  virtual void Deliver(Destination& to, EncodedMessage& message, Attempt& attempt) = 0;
  // The same to several targets of one member, as one message. Each target has a sink, and all
  // sinks have the same Cancellation.
  virtual void DeliverMany(const std::string& member, const std::vector<Target>& targets,
                           const EncodedMessage& message,
                           std::vector<std::unique_ptr<OutcomeSink>> sinks) = 0;

  // Opens a topic stream (topic_protocol.h). If that fails, the publisher uses DeliverMany.
  virtual absl::StatusOr<Stream> OpenTopic(const std::string& /*member*/, BytesView /*open*/) {
    return absl::UnimplementedError("this carrier has no streams");
  }

  // For the frames of such a stream. Deliver and DeliverMany run the interceptors by themselves.
  virtual ClientInterception InterceptionFor(const std::string& /*member*/) { return {}; }

  // When a large message from `member`, or a part of one, has last arrived.
  virtual TimePoint LastBulkInputFrom(const std::string& /*member*/) const { return {}; }

  // The box of a target of our own member; null when it is not there. Only for letters of our own
  // process, which every target trusts. Once the target is gone its box takes none.
  virtual std::shared_ptr<LetterBox> BoxHere(const Target& /*target*/) { return nullptr; }

  // The delivered message has missed its deadline. Records that, unless it went over a connection,
  // whose other end does.
  virtual void OnTimeout(const Target& /*target*/, const EncodedMessage& /*message*/,
                         TimePoint /*begun*/) {}
  // The message to `actor` has failed for good, and no member has recorded its end.
  virtual void OnUnhandled(std::string_view /*actor*/, const EncodedMessage& /*message*/,
                           TimePoint /*begun*/, const absl::Status& /*why*/) {}

  // OK if this thread may wait for the outcome of a message.
  virtual absl::Status CheckMayBlock() const { return absl::OkStatus(); }

  // Calls `done` with OK once there is a connection to `member`, or with the reason why there never
  // will be; perhaps inside this call, but never under a lock of the MessageCarrier.
  virtual void WhenConnected(const std::string& member,
                             absl::AnyInvocable<void(absl::Status)> done) = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_MESSAGE_CARRIER_H_
