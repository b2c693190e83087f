#include "grid/directory/internal/client/request_turns.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace grid::internal {
namespace {

constexpr char kBusy[] = "the directory is busy with earlier ones";

}  // namespace

bool MissedItsTurn(const absl::Status& status) {
  return absl::IsUnavailable(status) && absl::EndsWith(status.message(), kBusy);
}

void RequestTurns::Wait(Duration limit, OnTurn on_turn) {
  if (under_way_ == most_) return waiting_.push_back({clock_.Now(), limit, std::move(on_turn)});
  ++under_way_;
  on_turn(limit);
}

bool RequestTurns::PassOn() {
  const std::weak_ptr<bool> alive = alive_;
  while (!alive.expired()) {
    if (waiting_.empty()) {
      --under_way_;
      return true;
    }
    Waiting next = std::move(waiting_.front());
    waiting_.pop_front();
    const Duration waited = clock_.Now() - next.since;
    if (waited <= next.limit / 2) {
      next.on_turn(next.limit - waited);
      return true;
    }
    ++missed_;
    next.on_turn(absl::UnavailableError(absl::StrCat("max_requests (", most_, "): ", kBusy)));
  }
  return false;
}

}  // namespace grid::internal
