// CoroutineActor: an actor that is a coroutine, and reads its own mailbox instead of having
// handlers.
//
//   asio::awaitable<absl::Status> Count(Mailbox& mailbox, ActorContext& context) {
//     for (int64_t total = 0;;) {
//       absl::StatusOr<Letter> letter = co_await mailbox.Receive();
//       if (!letter.ok()) co_return absl::OkStatus();          // it was stopped
//       absl::StatusOr<Add> add = letter->Read(kAdd);
//       if (!add.ok()) letter->reply.Refuse(add.status());
//       else letter->Answer(kAdd, total += add->by);
//     }
//   }
//   system.Start(name, CoroutineActor(Count));
//
// A message counts as handled once the next Receive begins. Until then the next message stays in
// the actor's mailbox, and timers and stopping wait. ActorOptions::concurrency lets more messages
// through at a time.
//
// When the actor is stopped, Receive fails, and the coroutine should end; StopMode::kKill also
// cancels it. When the coroutine ends, the actor stops. An error that it returns, or an exception,
// restarts or stops the actor, as ActorOptions::on_exception says. The Mailbox and the context are
// valid until the coroutine ends, on the actor's executor.
#ifndef GRID_GRID_ACTOR_COROUTINE_ACTOR_H_
#define GRID_GRID_ACTOR_COROUTINE_ACTOR_H_

#include <boost/asio/awaitable.hpp>
#include <functional>

#include "absl/status/status.h"
#include "grid/actor/actor.h"
#include "grid/actor/actor_context.h"
#include "grid/actor/mailbox.h"

namespace grid {

using ActorBody =
    std::function<asio::awaitable<absl::Status>(Mailbox& mailbox, ActorContext& context)>;

// Makes an actor that runs `body`, at its start and at every restart.
ActorFactory CoroutineActor(ActorBody body);

}  // namespace grid

#endif  // GRID_GRID_ACTOR_COROUTINE_ACTOR_H_
