// Publisher: sends numbered messages to every subscriber of a topic.
//
// A topic is a path. Its subscribers are the shared registrations under it: actors or mailboxes
// that were started there with Holding::kShared, in any process. There is no broker that could
// fail. Subscriptions to patterns that match the path (Node::Subscribe) get its messages too.
//
//   Publisher orders(system.To(Selector::Under(*Path::Parse("shop/orders")), Routing::All()));
//   absl::StatusOr<PublishReport> report = co_await orders.Publish(kOrder, order);
//   if (report.ok() && !report->failed.empty()) report = co_await orders.Republish(...);
//
//   node.Subscribe("shop/orders", kOrder, [](const Order& order) { ... });   // a function
//   co_await system.Start(*Name::Parse("shop/orders/audit"), MakeAudit,   // an actor
//                         {.holding = Holding::kShared});
//
// The Recipients define the subscribers (Selector), whether a message goes to all of them or to one
// of each group below the path (Routing::All, OnePerNextSegment), and when a subscriber counts as
// reached (CallPolicy::acknowledge). Subscribers see the numbers (Sender::publication,
// SequenceCheck).
// With Selector::Where, the node follows all changes below the path, and filters them itself.
//
// Delivery: OK means that each receiver has handled the message, without an error or exception. Any
// other outcome is an error that names the receiver, and the others still get the message.
// grid/docs/reference/guarantees.md says which subscribers are receivers. A publication to groups needs
// one. Without any it waits for CallPolicy::hand_over, or with `wait_for_holder` until the deadline. It
// then fails with kNotFound, not sent.
//
// Order: messages are numbered in the order in which one thread calls Publish, and each subscriber
// gets them in the order of their numbers, even with retries. Many are in flight at a time, but a
// subscriber gets the next one only when it has reached the acknowledgement level for the previous
// one. A message may arrive late in three cases: it failed but may have been executed (after a
// deadline or a lost connection), it is republished, or it fails over to another subscriber of its
// group while `max_under_way` is above 1.
//
// Slow subscribers: by default a slow subscriber delays all others once it is `max_under_way`
// messages behind, each at most until the policy's deadline. If the acknowledgement level is below
// kProcessed, only a full mailbox causes a delay, and only for the topics that it subscribes to.
//
// The wait for a full mailbox or connection uses no attempt, and fails with kResourceExhausted at the
// deadline. A publication does not wait in these cases:
//   - The policy has one attempt, sets `deduplicate`, or turns `retry_rejected` off.
//   - Another subscriber of the group can take the message.
//   - The mailbox drops messages when it overflows.
//
// PublisherOptions::slow avoids the delay for all slow subscribers. Each subscriber then has a queue
// of its own, and still gets the messages in order:
//
//   Publisher prices(system.To(topic, Routing::All()),
//                    {.slow = PublisherOptions::Slow::kDropOldest, .max_behind = 100});
//
// A subscriber that is away, as when its member restarts, delays no other. Up to `max_behind` messages
// wait for the next holder of its name, until the policy's deadline. Their results wait for
// CallPolicy::hand_over, or 1 s if its member has failed, and then list it as failed with kUnavailable.
// A publication from OnStart or a stop hook does not wait for it (PublishReport::queued).
//
// Node::Stop, also of a client, waits for the publications that have completed and are still queued.
// It fails with kDataLoss if one does not arrive at a subscriber that was reported as reached or queued.
// The same holds for all earlier publications to the node's own subscribers.
//
// Copies are the same publisher. Publications in flight continue after the last copy is destroyed.
// A Publisher may outlive the system: everything then fails with kFailedPrecondition or kCancelled.
// Any thread. Completions run on their associated executor, otherwise on the thread that produces
// the result (do not block there), possibly before Publish returns.
#ifndef GRID_GRID_ACTOR_PUBLISHER_H_
#define GRID_GRID_ACTOR_PUBLISHER_H_

#include <boost/asio/use_awaitable.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/internal/send/encoded_message.h"
#include "grid/actor/message_type.h"
#include "grid/actor/publication.h"
#include "grid/actor/recipients.h"
#include "grid/actor/target.h"
#include "handlers/blocking_call.h"
#include "handlers/completion.h"
#include "handlers/typed.h"

