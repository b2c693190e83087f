// Sends a publication again to the subscribers that its report lists as failed. It uses no queue of the
// publisher. Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_REPUBLISH_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_REPUBLISH_H_

#include <functional>
#include <memory>

#include "grid/actor/internal/send/recipients_core.h"
#include "grid/actor/publisher.h"

namespace grid::internal {

// Adds one to a counter of the publisher.
using CountRepublished = std::function<void(uint64_t PublisherStats::*)>;

void RepublishToFailed(const std::shared_ptr<RecipientsCore>& to, EncodedMessage&& message,
                       PublishReport report, const CountRepublished& count,
                       PublishCompletion completion);

// The handle through which the publisher of `to` reaches an actor of Kind::subscriptions.
std::shared_ptr<RecipientsCore> HandleByName(const RecipientsCore& to, const Name& actor);

// The same publication, without a copy of its body.
inline EncodedMessage SamePublication(const std::shared_ptr<const EncodedMessage>& message) {
  return {.type = message->type,
          .same = message,
          .publication = message->publication,
          .for_all = message->for_all,
          .topic = message->topic};
}

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_REPUBLISH_H_
