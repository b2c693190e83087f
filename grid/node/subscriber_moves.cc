#include "grid/node/subscriber_moves.h"

#include <memory>
#include <utility>
#include <vector>

#include "grid/actor/internal/system/system_core.h"
#include "grid/actor/placement.h"
#include "handlers/delivery.h"

namespace grid::internal {

bool SubscriberMoves::Advance() {
  const TimePoint now = clock_.Now();
  std::vector<RetiredSubscriber> ended;
  actors_retire_ =
      static_cast<SystemCore&>(parts_.actors().host()).subscription_ends().TakeRetired(ended);
  for (RetiredSubscriber& subscriber : ended) {
    if (!HasHost(subscriber)) continue;
    waiting_.push_back(std::move(subscriber));
    progress_ = now;
  }
  std::erase_if(starting_, [&](Move& move) { return TakeOutcome(move, now); });
  if (now >= end_) return false;
  const size_t most = now < hurry_ ? kAtOnce : kAtOnceInHurry;
  for (; !waiting_.empty() && starting_.size() < most; waiting_.pop_front()) {
    if (!HasHost(waiting_.front())) continue;
    if (!waiting_.front().IsReleased()) break;
    Start(waiting_.front());
  }
  if (waiting_.empty() && starting_.empty()) return now < noticed_;
  return now < progress_ + kLongestStall;
}

bool SubscriberMoves::HasHost(const RetiredSubscriber& subscriber) const {
  const Name name = subscriber.actor->target().name;
  const Kind* const kind = parts_.kinds().kinds().Find(name);
  if (kind == nullptr || !kind->activation.on_call()) return false;
  const std::shared_ptr<const MembershipView> view = parts_.members().View();
  PlacementQuery query{.name = name};
  // The starter knows the metrics and the neighbours. Here all members count as having them.
  for (const Member& member : view->members) {
    query.metric[member.name] = 0;
    query.beside.insert(member.name);
  }
  return Place(kind->placement, *view, query).ok();
}

void SubscriberMoves::Start(const RetiredSubscriber& subscriber) {
  StartRequest request{.name = subscriber.actor->target().name};
  request.policy.deadline = kRequestTimeout;
  request.policy.back_off.first = std::chrono::milliseconds(1);
  request.policy.retry_maybe_executed = request.policy.retry_executed = true;
  request.running.emplace();  // as for a call, the hashes of the names spread the actors
  const auto outcome = std::make_shared<std::promise<absl::Status>>();
  starting_.push_back({subscriber, outcome->get_future()});
  parts_.starter().Start(request, [outcome](const absl::StatusOr<StartResult>& started) {
    outcome->set_value(started.status());
  });
}

bool SubscriberMoves::TakeOutcome(Move& move, TimePoint now) {
  if (move.outcome.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return false;
  const absl::Status status = move.outcome.get();
  if (status.ok()) {
    progress_ = now;
    noticed_ = now + kTimeToNotice;
  } else if (absl::IsDeadlineExceeded(status) && DeliveryOf(status) != Delivery::kExecuted) {
    waiting_.push_front(move.subscriber);
  }
  return true;
}

}  // namespace grid::internal