namespace grid {

namespace asio = boost::asio;

struct PublisherOptions {
  // What becomes of a subscriber that is slower than the topic.
  enum class Slow {
    kWaitFor,     // publications wait for it
    kDropOldest,  // once `max_behind` messages wait for it, it misses the oldest of them
    kDropNewest,  // once `max_behind` messages wait for it, it misses new ones
    kGiveUp,      // it gets nothing more, until it subscribes again
  };

  // Identifies the publisher to its subscribers. 0: random. With a fixed id, subscribers recognise
  // a publisher that is created again, and notice the restart. No two publishers may have the same
  // id at a time.
  uint64_t id = 0;
  // Publications in flight at a time, up to 1000. 0 means 512, and 1 with Routing::OnePerNextSegment;
  // see "Order".
  size_t max_under_way = 0;
  // Limits for the publications that are queued for sending. Beyond them Publish is rejected.
  size_t max_queue = 10'000;  // 0 to 1,000,000
  // At least 1. An empty queue accepts a publication of any size.
  size_t max_queue_bytes = size_t{64} << 20;

  // With any value but kWaitFor, Publish completes as soon as the message is in each subscriber's
  // queue, and its report counts these subscribers as `reached`. `max_queue_bytes` and `max_behind`
  // then limit each subscriber's queue. `max_queue` limits the publications that wait for the
  // directory to list the subscribers. `max_under_way` has no effect, and a publication can't be
  // cancelled. Messages in flight are never dropped. PublisherStats::missed and given_up count the losses,
  // and the publisher logs the handlers' errors.
  Slow slow = Slow::kWaitFor;
  size_t max_behind = 1'000;  // messages; 1 to 1,000,000

  // kInvalidArgument names the field and its range.
  absl::Status Check() const;
};

// The outcome of one publication.
struct PublishReport {
  struct Failure {
    Target target;
    absl::Status status = {};  // with its delivery class
  };

  Publication publication;
  std::vector<Target> reached;  // at the policy's acknowledgement level
  std::vector<Failure> failed = {};
  // Only for a publication from OnStart or a stop hook: the subscribers that are away. The message is
  // queued for them. If it never arrives, it is logged and counted in ActorStats::publications_lost.
  std::vector<Target> queued = {};

  // The number of subscribers that the message was addressed to.
  size_t meant() const { return reached.size() + failed.size() + queued.size(); }
  // OK if no subscriber has failed, also if there is none. Otherwise the first error, with the
  // number of failures in its text, and the worst delivery class: kExecuted if any subscriber was
  // reached.
  absl::Status status() const;
};

// Totals, except the fields marked as gauges.
struct PublisherStats {
  uint64_t published = 0, republished = 0;  // publications begun
  uint64_t reached = 0, failed = 0;         // subscribers of all these
  uint64_t not_published = 0;               // begun, but failed before any subscriber was asked
  uint64_t waiting = 0, under_way = 0;      // gauges
  uint64_t queue_limit = 0;                 // rejected because of max_queue or max_queue_bytes
  uint64_t cancelled = 0;                   // by their callers
  uint64_t missed = 0;                      // messages that slow or absent subscribers did not get
  uint64_t given_up = 0;                    // slow subscribers that get nothing more
};

namespace internal {

class PublisherCore;
class TopicTable;
using PublishCompletion = Completion<absl::StatusOr<PublishReport>>;
// Called at most once, when a publication waits only for absent subscribers. `pass` ends that wait,
// and the publication then fails with an error like `failure`.
using AbsenceHandler =
    std::function<void(const absl::Status& failure, const std::function<void()>& pass)>;

// `again`: the report of a message that is republished.
void StartPublish(const std::shared_ptr<PublisherCore>& core, EncodedMessage&& message,
                  std::optional<PublishReport> again, PublishCompletion completion);
// The same for a Producer, which waits for absent subscribers unless `on_absent` passes them.
void StartPublishBatch(const std::shared_ptr<PublisherCore>& core, EncodedMessage&& message,
                       std::optional<PublishReport> again, AbsenceHandler on_absent,
                       PublishCompletion completion);
void StartPublishWithoutReport(const std::shared_ptr<PublisherCore>& core, EncodedMessage&& message,
                               SendCompletion completion);

}  // namespace internal

class Publisher {
 public:
  // If the options or the Routing are invalid, every Publish fails with that error.
  explicit Publisher(const Recipients& to, const PublisherOptions& options = {});

