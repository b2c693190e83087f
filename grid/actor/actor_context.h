// ActorContext: what an actor knows in a handler: its own name and lease, the sender and deadline
// of the message, its timers and subscriptions.
//
// Valid until the handler has finished; for a coroutine, until it has returned. For use on the
// actor's thread only.
#ifndef GRID_GRID_ACTOR_ACTOR_CONTEXT_H_
#define GRID_GRID_ACTOR_ACTOR_CONTEXT_H_

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "grid/actor/actor_options.h"
#include "grid/actor/letter.h"
#include "grid/base/clock.h"
#include "grid/directory/lease_token.h"
#include "grid/directory/name.h"
#include "handlers/call_meta.h"
#include "handlers/completion.h"
#include "handlers/internal/dropped_result.h"
#include "handlers/parent_call.h"
#include "handlers/typed.h"

namespace grid {

class ActorSystem;

namespace internal {
class ActorCell;
class CoroutineActor;
class IsolatedActor;
}  // namespace internal

// One of an actor's timers.
struct ActorTimer {
  uint64_t id = 0;
};

class ActorContext;

namespace internal {
// One of the two is set.
struct TimerBody {
  std::function<void(ActorContext&)> plain = nullptr;
  std::function<boost::asio::awaitable<void>(ActorContext&)> coroutine = nullptr;
};
enum class TimerRepeat { kNever, kPeriod, kPause };

// std::function<void(ActorContext&)> would accept such a function, and drop its result.
template <typename Function>
concept TimerWithResult = CoroutineOf<Function, ActorContext&> ||
    HasStatus<std::invoke_result_t<Function&, ActorContext&>>;

// These functions log the error of a timer or subscriber, because no caller receives its result.
// `event` names the failure in the log.
void LogIfError(ActorContext& context, const char* event, const absl::Status& status);
template <typename Result>
boost::asio::awaitable<void> AwaitAndLog(ActorContext& context, const char* event,
                                         boost::asio::awaitable<Result> running) {
  if constexpr (HasStatus<Result>) {
    const Result result = co_await std::move(running);
    LogIfError(context, event, StatusIn(result));
  } else {
    (void)co_await std::move(running);
  }
}
}  // namespace internal

class ActorContext {
 public:
  ActorContext(const ActorContext&) = delete;
  ActorContext& operator=(const ActorContext&) = delete;
  ~ActorContext();

  // Runs when the timer is due, between the actor's messages.
  using TimerFunction = std::function<void(ActorContext&)>;
  using TimerCoroutine = std::function<boost::asio::awaitable<void>(ActorContext&)>;

  // The actor. For a shared name, epoch and lease are those of the first registration, also after
  // the lease was lost and the name registered again.
  const Name& name() const;
  uint64_t epoch() const;
  // Tells whether the actor still holds its name. Check it before every step that needs the name.
  const LeaseToken& lease() const;
  // For an isolated actor whose IsolatedClient is empty this throws std::logic_error, which fails the
  // message; see RunIsolatedActor.
  ActorSystem& system() const;
  // Where the actor's coroutines run, for work that it starts itself. Such work may run while
  // handlers wait, and must end with the actor (OnStop).
  boost::asio::any_io_executor executor() const;

  // The message. In OnStart and in timers there is none: the sender is empty, and there is neither
  // a deadline nor a cancellation. A call with CallPolicy::deduplicate is never cancelled here
  // either, as repetitions of it may wait for the outcome.
  const Sender& sender() const;
  // The trace and metadata of the message (Recipients::With). Valid as long as the sender.
  CallMeta meta() const;
  // For nested calls (handlers/parent_call.h): {.parent = context}, or Recipients::With(context).
  Inheritance ForNestedCall() const;
  TimePoint deadline() const;  // on the system's clock, or Letter::kNoDeadline
  bool cancelled() const;      // the sender no longer waits for the answer
  // `callback` runs on the thread that cancels; see Cancellation::OnCancel. Dropped when the
  // handler has finished.
  // Pass a plain function: a coroutine would never run.
  void OnCancel(absl::AnyInvocable<void()> callback);

