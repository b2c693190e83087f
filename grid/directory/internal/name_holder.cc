#include "grid/directory/internal/name_holder.h"

#include <utility>

#include "grid/base/if_alive.h"
#include "grid/loop/io_strand.h"

namespace grid::internal {

NameHolder::NameHolder(boost::asio::io_context& io, Clock& clock, std::optional<Duration> pause,
                       Owner owner)
    : io_(io), clock_(clock), pause_(pause), owner_(std::move(owner)) {}

void NameHolder::Wake() {
  if (std::exchange(busy_, true)) return;
  if (timer_.has_value()) timer_->Clear();
  auto attempted = [weak = weak_from_this(),
                    orphaned = owner_.attempted](absl::StatusOr<Registration> registered) {
    const auto self = weak.lock();
    self != nullptr ? self->OnAttempted(std::move(registered)) : orphaned(std::move(registered));
  };
  if (!owner_.attempt(Registered(BindTo(io_, std::move(attempted))))) busy_ = false;
}

void NameHolder::OnAttempted(absl::StatusOr<Registration> registered) {
  if (registered.ok()) {
    Follow(registered->token());
  } else {
    busy_ = false;
    // kCancelled means that the directory has stopped.
    if (pause_.has_value() && !absl::IsCancelled(registered.status())) {
      if (!timer_.has_value()) timer_.emplace(io_, clock_, [this] { Wake(); });
      timer_->Set(clock_.Now() + *pause_);
    }
  }
  owner_.attempted(std::move(registered));
}

void NameHolder::Follow(const LeaseToken& token) {
  busy_ = true;
  // This runs on the directory's thread, or at once.
  token.OnLost(
      [&io = io_, weak = weak_from_this(), lost = IfAlive(this, &NameHolder::OnLost, token)] {
        if (!weak.expired()) PostTo(io, lost);
      });
}

void NameHolder::OnLost(const LeaseToken& token) {
  busy_ = false;
  const absl::Status why = token.why();
  owner_.lost(why);
  // kCancelled means that the name was released, or that the directory has stopped.
  if (!absl::IsCancelled(why)) Wake();
}

}  // namespace grid::internal
