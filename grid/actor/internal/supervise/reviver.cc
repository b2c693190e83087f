#include "grid/actor/internal/supervise/reviver.h"

#include <algorithm>
#include <functional>
#include <tuple>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/host/actor_host.h"
#include "grid/base/if_alive.h"
#include "grid/loop/io_strand.h"
#include "grid/membership/internal/directory_member.h"
#include "handlers/retry.h"

namespace grid::internal {
namespace {

// Of lookups and requests. A slower start continues on its member, and the watch shows its outcome.
constexpr std::chrono::seconds kRevivalTimeout{10};

bool RevivesKind(const Attributes& member, const Path& kind) {
  const auto kinds = member.find(kRevivedKinds);
  return kinds != member.end() &&
         absl::StrCat(",", kinds->second, ",").contains(absl::StrCat(",", kind.text(), ","));
}

bool IsInOrderlyStop(const Member* member) {
  return member != nullptr && member->attributes.contains(Member::kStopping);
}

}  // namespace

void RevivalTable::OnNames(const WatchEvent& event, TimePoint now) {
  for (const Entry& entry : event.entries) {
    if (event.kind != WatchEvent::Kind::kRemoved) {
      OnRegistered(entry, now);
    } else if (const auto found = records_.find(entry.name);
               found != records_.end() && found->second.epoch == entry.epoch && !event.replaced) {
      if (found->second.run.epoch == entry.epoch) found->second.run.end_seen = true;
      OnRemoved(entry.name, found->second, now);
    }
  }
  if (!event.whole()) return;
  for (auto at = records_.begin(); at != records_.end();) {
    auto& [name, record] = *at++;
    if (!std::ranges::binary_search(event.entries, name, std::less<>(), &Entry::name)) {
      OnRemoved(name, record, now);
    }
  }
}

void RevivalTable::OnRegistered(const Entry& entry, TimePoint now) {
  Record& record = records_[entry.name];
  if (record.state == State::kWaiting && record.attempts == 0) progress_ = now;
  if (record.state == State::kWaiting || record.state == State::kRequested) ++record.attempts;
  record.incarnation = entry.incarnation;
  record.epoch = entry.epoch;
  const bool runs = !IsMarkedStarting(entry.attributes) || entry.epoch == record.started_epoch;
  if (runs || record.run.epoch == 0) {
    record.run = {.member = entry.member,
                  .incarnation = entry.incarnation,
                  .epoch = entry.epoch,
                  .started = runs,
                  .lease_lost = record.run.lease_lost && record.run.epoch == entry.epoch};
  }
  if (runs) {
    record.attempts = 0;
    SetLost(entry.name, record, record.lost_epoch >= entry.epoch);
    return SetState(entry.name, record, State::kRunning);
  }
  const bool own = record.state == State::kRequested || record.state == State::kOwnStart;
  SetState(entry.name, record, own ? State::kOwnStart : State::kOtherStart);
}

void RevivalTable::OnRemoved(const Name& name, Record& record, TimePoint now) {
  if (record.state >= State::kEnded) return;
  if (ended_.size() + waiting_.size() >= max_absent_) return Forget(name);
  SetState(name, record, State::kEnded, now);
}

void RevivalTable::OnLost(const Name& name, uint64_t epoch, TimePoint now) {
  const bool is_new = !records_.contains(name);
  if (is_new && ended_.size() + waiting_.size() >= max_absent_) return;
  Record& record = records_[name];
  if (record.run.started && record.run.epoch > epoch) return;  // it has run since
  if (record.run.epoch != epoch)
    record.run = {.member = self_, .epoch = epoch, .end_seen = true, .started = true};
  record.lost_epoch = epoch;
  SetLost(name, record, true);
  if (is_new) Enqueue(name, record, now);
}

void RevivalTable::OnLeaseLost(const Name& name, uint64_t epoch) {
  const auto found = records_.find(name);
  if (found != records_.end() && found->second.run.epoch == epoch)
    found->second.run.lease_lost = true;
}

void RevivalTable::SetLost(const Name& name, Record& record, bool lost) {
  if (!lost) lost_.erase(std::exchange(record.lost_number, 0));
  if (!lost || record.lost_number != 0) return;
  record.lost_number = ++losses_;
  lost_.emplace(losses_, name);
}

LostActors RevivalTable::LostAfter(uint64_t& cursor) const {
  LostActors actors;
  for (auto at = lost_.upper_bound(cursor); at != lost_.end() && actors.size() < 1'000; ++at) {
    actors.emplace(at->second.text(), records_.at(at->second).run.epoch);
    cursor = at->first;
  }
  return actors;
}

bool RevivalTable::HasUnexamined() const {
  return std::ranges::any_of(ended_, [this](const auto& ended) {
    const Record& record = records_.at(ended.second);
    return ended.first > examined_ && record.lost_number == 0 && record.run.member != self_;
  });
}

std::optional<std::set<std::string>> RevivalTable::MembersToLookUp(TimePoint now) const {
  std::set<std::string> members;
  for (const auto& [time, name] : ended_) {
    if (time + kLookupDelay > now) break;
    const Run& run = records_.at(name).run;
    if (!run.end_seen) return std::set<std::string>();
    members.insert(run.member);
  }
  if (members.empty()) return std::nullopt;
  return members;
}

void RevivalTable::OnSessions(const Sessions& sessions, TimePoint asked) {
  examined_ = asked - kLookupDelay;
  uint64_t own_epoch = UINT64_MAX, oldest_epoch = UINT64_MAX;
  for (const auto& [member, session] : sessions) {
    if (member == self_) own_epoch = session.epoch;
    if (session.revives && !session.stopping) oldest_epoch = std::min(oldest_epoch, session.epoch);
  }
  for (auto at = ended_.begin(); at != ended_.end() && at->first + kLookupDelay <= asked;) {
    auto& [name, record] = *records_.find((at++)->second);
    const Run& run = record.run;
    const auto holder = sessions.find(run.member);
    // In a failover a member can lose its names and keep its incarnation. Its epoch shows that.
    const bool outlived = holder != sessions.end() &&
                          holder->second.incarnation == run.incarnation &&
                          (run.end_seen || holder->second.epoch < run.epoch);
    if (outlived && run.lease_lost) record.lost_epoch = run.epoch;
    const bool lost = record.lost_epoch >= run.epoch;
    if (!lost && outlived) {
      // A member that stops moves actors at its own pace. The rest are revived once it has left.
      if (!holder->second.stopping) Forget(name);
    } else if (!lost && !run.end_seen && oldest_epoch < run.epoch && run.epoch < own_epoch) {
      // While this host was away, the actor may have been revived and then stopped. A host that has kept
      // its session knows. The record stays for a few of that host's attempts, in case it fails too.
      if (record.time + 4 * kLongestPause <= asked) Forget(name);
    } else {
      Enqueue(name, record, asked);
    }
  }
}

std::optional<Name> RevivalTable::TakeRequest(int older_hosts, TimePoint now) {
  const bool full = requests_ >= kFewestRequests && requests_ + other_starts_ >= kMostRequests;
  if (full || waiting_.empty()) return std::nullopt;
  if (now < std::max(waiting_.begin()->first, progress_) + older_hosts * kTakeover)
    return std::nullopt;
  auto& [name, record] = *records_.find(waiting_.begin()->second);
  SetState(name, record, State::kRequested);
  ++requests_;
  return name;
}

void RevivalTable::OnResponse(const Name& name, const absl::StatusOr<StartResult>& result,
                              TimePoint now) {
  --requests_;
  const auto found = records_.find(name);
  if (found == records_.end()) return;
  Record& record = found->second;
  // An actor that ends right after its start may release a name that is still marked as starting.
  if (result.ok() && !result->already_running) {
    record.started_epoch = result->epoch;
    if (record.epoch == result->epoch && record.run.epoch != result->epoch) {
      const bool ended = record.state >= State::kEnded;
      record.run = {result->member, record.incarnation, record.epoch, ended, /*started=*/true};
      SetLost(name, record, false);
      SetState(name, record, ended ? State::kEnded : State::kRunning, now);
    }
  }
  if (record.state != State::kRequested) return;
  // Also after a success: the actor could be lost again before the watch shows it.
  ++record.attempts;
  Enqueue(name, record, now);
}

void RevivalTable::Enqueue(const Name& name, Record& record, TimePoint from) {
  SetLost(name, record, true);
  const BackOff back_off{.first = kFirstPause, .most = kLongestPause};
  SetState(name, record, State::kWaiting, from + back_off.Pause(record.attempts + 1, /*random=*/0));
}

void RevivalTable::SetState(const Name& name, Record& record, State state, TimePoint time) {
  if (record.state == State::kOtherStart) --other_starts_;
  if (record.state == State::kEnded) ended_.erase(std::pair(record.time, name));
  if (record.state == State::kWaiting) waiting_.erase(std::pair(record.time, name));
  record.state = state;
  record.time = time;
  if (state == State::kOtherStart) ++other_starts_;
  if (state == State::kEnded) ended_.emplace(time, name);
  if (state == State::kWaiting) waiting_.emplace(time, name);
}

void RevivalTable::Forget(const Name& name) {
  const auto found = records_.find(name);
  SetState(name, found->second, State::kRunning);  // the state without an index
  SetLost(name, found->second, false);
  records_.erase(found);
}

Reviver::Reviver(Path kind, Options options)
    : kind_(std::move(kind)),
      options_(std::move(options)),
      table_(options_.members.self(), options_.max_names),
      timer_(options_.io, options_.clock, [this] { OnTimer(); }) {
  timer_.Set(options_.clock.Now());
}

void Reviver::OnTimer() {
  timer_set_ = false;
  if (!names_.has_value()) {
    absl::StatusOr<Watcher> names = options_.directory.Watch(Selector::Under(kind_));
    if (!names.ok()) return OnNames(names.status());
    names_.emplace(*std::move(names)).Next(BindTo(options_.io, IfAlive(this, &Reviver::OnNames)));
  }
  older_hosts_ = CountOlderHosts();
  if (!looking_up_) LookUpSessions();
  ShareLost();
  Advance();
}

void Reviver::OnNames(absl::StatusOr<WatchEvent> event) {
  if (event.ok()) {
    std::erase_if(event->entries, [this](const Entry& entry) { return !IsActorOfKind(entry); });
    table_.OnNames(*event, options_.clock.Now());
    names_->Next(BindTo(options_.io, IfAlive(this, &Reviver::OnNames)));
  } else {
    if (absl::IsCancelled(event.status())) return;  // the directory has stopped
    Warn("the actors of " + kind_.text(), event.status());
    names_.reset();
  }
  Advance();
}

void Reviver::OnLost(const Target& actor, bool with_its_lease) {
  has_own_losses_ |= !with_its_lease;
  with_its_lease ? table_.OnLeaseLost(actor.name, actor.epoch) : Adopt(actor.name, actor.epoch);
}

void Reviver::Adopt(const Name& name, uint64_t epoch) {
  table_.OnLost(name, epoch, options_.clock.Now());
  SetTimer();
}

void Reviver::HandOver(std::shared_ptr<void> pending) {
  handing_over_ = std::move(pending);
  ShareLost();
}

void Reviver::ShareLost() {
  has_own_losses_ &= table_.last_lost() != 0;
  // Leave the losses that all hosts have seen to the oldest one, so that each is sent once to each host.
  if (older_hosts_ > 0 && !has_own_losses_ && handing_over_ == nullptr) return;
  const std::shared_ptr<const MembershipView> view = options_.members.View();
  std::erase_if(other_hosts_, [&](const auto& host) {
    const Member* const member = view->Find(host.first);
    return member == nullptr || member->incarnation != host.second.incarnation;
  });
  const bool unexamined = handing_over_ != nullptr && table_.HasUnexamined();
  bool finished = true;
  for (const Member& member : view->members) {
    if (member.name == options_.members.self() || member.state == MemberState::kDown ||
        member.state == MemberState::kSuspect || IsInOrderlyStop(&member) ||
        !RevivesKind(member.attributes, kind_))
      continue;
    OtherHost& host =
        other_hosts_.try_emplace(member.name, OtherHost{member.incarnation}).first->second;
    const bool lacks_some = host.cursor < table_.last_lost();
    finished = finished && !lacks_some && !unexamined;
    if (!lacks_some || std::exchange(host.sending, true)) continue;
    OtherHost sent = host;
    const LostActors lost = table_.LostAfter(sent.cursor);
    // Go through the gate, because the response may come after the io_context has been destroyed.
    kAdoptLostActors.Call(
        options_.manager.Connection(member.name).Subroute(reserved::kLostActorsSubroute), lost,
        {.timeout = kRevivalTimeout},
        [gate = gate_, shared = IfAlive(this, &Reviver::OnShared, member.name, sent)](
            const absl::StatusOr<NoPayload>& result) {
          gate->Post([shared, result] { shared(result); });
        });
  }
  if (finished) handing_over_ = nullptr;
}

void Reviver::OnShared(const std::string& member, OtherHost sent,
                       const absl::StatusOr<NoPayload>& result) {
  const auto host = other_hosts_.find(member);
  if (host == other_hosts_.end() || host->second.incarnation != sent.incarnation) return;
  host->second.sending = false;
  if (absl::IsPermissionDenied(result.status())) Warn("actors at " + member, result.status());
  if (!result.ok()) return;  // the timer repeats the request
  host->second.cursor = sent.cursor;
  ShareLost();
}

bool Reviver::IsActorOfKind(const Entry& entry) const {
  const auto kind = options_.host.Find(entry.name);
  if (kind == nullptr || kind->path != kind_ || entry.holding != Holding::kExclusive) return false;
  // A host without Kind::revive sets no mark. But a deeper name may be that of an actor's child.
  return entry.attributes.contains(kReviveMark) || entry.name.size() == kind_.size() + 1;
}

int Reviver::CountOlderHosts() const {
  const std::shared_ptr<const MembershipView> view = options_.members.View();
  const Member* const self = view->Find(options_.members.self());
  return static_cast<int>(std::ranges::count_if(view->members, [&](const Member& other) {
    if (other.state != MemberState::kUp || !RevivesKind(other.attributes, kind_)) return false;
    return self == nullptr || self->state != MemberState::kUp ||
           std::tie(other.incarnation, other.name) < std::tie(self->incarnation, self->name);
  }));
}

void Reviver::LookUpSessions() {
  const TimePoint now = options_.clock.Now();
  const std::optional<std::set<std::string>> members = table_.MembersToLookUp(now);
  if (!members.has_value()) return;
  std::vector<Name> names;
  for (const std::string& member : *members) {
    const auto name = Name::Parse(absl::StrCat(kMemberPath, "/", SegmentOf(member).value_or("")));
    if (name.ok()) names.push_back(*name);
  }
  looking_up_ = true;
  options_.directory.Resolve(
      names.empty() ? Selector::Under(*Path::Parse(kMemberPath)) : Selector::Of(names),
      kRevivalTimeout, BindTo(options_.io, IfAlive(this, &Reviver::OnSessions, now)));
}

void Reviver::OnSessions(TimePoint asked, const absl::StatusOr<Resolution>& found) {
  looking_up_ = false;
  if (!found.ok() || found->stale || !found->complete) return;
  const std::shared_ptr<const MembershipView> view = options_.members.View();
  RevivalTable::Sessions sessions;
  for (const Entry& entry : found->entries) {
    if (entry.name.size() != Name::kMinSegments) continue;  // a tombstone
    sessions[entry.member] = {.incarnation = entry.incarnation,
                              .epoch = entry.epoch,
                              .stopping = entry.attributes.contains(Member::kStopping) ||
                                          IsInOrderlyStop(view->Find(entry.member)),
                              .revives = RevivesKind(entry.attributes, kind_)};
  }
  table_.OnSessions(sessions, asked);
  Advance();
}

void Reviver::OnResponse(const Name& name, const absl::StatusOr<StartResult>& result) {
  if (!result.ok()) Warn(name.text(), result.status());
  table_.OnResponse(name, result, options_.clock.Now());
  Advance();
}

void Reviver::Advance() {
  const TimePoint now = options_.clock.Now();
  while (!table_.idle() &&
         !IsInOrderlyStop(options_.members.View()->Find(options_.members.self()))) {
    const std::optional<Name> name = table_.TakeRequest(older_hosts_, now);
    if (!name.has_value()) break;
    StartRequest request{.name = *name};
    request.policy.deadline = kRevivalTimeout;
    request.policy.retry_executed = true;  // on another member, in case the fault is local
    request.running.emplace();  // as for a call, the hashes of the names spread the actors
    options_.starter.Start(request,
                           BindTo(options_.io, IfAlive(this, &Reviver::OnResponse, *name)));
  }
  options_.waiting += table_.waiting() - std::exchange(reported_, table_.waiting());
  if (!table_.idle() || table_.last_lost() != 0 || !names_.has_value()) SetTimer();
}

void Reviver::SetTimer() {
  if (!std::exchange(timer_set_, true))
    timer_.Set(options_.clock.Now() + RevivalTable::kLookupDelay);
}

void Reviver::Warn(const std::string& subject, const absl::Status& why) {
  if (!warnings_.Due("", options_.clock.Now())) return;
  options_.log->Log(LogLevel::kWarning,
                    absl::StrCat("can't revive ", subject, ", retrying: ", why.message()));
}

}  // namespace grid::internal
