// Peer: a client's name may lead to a process that another of its names has reached, or to a successor of
// its draining server. The client keeps one link for each process, and each name uses one for new calls.
#include <algorithm>
#include <mutex>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/runtime/link/link.h"
#include "grid/runtime/link/stats_sum.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "handlers/delivery.h"
#include "handlers/internal/reserved_ids.h"

namespace grid::internal {
namespace {

// A name with so many stays with its draining server until one of them ends.
constexpr size_t kMaxRetiredLinks = 16;

}  // namespace

// --- Sharing ---

// Shares instead of dialing again, because the server would evict the client's first connection.
bool Peer::ShareConnection(const std::optional<InstanceId>& instance) {
  if (kind_ != Kind::kMember || !context_.options.client) return false;
  const Activity activity = core_->activity();
  if (activity == nullptr) return false;
  const bool connected = state() == ConnectionState::kConnected;
  for (const std::shared_ptr<Peer>& owner : core_->NamedPeers()) {
    const std::shared_ptr<Link> link = owner->Lend(*this, instance, /*also_draining=*/!connected);
    if (link == nullptr) continue;
    std::unique_lock lock(mutex_);
    if (state_ == ConnectionState::kShutdown) return true;
    const bool moves = Retire(activity);
    links_.Share(link);
    state_ = ConnectionState::kConnected;
    last_error_.clear();
    dial_error_ = absl::OkStatus();
    // Report under the lock, so that the event of a Shutdown on another thread follows this one.
    Report(PeerEvent::Kind::kConnected, *link, absl::OkStatus(), activity);
    link->PostFunction([link, activity, waiting = TakeWaitersFor(*link),
                        lost = std::exchange(lost_lines_, {})]() mutable {
      lost.PassTo(*link);
      for (Waiter& waiter : waiting) waiter.ready(link);
    });
    lock.unlock();
    if (moves) {
      context_.Log(level(),
                   absl::StrCat("new calls to ", host_, " use the connection to ", owner->host_,
                                "; running calls finish at the draining process"));
    }
    FailCallsThatAwaitFirstDial();
    return true;
  }
  return false;
}

std::shared_ptr<Link> Peer::Lend(Peer& alias, const std::optional<InstanceId>& instance,
                                 bool also_draining) {
  std::lock_guard lock(mutex_);
  const bool same =
      instance.has_value() ? last_instance_ == instance : origin_.remote == alias.host_;
  if (links_.own() != nullptr && same && (also_draining || PeerDrain() == DrainScope::kNone)) {
    links_.AddAlias(links_.own().get(), alias.weak_from_this());
    return links_.own();
  }
  for (const PeerLinks::Owned& retired : links_.retired()) {
    if (!also_draining || retired.link->caller().instance != instance) continue;
    links_.AddAlias(retired.link.get(), alias.weak_from_this());
    return retired.link;
  }
  return nullptr;
}

void Peer::ReportDownTo(const PeerLinks::Aliases& aliases, Link& link, const absl::Status& why) {
  for (const auto& weak : aliases) {
    const std::shared_ptr<Peer> alias = weak.lock();
    if (alias == nullptr) continue;
    // Post to the alias's home loop, so that this follows a ShareConnection that is still running there.
    alias->home_.loop().Post([alias, down = link.shared_from_this(), why,
                              activity = link.activity(), lost = LostLines::Of(link)] {
      {
        std::lock_guard lock(alias->mutex_);
        if (alias->links_.shared() != down) return;
        alias->links_.Unshare();
        alias->lost_lines_ = lost;
        alias->state_ = ConnectionState::kConnecting;
        alias->last_error_ = std::string(why.message());
      }
      alias->Report(PeerEvent::Kind::kDisconnected, *down, why, activity);
      alias->Connect(/*worked=*/down->peer_drain() != DrainScope::kNone);
    });
  }
}

// --- Moving ---

std::vector<WaitingCall> Peer::TakeWaitersFor(const Link& link) {
  if (link.peer_drain() == DrainScope::kNone) {
    demanded_ = false;
    return waiters_.TakeAll();
  }
  return waiters_.TakeIf([](const Waiter& waiter) {
    const HandlerId handler = waiter.call.handler();
    return waiter.pauses || !handler.valid() || reserved::Contains(handler);
  });
}

bool Peer::MayMove() const {
  const bool has_identity = links_.own() == nullptr || origin_.number != 0;
  return PeerDrain() != DrainScope::kNone && kind_ == Kind::kMember && has_identity &&
         core_->MovesOnDrain(links_.Current()->asked_to_stay());
}

void Peer::OnDrainNotice(const Link& link, bool first) {
  std::lock_guard lock(mutex_);
  if (links_.Current().get() != &link || !MayMove()) return;
  // Dial once without a call, so that an idle client's next call finds a server that takes it.
  demanded_ = demanded_ || first;
  home_.PostIfRunning([self = shared_from_this()] { self->Connect(/*worked=*/true); });
}

bool Peer::SeeksSuccessor() const {
  std::unique_lock lock(mutex_);
  if (!MayMove() || links_.retired().size() >= kMaxRetiredLinks) return false;
  lock.unlock();
  return IsInDemand();
}

bool Peer::HasOrderedCalls() const {
  std::lock_guard lock(mutex_);
  return links_.Current() != nullptr && links_.Current()->counters().ordered_requests.Get() != 0;
}

Peer::LostLines Peer::LostLines::Of(Link& link) {
  return {link.caller().instance, link.session().UnfinishedLines()};
}

void Peer::LostLines::PassTo(Link& link) const {
  if (instance == link.caller().instance) link.session().TakeOverLines(lines);
}

uint64_t Peer::NewestDrainingLink() const {
  std::lock_guard lock(mutex_);
  const uint64_t retired =
      links_.retired().empty() ? 0 : links_.retired().back().link->caller().connection;
  if (!context_.options.client || PeerDrain() == DrainScope::kNone) return retired;
  return std::max(retired, links_.Current()->caller().connection);
}

bool Peer::Retire(const Activity& activity) {
  const std::shared_ptr<Link> link = links_.Current();
  if (link == nullptr) return false;
  Report(PeerEvent::Kind::kDisconnected, *link,
         DisconnectedError(absl::StrCat(host_, " is draining, and new calls go to another process"),
                           Delivery::kNotSent),
         activity);
  links_.Retire();
  return true;
}

bool Peer::OnRetiredLinkDown(Link& link, const absl::Status& why, std::string_view cause) {
  std::unique_lock lock(mutex_);
  if (links_.own().get() == &link) return false;
  const PeerLinks::Owned retired = links_.Remove(&link);  // destroyed without the lock
  if (retired.link == nullptr) return false;
  if (links_.retired().size() + 1 == kMaxRetiredLinks)
    home_.PostIfRunning([self = shared_from_this()] { self->Connect(/*worked=*/false); });
  AddCounters(link.counters(), &totals_);
  Count(cause == kClosePeerReplaced ? kClosePeerClosed : cause);
  lock.unlock();
  context_.Log(level(),
               absl::StrCat("end of the earlier connection to ", host_, ": ", why.message()));
  ReportDownTo(retired.aliases, link, why);
  return true;
}

}  // namespace grid::internal
