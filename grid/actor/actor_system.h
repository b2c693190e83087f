// ActorSystem: hosts the actors of one Node, and sends messages to actors in any process.
//
//   ActorSystem& system = node.actors();
//   absl::StatusOr<ActorHandle> counter = co_await system.Start(
//       *Name::Parse("shop/counter/1"), [] { return std::make_unique<Counter>(); });
//   Recipients to = system.To(Selector::Under(*Path::Parse("shop/counter")));
//   absl::StatusOr<Answer<int64_t>> total = co_await to.Call(kAdd, add);
//
// Each actor and mailbox is registered in the directory while it lives. The system serves the
// handlers through which other systems reach them (ids 231, 234 and 239). The system of a client
// (NodeOptions::client) hosts nothing, and only sends. Any thread.
#ifndef GRID_GRID_ACTOR_ACTOR_SYSTEM_H_
#define GRID_GRID_ACTOR_ACTOR_SYSTEM_H_

#include <boost/asio/io_context.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/actor.h"
#include "grid/actor/actor_handle.h"
#include "grid/actor/actor_limits.h"
#include "grid/actor/actor_options.h"
#include "grid/actor/actor_stats.h"
#include "grid/actor/mailbox.h"
#include "grid/actor/publisher.h"
#include "grid/actor/recipients.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/directory/directory.h"
#include "grid/manager.h"

namespace grid {

namespace internal {
class SystemCore;
}  // namespace internal

class ActorSystem {
 public:
  ~ActorSystem();
  ActorSystem(const ActorSystem&) = delete;
  ActorSystem& operator=(const ActorSystem&) = delete;

  const std::string& self() const;  // the name of this member

  // Registers `name`, starts the actor that `factory` makes (CoroutineActor makes one from a
  // coroutine), and completes once it runs. Errors:
  //   kAlreadyExists: the name is held, possibly by this member. HolderOf(status) returns the
  //     holder, which keeps running.
  //   kFailedPrecondition: the system belongs to a client, or was stopped.
  //   kResourceExhausted: a limit was reached, which the error names.
  //   The errors of Directory::Register.
  //   The errors of the factory and of OnStart. The name is released after these.
  template <typename Token = asio::use_awaitable_t<>,
            std::convertible_to<ActorFactory> Factory = ActorFactory,
            std::convertible_to<ActorOptions> Options = ActorOptions>
  auto Start(Name name, Factory&& factory, Options&& options = {}, Token&& token = Token()) {
    // Move the arguments only here, because the caller's other arguments may still read them.
    return internal::Initiate<Token, absl::StatusOr<ActorHandle>>(
        token, &ActorSystem::BeginStart, core_, std::move(name),
        ActorFactory(std::forward<Factory>(factory)), ActorOptions(std::forward<Options>(options)));
  }

  // Registers `name` and opens a mailbox without an actor. Of `options` only the mailbox and the
  // directory settings apply. Errors as Start's.
  template <typename Token = asio::use_awaitable_t<>,
            std::convertible_to<ActorOptions> Options = ActorOptions>
  auto OpenMailbox(Name name, Options&& options = {}, Token&& token = Token()) {
    return internal::Initiate<Token, absl::StatusOr<Mailbox>>(
        token, &ActorSystem::BeginOpen, core_, std::move(name),
        ActorOptions(std::forward<Options>(options)));
  }

  // Returns a handle for sending to the targets of `selector`. If an argument is invalid
  // (Selector::Check, Routing::Check, CallPolicy::Check), every operation fails with that error.
  // `from` is the sending actor that the receiver sees in Sender.
  Recipients To(Selector selector, Routing routing = {}, CallPolicy policy = {},
                std::optional<Name> from = std::nullopt) const;

  // The same for the actor `name`. If the name is invalid, every operation fails with that error.
  Recipients To(std::string_view name, CallPolicy policy = {}) const;

  // Returns this system's shared Publisher for all subscribers below `path`, with default options. Its
  // publications keep their order, also if the handle is not kept. A subscription on this node gets
  // every later publication; one on another node becomes known a moment after it has begun. If `path`
  // is invalid, every publication fails with that error. The system keeps up to half of
  // ActorLimits::max_locations publishers that have neither a handle nor work.
  Publisher Topic(std::string_view path) const;

  // The actors and mailboxes of this process, sorted by name, then epoch.
  std::vector<Entry> Residents() const;

  // Marks all actors and mailboxes of this process kDraining, as Stop does first, and returns their
  // number. They keep running, but Recipients skip them. Actors and mailboxes that start later are
  // not marked.
  size_t MarkDraining();

  // Ends everything, in this order:
  //   1. Starts are refused.
  //   2. Actors are marked kDraining, so that Recipients skip them, and finish their mailboxes
  //      (StopMode::kAfterQueue); new messages get "closed, not executed". A Mailbox closes at
  //      once. An actor with a stop hook first waits for a permit (ActorLimits::max_stop_hooks), and
  //      the rest of its mailbox is refused after 90 % of NodeOptions::drain_timeout.
  //   3. After that timeout, actors that have not finished are killed.
  //   4. Names are released, and operations in flight end with kCancelled.
  // Completes once all actors have ended, with OK or with kDeadlineExceeded, which names the killed
  // actors. Idempotent. An actor's handler can't wait for Stop: co_await gives it
  // kFailedPrecondition, and a future would block it forever.
  template <typename Token = asio::use_awaitable_t<>>
  auto Stop(Token&& token = Token()) {
    return internal::Initiate<Token, absl::Status>(token, &ActorSystem::BeginStop, core_);
  }

  // Kills all actors, and waits for their handlers. Do not call it on one of the node's own threads.
  // Idempotent.
  void Kill();

  ActorStats Stats() const;

 private:
  friend class internal::SystemCore;

  explicit ActorSystem(std::shared_ptr<internal::SystemCore> core) : core_(std::move(core)) {}

  static void BeginStart(const std::shared_ptr<internal::SystemCore>& core, const Name& name,
                         ActorFactory factory, const ActorOptions& options,
                         Completion<absl::StatusOr<ActorHandle>> completion);
  static void BeginOpen(const std::shared_ptr<internal::SystemCore>& core, const Name& name,
                        const ActorOptions& options,
                        Completion<absl::StatusOr<Mailbox>> completion);
  static void BeginStop(const std::shared_ptr<internal::SystemCore>& core,
                        Completion<absl::Status> completion);

  std::shared_ptr<internal::SystemCore> core_;
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_ACTOR_SYSTEM_H_
