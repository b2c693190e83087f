// PacedTopic: what a Publisher does whose subscribers do not wait for each other: each has a queue of
// its own, from which one message at a time is on its way.
//
//   Publish --> arrived_ --(who subscribes?)--> the queue of each subscriber --> GatherOperation
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_PACED_TOPIC_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_PACED_TOPIC_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/actor/internal/send/recipients_core.h"
#include "grid/actor/publisher.h"

namespace grid::internal {

class PacedTopic final : public std::enable_shared_from_this<PacedTopic> {
 public:
  // `first`: the number of the first publication.
  PacedTopic(std::shared_ptr<RecipientsCore> to, const PublisherOptions& options,
             const Publication& first)
      : to_(std::move(to)), options_(options), next_(first) {}

  // `message` has been checked.
  void Publish(EncodedMessage&& message, PublishCompletion completion);
  void AddTo(PublisherStats& stats) const;

 private:
  using Message = std::shared_ptr<const EncodedMessage>;
  // Its name and its member: it stays the same when it has to register again.
  using Subscriber = std::pair<Name, std::string>;
  struct Arrived {
    std::shared_ptr<EncodedMessage> message;
    PublishCompletion completion;
  };
  struct Queue {
    std::deque<Message> waiting = {};
    size_t bytes = 0;
    bool sends = false;
    uint64_t given_up = 0;  // the epoch of the subscriber that gets no more; 0: none
  };

  // One thread at a time: all that have arrived get their numbers, and go into the queues. `asked`:
  // why nobody knows who subscribes.
  void SpreadArrived(const absl::Status& asked);
  absl::StatusOr<PublishReport> Spread(std::shared_ptr<EncodedMessage> message,
                                       std::vector<Subscriber>& idle)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // OK, or why this message does not get to `target`.
  absl::Status Enqueue(const Target& target, const Message& message, std::vector<Subscriber>& idle)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  // Sends what comes next to `subscriber`, and so on.
  void Send(const Subscriber& subscriber);
  void OnSent(const Subscriber& subscriber, const RawResults& results);

  const std::shared_ptr<RecipientsCore> to_;
  const PublisherOptions options_;

  mutable std::mutex mutex_;
  Publication next_ ABSL_GUARDED_BY(mutex_);
  std::deque<Arrived> arrived_ ABSL_GUARDED_BY(mutex_);
  bool spreads_ ABSL_GUARDED_BY(mutex_) = false;
  std::map<Subscriber, Queue> queues_ ABSL_GUARDED_BY(mutex_);
  PublisherStats stats_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_PACED_TOPIC_H_
