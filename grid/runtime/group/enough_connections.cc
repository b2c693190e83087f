#include "grid/runtime/group/enough_connections.h"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <deque>
#include <memory>
#include <mutex>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/if_alive.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/link/manager_context.h"
#include "grid/runtime/manager/peer.h"
#include "grid/runtime/manager/routed_request.h"

namespace grid::internal {
namespace {

class EnoughConnections final : public std::enable_shared_from_this<EnoughConnections> {
 public:
  EnoughConnections(const ManagerContext& context, size_t needed, std::chrono::milliseconds timeout)
      : home_{context.loops, 0},
        needed_(needed),
        deadline_(DeadlineAfter(context.clock->Now(), timeout)) {}

  void Start(const std::vector<ChosenPeer>& peers, WriteHandler completion) {
    OnCancellation(completion.cancellation_slot(), IfAlive(this, &EnoughConnections::Cancel));
    std::lock_guard lock(mutex_);
    completion_ = std::move(completion);
    possible_ = untried_ = peers.size();
    if (needed_ == 0) return End(absl::OkStatus());
    if (peers.empty()) return End(EmptyGroupError());
    if (peers.size() < needed_) {
      return End(absl::UnavailableError(
          absl::StrCat(needed_, " connected peers are needed, but the group has ", peers.size())));
    }
    for (const ChosenPeer& to : peers) Wait(to.peer, /*first_dial=*/true);
  }

 private:
  void Wait(const std::shared_ptr<Peer>& peer, bool first_dial) {
    const auto done = [self = shared_from_this(), peer, first_dial](const absl::Status& status) {
      self->OnWaited(peer, status, first_dial);
    };
    peer->StartWaitConnected(
        deadline_, WriteHandler(asio::bind_cancellation_slot(signals_.emplace_back().slot(), done)),
        first_dial);
  }
  void OnWaited(const std::shared_ptr<Peer>& peer, const absl::Status& status, bool first_dial) {
    std::lock_guard lock(mutex_);
    if (!completion_) return;
    untried_ -= first_dial;
    // Wait again for a peer that has disconnected while the others were awaited.
    std::erase_if(connected_, [this](const std::shared_ptr<Peer>& earlier) {
      if (needed_ == 1 || earlier->state() == ConnectionState::kConnected) return false;
      Wait(earlier, /*first_dial=*/false);
      return true;
    });
    if (status.ok()) connected_.push_back(peer);
    size_t counted = 0;
    for (const auto& one : connected_) counted += untried_ == 0 || !one->drains();
    if (counted >= needed_) return End(absl::OkStatus());
    if (status.ok()) return;
    if (first_dial) return Wait(peer, /*first_dial=*/false);
    if (--possible_ < needed_) End(GroupError(status, *peer));
  }
  void Cancel() {
    std::lock_guard lock(mutex_);
    End(absl::CancelledError("cancelled"));
  }
  void End(const absl::Status& status) {
    if (!completion_) return;
    CompleteLater(home_, completion_.With(status));
    for (asio::cancellation_signal& signal : signals_)
      signal.emit(asio::cancellation_type::terminal);
  }

  const LoopRef home_;
  const size_t needed_;
  const TimePoint deadline_;
  std::mutex mutex_;  // guards all below
  WriteHandler completion_;
  size_t possible_ = 0, untried_ = 0;
  PeerList connected_;
  std::deque<asio::cancellation_signal> signals_;
};

}  // namespace

void WaitForEnoughConnections(const ManagerContext& context, const std::vector<ChosenPeer>& peers,
                              size_t needed, std::chrono::milliseconds timeout,
                              WriteHandler completion) {
  std::make_shared<EnoughConnections>(context, needed, timeout)
      ->Start(peers, std::move(completion));
}

}  // namespace grid::internal