  // Timers run `function` on the actor. Once: after `delay`. Every: each `period`, without drift;
  // missed runs are skipped. AfterEach: after `pause`, and again `pause` after the end of each
  // run. Timers end with the actor, and at a restart. kInvalidArgument: the time is not 1 ms to 49
  // days. kResourceExhausted: ActorOptions::max_timers are set.
  absl::StatusOr<ActorTimer> Once(std::chrono::milliseconds delay, TimerFunction function);
  absl::StatusOr<ActorTimer> Every(std::chrono::milliseconds period, TimerFunction function);
  absl::StatusOr<ActorTimer> AfterEach(std::chrono::milliseconds pause, TimerFunction function);
  // The same with a function that returns a Status or StatusOr, or with a coroutine. An error is
  // logged, and the timer continues. Like a handler that is a coroutine, such a timer counts for
  // ActorOptions::concurrency. Two runs of one timer never overlap.
  template <internal::TimerWithResult Function>
  absl::StatusOr<ActorTimer> Once(std::chrono::milliseconds delay, Function function) {
    return AddTimer(delay, internal::TimerRepeat::kNever, Erased(std::move(function)));
  }
  template <internal::TimerWithResult Function>
  absl::StatusOr<ActorTimer> Every(std::chrono::milliseconds period, Function function) {
    return AddTimer(period, internal::TimerRepeat::kPeriod, Erased(std::move(function)));
  }
  template <internal::TimerWithResult Function>
  absl::StatusOr<ActorTimer> AfterEach(std::chrono::milliseconds pause, Function function) {
    return AddTimer(pause, internal::TimerRepeat::kPause, Erased(std::move(function)));
  }
  // Never runs again, also when it was already due. False: it has ended.
  bool CancelTimer(ActorTimer timer);

  // Subscribes this actor to `topic` (publisher.h), until it unsubscribes or ends. A restart keeps
  // the subscription, and a second call adds none. An exclusive actor that moves and subscribes again
  // gets the messages that its publishers have kept (grid/docs/topics.md).
  // A drain of the member keeps the subscription too. An actor that has ended on purpose and subscribes
  // again at once may still get messages from the time in between. Each subscription is a name, which can
  // count twice for max_names while its actor moves.
  // `topic` may be a pattern, as for Node::Subscribe, and Sender::topic has the topic of each message.
  // Completes as Node::Subscribe returns, on the associated executor or else the control thread. Errors as
  // ActorSystem::Start: it counts for max_actors, and an isolated actor gets kFailedPrecondition.
  template <typename Token = boost::asio::use_awaitable_t<>>
  auto Subscribe(std::string_view topic, Token&& token = Token()) {
    return internal::Initiate<Token, absl::Status>(token, &ActorContext::StartSubscribe, this,
                                                   std::string(topic));
  }
  // Messages that have already reached this member may still be handled. False: not subscribed.
  bool Unsubscribe(std::string_view topic);

  // Ends this actor, once this handler has finished.
  void Stop(StopMode mode = StopMode::kAfterCurrent);

 private:
  friend void internal::LogIfError(ActorContext&, const char*, const absl::Status&);
  friend class Actor;
  friend class internal::ActorCell;
  friend class internal::CoroutineActor;
  friend class internal::IsolatedActor;
  ActorContext(internal::ActorCell& cell, const Letter* letter) : cell_(cell), letter_(letter) {}

  template <typename Function>
  static internal::TimerBody Erased(Function function) {
    static constexpr const char* kEvent = "a timer has failed";
    if constexpr (internal::CoroutineOf<Function, ActorContext&>) {
      return {.coroutine = [function = std::move(function)](ActorContext& context) mutable {
        return internal::AwaitAndLog(context, kEvent, function(context));
      }};
    } else {
      return {.plain = [function = std::move(function)](ActorContext& context) mutable {
        internal::LogIfError(context, kEvent, internal::StatusIn(function(context)));
      }};
    }
  }
  absl::StatusOr<ActorTimer> AddTimer(std::chrono::milliseconds step, internal::TimerRepeat repeat,
                                      internal::TimerBody body);
  void StartSubscribe(const std::string& topic, Completion<absl::Status> completion);

  internal::ActorCell& cell_;
  const Letter* letter_;          // null: no message
  bool launching_ = false;        // the ActorCell is inside its call of OnStart
  mutable bool watches_ = false;  // has callbacks with the letter's Cancellation
  // Of nested calls. The letter's own one may be shared with other messages, and keeps its sender
  // alive.
  mutable std::shared_ptr<Cancellation> nested_;
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_ACTOR_CONTEXT_H_
