// ActorOf: an actor whose messages are the functions of an interface. And Remote for actors and topics.
//
//   class MemoryCart : public grid::ActorOf<Cart> {
//     int64_t Add(int64_t count) override { return items_ += count; }
//     int64_t items_ = 0;
//   };
//   node.Host("shop/cart", [] { return std::make_unique<MemoryCart>(); });
//
//   absl::StatusOr<int64_t> items = co_await grid::As<Cart>(node.To("shop/cart/7")).Add(3);
//   absl::Status sent = co_await grid::As<Orders>(node.Topic("shop/orders")).Placed("pears");
//
// Each function is a MessageType with the name and the request that grid/remote.h gives it. It needs C++26's
// reflection.
// clang-format Language: Cpp
#ifndef GRID_GRID_REMOTE_ACTOR_H_
#define GRID_GRID_REMOTE_ACTOR_H_

#include "grid/actor/actor.h"
#include "grid/actor/publisher.h"
#include "grid/actor/recipients.h"
#include "grid/remote.h"

#ifdef __cpp_impl_reflection
namespace grid {
namespace internal {

template <typename Of>
struct CheckedMessage {
  static constexpr bool kFits = std::is_void_v<typename Of::Extra> &&
                                !kHasAttachment<typename Of::Response> &&
                                !std::is_same_v<typename Of::Context, RequestContext>;
  static_assert(kFits || !Of::kIsValid,
                std::string(Of::kName) +
                    " is no message for actors, which have no streams, attachments or "
                    "RequestContext: use grid::BorrowedBytes and an ActorContext, or grid::Serve");
  using Response = std::conditional_t<kFits, typename Of::Response, NoPayload>;
};

template <typename Of, typename Payload = typename Of::Parameters>
constexpr auto MessageTypeOf() {
  return MessageType<Payload, typename CheckedMessage<Of>::Response>(Of::kName,
                                                                     Of::kOptions.limits);
}

template <>
inline constexpr bool kIsTarget<Recipients> = true;
template <>
inline constexpr bool kIsTarget<Publisher> = true;

struct TakeValue {
  template <typename T>
  absl::StatusOr<T> operator()(absl::StatusOr<Answer<T>> answer) const {
    if (!answer.ok()) return std::move(answer).status();
    return std::move(answer->value);
  }
};

// A function that returns a Status is a Send, and any other a Call. The options are those of the target.
template <typename To, typename Of, typename... Argument>
  requires std::same_as<To, Recipients> || std::same_as<To, Publisher>
struct RemoteMethod<To, Of, Argument...> {
  static constexpr auto kType =
      MessageTypeOf<Of, SentArguments<typename Of::Parameters, Argument...>>();
  static_assert(Of::kReturnsStatus || !Of::kIsValid || std::same_as<To, Recipients>,
                std::string(Of::kName) + " must return absl::Status, to be sent to a topic");

  auto operator()(const Argument&... arguments) const {
    if constexpr (Of::kReturnsStatus) {
      return to->Send(kType, {{std::addressof(arguments)...}});
    } else {
      return to->Call(kType, {{std::addressof(arguments)...}}, AwaitPart<TakeValue>());
    }
  }
  auto Blocking(const Argument&... arguments) const {
    if constexpr (Of::kReturnsStatus) {
      return to->SendBlocking(kType, {{std::addressof(arguments)...}});
    } else {
      return TakeValue()(to->CallBlocking(kType, {{std::addressof(arguments)...}}));
    }
  }
  auto GatherAll(const Argument&... arguments) const
    requires std::same_as<To, Recipients>
  {
    return to->GatherAll(kType, {{std::addressof(arguments)...}});
  }

  std::shared_ptr<const To> to;
};

template <typename Of, typename Interface>
struct ActorInvoker {
  auto operator()(const typename Of::Parameters& parameters, ActorContext& context) const {
    // The request was decoded for this call alone, and is no const object (see BehaviourOf).
    return Of::Invoke(*actor, const_cast<typename Of::Parameters&>(parameters), context);
  }
  Interface* actor;
};

template <typename... Interface>
consteval std::string MistakeInActor() {
  std::vector<std::string_view> names;
  template for (constexpr std::meta::info interface : {^^Interface...}) {
    template for (constexpr std::meta::info method : MethodsIn<typename[:interface:]>::kAll) {
      const std::string_view name = [:method:] ::kName;
      if (!name.empty() && std::ranges::contains(names, name))
        return std::string(name) +
               " is in two interfaces of this actor: give one class a grid::Named";
      names.push_back(name);
    }
  }
  return "";
}

}  // namespace internal

// The MessageType of a method, as in kMessage<^^Cart::Add>, for completion tokens and a Producer.
template <std::meta::info kFunction,
          typename Interface = typename[:parent_of(kFunction):], typename Of = typename
                                       [:internal::MethodIn(^^Interface, kFunction):]>
inline constexpr auto kMessage = internal::MessageTypeOf<Of>();

// The functions follow the rules of an Actor's handlers: they run one at a time, and must not block.
template <typename... Interface>
class ActorOf : public Actor, public Interface... {
  static constexpr std::string_view kGridMistake =
      std::define_static_string(internal::MistakeInActor<Interface...>());
  static_assert(kGridMistake.empty(), kGridMistake);

 public:
  // For Kind::messages. Node::Host passes them by itself.
  static std::vector<DeclaredMessage> DeclaredMessages() {
    std::vector<DeclaredMessage> messages;
    (GridDeclare<Interface>(messages), ...);
    return messages;
  }

 protected:
  ActorOf() { (GridHandle<Interface>(), ...); }

 private:
  template <typename One>
  static void GridDeclare([[maybe_unused]] std::vector<DeclaredMessage>& messages) {
    template for (constexpr std::meta::info method : internal::MethodsIn<One>::kAll) {
      messages.push_back(internal::MessageTypeOf<typename[:method:]>());
    }
  }
  template <typename One>
  void GridHandle() {
    template for (constexpr std::meta::info method : internal::MethodsIn<One>::kAll) {
      using Of = typename[:method:];
      if constexpr (Of::kIsValid && internal::CheckedMessage<Of>::kFits)
        Actor::On(internal::MessageTypeOf<Of>(), internal::ActorInvoker<Of, One>{this});
    }
  }
};

}  // namespace grid
#endif  // __cpp_impl_reflection

#endif  // GRID_GRID_REMOTE_ACTOR_H_
