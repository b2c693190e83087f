// A republished message passes the queues like any publication. It keeps its number, and is addressed only
// to the names and groups that its earlier report lists as failed.
#include "grid/actor/internal/topics/publisher_core.h"

#include <algorithm>

#include "grid/actor/internal/topic_filter.h"
#include "handlers/delivery.h"

namespace grid::internal {

Republication::Republication(PublishReport earlier, size_t group_segments, bool skips_gone)
    : group_segments_(group_segments),
      skips_gone_(skips_gone),
      earlier_(std::move(earlier)),
      served_(earlier_.reached.begin(), earlier_.reached.end()) {
  served_.insert(earlier_.queued.begin(), earlier_.queued.end());
  for (PublishReport::Failure& failure : std::exchange(earlier_.failed, {}))
    failed_[PartyOf(failure.target)].failures.push_back(std::move(failure));
}

std::string Republication::PartyOf(const Target& target) const {
  const bool alone = target.member.empty() || IsNameOfPattern(target.name.text());
  return std::string(GroupOf(target.name, alone ? 0 : group_segments_));
}

bool Republication::Address(const Target& target) {
  const auto party = failed_.find(PartyOf(target));
  if (party == failed_.end() || served_.contains(target)) return false;
  party->second.addressed = true;
  return true;
}

PublishReport Republication::Merge(PublishReport latest) {
  const auto replace = [this](const Target& target) {
    auto& failures = failed_[PartyOf(target)].failures;
    if (!failures.empty()) failures.pop_back();
  };
  std::ranges::for_each(latest.reached, replace);
  std::ranges::for_each(latest.queued, replace);
  std::ranges::for_each(latest.failed, replace, &PublishReport::Failure::target);
  latest.reached.insert_range(latest.reached.begin(), earlier_.reached);
  latest.queued.insert_range(latest.queued.begin(), earlier_.queued);
  if (skips_gone_) return latest;
  for (const auto& [name, party] : failed_) {
    // A message may stay queued for a subscriber that has left after it was addressed.
    const Delivery least = party.addressed ? Delivery::kMaybeExecuted : Delivery::kNotSent;
    for (const auto& [target, status] : party.failures) {
      const absl::Status gone = absl::NotFoundError(target.ToString() + " has gone");
      latest.failed.push_back({target, WithDelivery(gone, std::max(DeliveryOf(status), least))});
    }
  }
  return latest;
}

void PublisherCore::SpreadAgain(TopicItem& item) {
  const auto audience = std::make_shared<std::vector<CandidatePtr>>();
  item.audience = audience;
  const auto spread = [&](const SubscriberPtr& subscriber, bool listed, Standing standing) {
    if (standing >= Standing::kExcused || !item.again->Address(subscriber->target->target)) return;
    const uint32_t index = listed ? static_cast<uint32_t>(audience->size()) : TopicItem::kUnlisted;
    if (listed) audience->push_back(subscriber->target);
    // Queue no second copy, or each attempt during an absence would arrive afterwards.
    if (standing == Standing::kPresent ||
        !subscriber->queue.Holds(item.message.publication->sequence))
      return SpreadTo(subscriber, item, index, standing);
    ++stats_.failed;
    item.exceptions.push_back({index, /*only_queued=*/false, subscriber->target,
                               subscriber->AbsentError(/*queued=*/true)});
  };
  for (const SubscriberPtr& one : addressed_) {
    const SubscriberPtr other = one->IsAbsent() ? StandIn(*one, /*present=*/true) : nullptr;
    const SubscriberPtr& chosen = other != nullptr ? other : one;
    spread(chosen, /*listed=*/true, chosen->StandingAt(Now(), to_->policy()));
  }
  for (const SubscriberPtr& one : vanished_) {
    if (one->presence.expected()) spread(one, /*listed=*/false, StandingOf(*one));
  }
  publications_.OnAddressed();
}

}  // namespace grid::internal
