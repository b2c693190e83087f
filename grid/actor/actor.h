// Actor: an object that handles messages on one thread at a time. Its class has a handler for each
// type of message:
//
//   class Counter final : public grid::Actor {
//    public:
//     Counter() {
//       On(kAdd, [this](const Add& add, grid::ActorContext&) -> absl::StatusOr<int64_t> {
//         return total_ += add.by;
//       });
//     }
//    private:
//     int64_t total_ = 0;
//   };
//
// A handler is one of
//
//   absl::StatusOr<Resp> (const Req&, ActorContext&)               or Resp, or absl::Status
//   asio::awaitable<...> (const Req&, ActorContext&)               the same as a coroutine
//   void                 (const Req&, Reply<Resp>, ActorContext&)  responds at any time; also
//                                                                  asio::awaitable<void>
//
// and must be copyable. The request lives until the handler has finished. An error that a handler
// returns reaches the sender as kExecuted, even if it comes from a call that the handler made.
//
// An actor runs on the threads of its ActorSystem, never on two at once. At most
// ActorOptions::concurrency of its handlers are in progress at a time. The default is one, so the
// next message waits until a coroutine handler has ended.
//
// Handlers must not block, because other actors need the thread. If handlers block all threads for
// a second, a warning is logged. Do disk access and wait for locks on the program's own threads,
// and respond from there through a Reply.
//
// An exception is logged, and restarts or stops the actor (ActorOptions::on_exception). The sender
// gets kInternal ("no reply" if the exception has destroyed the Reply).
//
// An actor can also be a coroutine that reads its own mailbox: coroutine_actor.h.
#ifndef GRID_GRID_ACTOR_ACTOR_H_
#define GRID_GRID_ACTOR_ACTOR_H_

#include <boost/asio/awaitable.hpp>
#include <concepts>
#include <forward_list>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/actor_context.h"
#include "grid/actor/letter.h"
#include "grid/actor/message_type.h"
#include "handlers/recycled.h"
#include "handlers/typed.h"

namespace grid {

namespace asio = boost::asio;

// Sends the response to one message. It can be used once, on any thread, even after the handler has
// returned. If a Reply is destroyed unused, the sender gets the error "no reply".
template <typename Resp>
class Reply {
 public:
  Reply(ReplyToken token, std::string_view type) : token_(std::move(token)), type_(type) {}

  // False if the sender expects no response, or the response has been sent.
  explicit operator bool() const { return static_cast<bool>(token_); }
  // Responds with `answer`, as if a handler had returned it. A second call has no effect.
  // The operator is overloaded, so its address, as for std::bind, needs a cast:
  //
  //   static_cast<void (Reply<T>::*)(const absl::StatusOr<T>&)>(&Reply<T>::operator())
  void operator()(const absl::StatusOr<Resp>& answer) {
    internal::AnswerWith(token_, type_, answer);
  }
  // OK is a response only if Resp is NoPayload.
  template <std::same_as<absl::Status> Status>
  void operator()(const Status& status) {
    internal::AnswerWithStatus<Resp>(token_, status);
  }

 private:
  ReplyToken token_;
  std::string_view type_;
};

namespace internal {
class ActorCell;
class CoroutineActor;
class IsolatedGuest;
using StopHook = std::function<asio::awaitable<absl::Status>(ActorContext&)>;
}  // namespace internal

class Actor {
 public:
  virtual ~Actor() = default;

  // Runs before the first message, and again after each restart. An error stops the actor, and the
  // start of the actor completes with that error. During a restart, an error counts as another
  // failure. An awaitable that is not valid() means that there is nothing to wait for. The default
  // does nothing, and an override may await it.
  virtual asio::awaitable<absl::Status> OnStart(ActorContext& context);
  // Runs after the last message, before the name is released. It does not run after a failed
  // OnStart or at a restart. `why` is OK if the actor was stopped, kInternal if an exception
  // stopped it, and kAborted if its lease was lost. In the last case the actor must by now have
  // stopped all work that depends on holding the name. It is kDataLoss if the stop hook
  // (BeforeStop) has failed.
  virtual void OnStop(const absl::Status& why);

  // How one message is handled, for the ActorCell. The behaviour responds through the Letter's
  // ReplyToken; dropping `letter` sends "no reply".
  using PlainBehaviour = std::function<void(Letter& letter, ActorContext& context)>;
  using CoroutineBehaviour =
      std::function<asio::awaitable<void>(Letter& letter, ActorContext& context)>;
  using Behaviour = std::variant<PlainBehaviour, CoroutineBehaviour>;
  // Null: this actor does not know the type. Valid until On or OnOther is called.
  const Behaviour* Find(std::string_view type) const;

 protected:
  Actor() = default;
  Actor(const Actor&) = delete;
  Actor& operator=(const Actor&) = delete;

  // Registers the handler for `type`. Call it in the constructor, in OnStart or in a handler. A
  // second handler for a type replaces the first, from the next message on.
  template <typename Req, typename Resp, typename Function>
  void On(const MessageType<Req, Resp>& type, Function function);
  // Registers the handler for messages of all other types. Without it they fail with
  // kUnimplemented.
  void OnOther(Behaviour behaviour) { Replace(other_, std::move(behaviour)); }
  // Registers the stop hook, a coroutine that runs after the last message and before OnStop. The
  // actor holds its name and can send until the hook ends, so the next holder finds what the hook
  // has saved. A kill, a lost lease or an exception skips the hook. A kill, a lost lease or
  // ActorOptions::stop_timeout cancels it. ActorOptions::fenced_stop_hook lets it outlast the lease.
  // After an exception the state may be half changed, so it must not be saved. The hook may stop other
  // actors and wait for them, on any member.
  // Call this in the constructor or in OnStart.
  void BeforeStop(internal::StopHook hook) {
    stop_hook_ = hook != nullptr ? std::make_unique<internal::StopHook>(std::move(hook)) : nullptr;
  }

