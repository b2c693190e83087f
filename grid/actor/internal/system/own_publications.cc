#include "grid/actor/internal/system/own_publications.h"

#include <optional>
#include <string>
#include <utility>

#include "grid/actor/internal/host/subscription_box.h"
#include "grid/actor/internal/topic_filter.h"

namespace grid::internal {
namespace {

using LocalPatterns = std::multimap<std::string, std::shared_ptr<Resident>>;

std::vector<std::shared_ptr<Resident>> LocalSubscribers(const SystemCore& system,
                                                        const LocalPatterns& patterns,
                                                        const Selector& selector) {
  std::vector<std::shared_ptr<Resident>> found =
      system.All(selector.under().value_or(Path::Root()));
  std::erase_if(found, [&](const auto& resident) { return !selector.Matches(resident->entry()); });
  if (selector.under().has_value() && selector.where().empty())
    ForEachMatch(patterns, selector.under()->text(),
                 [&](const auto& one) { found.push_back(one); });
  return found;
}

}  // namespace

OwnPublications::OwnPublications(SystemCore& system) : system_(system) {
  LocalPatterns patterns;
  for (const auto& resident : system.All(*Path::Parse(kPatternsPath)))
    patterns.emplace(PatternOf(resident->entry()), resident);
  for (const auto& publisher : system_.env()->Publishers()) {
    std::optional<LocalBacklog> backlog = publisher->Backlog();
    if (!backlog.has_value()) continue;
    std::vector<Receivers::iterator> receivers;
    for (const auto& resident : LocalSubscribers(system, patterns, backlog->selector)) {
      const std::shared_ptr<SubscriptionBox> subscription = SubscriptionOf(*resident);
      const auto actor = subscription != nullptr ? subscription->Receiver() : resident->box();
      if (actor == nullptr) continue;
      Receiver& receiver =
          receivers.emplace_back(receivers_.try_emplace(actor->name()).first)->second;
      ++receiver.backlogs;
      receiver.holders.insert(actor);
    }
    if (!receivers.empty()) backlogs_.push_back({*std::move(backlog), std::move(receivers)});
  }
}

bool OwnPublications::Spares(const Name& actor) {
  const auto found = receivers_.find(actor);
  if (found == receivers_.end()) return false;
  for (const auto& holder : found->second.holders) holder->CloseToOthers();
  return true;
}

bool OwnPublications::Advance(bool time_is_up) {
  const size_t before = receivers_.size();
  std::erase_if(backlogs_, [&](const Backlog& backlog) {
    const LocalBacklog::Left left = backlog.publications.left();
    // Without the directory, an unaddressed publication would wait until the time is up.
    if ((left.awaited || (left.unaddressed && system_.HasSession())) && !time_is_up) return false;
    system_.env()->lost_publications() += left.undelivered;
    for (const auto receiver : backlog.receivers) {
      if (--receiver->second.backlogs == 0) receivers_.erase(receiver);
    }
    return true;
  });
  return receivers_.size() < before;
}

}  // namespace grid::internal
