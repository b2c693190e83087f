#include "grid/node/orderly_stop.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/internal/host/subscription_box.h"
#include "grid/actor/internal/supervise/kind_host.h"
#include "grid/actor/internal/supervise/patrol.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/actor/internal/topic_filter.h"
#include "grid/actor/placement.h"
#include "grid/directory/internal/server/directory_server.h"
#include "grid/node/members/cluster_discovery.h"
#include "grid/node/subscriber_moves.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/internal/status_in.h"

namespace grid::internal {
namespace {

// For each step that notifies others. Members that are not reached find out when the lease has expired.
constexpr std::chrono::seconds kNotify{1};
// For all steps together that are left when work has used up the time limit.
constexpr std::chrono::milliseconds kTimeToLeave{750};
// The longest chain of messages that is followed. Actors that keep each other busy are never idle.
constexpr int kLongestChain = 8;

// The waits of one stop.
class StopSteps {
 public:
  // `moves` advance during each Finish, and may be null.
  StopSteps(const Clock& clock, WaitForStep wait, SubscriberMoves* moves)
      : clock_(clock), wait_(wait), moves_(moves) {}

  Duration Left(TimePoint end) const { return std::max<Duration>(end - clock_.Now(), Duration(0)); }

  // Calls `begin` with a completion, and returns its status unless `end` comes first.
  template <typename Begin>
  std::optional<absl::Status> Await(TimePoint end, Begin begin) const {
    const auto ended = std::make_shared<std::promise<absl::Status>>();
    std::future<absl::Status> result = ended->get_future();
    begin(
        [ended](const auto&... outcome) { ended->set_value(absl::Status(StatusIn(outcome)...)); });
    return wait_(result, Left(end)) ? std::optional(result.get()) : std::nullopt;
  }
  template <typename Begin>
  void Notify(TimePoint end, Begin begin) const {
    Await(std::min<TimePoint>(end, clock_.Now() + kNotify), begin);
  }

  // Removes the work that finishes before `end`. It polls, so that messages pay nothing for a stop.
  // Calls `meanwhile` before each pause.
  void Finish(
      TimePoint end, UnfinishedWork& work, absl::FunctionRef<void()> meanwhile = [] {}) const {
    std::promise<absl::Status> never;
    std::future<absl::Status> pause = never.get_future();
    for (Duration interval = std::chrono::milliseconds(1);;) {
      while (!work.empty() && work.back()()) work.pop_back();
      if (work.empty() || clock_.Now() >= end) return;
      meanwhile();
      if (moves_ != nullptr && moves_->Advance()) interval = std::chrono::milliseconds(5);
      wait_(pause, std::min(interval, Left(end)));
      interval = std::min<Duration>(2 * interval, std::chrono::milliseconds(50));
    }
  }

