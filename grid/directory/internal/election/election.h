// Election: decides which member leads a hosted directory. Every member runs one.
//
// A member leads while a majority of the voters votes for it. A vote is a lease, and goes to one
// candidate at a time:
//
//   requested        + 4/5 vote         + vote
//     |--------------------|---------------|-------->
//     the candidate relies on it            the vote may go to another candidate
//
// Two majorities of one list therefore never exist at the same time, as long as clock rates differ
// by less than a fifth. The lists of the members may differ while the configuration changes, so a
// candidate first asks every member that it knows, and needs a majority of each list that they
// report. A node of another cluster that has got a member's address counts as silent.
// grid/docs/internals/cluster-internals.md has all rules and their reasons, and tests/model has a model of
// them.
//
// A state machine without I/O. The time is an argument, by Clock::LeaseNow. One thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_ELECTION_ELECTION_H_
#define GRID_GRID_DIRECTORY_INTERNAL_ELECTION_ELECTION_H_

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "grid/base/clock.h"
#include "grid/directory/internal/election/election_messages.h"
#include "grid/directory/internal/election/process_history.h"
#include "grid/directory/process_id.h"

namespace grid::internal {

inline constexpr size_t kMaxVoters = 9;
// No candidate relies on a longer vote.
inline constexpr Duration kLongestVote = std::chrono::seconds(5);
// With a shorter lease, a pause of a few tenths of a second costs the leader or the members' names.
inline constexpr Duration kShortestSafeLease = std::chrono::seconds(3);

// Lease tokens have 7/15 of the lease left when the leader fails, and an election takes little more
// than a vote.
inline Duration VoteFor(Duration lease) { return std::min(lease / 3, kLongestVote); }

// What one member is configured with.
struct MemberLists {
  // Earlier voters are preferred as the leader. Empty: this member never votes or stands.
  std::vector<std::string> voters = {};
  std::vector<std::string> members = {};  // including the voters and this member

  friend bool operator==(const MemberLists&, const MemberLists&) = default;
};

// The voters of a cluster that names none: the first of one or two members, otherwise the first
// kMaxVoters. The second of two could not tell a dead leader from a broken link.
std::vector<std::string> DefaultVoters(std::vector<std::string> members);

struct ElectionOptions {
  std::string self = {};
  uint64_t incarnation = 1;  // differs from that of every earlier start; not 0
  MemberLists lists = {};
  Duration lease = std::chrono::seconds(15);  // that this member grants as the leader
  Duration vote = kLongestVote;               // that this member relies on as a candidate
  ProcessId process = {};
};

class Election {
 public:
  // One period in which this member leads without a break.
  struct Term {
    uint64_t number = 0;
    TimePoint until = TimePoint::min();  // later votes extend it
    uint64_t reserved = 0;               // the greatest epoch that may be issued
    // The members that may hold names from earlier terms; nullopt if they are not known. It
    // becomes nullopt if lists turn out to differ.
    std::optional<std::vector<std::string>> holders = {};
    bool handed_over = false;  // `holders` come from the last leader, not from the configuration
  };
  using Requests = std::vector<std::pair<std::string, VoteRequest>>;

  // `now`: when this process started.
  Election(ElectionOptions options, TimePoint now);

  void SetLists(MemberLists lists, TimePoint now);
  const MemberLists& lists() const { return options_.lists; }

  // Begins a round, and returns the request for each member. `peers`: members that are known
  // besides the lists. `epochs`: the greatest epoch that we want to issue as the leader.
  Requests Ask(const std::vector<std::string>& peers, uint64_t epochs, TimePoint now);
  // When the next round is due.
  TimePoint next() const { return next_; }

