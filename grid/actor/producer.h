// Producer: collects items, and sends them in batches, one after the other, to Recipients or to a
// topic.
//
//   inline constexpr MessageType<std::vector<Line>> kLines{"log.lines"};   // a batch of them
//
//   absl::StatusOr<std::unique_ptr<Producer<Line>>> log = Producer<Line>::Make(
//       system.To(Selector::Under(*Path::Parse("ops/log"))), kLines,
//       {.io = &io, .on_failure = [](const BatchFailure& failure) {
//          return IsSafeToRetry(failure.status) ? ProducerDecision::RetryAfter(1s)
//                                               : ProducerDecision::FailAndContinue();
//        }});
//   absl::Status sent = co_await (*log)->Produce(line);
//   ProducerRest left = co_await (*log)->Stop();
//
// Items are sent in the order of Produce. While a batch is in flight, the next one fills. Without
// `linger`, a batch is sent as soon as the previous one is done, so a single item is sent at once.
//
// If a batch fails after all attempts of the CallPolicy, `on_failure` decides what happens to it.
// The function gets the worst delivery class of all attempts, and nothing is sent again unless it
// asks for a retry. A retry sends the same batch, even to Recipients that already have it. On a
// topic (Publisher) a retry goes only to the subscribers that were not reached, under the same
// number. If no subscriber was contacted before, the batch gets a new number.
// A subscriber that drops repeated numbers thus gets each item once. A retry waits for a failed subscriber
// that is away, and leaves it out once it is no receiver. A job that then has no group goes to any worker.
//
// Any thread, but the destructor must run on a thread that runs `io`, or while none does. The
// destructor abandons the remaining items, and logs that. Completions run on their associated executor, otherwise
// on the thread of `io`, never inside the call that starts them. A Producer may outlive the
// ActorSystem: batches then fail.
#ifndef GRID_GRID_ACTOR_PRODUCER_H_
#define GRID_GRID_ACTOR_PRODUCER_H_

#include <boost/asio/io_context.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/internal/send/encoded_message.h"
#include "grid/actor/message_type.h"
#include "grid/actor/publisher.h"
#include "grid/actor/recipients.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "handlers/completion.h"
#include "serialization/messagepack.h"

namespace grid {

namespace asio = boost::asio;

// A batch that could not be sent.
struct BatchFailure {
  // Why the last attempt has failed, with the worst delivery class of all attempts.
  absl::Status status = {};
  uint32_t attempt = 1;  // number of that attempt, from 1
  size_t items = 0;
};

// What happens to a failed batch.
struct ProducerDecision {
  enum class What {
    kFailAndStop,      // its items fail, waiting items fail as not sent, no more are taken
    kFailAndContinue,  // its items fail; the next batch is sent
    kRetryAfter,       // it is sent again `after` from now; later items wait
    kRetryNow,
  };
  static ProducerDecision FailAndStop() { return {What::kFailAndStop}; }
  static ProducerDecision FailAndContinue() { return {What::kFailAndContinue}; }
  static ProducerDecision RetryAfter(std::chrono::milliseconds after) {
    return {What::kRetryAfter, after};
  }
  static ProducerDecision RetryNow() { return {What::kRetryNow}; }

  What what = What::kFailAndStop;
  std::chrono::milliseconds after{0};  // 0 to a day; other values are clamped
};

struct ProducerOptions {
  // Runs the producer. If several threads run the io_context, the producer uses one at a time. It
  // must exist until the producer is destroyed and the manager has stopped. Required.
  boost::asio::io_context* io = nullptr;
  // Limits for one batch. The first item of a batch may be larger than `max_batch_bytes`.
  size_t max_batch = 2'000;  // items, 1 to 1,000,000, and no more than the message type can decode
  size_t max_batch_bytes = size_t{4} << 20;  // at least 1
  // How long an item may wait for others to fill its batch; 0 to a day.
  std::chrono::milliseconds linger{0};
  // Limits of the items that are not sent yet, including the batch in flight. Beyond them Produce
  // is rejected. An empty queue takes an item of any size.
  size_t max_queue = 100'000;  // 1 to 100,000,000
  size_t max_queue_bytes = size_t{64} << 20;
  // Decides what happens to a failed batch. Called on the thread of `io`. An exception is logged,
  // and counts as FailAndStop. Null: FailAndStop, so that no later item overtakes a failed one.
  // It is also asked when a batch would fail only for subscribers that are away. FailAndContinue then
  // fails the batch, which stays queued for them. After any other decision, or without this function, it
  // keeps waiting within the policy's deadline.
  std::function<ProducerDecision(const BatchFailure& failure)> on_failure = nullptr;
  // How long Stop goes on sending the items that are left; 0 to a day.
  std::chrono::milliseconds drain{30'000};

  std::shared_ptr<Clock> clock = nullptr;  // null: the real one
  std::shared_ptr<LogSink> log = nullptr;  // null: DefaultLog

  // kInvalidArgument names the option and its range.
  absl::Status Check() const;
};

// What a producer had not sent when it stopped.
struct ProducerRest {
  // OK: nothing is left. kDeadlineExceeded: ProducerOptions::drain was not enough. Otherwise the
  // failure that had stopped the producer before.
  absl::Status status = {};
  size_t not_executed = 0;    // items that were not sent, or refused
  size_t maybe_executed = 0;  // items of a batch that may have been executed