 private:
  const Clock& clock_;
  const WaitForStep wait_;
  SubscriberMoves* const moves_;
};

using LocalPatterns = std::multimap<std::string, std::shared_ptr<Resident>>;

ResidentList LocalSubscribers(const SystemCore& system, const LocalPatterns& patterns,
                              const Selector& selector) {
  ResidentList found = system.All(selector.under().value_or(Path::Root()));
  std::erase_if(found, [&](const auto& resident) { return !selector.Matches(resident->entry()); });
  if (selector.under().has_value() && selector.where().empty())
    ForEachMatch(patterns, selector.under()->text(),
                 [&](const auto& one) { found.push_back(one); });
  return found;
}

// The publications that a node has begun before its stop, and has yet to deliver to its own
// subscribers. The stop ends these subscribers only afterwards.
class OwnPublications {
 public:
  explicit OwnPublications(SystemCore& system) : system_(system) {
    LocalPatterns patterns;
    for (const auto& resident : system.All(*Path::Parse(kPatternsPath)))
      patterns.emplace(PatternOf(resident->entry()), resident);
    for (const auto& publisher : system_.context()->Publishers()) {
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

  bool IsFinished() const { return backlogs_.empty(); }
  // Whether `actor` must keep running. If so, closes it to other nodes, whose messages would
  // prolong the stop.
  bool Spares(const Name& actor) {
    const auto found = receivers_.find(actor);
    if (found == receivers_.end()) return false;
    for (const auto& holder : found->second.holders) holder->CloseToOthers();
    return true;
  }
  // Removes the finished backlogs, or with `time_is_up` all, and counts their undelivered messages as
  // lost. True: some actor is no longer spared.
  bool Advance(bool time_is_up) {
    const size_t before = receivers_.size();
    std::erase_if(backlogs_, [&](const Backlog& backlog) {
      const LocalBacklog::Left left = backlog.publications.left();
      // Without the directory, an unaddressed publication would wait until the time is up.
      if ((left.awaited || (left.unaddressed && system_.HasSession())) && !time_is_up) return false;
      system_.context()->lost_publications() += left.undelivered;
      for (const auto receiver : backlog.receivers) {
        if (--receiver->second.backlogs == 0) receivers_.erase(receiver);
      }
      return true;
    });
    return receivers_.size() < before;
  }

 private:
  struct Receiver {
    size_t backlogs = 0;
    std::set<std::shared_ptr<ResidentBox>> holders;
  };
  using Receivers = std::map<Name, Receiver>;
  struct Backlog {
    LocalBacklog publications;
    std::vector<Receivers::iterator> receivers;
  };

  SystemCore& system_;
  Receivers receivers_;
  std::vector<Backlog> backlogs_;
};

bool HasWorkInStop(const Member* member) {
  return member != nullptr && member->state == MemberState::kLeaving &&
         member->Attribute(Member::kStopping) == "true";
}

// Whether messages reach the actor on another member once it has ended here, or need not reach it.
// A supervised actor waits for the running calls, because only another member could start it again.
bool CanEndEarly(const Entry& actor, const NodeParts& parts, bool calls_run) {
  if (actor.attributes.contains(kSingleUseName)) return true;
  const Kind* const kind = parts.kinds().kinds().Find(actor.name);
  if (kind == nullptr) return false;
  if (!kind->activation.on_call() && (calls_run || kind->activation.count() == nullptr))
    return false;
  const bool fits_any = kind->placement.mode() == Placement::Mode::kLeast;
  return Place(fits_any ? Placement::Spread() : kind->placement, *parts.members().View(),
               {.name = actor.name})
      .ok();
}

bool StartsOnCall(const Entry& actor, const NodeParts& parts) {
  const Kind* const kind = parts.kinds().kinds().Find(actor.name);
  return kind != nullptr && kind->activation.on_call();
}

// Whether a member that is finishing its work would lose the directory without this one.
bool IsVoteNeeded(Manager& manager, const NodeParts& parts) {
  const std::vector<std::string> voters = parts.discovery().lists().voters;
  const std::string& self = parts.members().self();
  if (parts.directory_server() == nullptr || !absl::c_linear_search(voters, self)) return false;
  const std::shared_ptr<const MembershipView> view = parts.members().View();
  bool any_has_work = false;
  size_t staying_voters = 0;
  for (const Member& other : view->members) {
    if (other.name == self || manager.Connection(other.name).state() != ConnectionState::kConnected)
      continue;
    any_has_work |= HasWorkInStop(&other);
    const bool stays = other.state == MemberState::kUp || HasWorkInStop(&other);
    if (stays && absl::c_linear_search(voters, other.name)) ++staying_voters;
  }
  return any_has_work && 2 * staying_voters <= voters.size();
}

}  // namespace

absl::Status StopInOrder(Manager& manager, const NodeParts* parts, Duration limit,
                         const Clock& clock, WaitForStep wait) {
  const auto moves =
      parts != nullptr ? std::make_unique<SubscriberMoves>(*parts, clock, limit) : nullptr;
  const StopSteps steps(clock, wait, moves.get());
  const TimePoint end = clock.Now() + limit, last = end + kTimeToLeave;
  const auto close_connections = [&] {
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(steps.Left(end));
    steps.Await(last + kNotify, [&](auto done) { manager.Drain(left, done); });
  };
  if (parts == nullptr) {
    close_connections();
    return absl::OkStatus();
  }
  auto& actors = SystemCore::Of(parts->actors());
  ClusterMembership& members = parts->members();
  const bool is_member = !manager.is_client();
  const auto publish = [&](const AttributeChanges& changes) {
    if (is_member) steps.Notify(end, [&](auto done) { members.Change(changes, done); });
  };

  // 1. Refuse new work. Actors that another member can take over finish their mailboxes and move.
  const auto calls = CoreAccess::Of(manager)->DrainProgram();
  UnfinishedWork work = {[&] { return calls.expired(); }};
  actors.context()->lost_publications() = 0;
  OwnPublications own_publications(actors);
  actors.BeginStop(limit);
  publish({{Member::kDraining, "true"}, {Member::kStopping, "true"}});
  for (const auto& entry : parts->supervisors()) {
    steps.Notify(end, [&](auto done) { entry.second->Stop(done); });
  }
  bool calls_run = true;
  const auto end_early = [&] {
    actors.StopWhere([&](const Entry& actor, bool) {
      return CanEndEarly(actor, *parts, calls_run) && !own_publications.Spares(actor.name);
    });
  };
  own_publications.Advance(/*time_is_up=*/false);
  end_early();

  // Slow work must not use up the time of the stop hooks. An idle actor that a message starts again
  // can end beside that work. The others can once this member only waits for other nodes' responses.
  const auto with_hook = [&](const Entry& actor, bool has_hook) {
    return has_hook && !own_publications.Spares(actor.name);
  };
  const auto on_call_with_hook = [&](const Entry& actor, bool has_hook) {
    return StartsOnCall(actor, *parts) && with_hook(actor, has_hook);
  };
  TimePoint next_hooks = clock.Now() + limit / 10;
  const auto end_ready_actors = [&] {
    const TimePoint now = clock.Now();
    if (own_publications.Advance(/*time_is_up=*/false)) end_early();
    if (now >= end - limit / 10)
      actors.StopWhere(with_hook);  // late messages may have started some
    if (now < next_hooks) return;
    next_hooks = now + limit / 10;
    if (now >= end - limit / 2 && calls.expired() && actors.IsIdleSince(now - limit / 10)) {
      actors.StopWhere(with_hook);
    } else if (parts->directory().Stats().ready != 0) {
      actors.StopWhere(on_call_with_hook, nullptr, /*unused_since=*/now - limit / 10);
    }
  };

  // 2. Finish the running calls and the mailboxes, while the other actors still serve that work. A call
  // that does not end must leave time for the mailboxes, and those for OnStop.
  steps.Finish(end - limit / 2, work, end_ready_actors);
  actors.AdmitOnly([weak = parts->weak_members()](const std::string& sender) {
    const auto alive = weak.lock();
    return alive != nullptr && HasWorkInStop(alive->View()->Find(sender));
  });
  calls_run = false;
  end_early();
  work.emplace_back([&] { return own_publications.IsFinished(); });
  for (int link = 0; link <= kLongestChain; ++link) {
    if (link > 0 && is_member)
      actors.AddUnfinished(link == 1 ? SentBy::kAny : SentBy::kActors, work);
    steps.Finish(end - limit / 10, work, end_ready_actors);
  }

  // 3. End all actors, and deliver their last messages. Each releases its name as it ends. While there
  // is time, the actors that no message would start again outlast the hooks that may call them.
  own_publications.Advance(/*time_is_up=*/true);
  UnfinishedWork hooks;
  actors.StopWhere(on_call_with_hook, &hooks);
  steps.Finish(end - std::max<Duration>(limit / 2, ActorOptions().stop_timeout), hooks);
  actors.StopWhere(with_hook, &hooks);
  steps.Finish(end - limit / 20, hooks, end_ready_actors);
  actors.StopWhere([](const Entry&, bool) { return true; });
  for (int link = 0; link < kLongestChain; ++link) {
    actors.StopWhere(with_hook);  // those that the last messages have started
    // Queued publications are awaited also without a directory session, and a client has none.
    actors.context()->AddUnfinished(SentBy::kNone, work);
    if (is_member) actors.AddUnfinished(SentBy::kActors, work);
    work.emplace_back([&] { return moves->IsFinished(); });
    steps.Finish(end, work, end_ready_actors);
  }
  actors.subscription_ends().LeaveKeptToSession();
  parts->HandOverRevivals();  // also now, because a blocked actor may take all remaining time
  const std::optional<absl::Status> stopped = steps.Await(
      last, [&](auto done) { actors.StopWithin(steps.Left(end), Completion<absl::Status>(done)); });

  work = {[pending = parts->HandOverRevivals()] { return pending.expired(); }};
  steps.Finish(std::min<TimePoint>(end + kTimeToLeave / 4, clock.Now() + 2 * kNotify), work);

  // 4. Keep the directory available for other members that stop. Of two voters that finish together,
  // at least one sees that the other does not stay.
  if (absl::c_any_of(members.View()->members, [&](const Member& other) {
        return other.name != members.self() && HasWorkInStop(&other);
      })) {
    publish({{Member::kStopping, "done"}});
  }
  work = {[&] { return !IsVoteNeeded(manager, *parts); }};
  steps.Finish(end, work);

  // 5. Release the remaining names, unless a killed actor is still in its handler, and leave.
  if (is_member) steps.Notify(last, [&](auto done) { members.Leave(done); });
  if (stopped.has_value()) {
    steps.Await(last, [&](auto done) { parts->directory().Stop(done); });
    actors.subscription_ends().Close();  // needs no requests, because the session has ended
  }
  if (DirectoryServer* const server = parts->directory_server(); server != nullptr) {
    steps.Notify(last, [&](auto done) { server->Leave(done); });
  }
  steps.Notify(last, [&](auto done) { parts->discovery().Leave(done); });
  close_connections();
  absl::Status result = stopped.value_or(absl::DeadlineExceededError(
      "actors did not stop in time: their names are released when the lease expires"));
  const uint64_t lost = actors.context()->lost_publications();
  if (lost == 0) return result;
  return {result.ok() ? absl::StatusCode::kDataLoss : result.code(),
          absl::StrCat(result.message(), result.ok() ? "" : "; ", lost,
                       " published messages were reported as OK, but were not delivered")};
}

}  // namespace grid::internal
