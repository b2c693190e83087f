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

#include <functional>
#include <memory>
#include <string_view>
#include <type_traits>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/actor.h"
#include "grid/actor/message_type.h"
#include "grid/actor/recipients.h"

namespace grid {

struct SubscribeOptions {
  // Called when the subscriber may have missed publications: it had lost its lease, and is now registered
  // again. Reload here what the messages keep up to date. It never runs beside the subscriber's function,
  // and must not block. An exception is logged.
  std::function<void()> on_gap = nullptr;
};

namespace internal {

class Subscriber final : public Actor {
 public:
  template <typename Req, typename Function>
  Subscriber(const MessageType<Req>& type, Function function, SubscribeOptions options)
      : options_(std::move(options)) {
    On(type, std::move(function));
  }

 private:
  std::function<void()> GapHandler() const override { return options_.on_gap; }

  const SubscribeOptions options_;
};

template <typename Req, typename Function>
ActorFactory SubscriberFactory(const MessageType<Req>& type, SubscribeOptions options,
                               Function function) {
  return [type, options = std::move(options),
          function = std::move(function)]() -> absl::StatusOr<std::unique_ptr<Actor>> {
    return std::make_unique<Subscriber>(type, function, options);
  };
}

// Calls `hear` with the message, or else with the message and its topic.
template <typename Hear, typename Req>
decltype(auto) CallHear(Hear& hear, const Req& message,
                        [[maybe_unused]] const std::string_view& topic) {
  if constexpr (std::is_invocable_v<std::remove_const_t<Hear>&, const Req&>) {
    return hear(message);
  } else {
    static_assert(std::is_invocable_v<std::remove_const_t<Hear>&, const Req&, std::string_view>,
                  "a subscriber takes (const Req&) or (const Req&, std::string_view topic)");
    return hear(message, topic);
  }
}

}  // namespace internal

// `hear` takes (const Req&) or (const Req&, std::string_view topic); see Sender::topic. Both arguments
// last until it ends. It is copyable, and must not block (actor.h). It may be a coroutine: the
// message is then acknowledged at its end, and the next one waits for that. An error that `hear`
// returns fails that message at its publisher.
template <typename Req, typename Hear>
ActorFactory Hears(const MessageType<Req>& type, Hear hear, SubscribeOptions options = {}) {
  using Result = decltype(internal::CallHear(hear, std::declval<const Req&>(), {}));
  if constexpr (internal::kIsAwaitable<Result>) {
    return internal::SubscriberFactory(
        type, std::move(options),
        [hear = std::move(hear)](const Req& message,
                                 ActorContext& context) mutable -> asio::awaitable<absl::Status> {
          const std::string_view topic = context.sender().topic();
          auto running = internal::CallHear(hear, message, topic);
          if constexpr (internal::HasStatus<internal::Awaited<Result>>) {
            const auto result = co_await std::move(running);
            co_return internal::StatusIn(result);
          } else {
            (void)co_await std::move(running);
            co_return absl::OkStatus();
          }
        });
  } else {
    return internal::SubscriberFactory(
        type, std::move(options),
        [hear = std::move(hear)](const Req& message, ActorContext& context) {
          const std::string_view topic = context.sender().topic();
          if constexpr (internal::HasStatus<Result>) {
            return absl::Status(internal::StatusIn(internal::CallHear(hear, message, topic)));
          } else {
            internal::CallHear(hear, message, topic);
            return absl::OkStatus();
          }
        });
  }
}

// Forwards each message to `to`. The message counts as processed once `to` has acknowledged it, at
// the level that its policy sets.
template <typename Req>
ActorFactory PassesOn(const MessageType<Req>& type, Recipients to) {
  return internal::SubscriberFactory(
      type, {},
      [type, to = std::move(to)](const Req& message, Reply<NoPayload> reply, ActorContext&) {
        to.Send(type, message,
                [reply = std::move(reply)](const absl::Status& sent) mutable { reply(sent); });
      });
}

}  // namespace grid

#endif  // GRID_GRID_ACTOR_SUBSCRIBER_H_
