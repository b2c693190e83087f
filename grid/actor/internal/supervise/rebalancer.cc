#include "grid/actor/internal/supervise/rebalancer.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "grid/actor/patrol_plan.h"
#include "grid/base/if_alive.h"
#include "grid/loop/io_strand.h"

namespace grid::internal {
namespace {

constexpr std::chrono::seconds kRebalancingPeriod{1};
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
                       const KindTable& kinds, ActorHost& actors, KindStarter& starter,
                       GossipMembership& members)
    : io_(io),
      clock_(std::move(clock)),
      kinds_(kinds),
      actors_(actors),
      starter_(starter),
      members_(members),
      timer_(io, *clock_, [this] { Round(); }) {
  timer_.Set(clock_->Now());
}

void Rebalancer::Round() {
  timer_.Set(clock_->Now() + kRebalancingPeriod);
  const bool quiet = moving_ == 0;
  std::string counts;
  for (const auto& [path, kind] : kinds_.kinds()) {
    if (kind.rebalance == 0) continue;
    std::vector<LocalActor> actors = actors_.ActorsUnder(kind.path);
    // Another kind may have a path below this one.
    std::erase_if(actors, [&, own = &kind](const LocalActor& actor) {
      return kinds_.Find(actor.target.name) != own;
    });
    absl::StrAppend(&counts, counts.empty() ? "" : " ", path, "=", actors.size());
    if (quiet) Move(kind, std::move(actors));
  }
  if (counts != published_ && members_.state().Set(kCountsKey, counts).ok()) published_ = counts;
}

std::map<std::string, size_t> Rebalancer::Counts(const Kind& kind, size_t own) const {
  const std::shared_ptr<const MembershipView> view = members_.View();
  const std::vector<std::string> hosts = MembersFor(kind.path, kind.placement.with(), *view);
  std::map<std::string, size_t> counts;
  // A member without a value has just started, or its release does not rebalance.
  for (const SharedValue& value : members_.state().Get(kCountsKey)) {
    const Member* const member = view->Find(value.member);
    const std::optional<size_t> count = CountIn(value.value, kind.path.text());
    if (count.has_value() && member != nullptr && member->state == MemberState::kUp &&
        std::find(hosts.begin(), hosts.end(), value.member) != hosts.end()) {
      counts[value.member] = value.member == members_.self() ? own : *count;
    }
  }
  return counts;
}

void Rebalancer::Move(const Kind& kind, std::vector<LocalActor> actors) {
  const std::map<std::string, size_t> counts = Counts(kind, actors.size());
  if (!counts.contains(members_.self())) return;
  const auto moves = PlanRebalancing(members_.self(), counts, kind.rebalance);
  if (moves.empty()) return;
  std::erase_if(actors, [](const LocalActor& actor) { return !actor.idle_since.has_value(); });
  std::stable_sort(actors.begin(), actors.end(),
                   [](const auto& a, const auto& b) { return *a.idle_since < *b.idle_since; });
  auto next = actors.begin();
  for (const auto& [member, count] : moves) {
    for (size_t i = 0; i < count && next != actors.end(); ++i, ++next) {
      ++moving_;
      // The member isolates the actor if its Kind says so.
      const StartRequest start{.name = next->target.name, .placement = Placement::On(member)};
      actors_.StopActor(
          start.name, next->target.epoch, StopMode::kAfterQueue,
          Completion<absl::Status>(BindTo(io_, IfAlive(this, &Rebalancer::OnStopped, start))));
    }
  }
}

void Rebalancer::OnStopped(const StartRequest& start, const absl::Status& stopped) {
  if (!stopped.ok()) return OnStarted(stopped);
  starter_.Start(start, BindTo(io_, IfAlive(this, &Rebalancer::OnStarted)));
}

// If the start has failed, the actor's next message starts it.
void Rebalancer::OnStarted(const absl::StatusOr<StartResult>& started) {
  --moving_;
  if (started.ok() && started->member != members_.self()) ++moved_;
}

}  // namespace grid::internal