  size_t items() const { return not_executed + maybe_executed; }
};

// Totals, except the fields marked as gauges.
struct ProducerStats {
  uint64_t produced = 0;               // items taken
  uint64_t sent = 0, failed = 0;       // items of these
  uint64_t batches = 0;                // batches sent
  uint64_t failures = 0, retries = 0;  // of batches
  uint64_t queue_limit = 0;            // items rejected by max_queue or max_queue_bytes
  uint64_t refused = 0;                // items that could not be encoded, or came after the stop
  uint64_t decision_errors = 0;        // exceptions of on_failure
  uint64_t waiting = 0;                // gauge: items that are not sent yet
  uint64_t waiting_bytes = 0;          // gauge: bytes of these
  uint64_t under_way = 0;              // gauge: items of the batch in flight, 0 in a pause
};

namespace internal {

class ProducerCore;

// Sends a batch, one at a time. Errors carry their delivery class. `again`: the last batch is sent
// once more, which has failed; to a topic, it goes only to the subscribers that were not reached.
using BatchSink =
    absl::AnyInvocable<void(EncodedMessage batch, bool again, AbsenceHandler on_absent,
                            Completion<absl::Status> completion)>;
BatchSink SinkTo(std::shared_ptr<RecipientsCore> to);
BatchSink SinkTo(std::shared_ptr<PublisherCore> to);

// kInvalidArgument names the option.
absl::StatusOr<std::shared_ptr<ProducerCore>> MakeProducer(BatchSink sink, std::string_view type,
                                                           const DecodeLimits& limits,
                                                           ProducerOptions options);
// `encoded`: an error refuses the item.
void StartProduce(const std::shared_ptr<ProducerCore>& core, Buffer item, absl::Status encoded,
                  Completion<absl::Status> completion);
void StartStop(const std::shared_ptr<ProducerCore>& core, Completion<ProducerRest> completion);
ProducerStats StatsOf(const ProducerCore& core);
absl::Status StatusOf(const ProducerCore& core);
void Close(std::shared_ptr<ProducerCore> core, const FailureLogger& logger);

}  // namespace internal

// A batch is a MessagePack array of Items. `Item` must use the MessagePack codec, and must not be a
// byte.
template <typename Item>
class Producer {
 public:
  static_assert(std::is_base_of_v<MessagePackCodec<std::vector<Item>>, Codec<std::vector<Item>>> &&
                    std::is_base_of_v<MessagePackCodec<Item>, Codec<Item>>,
                "items are encoded one by one, as MessagePack: a codec of yours can't be used");
  static_assert(!std::is_integral_v<Item> || sizeof(Item) > 1, "an array of bytes is no batch");

  // Each batch is one message, to one or all of `to` as its Routing says. It counts as sent once it
  // is acknowledged as the CallPolicy says. kInvalidArgument names the option.
  template <typename Resp>
  static absl::StatusOr<std::unique_ptr<Producer>> Make(
      const Recipients& to, const MessageType<std::vector<Item>, Resp>& type,
      ProducerOptions options) {
    return Made(internal::SinkTo(to.core_), to.core_, type, std::move(options));
  }
  // Each batch is one publication. It counts as sent once every subscriber was reached, also if
  // there is none.
  template <typename Resp>
  static absl::StatusOr<std::unique_ptr<Producer>> Make(
      const Publisher& to, const MessageType<std::vector<Item>, Resp>& type,
      ProducerOptions options) {
    return Made(internal::SinkTo(to.core_), to.to(), type, std::move(options));
  }
  ~Producer() { internal::Close(std::move(core_), logger_); }
  Producer(const Producer&) = delete;
  Producer& operator=(const Producer&) = delete;

  // Completes with OK once the item's batch is sent, or with the batch's error if the batch fails
  // and is not retried. Other errors:
  //   kResourceExhausted, rejected: the queue is full.
  //   kInvalidArgument, not sent: the item can't be encoded.
  //   kFailedPrecondition, not sent: the producer has stopped.
  //   kCancelled, not sent: its cancellation slot was signalled before the item became part of a
  //     batch. A later cancellation has no effect.
  // With asio::detached, an error is logged at a limited rate. An empty callback ignores it.
  template <typename Token = asio::use_awaitable_t<>>
  auto Produce(const Item& item, Token&& token = Token()) {
    if constexpr (internal::kIsDetached<Token>) {
      Produce(item, logger_);
    } else {
      Buffer bytes;
      absl::Status encoded = MessagePackCodec<Item>::Encode(item, bytes);
      return internal::Initiate<Token, absl::Status>(token, &internal::StartProduce, core_,
                                                     std::move(bytes), std::move(encoded));
    }
  }

  // Takes no more items, and sends those that are left, without lingering. `on_failure` still
  // decides about failures. After `drain` the remaining items fail with kDeadlineExceeded and their
  // delivery class. Completes with what was left. Idempotent.
  template <typename Token = asio::use_awaitable_t<>>
  auto Stop(Token&& token = Token()) {
    return internal::Initiate<Token, ProducerRest>(token, &internal::StartStop, core_);
  }

  // OK as long as it takes items; otherwise what Produce fails with.
  absl::Status status() const { return internal::StatusOf(*core_); }
  ProducerStats Stats() const { return internal::StatsOf(*core_); }

 private:
  Producer(std::shared_ptr<internal::ProducerCore> core, internal::FailureLogger logger)
      : core_(std::move(core)), logger_(std::move(logger)) {}

  template <typename Resp>
  static absl::StatusOr<std::unique_ptr<Producer>> Made(
      internal::BatchSink sink, std::shared_ptr<internal::RecipientsCore> to,
      const MessageType<std::vector<Item>, Resp>& type, ProducerOptions options) {
    internal::FailureLogger logger{std::move(to), type.name(), options.log};
    auto core =
        internal::MakeProducer(std::move(sink), type.name(), type.limits(), std::move(options));
    if (!core.ok()) return core.status();
    return std::unique_ptr<Producer>(new Producer(*std::move(core), std::move(logger)));
  }

  std::shared_ptr<internal::ProducerCore> core_;  // until the end
  const internal::FailureLogger logger_;
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_PRODUCER_H_
