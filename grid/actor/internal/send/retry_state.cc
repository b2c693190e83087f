#include "grid/actor/internal/send/retry_state.h"

#include "grid/actor/letter.h"

namespace grid::internal {
namespace {

bool TakeRetryToken(RecipientsContext& env) {
  Totals<ActorStats>& counters = env.counters();
  const uint64_t operations =
      counters[&ActorStats::calls] + counters[&ActorStats::sends] + counters[&ActorStats::gathers];
  if (env.retry_budget().Take(operations, env.clock().Now())) return true;
  ++counters[&ActorStats::retry_budget];
  return false;
}

}  // namespace

NextStep RetryState::After(const FailedAttempt& attempt, RecipientsCore& core) {
  RecipientsContext& env = core.env();
  const CallPolicy& policy = core.policy();
  const absl::Status& failure = attempt.status;
  const Delivery delivery = DeliveryOf(failure);
  Failed(delivery);
  const bool waits = attempt.may_wait && WaitsForTargets(policy);
  const bool unreachable = IsUnreachable(failure);
  // A member that has left the cluster is no longer a peer.
  const bool not_a_peer = absl::IsNotFound(failure) && delivery == Delivery::kNotSent;
  const bool moved = IsNoSuchTarget(failure) ||
                     (attempt.cached && (not_a_peer || (unreachable && IsSafeToRetry(failure))));
  if (moved && (!looked_up_epoch || (waits && looked_up_epoch != attempt.target.epoch))) {
    looked_up_epoch = attempt.target.epoch;
    --made;
    ++env.counters()[&ActorStats::refreshed];
    return {.look_up = true};
  }
  if (!policy.Retries(delivery)) return {};
  // An actor may respond with kUnavailable by itself, and that is an attempt like any other.
  const bool absent = unreachable && (delivery == Delivery::kNotSent || IsClosed(failure) ||
                                      (IsDisconnected(failure) && IsSafeToRetry(failure)));
  if (waits && absent) {
    --made;
    ++env.counters()[&ActorStats::retries];
    return {.wait = true};
  }
  const std::optional<std::chrono::milliseconds> pause =
      Pause(policy.attempts, policy.back_off, attempt.deadline - env.clock().Now(),
            [&env] { return env.Fraction(); });
  if (!pause.has_value()) return {};
  if (IsOverload(failure) && made > attempt.budgeted_attempt) {
    if (!TakeRetryToken(env)) return {};
    attempt.budgeted_attempt = made;
  }
  ++env.counters()[&ActorStats::retries];
  // The next attempt goes to the targets that are known by then.
  if ((unreachable || not_a_peer) && !core.location().Current()) core.location().Refresh(nullptr);
  return {.pause = pause};
}

absl::Status RetryState::Error(const absl::Status& last, const Target* target) const {
  if (target == nullptr) return WithDelivery(last, worst, IsRemote(last));
  return RetryProgress::Error(last, target->ToString());
}

}  // namespace grid::internal
