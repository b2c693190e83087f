#include "grid/actor/internal/supervise/rebalancer.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "grid/actor/internal/supervise/patrol_plan.h"
#include "grid/base/if_alive.h"
#include "grid/loop/io_strand.h"

namespace grid::internal {
namespace {

constexpr std::chrono::seconds kRebalancingPeriod{1};
// A member at which a start has failed is avoided for a time that doubles between these.
constexpr std::chrono::seconds kFirstAvoidance{10}, kLongestAvoidance{600};
// The value is "shop/cart=120 shop/order=7".
constexpr char kCountsKey[] = "rebalance";

std::optional<size_t> CountIn(const std::string& value, const std::string& path) {
  for (const absl::string_view part : absl::StrSplit(value, ' ')) {
    const std::pair<absl::string_view, absl::string_view> pair = absl::StrSplit(part, '=');
    uint32_t count = 0;
    if (pair.first == path && absl::SimpleAtoi(pair.second, &count)) return count;
  }
  return std::nullopt;
}

}  // namespace

std::map<std::string, size_t> PlanRebalancing(const std::string& self,
                                              const std::map<std::string, size_t>& counts,
                                              size_t most) {
  size_t total = 0;
  for (const auto& [member, count] : counts) total += count;
  const size_t share = total / counts.size();
  const size_t own = counts.at(self);
  // Actors come and go, so a small difference is not worth a move.
  const size_t tolerance = share / 50;
  if (own <= share + tolerance) return {};
  // The other numbers are a second or two old, and other members move actors too. A third of the
  // surplus at a time does not overshoot in spite of that.
  most = std::min(most, (own - share + 2) / 3);
  std::map<std::string, size_t> moves, after = counts;
  for (; most > 0; --most) {
    const auto least =
        std::min_element(after.begin(), after.end(),
                         [](const auto& a, const auto& b) { return a.second < b.second; });
    if (least->second + 2 > after[self]) break;
    ++moves[least->first];
    ++least->second;
    --after[self];
  }
  return moves;
}

Rebalancer::Rebalancer(boost::asio::io_context& io, std::shared_ptr<Clock> clock,
                       std::shared_ptr<const KindTable> kinds, ActorHost& actors,
                       KindStarter& starter, GossipMembership& members, Directory& directory,
                       std::shared_ptr<LogSink> log)
    : io_(io),
      clock_(std::move(clock)),
      kinds_(std::move(kinds)),
      actors_(actors),
      starter_(starter),
      members_(members),
      restarts_(
          std::make_shared<SubscriberRestarts>(io, *clock_, directory, starter, std::move(log))),
      timer_(io, *clock_, [this] { Round(); }) {
  timer_.Set(clock_->Now());
}

void Rebalancer::SetKinds(std::shared_ptr<const KindTable> kinds) {
  kinds_ = std::move(kinds);
  counted_.clear();
  restarts_->OnReload();
  Round();
}

std::vector<LocalActor> Rebalancer::ActorsOf(const Kind& kind) const {
  std::vector<LocalActor> actors = actors_.ActorsUnder(kind.path);
  // Another kind may have a path below this one.
  std::erase_if(actors, [&](const auto& one) { return kinds_->Find(one.target.name) != &kind; });
  return actors;
}

void Rebalancer::Round() {
  timer_.Set(clock_->Now() + kRebalancingPeriod);
  restarts_->Tick();
  const bool quiet = moving_ == 0;
  // Also for outdated actors, because a start that began before the replacement may end much later.
  if (const uint64_t now = actors_.changes(); std::exchange(changes_, now) != now) counted_.clear();
  std::string counts;
  size_t outdated = 0;
  for (const auto& [path, kind] : kinds_->kinds()) {
    if (kind.rebalance == 0 && kind.version == 0) continue;
    if (!counted_.contains(path)) {
      const std::vector<LocalActor> actors = ActorsOf(kind);
      counted_[path] = {actors.size(), StopOutdated(kind, actors)};
    }
    const auto [own, own_outdated] = counted_[path];
    outdated += own_outdated;
    if (kind.rebalance == 0) continue;
    absl::StrAppend(&counts, counts.empty() ? "" : " ", path, "=", own);
    if (quiet) Move(kind, own);
  }
  if (counts != published_ && members_.state().Set(kCountsKey, counts).ok()) published_ = counts;
  if (outdated != outdated_ && members_.state().Set(kOutdatedKey, absl::StrCat(outdated)).ok()) {
    outdated_ = outdated;
  }
}

size_t Rebalancer::StopOutdated(const Kind& kind, const std::vector<LocalActor>& actors) {
  std::vector<const Target*> running;
  size_t stopping = 0;
  for (const LocalActor& actor : actors) {
    if (actor.kind_version.value_or(kind.version) >= kind.version) continue;
    stopping += actor.stopping;
    if (!actor.stopping) running.push_back(&actor.target);
  }
  const Activation& activation = kind.activation;
  const bool returns =
      activation.on_call() || activation.each_member() || activation.count() != nullptr;
  for (size_t i = 0; returns && i < running.size() && stopping + i < kind.replace_rate; ++i) {
    const Name& name = running[i]->name;
    actors_.ReplaceActor(name, running[i]->epoch,
                         Completion<std::optional<Attributes>>(
                             BindTo(io_, IfAlive(this, &Rebalancer::OnReplaced, name))));
  }
  return stopping + running.size();
}

void Rebalancer::OnReplaced(const Name& name, const std::optional<Attributes>& subscriber) {
  const Kind* const kind = kinds_->Find(name);
  if (!subscriber.has_value() || !kind->activation.on_call() || kind->revive) return;
  StartRequest request{.name = name};
  for (const auto& [key, value] : *subscriber) {
    if (key.starts_with(kParameterPrefix))
      request.parameters[key.substr(std::string_view(kParameterPrefix).size())] = value;
  }
  request.policy.retry_maybe_executed = request.policy.retry_executed = true;
  request.running.emplace();  // as for a call, the hashes of the names spread the actors
  restarts_->Start(std::move(request));
}

std::map<std::string, size_t> Rebalancer::Counts(const Kind& kind, size_t own) const {
  const std::shared_ptr<const MembershipView> view = members_.View();
  const std::vector<std::string> hosts = MembersFor(kind.path, kind.placement.with(), *view);
  std::map<std::string, size_t> counts;
  // A member without a value has just started.
  for (const SharedValue& value : members_.state().Get(kCountsKey)) {
    const Member* const member = view->Find(value.member);
    const std::optional<size_t> count = CountIn(value.value, kind.path.text());
    if (count.has_value() && member != nullptr && member->state == MemberState::kUp &&
        std::ranges::contains(hosts, value.member)) {
      counts[value.member] = value.member == members_.self() ? own : *count;
    }
  }
  return counts;
}

void Rebalancer::Move(const Kind& kind, size_t own) {
  std::map<std::string, size_t> counts = Counts(kind, own);
  if (!counts.contains(members_.self())) return;
  const std::shared_ptr<const MembershipView> view = members_.View();
  std::erase_if(records_, [&](const auto& record) {
    const Member* const member = view->Find(record.first.second);
    return member == nullptr || member->incarnation != record.second.incarnation;
  });
  std::erase_if(counts, [&](const auto& count) {
    const auto record = records_.find({kind.path.text(), count.first});
    return record != records_.end() && clock_->Now() < record->second.avoided_until;
  });
  const auto moves = PlanRebalancing(members_.self(), counts, kind.rebalance);
  if (moves.empty()) return;
  std::vector<LocalActor> actors = ActorsOf(kind);
  std::erase_if(actors, [](const LocalActor& actor) { return !actor.idle_since.has_value(); });
  std::stable_sort(actors.begin(), actors.end(),
                   [](const auto& a, const auto& b) { return *a.idle_since < *b.idle_since; });
  auto next = actors.begin();
  for (const auto& [member, count] : moves) {
    const Member* const known = view->Find(member);
    if (known == nullptr) continue;
    const Place place(kind.path.text(), member);
    const Record& record = records_.try_emplace(place, Record{known->incarnation}).first->second;
    for (size_t i = 0; i < (record.proven ? count : 1) && next != actors.end(); ++i, ++next) {
      ++moving_;
      // The member isolates the actor if its Kind says so.
      const StartRequest start{.name = next->target.name, .placement = Placement::On(member)};
      actors_.RetireActor(start.name, next->target.epoch,
                          Completion<absl::Status>(
                              BindTo(io_, IfAlive(this, &Rebalancer::OnStopped, place, start))));
    }
  }
}

void Rebalancer::OnStopped(const Place& place, const StartRequest& start,
                           const absl::Status& stopped) {
  if (!stopped.ok()) {
    --moving_;
    return;
  }
  starter_.Start(start, BindTo(io_, IfAlive(this, &Rebalancer::OnStarted, place, start.name)));
}

void Rebalancer::OnStarted(const Place& place, const Name& name,
                           const absl::StatusOr<StartResult>& started) {
  --moving_;
  if (!started.ok()) restarts_->Start({.name = name, .placement = Placement::On(members_.self())});
  if (started.ok() && started->member != members_.self()) ++moved_;
  const auto found = records_.find(place);
  // A message may have started the actor elsewhere, which says nothing about that member.
  if (found == records_.end() || (started.ok() && started->member != place.second)) return;
  Record& record = found->second;
  const TimePoint now = clock_->Now();
  if (now < record.avoided_until) return;
  record.proven = started.ok();
  record.failures = started.ok() ? 0 : std::min(record.failures + 1, 10);
  if (started.ok()) return;
  record.avoided_until =
      now + std::min(kFirstAvoidance * (1 << (record.failures - 1)), kLongestAvoidance);
}

}  // namespace grid::internal
