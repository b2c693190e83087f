#include "grid/node/subscriber_moves.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "grid/actor/internal/supervise/kind_host.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/actor/placement.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

SubscriptionEnds& SubscriptionEndsOf(const NodeParts& parts) {
  return SystemCore::Of(parts.actors()).subscription_ends();
}

bool IsStartedBySupervisor(const RetiredSubscriber& subscriber, const NodeParts& parts) {
  const Kind* const kind = parts.kinds().kinds().Find(subscriber.actor->target().name);
  return kind != nullptr && kind->activation.count() != nullptr;
}

}  // namespace

bool SubscriberMoves::Advance() {
  const TimePoint now = clock_.Now();
  std::vector<RetiredSubscriber> ended;
  actors_retire_ = SubscriptionEndsOf(parts_).TakeRetired(ended);
  for (RetiredSubscriber& subscriber : ended) {
    if (HasHost(subscriber)) {
      waiting_.push_back({std::move(subscriber)});
      progress_ = now;
    } else if (!IsStartedBySupervisor(subscriber, parts_)) {
      SubscriptionEndsOf(parts_).ReleaseKept(subscriber);
    }
  }
  std::erase_if(starting_, [&](Move& move) { return TakeOutcome(move, now); });
  if (now >= end_) return false;
  if (!waiting_.empty()) CheckSlowStarts(now);
  const size_t most =
      std::min((now < hurry_ ? kAtOnce : kAtOnceInHurry) + kAtOnce * failures_, kMostAfterFailures);
  for (; !waiting_.empty() && starting_.size() < most; waiting_.pop_front()) {
    if (!HasHost(waiting_.front().subscriber)) continue;
    if (!waiting_.front().subscriber.IsReleased()) break;
    Start(std::move(waiting_.front()));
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

void SubscriberMoves::Start(Move move) {
  StartRequest request{.name = move.subscriber.actor->target().name};
  request.policy.deadline = ++move.requests == 2 ? kSecondRequestTimeout : kRequestTimeout;
  request.policy.back_off.first = std::chrono::milliseconds(1);
  request.policy.retry_maybe_executed = request.policy.retry_executed = true;
  request.running.emplace();  // as for a call, the hashes of the names spread the actors
  const auto outcome = std::make_shared<std::promise<absl::StatusOr<StartResult>>>();
  move.outcome = outcome->get_future();
  starting_.push_back(std::move(move));
  parts_.starter().Start(request, [outcome](const absl::StatusOr<StartResult>& started) {
    outcome->set_value(started);
  });
}

bool SubscriberMoves::TakeOutcome(Move& move, TimePoint now) {
  if (move.outcome.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return false;
  const absl::StatusOr<StartResult> started = move.outcome.get();
  const absl::Status& status = started.status();
  if (status.ok()) {
    progress_ = now;
    noticed_ = now + kTimeToNotice;
    if (started->already_running) {
      // Its OnStart may not have subscribed yet, so its former subscriptions stay listed.
      slow_.push_back(move.subscriber.actor->target().name);
    } else {
      SubscriptionEndsOf(parts_).ReleaseKept(move.subscriber);
    }
  } else if (absl::IsDeadlineExceeded(status) && DeliveryOf(status) != Delivery::kExecuted) {
    waiting_.push_front(std::move(move));
  } else if (!absl::IsResourceExhausted(status) || DeliveryOf(status) == Delivery::kExecuted) {
    ++failures_;  // a host at its limits is no reason to request more
  }
  return true;
}

void SubscriberMoves::CheckSlowStarts(TimePoint now) {
  if (still_held_.valid()) {
    if (still_held_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return;
    const std::vector<Name> held = still_held_.get();
    failures_ += looked_up_ - held.size();
    slow_.insert(slow_.begin(), held.begin(), held.end());
  }
  if (slow_.empty() || now < next_lookup_) return;
  next_lookup_ = now + kLookupInterval;
  if (slow_.size() > kMostSlowStarts) slow_.erase(slow_.begin(), slow_.end() - kMostSlowStarts);
  looked_up_ = slow_.size();
  const auto outcome = std::make_shared<std::promise<std::vector<Name>>>();
  still_held_ = outcome->get_future();
  auto resolved = [outcome, names = slow_](const absl::StatusOr<Resolution>& found) mutable {
    std::erase_if(names, [&](const Name& name) {
      return found.ok() && found->complete && !found->stale &&
             !std::ranges::binary_search(found->entries, name, std::less<>(), &Entry::name);
    });
    outcome->set_value(std::move(names));
  };
  parts_.directory().Resolve(Selector::Of(std::exchange(slow_, {})), kRequestTimeout,
                             std::move(resolved));
}

}  // namespace grid::internal