  // Completes with the report once each subscriber was reached or has failed after the policy's
  // retries. A subscriber that unsubscribes before it gets the message is left out. Publish itself
  // fails (not sent or rejected) only if no subscriber was contacted: with kResourceExhausted if
  // the queue is full, with kInvalidArgument if the message can't be published, with kNotFound if
  // no group has a worker, or with the directory's error.
  //
  // A message that is refused, or cancelled while it is queued, gets no number. A message that
  // fails after it has left the queue does use a number, so that subscribers notice the gap. The
  // policy's deadline limits the wait for the list of subscribers, and begins again for each
  // subscriber when the message is its next one. Terminal cancellation completes with kCancelled,
  // or with a report in which the subscribers not yet reached have failed with kCancelled.
  template <typename Req, typename Resp, typename Token = asio::use_awaitable_t<>>
  auto Publish(const MessageType<Req, Resp>& type, const std::type_identity_t<Req>& message,
               Token&& token = Token()) const {
    return Start(type, message, std::nullopt, std::forward<Token>(token));
  }

  // Publishes like Publish, but without a report, whose cost grows with the number of subscribers.
  // Completes with the error of Publish, or with what PublishReport::status would say. With
  // asio::detached, both log a failure at a limited rate. An empty callback ignores it.
  template <typename Req, typename Resp, typename Token = asio::use_awaitable_t<>>
  auto Send(const MessageType<Req, Resp>& type, const std::type_identity_t<Req>& message,
            Token&& token = Token()) const {
    if constexpr (internal::kIsDetached<Token>) {
      Send(type, message, internal::FailureLogger{to(), type.name()});
    } else {
      return internal::Initiate<Token, absl::Status>(token, &internal::StartPublishWithoutReport,
                                                     core_,
                                                     Recipients::Encoded<NoPayload>(type, message));
    }
  }

  // Send for threads that may block. It fails where Recipients::SendBlocking does.
  template <typename Req, typename Resp>
  absl::Status SendBlocking(const MessageType<Req, Resp>& type,
                            const std::type_identity_t<Req>& message) const {
    if (absl::Status may = CheckMayBlock(); !may.ok()) return may;
    return BlockingCall<absl::Status>(
        [&](auto handler) { Send(type, message, std::move(handler)); });
  }

  // Sends the same message again, with its original number, to the subscribers that `report` lists
  // as failed. It goes to each holder of such a name that has not had it, and for a group to the next
  // worker. It passes the same queues as a new publication.
  //
  // Completes like Publish, with an updated report: reached subscribers stay in it. A failed subscriber
  // or group that is no receiver any more stays failed, with kNotFound. Fails with kInvalidArgument for a
  // report of another publisher or another incarnation.
  template <typename Req, typename Resp, typename Token = asio::use_awaitable_t<>>
  auto Republish(const MessageType<Req, Resp>& type, const std::type_identity_t<Req>& message,
                 PublishReport report, Token&& token = Token()) const {
    return Start(type, message, std::move(report), std::forward<Token>(token));
  }

  PublisherStats Stats() const;

 private:
  template <typename Item>
  friend class Producer;
  friend class internal::TopicTable;

  absl::Status CheckMayBlock() const;
  const std::shared_ptr<internal::RecipientsCore>& to() const;

  template <typename Req, typename Resp, typename Token>
  auto Start(const MessageType<Req, Resp>& type, const Req& message,
             std::optional<PublishReport> again, Token&& token) const {
    if constexpr (internal::kIsDetached<Token>) {
      Start(type, message, std::move(again), internal::FailureLogger{to(), type.name()});
    } else {
      return internal::Initiate<Token, absl::StatusOr<PublishReport>>(
          token, &internal::StartPublish, core_, Recipients::Encoded<NoPayload>(type, message),
          std::move(again));
    }
  }

  std::shared_ptr<internal::PublisherCore> core_;
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_PUBLISHER_H_