  VoteResponse OnRequest(const std::string& from, const VoteRequest& request, TimePoint now);
  // The response to a node that is not one of our peers. It gets no vote and changes nothing.
  VoteResponse OnStranger(const VoteRequest& request, TimePoint now) const;
  // There is a new connection to `member`, which should not wait a round to be asked.
  void OnConnected(const std::string& member, TimePoint now);
  // This process has got a session in the directory.
  void OnAdmitted() { admitted_ = true; }
  // The response to `request`, which was sent at `asked`. It may come late, or never.
  // Returns false if the response has changed neither the term nor the status.
  bool OnResponse(const std::string& from, const VoteRequest& request, VoteResponse response,
                  TimePoint asked, TimePoint now);
  // The member is alive, but does not tell its list and its leader. `kind`: the ErrorKind of `why`.
  void OnRefusal(const std::string& from, std::string why, TimePoint asked, TimePoint now,
                 std::string kind = {});

  bool Leads(TimePoint now) const { return now < term_.until; }
  const Term& term() const { return term_; }
  // No earlier leader has issued a greater epoch, as far as the members know that have responded.
  uint64_t epochs() const { return epochs_; }
  // How long a lease that was granted until `now` may still run; at least our own lease.
  Duration LongestLease(TimePoint now) const;
  // Whether the leader may open or renew a session of `member`. If the next leader might not list
  // that member, a majority must first know that it has to wait for a whole lease. And while a new
  // leader waits for the listed members, each must first have reported its lists.
  // `process`: that of a request for a session.
  bool Admits(const std::string& member, TimePoint now, ProcessId process = {});

  // This process is stopping. The next round releases all votes, so that another member can take
  // over at once. `holders`: the members that may hold names, if we lead and know them.
  void Leave(std::optional<std::vector<std::string>> holders, TimePoint now);

  // The id of our cluster; 0 until we lead, or a member that lists us has one.
  uint64_t cluster() const { return cluster_; }
  // False for a voter that has just started. Its vote would not count in a failover.
  bool VoteCounts(TimePoint now) const;
  // The members at whose addresses nodes of other clusters respond.
  std::vector<std::string> Strangers(TimePoint now) const;
  // The leader, as far as we know; empty if there is none.
  std::string Leader(TimePoint now) const;
  // A fault of the configuration that keeps this member from having a leader; otherwise empty.
  // If `is_public`, it has only the kind of a member's refusal.
  std::string Problem(TimePoint now, bool is_public = false) const;

 private:
  // A vote for us.
  struct Vote {
    TimePoint asked = TimePoint::min();
    uint64_t incarnation = 0;  // of the voter
    bool fresh = false;        // it does not count yet
    bool confirmed = false;    // see VoteRequest::confirmed
    // What the voter has learned from our request.
    uint64_t epochs = 0;
    bool open = false;
    Handover handover = {};
  };
  // What we know of a member. That includes this member, which votes for itself as others do.
  struct Member {
    TimePoint since = TimePoint::min();      // from when we have been asking it without a break
    TimePoint asked = TimePoint::min();      // when we asked for `report`
    TimePoint responded = TimePoint::min();  // when `report` arrived
    VoteResponse report = {};
    std::string refusal = {}, refusal_kind = {};
    Vote vote = {};
    TimePoint foreign = TimePoint::min();  // when a node of another cluster last responded for it
  };
  using Voters = std::vector<std::string>;

  VoteResponse Report(const VoteRequest& request, TimePoint now) const;
  std::string VoteHolder(TimePoint now) const { return now < vote_until_ ? vote_ : ""; }
  void CompareLists(const Voters& voters, uint64_t members, TimePoint now);
  void NoteLeader(const std::string& member, bool leads, TimePoint at);
  KnownProcess OwnProcess() const;
  void NoteProcess(const std::string& member, KnownProcess process, TimePoint now);
  // `cluster` is the id of a member that lists us; `voters` is its list.
  void NoteCluster(uint64_t cluster, bool leads, const Voters& voters, TimePoint now);
  bool IsForeign(const VoteResponse& response, TimePoint now) const;
  // How long names of an earlier term may be in use that a new leader would not know of.
  TimePoint AfterLease(TimePoint now) const { return now + LongestLease(now) + kLongestVote; }
  void NoteLease(uint32_t lease_ms, TimePoint until, TimePoint now);
  std::vector<RunningLease> RunningLeases(TimePoint now) const;
  void UpdateMembers(const std::vector<std::string>& peers, TimePoint now);
  // The record for a response to a request of `asked`; null if the response is outdated.
  Member* Responder(const std::string& name, TimePoint asked, TimePoint now);
  void CountVote(Member& voter, const VoteRequest& request, TimePoint asked, TimePoint now);
  void ConfirmIfUnanimous(TimePoint now);
  bool Repeats(const std::string& from, const VoteResponse& response, TimePoint now) const;
  void UpdateTerm(TimePoint now);
  void BeginTerm(TimePoint now);
  // Whether members that we don't list may hold names.
  bool Unsure(TimePoint now) const;
  // Whether the earlier process of a member may hold names.
  bool AnyReplaced(TimePoint now) const;
  void Withdraw(TimePoint now);
  void AskSoon(TimePoint now);

