// Ready-made subscribers of a topic: Hears calls a function, and PassesOn forwards to an actor.
//
//   const ActorOptions subscriber{.holding = Holding::kShared};
//   co_await system.Start(*Name::Parse("shop/orders/log"),
//                         Hears(kOrder, [](const Order& order) { Log(order); }), subscriber);
//   co_await system.Start(*Name::Parse("shop/orders/audit"),
//                         PassesOn(kOrder, system.To("shop/audit/7")), subscriber);
//
// The second subscriber also activates shop/audit/7, if its Kind has Activation::OnCall.
#ifndef GRID_GRID_ACTOR_SUBSCRIBER_H_
#define GRID_GRID_ACTOR_SUBSCRIBER_H_

#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/actor.h"
#include "grid/actor/message_type.h"
#include "grid/actor/recipients.h"

namespace grid {

namespace internal {

class Subscriber final : public Actor {
 public:
  template <typename Req, typename Function>
  Subscriber(const MessageType<Req>& type, Function function) {
    On(type, std::move(function));
  }
};

template <typename Req, typename Function>
ActorFactory SubscriberFactory(const MessageType<Req>& type, Function function) {
  return [type, function = std::move(function)]() -> absl::StatusOr<std::unique_ptr<Actor>> {
    return std::make_unique<Subscriber>(type, function);
  };
}

}  // namespace internal

// `hear` is void(const Req&), copyable, and must not block (actor.h).
template <typename Req, typename Hear>
ActorFactory Hears(const MessageType<Req>& type, Hear hear) {
  return internal::SubscriberFactory(
      type, [hear = std::move(hear)](const Req& message, ActorContext&) -> absl::Status {
        hear(message);
        return absl::OkStatus();
      });
}

// Forwards each message to `to`. The message counts as processed once `to` has acknowledged it, at
// the level that its policy sets.
template <typename Req>
ActorFactory PassesOn(const MessageType<Req>& type, Recipients to) {
  return internal::SubscriberFactory(
      type, [type, to = std::move(to)](const Req& message, Reply<NoPayload> reply, ActorContext&) {
        to.Send(type, message, [reply = std::move(reply)](const absl::Status& sent) mutable {
          reply(sent.ok() ? absl::StatusOr<NoPayload>(NoPayload()) : sent);
        });
      });
}

}  // namespace grid

#endif  // GRID_GRID_ACTOR_SUBSCRIBER_H_
