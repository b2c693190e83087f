#include "grid/directory/internal/election/election.h"

#include <algorithm>
#include <functional>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "serialization/bytes.h"
#include "serialization/checksum.h"

namespace grid::internal {
namespace {

// Never 0, which means unknown.
uint64_t HashOfMembers(const MemberLists& lists) {
  const std::set<std::string> sorted(lists.members.begin(), lists.members.end());
  return Xxh3(AsBytes(absl::StrJoin(sorted, " "))) | 1;
}

uint32_t WholeMilliseconds(Duration time) {
  return static_cast<uint32_t>(std::chrono::floor<std::chrono::milliseconds>(time).count());
}

}  // namespace

std::vector<std::string> DefaultVoters(std::vector<std::string> members) {
  members.resize(std::min(members.size(), members.size() < 3 ? 1 : kMaxVoters));
  return members;
}

Election::Election(ElectionOptions options, TimePoint now)
    : options_(std::move(options)),
      round_(options_.vote / 5),
      members_hash_(HashOfMembers(options_.lists)),
      next_(now),
      last_round_(now),
      leaderless_(now),
      settled_(now + kLongestVote) {}

void Election::SetLists(MemberLists lists, TimePoint now) {
  if (lists == options_.lists) return;
  const Voters& before = options_.lists.members;
  std::erase_if(added_, [now](const auto& added) { return added.second <= now; });
  for (const std::string& member : lists.members) {
    if (Rank(member, before) == before.size()) added_[member] = now + options_.lease;
  }
  options_.lists = std::move(lists);
  members_hash_ = HashOfMembers(options_.lists);
  unsure_until_ = AfterLease(now);
  lists_changed_ = next_ = now;
}

void Election::Leave(std::optional<std::vector<std::string>> holders, TimePoint now) {
  if (Leads(now) && holders.has_value()) farewell_ = {options_.incarnation, *std::move(holders)};
  leaving_ = true;
  Withdraw(now);
}

// --- As a voter ---

VoteResponse Election::OnRequest(const std::string& from, const VoteRequest& request,
                                 TimePoint now) {
  epochs_ = std::max(epochs_, request.epochs);
  if (request.wanted) {
    // The sender may grant leases for the length of a vote. A second such length makes up for the
    // time that OnResponse takes off when it copies this record.
    const Duration lease = std::chrono::milliseconds(request.lease_ms);
    NoteLease(request.lease_ms, now + lease + 2 * kLongestVote, now);
  }
  if (request.open) unsure_until_ = AfterLease(now);
  CompareLists(request.voters, request.members, now);
  NoteLeader(from, request.leads, now);
  NoteCluster(request.cluster, request.leads, request.voters, now);
  NoteProcess(from, request.process, now);
  if (const auto sender = members_.find(from); request.leaving && sender != members_.end()) {
    // Without this, its last report would keep us from standing for the length of a vote.
    sender->second.asked = now;
    sender->second.report = {.leaving = true};
  }

  // Another process under the holder's name gets no vote, and can't release the holder's.
  const ProcessId process{request.process.id, request.process.lock};
  const std::string holder = VoteHolder(now);
  const bool holds = holder == from && process.Succeeds(vote_process_);
  if (holds && request.confirmed == options_.incarnation) settled_ = TimePoint::min();
  const bool granted = request.wanted && !lists().voters.empty() && (holder.empty() || holds);
  if (granted) {
    const Duration stated = std::chrono::milliseconds(request.vote_ms);
    vote_ = from;
    vote_process_ = process;
    vote_until_ = now + (request.vote_ms != 0 ? std::min(stated, kLongestVote) : kLongestVote);
  } else if (holds) {
    vote_until_ = TimePoint::min();
    handover_ = request.handover;
    leaderless_ = std::min(leaderless_, now);
    next_ = now;
  }
  VoteResponse response = Report(request, now);
  response.granted = granted;
  // Only the very next vote carries the handover. After that another leader may have granted names.
  if (granted) response.handover = std::exchange(handover_, {});
  if (granted && !request.leads) response.processes = processes_.All();
  return response;
}

VoteResponse Election::OnStranger(const VoteRequest& request, TimePoint now) const {
  const std::string& sender = request.process.member;
  VoteResponse response = Report(request, now);
  response.stranger = true;
  response.unlisted =
      !members_.contains(sender) && Rank(sender, lists().members) == lists().members.size();
  return response;
}

VoteResponse Election::Report(const VoteRequest& request, TimePoint now) const {
  // Only a voter reads `able`, which takes a look at every member.
  const std::string& sender = request.process.member;
  const bool to_voter = sender.empty() || Rank(sender, request.voters) < request.voters.size();
  return {.fresh = now < settled_,
          .able = to_voter && Able(now),
          .open = now < std::max(unsure_until_, replaced_until_),
          .epochs = epochs_,
          .member = options_.self,
          .incarnation = options_.incarnation,
          .voters = lists().voters,
          .members = members_hash_,
          .vote = VoteHolder(now),
          .leads = Leads(now),
          .leaving = leaving_,
          .process = OwnProcess(),
          .cluster = cluster_,
          .followed = followed_,
          .replaced = now < replaced_until_,
          .leases = RunningLeases(now)};
}

KnownProcess Election::OwnProcess() const {
  return {options_.self, options_.process.id, options_.process.lock, admitted_, leaving_};
}

bool Election::VoteCounts(TimePoint now) const {
  return !IsVoter() || lists().voters.size() == 1 || now >= settled_;
}

// --- Leases ---

void Election::NoteLease(uint32_t lease_ms, TimePoint until, TimePoint now) {
  std::erase_if(leases_until_, [now](const auto& entry) { return entry.second <= now; });
  if (lease_ms == 0) return;
  TimePoint& known = leases_until_.try_emplace(lease_ms, until).first->second;
  known = std::max(known, until);
}

std::vector<RunningLease> Election::RunningLeases(TimePoint now) const {
  std::vector<RunningLease> leases;
  for (const auto& [lease_ms, until] : leases_until_) {
    if (now < until) leases.push_back({lease_ms, WholeMilliseconds(until - now)});
  }
  return leases;
}

Duration Election::LongestLease(TimePoint now) const {
  Duration longest = options_.lease;
  for (const auto& [lease_ms, until] : leases_until_) {
    const Duration lease = std::chrono::milliseconds(lease_ms);
    longest = std::max(longest, std::min<Duration>(lease, until - now));
  }
  return longest;
}

// --- Clusters and processes ---

void Election::NoteProcess(const std::string& member, KnownProcess process, TimePoint now) {
  process.member = member;
  if (processes_.Note(process)) replaced_until_ = AfterLease(now);
}

void Election::NoteCluster(uint64_t cluster, bool leads, const Voters& voters, TimePoint now) {
  if (leads && voters.size() <= kMaxVoters) followed_ = voters;
  if (cluster != 0 && (cluster_ == 0 || leads) && !Leads(now)) cluster_ = cluster;
}

bool Election::IsForeign(const VoteResponse& response, TimePoint now) const {
  if (!response.unlisted || cluster_ == 0 || response.cluster == 0) return false;
  // A member that lists us may have followed that node, before the lists were the same everywhere.
  return response.cluster != cluster_ &&
         std::none_of(members_.begin(), members_.end(), [&](const auto& entry) {
           const VoteResponse& report = entry.second.report;
           return Live(entry.second, now) && !report.unlisted && report.cluster == response.cluster;
         });
}

bool Election::AnyReplaced(TimePoint now) const {
  return now < replaced_until_ ||
         std::any_of(members_.begin(), members_.end(), [&](const auto& entry) {
           return Live(entry.second, now) && entry.second.report.replaced;
         });
}

void Election::CompareLists(const Voters& voters, uint64_t members, TimePoint now) {
  if (voters.empty()) return;
  if (voters != lists().voters || (members != 0 && members != members_hash_)) {
    unsure_until_ = AfterLease(now);
  }
}

void Election::NoteLeader(const std::string& member, bool leads, TimePoint at) {
  if (at < leader_heard_) return;
  if (leads) {
    leader_ = member;
    leader_heard_ = at;
    leaderless_ = at + 3 * round_;
  } else if (leader_ == member) {
    leader_.clear();
    leader_heard_ = at;
  }
}

// --- As a candidate ---

Election::Requests Election::Ask(const std::vector<std::string>& peers, uint64_t epochs,
                                 TimePoint now) {
  UpdateMembers(peers, now);
  const bool wanted = Wants(now);
  if (standing_ && !wanted) Withdraw(now);
  standing_ = wanted;
  if (Leads(now)) epochs_ = std::max(epochs_, epochs);
  VoteRequest request{.voters = lists().voters,
                      .wanted = wanted,
                      .open = now < open_until_,
                      .leaving = leaving_,
                      .epochs = epochs_,
                      .leads = Leads(now),
                      .members = members_hash_,
                      .handover = farewell_,
                      .process = OwnProcess(),
                      .cluster = cluster_,
                      .vote_ms = static_cast<uint32_t>(
                          std::chrono::ceil<std::chrono::milliseconds>(options_.vote).count()),
                      .lease_ms = WholeMilliseconds(options_.lease)};
  const auto request_for = [&](const Member& member) {
    request.confirmed = member.vote.confirmed ? member.vote.incarnation : 0;
    return request;
  };
  Requests requests;
  for (const auto& [name, member] : members_) {
    if (name != options_.self) requests.emplace_back(name, request_for(member));
  }
  request = request_for(members_.at(options_.self));
  OnResponse(options_.self, request, OnRequest(options_.self, request, now), now, now);
  next_ = now + Interval(now);
  if (leaderless_ > now) next_ = std::min(next_, leaderless_);
  return requests;
}

void Election::OnConnected(const std::string& member, TimePoint now) {
  // Members that connect together share a round.
  if (members_.contains(member)) next_ = std::min(next_, std::max(now, last_round_ + round_ / 10));
}

// In a large cluster such causes share a round. One round for each member would be N² requests.
void Election::AskSoon(TimePoint now) {
  constexpr size_t kManyMembers = 40;
  const Duration pause = members_.size() >= kManyMembers ? round_ / 10 : Duration(0);
  next_ = std::min(next_, std::max(now, last_round_ + pause));
}

// Rounds are quick while an election is due, but not for ever in a minority.
Duration Election::Interval(TimePoint now) const {
  const bool due = now >= leaderless_ && now < leaderless_ + 2 * options_.vote;
  return due && IsVoter() && !leaving_ && !Leads(now) ? round_ / 10 : round_;
}

void Election::UpdateMembers(const std::vector<std::string>& peers, TimePoint now) {
  std::set<std::string> known(lists().voters.begin(), lists().voters.end());
  known.insert(options_.self);
  // A member that can't lead asks only its voters, to know who does.
  if (IsVoter() || standing_ || leaving_) {
    known.insert(lists().members.begin(), lists().members.end());
    known.insert(peers.begin(), peers.end());
    for (const auto& [name, member] : members_) {
      // A refusal keeps no member known, or a seed that was dropped would block for ever.
      if (!Live(member, now) || !member.refusal.empty()) continue;
      known.insert(name);
      known.insert(member.report.voters.begin(), member.report.voters.end());
    }
  }
  std::erase_if(members_, [&](const auto& member) { return !known.contains(member.first); });
  // Silence proves nothing for a time in which this process was suspended.
  const TimePoint before = std::exchange(last_round_, now);
  const bool resumed = now - before > 3 * round_;
  for (const std::string& name : known) {
    const auto [at, added] = members_.try_emplace(name);
    Member& member = at->second;
    if (!added && !resumed) continue;
    // A member that was down before gets two rounds. A longer wait would cost the others their names.
    const bool down = !added && !Live(member, before) && before >= member.since + options_.vote;
    member.since = down ? now - options_.vote + 2 * round_ : now;
  }
}

Election::Member* Election::Responder(const std::string& name, TimePoint asked, TimePoint now) {
  const auto found = members_.find(name);
  if (found == members_.end() || asked < found->second.asked) return nullptr;
  found->second.asked = asked;
  found->second.responded = now;
  found->second.refusal.clear();
  return &found->second;
}

void Election::OnRefusal(const std::string& from, std::string why, TimePoint asked, TimePoint now,
                         std::string kind) {
  if (Member* const member = Responder(from, asked, now)) {
    member->report = {};
    member->refusal = std::move(why);
    member->refusal_kind = std::move(kind);
  }
}

bool Election::OnResponse(const std::string& from, const VoteRequest& request,
                          VoteResponse response, TimePoint asked, TimePoint now) {
  if (IsForeign(response, now)) {
    // It counts as silent.
    if (const auto found = members_.find(from); found != members_.end()) {
      found->second = {.since = found->second.since, .vote = found->second.vote, .foreign = now};
    }
    NoteLeader(from, false, now);
    return true;
  }
  epochs_ = std::max(epochs_, response.epochs);
  for (const RunningLease& lease : response.leases) {
    // Counted from `now`, a record would grow each time that members pass it back and forth.
    NoteLease(lease.lease_ms, asked + std::chrono::milliseconds(lease.left_ms), now);
  }
  const bool repeats = Repeats(from, response, now);
  Member* const member = Responder(from, asked, now);
  if (member == nullptr) return true;
  if (!response.unlisted) {
    NoteCluster(response.cluster, response.leads, response.voters, now);
    NoteProcess(from, response.process, now);
  }
  if (processes_.Merge(std::exchange(response.processes, {}))) replaced_until_ = AfterLease(now);
  if (response.leaving) response.voters.clear();
  CompareLists(response.voters, response.members, now);
  if (response.leads) NoteLeader(from, true, asked);
  // Two leaders arise only beyond the limit on changes. The one with fewer voters steps down, so
  // that a node with a wrong list can't depose the leader of a working cluster.
  if (response.leads && from != options_.self && Leads(now) && asked > term_began_ &&
      lists().voters.size() <= response.voters.size()) {
    Withdraw(now);
  }
  member->report = std::move(response);
  if (member->report.granted && asked > withdrawn_) {
    CountVote(*member, request, asked, now);
    if (!repeats) ConfirmIfUnanimous(now);
  }
  if (repeats && next_ > now && (now >= replaced_until_ || !term_.holders.has_value()))
    return false;
  UpdateTerm(now);
  // This response may have been the last one that was missing. Earlier voters get a head start.
  if (!standing_ && Wants(now)) {
    const auto rank = static_cast<int64_t>(Rank(options_.self, lists().voters));
    next_ = std::min(next_, now + rank * round_ / 20);
  }
  return true;
}

// Judging the election takes a look at every member, so doing it for each response would be quadratic. It
// is left out if a member that is no voter says the same again.
bool Election::Repeats(const std::string& from, const VoteResponse& response, TimePoint now) const {
  const auto found = members_.find(from);
  if (found == members_.end() || from == options_.self ||
      Rank(from, lists().voters) < lists().voters.size())
    return false;
  const auto content = [](const VoteResponse& of) {
    return std::tie(of.granted, of.fresh, of.able, of.open, of.incarnation, of.voters, of.members,
                    of.vote, of.leads, of.leaving, of.stranger, of.cluster, of.unlisted,
                    of.followed, of.replaced);
  };
  const Member& member = found->second;
  return Reachable(member, now) && member.asked >= lists_changed_ && !response.leads &&
         response.voters == lists().voters && content(member.report) == content(response) &&
         (!response.granted || member.vote.asked >= fresh_seen_);
}

void Election::CountVote(Member& voter, const VoteRequest& request, TimePoint asked,
                         TimePoint now) {
  Vote& vote = voter.vote;
  // A vote that is ours without a break goes on counting, even if the voter has restarted.
  const bool first = now >= ReliedOnUntil(vote.asked);
  if (first) vote = {.fresh = true};
  if (first || vote.incarnation != voter.report.incarnation) {
    vote.incarnation = voter.report.incarnation;
    vote.confirmed = false;
    if (voter.report.fresh) {
      fresh_seen_ = now;
      AskSoon(now);
    }
  }
  vote.fresh &= voter.report.fresh;
  vote.asked = asked;
  vote.epochs = request.epochs;
  vote.open = request.open;
  if (voter.report.handover.incarnation != 0) vote.handover = std::move(voter.report.handover);
}

// A member that votes for us has dropped its own votes. If all have done so since a voter's
// restart, none relies on a vote that this voter gave before.
void Election::ConfirmIfUnanimous(TimePoint now) {
  const bool unanimous = std::all_of(members_.begin(), members_.end(), [&](const auto& entry) {
    const Member& member = entry.second;
    const bool never_stands = Live(member, now) && member.refusal.empty() &&
                              member.report.voters.empty() && !member.report.leaving;
    return never_stands || member.vote.asked >= fresh_seen_;
  });
  if (!unanimous) return;
  for (auto& [name, member] : members_) {
    member.vote.fresh = false;
    // The voter is not ready until it knows.
    if (!std::exchange(member.vote.confirmed, true) && member.report.fresh) next_ = now;
  }
}

void Election::UpdateTerm(TimePoint now) {
  if (!standing_) return;
  if (!Leads(now)) {
    const auto counts = [&](const Member& member) { return Counts(member.vote, now); };
    if (!HeardAll(now) || AnotherLeads(now) || !MajorityOfAll(now, counts)) return;
    BeginTerm(now);
  }
  if (AnyReplaced(now) || (!term_.handed_over && Unsure(now))) term_.holders.reset();
  // Neither goes back: after a change of the list, the votes of the old one last to their end.
  term_.until = std::max(term_.until, ReliedOnUntil(Quorum(lists().voters, &Vote::asked)));
  term_.reserved = std::max(term_.reserved, Quorum(lists().voters, &Vote::epochs));
}

void Election::BeginTerm(TimePoint now) {
  term_ = {.number = term_.number + 1};
  term_began_ = now;
  wait_until_ = now + LongestLease(now);
  followed_ = lists().voters;
  if (cluster_ == 0) cluster_ = options_.incarnation;
  for (const auto& [name, member] : members_) {
    const Handover& handover = member.vote.handover;
    // A majority has gone straight from that leader to us, so no other has led in between.
    const auto came_from_there = [&](const Member& voter) {
      return Counts(voter.vote, now) && voter.vote.handover.incarnation == handover.incarnation;
    };
    if (handover.incarnation != 0 && MajorityOfAll(now, came_from_there)) {
      term_.holders = handover.holders;
      term_.handed_over = true;
    }
  }
  if (!term_.handed_over) term_.holders = lists().members;
  for (auto& [name, member] : members_) member.vote.handover = {};
}

bool Election::Unsure(TimePoint now) const {
  return now < unsure_until_ ||
         std::any_of(members_.begin(), members_.end(), [&](const auto& entry) {
           return Live(entry.second, now) && entry.second.report.open;
         });
}

void Election::Withdraw(TimePoint now) {
  standing_ = false;
  withdrawn_ = next_ = now;
  term_.until = TimePoint::min();
  for (auto& [name, member] : members_) member.vote = {};
}

bool Election::Admits(const std::string& member, TimePoint now, ProcessId process) {
  // The request may arrive before the first response of that process.
  if (process.id != 0) NoteProcess(member, {.id = process.id, .lock = process.lock}, now);
  if (now < replaced_until_) term_.holders.reset();
  const auto added = added_.find(member);
  const bool listed = Rank(member, lists().members) < lists().members.size();
  if (listed && (added == added_.end() || now >= added->second)) {
    const bool awaited = term_.holders.has_value() && !term_.handed_over && now < wait_until_;
    const auto known = members_.find(member);
    if (!awaited || known == members_.end() || Live(known->second, now)) return true;
    AskSoon(now);
    return false;
  }
  if (now >= open_until_) next_ = now;
  open_until_ = now + options_.lease;
  return MajorityOf(lists().voters, [&](const Member& voter) {
    return Counts(voter.vote, now) && voter.vote.open;
  });
}

// --- Conditions ---

size_t Election::Rank(const std::string& member, const Voters& voters) {
  return static_cast<size_t>(std::find(voters.begin(), voters.end(), member) - voters.begin());
}

std::set<Election::Voters> Election::Lists(TimePoint now) const {
  std::set<Voters> all = {lists().voters};
  bool refused = false;
  for (const auto& [name, member] : members_) {
    if (name == options_.self || !Live(member, now)) continue;
    refused = refused || !member.refusal.empty();
    if (!member.report.voters.empty() && member.report.voters != lists().voters)
      all.insert(member.report.voters);
  }
  if (refused) all.merge(Followed(now));
  return all;
}

std::set<Election::Voters> Election::Followed(TimePoint now) const {
  std::set<Voters> followed = {followed_};
  for (const auto& [name, member] : members_) {
    if (Live(member, now) && !member.report.unlisted) followed.insert(member.report.followed);
  }
  followed.erase(Voters());
  return followed;
}

bool Election::MajorityOf(const Voters& voters,
                          absl::FunctionRef<bool(const Member&)> counts) const {
  const auto count = std::count_if(voters.begin(), voters.end(), [&](const std::string& name) {
    const auto found = members_.find(name);
    return found != members_.end() && counts(found->second);
  });
  return 2 * static_cast<size_t>(count) > voters.size();
}

bool Election::MajorityOfAll(TimePoint now, absl::FunctionRef<bool(const Member&)> counts) const {
  const std::set<Voters> all = Lists(now);
  return std::all_of(all.begin(), all.end(),
                     [&](const Voters& voters) { return MajorityOf(voters, counts); });
}

template <typename Value>
Value Election::Quorum(const Voters& voters, Value Vote::*field) const {
  std::vector<Value> values;
  for (const std::string& name : voters) {
    const auto found = members_.find(name);
    if (found != members_.end() && !found->second.vote.fresh) {
      values.push_back(found->second.vote.*field);
    }
  }
  if (2 * values.size() <= voters.size()) return Vote().*field;
  std::sort(values.begin(), values.end(), std::greater<>());
  return values[voters.size() / 2];
}

TimePoint Election::ReliedOnUntil(TimePoint asked) const {
  return asked == TimePoint::min() ? asked : asked + options_.vote * 4 / 5;
}

bool Election::Counts(const Vote& vote, TimePoint now) const {
  return !vote.fresh && now < ReliedOnUntil(vote.asked);
}

bool Election::HeardAll(TimePoint now) const {
  // A round must first notice that this process was suspended.
  if (now - last_round_ > 3 * round_) return false;
  return std::all_of(members_.begin(), members_.end(), [&](const auto& entry) {
    const Member& member = entry.second;
    if (entry.first == options_.self) return true;
    const bool waited = now >= member.since + options_.vote;
    if (!Live(member, now)) return waited;
    // It may be the only voter of an older list. If we know the last leader's list, Lists has it.
    if (!member.refusal.empty()) return waited && !Followed(now).empty();
    // A member that has seen our former list may have been elected without regard to the new one.
    return member.asked >= lists_changed_;
  });
}

bool Election::AnotherLeads(TimePoint now) const {
  return std::any_of(members_.begin(), members_.end(), [&](const auto& entry) {
    return entry.first != options_.self && Live(entry.second, now) && entry.second.report.leads;
  });
}

bool Election::Reachable(const Member& member, TimePoint now) const {
  if (&member == &members_.at(options_.self)) return true;
  return member.asked > now - 3 * round_ && member.refusal.empty() && !member.report.stranger &&
         !member.report.leaving;
}

bool Election::Able(TimePoint now) const {
  return !leaving_ && IsVoter() && HeardAll(now) &&
         MajorityOfAll(now, [&](const Member& member) { return Reachable(member, now); });
}

bool Election::Wants(TimePoint now) const {
  if (Leads(now)) return true;
  const std::string holder = VoteHolder(now);
  if (!Able(now) || AnotherLeads(now) || !(holder.empty() || holder == options_.self)) return false;
  // Of several voters that could win, only the first stands, so that the votes are not split.
  const auto ours = std::pair(Rank(options_.self, lists().voters), options_.self);
  const bool earlier = std::any_of(members_.begin(), members_.end(), [&](const auto& entry) {
    const Member& member = entry.second;
    return entry.first != options_.self && member.report.able && !member.report.stranger &&
           member.responded > now - 4 * Interval(now) &&
           std::pair(Rank(entry.first, member.report.voters), entry.first) < ours;
  });
  return !earlier && MayWin(now);
}

bool Election::MayWin(TimePoint now) const {
  const Member* const self = &members_.at(options_.self);
  return MajorityOfAll(now, [&](const Member& member) {
    const std::string& vote = member.report.vote;
    return &member == self || (Reachable(member, now) && (vote.empty() || vote == options_.self));
  });
}

// --- For people ---

std::string Election::Leader(TimePoint now) const {
  if (Leads(now)) return options_.self;
  return leader_ != options_.self && leader_heard_ > now - options_.vote ? leader_ : "";
}

std::vector<std::string> Election::Strangers(TimePoint now) const {
  std::vector<std::string> strangers;
  for (const auto& [name, member] : members_) {
    if (!Live(member, now) && member.foreign > now - options_.vote) strangers.push_back(name);
  }
  return strangers;
}

std::string Election::Problem(TimePoint now, bool is_public) const {
  const std::string leader = Leader(now);
  std::string reported;
  for (const auto& [name, member] : members_) {
    if (name == options_.self || !Live(member, now)) continue;
    if (name == leader && member.report.stranger) {
      return absl::StrCat("the directory leader ", name, " does not list this node as a member");
    }
    if (leader.empty() && !member.refusal.empty() && !Able(now)) {
      return absl::StrCat(
          "no directory leader can be elected, because ", name,
          " does not tell its voters: ", is_public ? member.refusal_kind : member.refusal);
    }
    if (!member.report.voters.empty() && member.report.voters != lists().voters) {
      absl::StrAppend(&reported, "; ", name, " has ", absl::StrJoin(member.report.voters, ", "));
    }
  }
  if (!leader.empty() || reported.empty() || lists().voters.empty()) return "";
  return absl::StrCat("a directory leader needs a majority of every list of voters: ",
                      options_.self, " has ", absl::StrJoin(lists().voters, ", "), reported);
}

}  // namespace grid::internal
