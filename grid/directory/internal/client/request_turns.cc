#include "grid/directory/internal/client/request_turns.h"

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"

namespace grid::internal {
namespace {

constexpr absl::string_view kMissedTurnUrl = "grid/missed-turn";

}  // namespace

bool MissedItsTurn(const absl::Status& status) {
  return status.GetPayload(kMissedTurnUrl).has_value();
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
    absl::Status busy = absl::UnavailableError(
        absl::StrCat("max_requests (", most_, "): the directory is busy with earlier ones"));
    busy.SetPayload(kMissedTurnUrl, absl::Cord());
    next.on_turn(busy);
  }
  return false;
}

}  // namespace grid::internal
