// Publisher: sends numbered messages to every subscriber of a topic.
//
// A topic is a path. Its subscribers are the shared registrations under it: actors or mailboxes
// that were started there with Holding::kShared, in any process. There is no broker, so none can be
// lost.
//
//   Publisher orders(system.To(Selector::Under(*Path::Parse("shop/orders")), Routing::All()));
//   absl::StatusOr<PublishReport> report = co_await orders.Publish(kOrder, order);
//   if (report.ok() && !report->failed.empty()) report = co_await orders.Republish(...);
//
//   co_await system.Start(*Name::Parse("shop/orders/audit"), MakeAudit,   // a subscriber
//                         {.holding = Holding::kShared});
//
// The Recipients say who the subscribers are (Selector), whether all of them get a message or one
// of each group below the path (Routing::All, OnePerNextSegment), and when a subscriber counts as
// reached (CallPolicy::acknowledge). Subscribers see the numbers (Sender::publication,
// SequenceCheck).
//
// Order: messages are numbered in the order in which one thread calls Publish. With `max_under_way`
// 1, the default, a message is sent once each subscriber was reached by the one before, or has
// failed. So each mailbox gets them in the order of their numbers, whatever was retried. There is
// one exception: a message that may have been executed (a deadline, a lost connection) may still
// arrive later. A slow subscriber delays all others, until the policy's deadline at most; if the
// acknowledgement is less than kProcessed, only a full mailbox is slow. With a greater
// `max_under_way` messages may overtake each other, and their numbers show it.
//
// Pace: with PublisherOptions::slow nobody waits for a slow subscriber. Each has a queue of its own,
// and still gets the messages in order:
//
//   Publisher prices(system.To(topic, Routing::All()),
//                    {.slow = PublisherOptions::Slow::kDropOldest, .max_behind = 100});
//
// Copies are the same publisher. Publications under way go on after the last copy is gone. It may
// outlive the system: then everything fails with kFailedPrecondition or kCancelled. Any thread.
// Completions run on their associated executor, otherwise on the thread that has the outcome (do
// not block there), perhaps before Publish returns.
#ifndef GRID_GRID_ACTOR_PUBLISHER_H_
#define GRID_GRID_ACTOR_PUBLISHER_H_

#include <boost/asio/use_awaitable.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/internal/calls/encoded_message.h"
#include "grid/actor/message_type.h"
#include "grid/actor/publication.h"
#include "grid/actor/recipients.h"
#include "grid/actor/target.h"
#include "handlers/completion.h"
#include "handlers/internal/given.h"
#include "handlers/typed.h"

namespace grid {

namespace asio = boost::asio;

struct PublisherOptions {
  // What becomes of a subscriber that is slower than the topic.
  enum class Slow {
    kWaitFor,     // the next message waits for it, as "Order" says
    kDropOldest,  // once `max_behind` messages wait for it, it misses the oldest of them
    kDropNewest,  // it misses those that come then
    kGiveUp,      // it gets nothing more, until it subscribes again
  };

  // Identifies the publisher to its subscribers. 0: random. With a fixed id, subscribers recognise
  // a publisher that is made anew, and notice the restart. No two publishers may have the same id
  // at a time.
  uint64_t id = 0;
  size_t max_under_way = 1;  // publications at a time; 1 to 1000; see "Order"
  // Limits of the publications that wait for their turn. Beyond them Publish is rejected.
  size_t max_queue = 10'000;  // 0 to 1,000,000
  // At least 1. If none waits, one of any size is taken.
  size_t max_queue_bytes = size_t{64} << 20;

  // Unless it is kWaitFor, Publish completes as soon as the message waits for each subscriber: these
  // count as `reached` in its report. `max_queue_bytes` then is a limit of each subscriber's queue,
  // as `max_behind` is, `max_queue` one of the publications that wait until the directory has said who
  // subscribes, and `max_under_way` has no effect. A publication can't be cancelled.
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

  // How many subscribers it was meant for.
  size_t meant() const { return reached.size() + failed.size(); }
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
  uint64_t missed = 0;                      // messages that slow subscribers did not get
  uint64_t given_up = 0;                    // slow subscribers that get nothing more
};

namespace internal {

class PublisherCore;
using PublishCompletion = Completion<absl::StatusOr<PublishReport>>;

// `again`: the report of a message that is republished.
void StartPublish(const std::shared_ptr<PublisherCore>& core, EncodedMessage&& message,
                  std::optional<PublishReport> again, PublishCompletion completion);

}  // namespace internal

class Publisher {
 public:
  // If the options or the Routing are invalid, every Publish fails with that error.
  explicit Publisher(const Recipients& to, const PublisherOptions& options = {});

  // Completes with the report once each subscriber was reached, or has failed for good by the
  // policy. Fails, not sent or rejected, only if no subscriber was asked: with kResourceExhausted
  // if the queue is full, with kInvalidArgument if the message can't be published, or with the
  // directory's error.
  //
  // A message that is refused or cancelled before its turn takes no number. One that fails in its
  // turn does, so that subscribers notice. The policy's deadline begins with its turn. Terminal
  // cancellation completes with kCancelled, or with a report in which the subscribers not reached
  // yet have failed with kCancelled.
  template <typename Req, typename Resp, internal::GivenAs<Req> Given = internal::InBraces<Req>,
            typename Token = asio::use_awaitable_t<>>
  auto Publish(const MessageType<Req, Resp>& type, Given&& message, Token&& token = Token()) const {
    const internal::GivenValue<Req, Given, Token> given(message);
    return Start(type, *given, std::nullopt, std::forward<Token>(token));
  }

  // Sends the same message once more, with its number, to the subscribers that `report` has as
  // failed. They are selected by name: if several hold one name, each of them gets it. If more
  // names have failed than a Selector takes, all subscribers get it. A subscriber that had the
  // message recognises it by its number.
  //
  // Completes as Publish, with the report brought up to date: reached subscribers stay in it, those
  // that have gone are left out. kInvalidArgument for a report of another publisher, or of another
  // incarnation.
  template <typename Req, typename Resp, internal::GivenAs<Req> Given = internal::InBraces<Req>,
            typename Token = asio::use_awaitable_t<>>
  auto Republish(const MessageType<Req, Resp>& type, Given&& message, PublishReport report,
                 Token&& token = Token()) const {
    const internal::GivenValue<Req, Given, Token> given(message);
    return Start(type, *given, std::move(report), std::forward<Token>(token));
  }

  PublisherStats Stats() const;

 private:
  template <typename Item>
  friend class Producer;

  template <typename Req, typename Resp, typename Token>
  auto Start(const MessageType<Req, Resp>& type, const Req& message,
             std::optional<PublishReport> again, Token&& token) const {
    return internal::Initiate<Token, absl::StatusOr<PublishReport>>(
        token, &internal::StartPublish, core_, Recipients::Encoded<NoPayload>(type, message),
        std::move(again));
  }

  std::shared_ptr<internal::PublisherCore> core_;
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_PUBLISHER_H_