 private:
  friend class internal::ActorCell;
  friend class internal::CoroutineActor;
  friend class internal::IsolatedGuest;
  // Tells an actor that reads its own mailbox that the mailbox ends, and why.
  virtual void OnMailboxEnd(const absl::Status& why);
  // The function to call when the actor's shared name is registered again after a lost lease, or null.
  virtual std::function<void()> GapHandler() const { return nullptr; }

  void Set(std::string_view type, Behaviour behaviour);

  void Replace(std::unique_ptr<Behaviour>& slot, Behaviour behaviour);

  absl::flat_hash_map<std::string, std::unique_ptr<Behaviour>> behaviours_;
  // Messages of one type mostly come in a row. Null: none, or `behaviours_` has changed.
  mutable const std::pair<const std::string, std::unique_ptr<Behaviour>>* last_found_ = nullptr;
  std::unique_ptr<Behaviour> other_;
  // These may still be running. The caller of Find clears the list when no handler is.
  std::forward_list<std::unique_ptr<Behaviour>> replaced_;
  std::unique_ptr<internal::StopHook> stop_hook_;
};

// Creates an actor at its start and at every restart. It must not return null. If it throws, the
// exception becomes the error of the start.
using ActorFactory = std::function<absl::StatusOr<std::unique_ptr<Actor>>()>;

namespace internal {

// Calls `handle` with the request in a message of `type`, or refuses a message that can't be read.
template <typename Req, typename Resp, typename Handle>
void WithRequest(Letter& letter, const MessageType<Req, Resp>& type, Handle handle) {
  // Only these keep no more memory than their message had bytes.
  if constexpr (std::is_same_v<Req, std::string> || std::is_same_v<Req, grid::Bytes>) {
    Recycled<Req> request;
    const BytesView body = letter.body();
    request.Saw(body.size());
    const absl::Status read = Decode(body, *request, type.limits());
    read.ok() ? handle(*request) : letter.reply.Refuse(UnreadableError(type.name(), read));
  } else {
    absl::StatusOr<Req> request = letter.Read(type);
    request.ok() ? handle(*request) : letter.reply.Refuse(request.status());
  }
}

// Reads the message, and calls `function`, which is given the Reply, or returns the response. The request
// is no const object, because an ActorOf moves its fields.
template <typename Req, typename Resp, typename Function>
Actor::Behaviour BehaviourOf(const MessageType<Req, Resp>& type, Function function) {
  constexpr bool kReplies = std::is_invocable_v<Function&, const Req&, Reply<Resp>, ActorContext&>;
  static_assert(kReplies || std::is_invocable_v<Function&, const Req&, ActorContext&>,
                "a handler takes (const Req&, ActorContext&) or (const Req&, Reply<Resp>, "
                "ActorContext&)");
  using Result = typename std::conditional_t<
      kReplies, std::invoke_result<Function&, const Req&, Reply<Resp>, ActorContext&>,
      std::invoke_result<Function&, const Req&, ActorContext&>>::type;
  using Returned = Awaited<Result>;
  static_assert(!kReplies || std::is_void_v<Returned>,
                "a handler that is given the Reply returns void or asio::awaitable<void>");
  static_assert(kReplies || (std::is_same_v<Returned, absl::Status>
                                 ? std::is_same_v<Resp, NoPayload>
                                 : std::is_convertible_v<Returned, absl::StatusOr<Resp>>),
                "a handler returns Resp or absl::StatusOr<Resp>, or absl::Status where Resp is "
                "NoPayload, or an asio::awaitable of it");
  if constexpr (!kReplies && std::is_void_v<Returned>) {
    return {};  // without further errors
  } else if constexpr (kIsAwaitable<Result>) {
    return Actor::CoroutineBehaviour(
        [type, function](Letter& letter, ActorContext& context) mutable -> asio::awaitable<void> {
          absl::StatusOr<Req> request = letter.Read(type);
          if (!request.ok()) {
            letter.reply.Refuse(request.status());
          } else if constexpr (kReplies) {
            Reply<Resp> reply(std::move(letter.reply), type.name());
            co_await function(std::as_const(*request), std::move(reply), context);
          } else {
            auto returned = co_await function(std::as_const(*request), context);
            letter.Answer(type, std::move(returned));
          }
        });
  } else {
    return Actor::PlainBehaviour([type, function](Letter& letter, ActorContext& context) mutable {
      WithRequest(letter, type, [&](const Req& request) {
        if constexpr (kReplies) {
          function(request, Reply<Resp>(std::move(letter.reply), type.name()), context);
        } else if constexpr (std::is_same_v<Returned, absl::Status>) {
          const absl::Status status = function(request, context);
          if (!status.ok() || !letter.reply.Postpone()) letter.Answer(type, status);
        } else {
          letter.Answer(type, function(request, context));
        }
      });
    });
  }
}

}  // namespace internal

template <typename Req, typename Resp, typename Function>
void Actor::On(const MessageType<Req, Resp>& type, Function function) {
  Set(type.name(), internal::BehaviourOf(type, std::move(function)));
}

}  // namespace grid

#endif  // GRID_GRID_ACTOR_ACTOR_H_
