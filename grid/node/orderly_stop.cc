#include "grid/node/orderly_stop.h"

#include <algorithm>
#include <chrono>
#include <deque>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/internal/host/subscription_box.h"
#include "grid/actor/internal/supervise/kind_host.h"
#include "grid/actor/internal/supervise/patrol.h"
#include "grid/actor/internal/system/subscription_ends.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/actor/internal/topic_filter.h"
#include "grid/actor/kind_starter.h"
#include "grid/actor/placement.h"
#include "grid/directory/internal/server/directory_server.h"
#include "grid/node/members/cluster_discovery.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/delivery.h"
#include "handlers/internal/status_in.h"

namespace grid::internal {

// SubscriberMoves: starts the subscribed OnCall actors that a stop has ended on other members, because
// no publication would start them. The starts that callers cause do not wait in this queue.
//
// Few starts run at once, so that they do not overload the actors' store. Each failure raises that limit.
// Failing starts thus overlap instead of adding up, and the actors behind them still get their start.
//
// Only the thread of the stop uses it, and polls Advance.
class SubscriberMoves {
 public:
  SubscriberMoves(const NodeParts& parts, const Clock& clock, Duration limit)
      : parts_(parts),
        clock_(clock),
        hurry_(clock.Now() + limit / 2),
        end_(clock.Now() + limit - limit / 20) {}

  // Begins the starts that are due. Returns whether the stop should wait for any.
  bool Advance();
  bool IsFinished() { return !Advance() && !actors_retire_; }

 private:
  struct Move {
    RetiredSubscriber subscriber;
    std::future<absl::StatusOr<StartResult>> outcome = {};
    int requests = 0;
  };

  // The second limit applies in the second half of the stop's time.
  static constexpr size_t kAtOnce = 32, kAtOnceInHurry = 256;
  // This leaves most of the hosts' `max_under_way` to the starts that callers cause.
  static constexpr size_t kMostAfterFailures = 2'048;
  // A slower start continues on its member, and the next request finds the actor running.
  // The second request is shorter, because a start that fails just at the timeout is never found.
  static constexpr std::chrono::milliseconds kRequestTimeout{1'000}, kSecondRequestTimeout{200};
  // So many of the latest slow starts are looked up, at this interval.
  static constexpr size_t kMostSlowStarts = 512;
  static constexpr std::chrono::milliseconds kLookupInterval{250};
  // A member that hangs is suspect by then, and no longer chosen.
  static constexpr std::chrono::seconds kLongestStall{6};
  // For this node's publishers to see the new subscriptions, for which they have kept messages.
  static constexpr std::chrono::milliseconds kTimeToNotice{100};

  bool HasHost(const RetiredSubscriber& subscriber) const;

  void Start(Move move);

  // False while the request is in flight.
  bool TakeOutcome(Move& move, TimePoint now);

  // Counts the slow starts that have failed, which only the release of their names shows.
  void CheckSlowStarts(TimePoint now);

  const NodeParts& parts_;
  const Clock& clock_;
  const TimePoint hurry_, end_;
  std::deque<Move> waiting_;
  std::list<Move> starting_;
  std::vector<Name> slow_;  // without those of the running lookup
  std::future<std::vector<Name>> still_held_;
  size_t looked_up_ = 0, failures_ = 0;
  TimePoint next_lookup_ = TimePoint::min();
  TimePoint progress_ = TimePoint::min(), noticed_ = TimePoint::min();
  bool actors_retire_ = false;
};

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
  const auto kind = parts.kinds().Find(actor.name);
  if (kind == nullptr) return false;
  if (!kind->activation.on_call() && (calls_run || kind->activation.count() == nullptr))
    return false;
  const bool fits_any = kind->placement.mode() == Placement::Mode::kLeast;
  return Place(fits_any ? Placement::Spread() : kind->placement, *parts.members().View(),
               {.name = actor.name})
      .ok();
}

bool StartsOnCall(const Entry& actor, const NodeParts& parts) {
  const auto kind = parts.kinds().Find(actor.name);
  return kind != nullptr && kind->activation.on_call();
}

// Whether a member that is finishing its work would lose the directory without this one.
bool IsVoteNeeded(Manager& manager, const NodeParts& parts) {
  const std::vector<std::string> voters = parts.discovery().lists().voters;
  const std::string& self = parts.members().self();
  if (parts.directory_server() == nullptr || !std::ranges::contains(voters, self)) return false;
  const std::shared_ptr<const MembershipView> view = parts.members().View();
  bool any_has_work = false;
  size_t staying_voters = 0;
  for (const Member& other : view->members) {
    if (other.name == self || manager.Connection(other.name).state() != ConnectionState::kConnected)
      continue;
    any_has_work |= HasWorkInStop(&other);
    const bool stays = other.state == MemberState::kUp || HasWorkInStop(&other);
    if (stays && std::ranges::contains(voters, other.name)) ++staying_voters;
  }
  return any_has_work && 2 * staying_voters <= voters.size();
}

SubscriptionEnds& SubscriptionEndsOf(const NodeParts& parts) {
  return SystemCore::Of(parts.actors()).subscription_ends();
}

bool IsStartedBySupervisor(const RetiredSubscriber& subscriber, const NodeParts& parts) {
  const auto kind = parts.kinds().Find(subscriber.actor->target().name);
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
  const auto kind = parts_.kinds().Find(name);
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
