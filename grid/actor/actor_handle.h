// ActorHandle: an actor of this process, for the code that started it. Copies refer to the same
// actor; dropping one does not stop it. Any thread; may outlive the system.
#ifndef GRID_GRID_ACTOR_ACTOR_HANDLE_H_
#define GRID_GRID_ACTOR_ACTOR_HANDLE_H_

#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <utility>

#include "absl/status/status.h"
#include "grid/actor/actor_options.h"
#include "grid/actor/target.h"
#include "grid/directory/entry.h"
#include "grid/directory/lease_token.h"
#include "handlers/completion.h"

namespace grid {

namespace asio = boost::asio;

namespace internal {
class Resident;
class SystemCore;
}  // namespace internal

class ActorHandle {
 public:
  explicit ActorHandle(std::shared_ptr<internal::Resident> resident)
      : resident_(std::move(resident)) {}

  // The actor's current registration in the directory. An actor with a shared name gets a new epoch
  // after a lost lease.
  Target target() const;
  LeaseToken lease() const;
  bool running() const;

  // Ends the actor (StopMode). Completes as WaitStopped.
  template <typename Token = asio::use_awaitable_t<>>
  auto Stop(StopMode mode = StopMode::kAfterCurrent, Token&& token = Token()) const {
    return internal::Initiate<Token, absl::Status>(token, &ActorHandle::StartWait, resident_, mode);
  }

  // Completes once the actor has ended and its name is released: with OK if it was stopped,
  // otherwise with the error that ended it (kAborted if its lease was lost). The actor's own
  // handlers can't wait for this: co_await gives them kFailedPrecondition, and a future would block
  // them forever. The completion runs on its associated executor, otherwise on the control thread.
  // While the member stops, the release is awaited for at most 1 s, so running() may still be true.
  template <typename Token = asio::use_awaitable_t<>>
  auto WaitStopped(Token&& token = Token()) const {
    return internal::Initiate<Token, absl::Status>(token, &ActorHandle::StartWait, resident_,
                                                   std::nullopt);
  }

  // Replaces the attributes in the directory; errors as Registration::Update. kTrustedCallers is
  // kept as it was when the actor was started.
  template <typename Token = asio::use_awaitable_t<>>
  auto Update(Attributes attributes,
              std::chrono::milliseconds timeout = std::chrono::milliseconds(0),
              Token&& token = Token()) const {
    return internal::Initiate<Token, absl::Status>(token, &ActorHandle::StartUpdate, resident_,
                                                   std::move(attributes), timeout);
  }

 private:
  friend class internal::SystemCore;

  // Stops it as well, if there is a mode.
  static void StartWait(const std::shared_ptr<internal::Resident>& resident,
                        std::optional<StopMode> stop, Completion<absl::Status> completion);
  static void StartUpdate(const std::shared_ptr<internal::Resident>& resident,
                          Attributes attributes, std::chrono::milliseconds timeout,
                          Completion<absl::Status> completion);

  std::shared_ptr<internal::Resident> resident_;
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_ACTOR_HANDLE_H_