  bool Live(const Member& member, TimePoint now) const {
    return member.asked > now - options_.vote;
  }
  // The place of `member` in `voters`; their number if it is not there.
  static size_t Rank(const std::string& member, const Voters& voters);
  bool IsVoter() const { return Rank(options_.self, lists().voters) < lists().voters.size(); }
  // Our list, and those that live members report. While a member refuses to report, also Followed.
  std::set<Voters> Lists(TimePoint now) const;
  // The lists of the last leaders that we and the live members have followed.
  std::set<Voters> Followed(TimePoint now) const;
  bool MajorityOf(const Voters& voters, absl::FunctionRef<bool(const Member&)> counts) const;
  bool MajorityOfAll(TimePoint now, absl::FunctionRef<bool(const Member&)> counts) const;
  // The greatest value of `field` that a majority of `voters` has reached with votes that count.
  template <typename Value>
  Value Quorum(const Voters& voters, Value Vote::*field) const;
  TimePoint ReliedOnUntil(TimePoint asked) const;
  bool Counts(const Vote& vote, TimePoint now) const;
  // Whether every member has responded or has been silent for the length of a vote.
  bool HeardAll(TimePoint now) const;
  bool AnotherLeads(TimePoint now) const;
  bool Reachable(const Member& member, TimePoint now) const;
  bool Able(TimePoint now) const;
  bool Wants(TimePoint now) const;
  bool MayWin(TimePoint now) const;
  Duration Interval(TimePoint now) const;

  ElectionOptions options_;
  const Duration round_;
  uint64_t members_hash_;
  TimePoint next_;
  TimePoint last_round_;
  TimePoint lists_changed_ = TimePoint::min();
  uint64_t epochs_ = 0;
  std::map<std::string, Member> members_;
  std::string leader_;
  TimePoint leader_heard_ = TimePoint::min();
  TimePoint leaderless_;  // from then on the leader is overdue
  Voters followed_;       // the list of the last leader
  uint64_t cluster_ = 0;
  bool admitted_ = false;
  ProcessHistory processes_;
  TimePoint replaced_until_ = TimePoint::min();  // until then AnyReplaced
  std::map<uint32_t, TimePoint> leases_until_;   // by RunningLease::lease_ms

  // As a voter.
  TimePoint settled_;  // from then on our votes count by themselves
  std::string vote_;
  ProcessId vote_process_;  // of that candidate
  TimePoint vote_until_ = TimePoint::min();
  Handover handover_;                          // for the next candidate that gets our vote
  TimePoint unsure_until_ = TimePoint::min();  // until then a new leader must wait a whole lease

  // As a candidate and leader.
  bool standing_ = false;
  TimePoint withdrawn_ = TimePoint::min();   // votes that were requested until then don't count
  TimePoint fresh_seen_ = TimePoint::min();  // when we last got the first vote of a fresh voter
  Term term_;
  TimePoint term_began_ = TimePoint::min();
  TimePoint wait_until_ = TimePoint::min();  // until then leases of earlier terms may run
  TimePoint open_until_ = TimePoint::min();  // until then an unlisted member may have a session
  std::map<std::string, TimePoint> added_;   // until then a member counts as unlisted
  bool leaving_ = false;
  Handover farewell_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_ELECTION_ELECTION_H_
