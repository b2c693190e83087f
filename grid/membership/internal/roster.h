// Roster: the members of a cluster as the facts that go round describe them, and the facts that this
// member adds.
//
// It concludes nothing by itself: Gossip says who is suspect or down. Without I/O, thread or clock.
#ifndef GRID_GRID_MEMBERSHIP_INTERNAL_ROSTER_H_
#define GRID_GRID_MEMBERSHIP_INTERNAL_ROSTER_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/membership/internal/fact_table.h"
#include "grid/membership/member.h"
#include "grid/membership/membership.h"

namespace grid::internal {

struct GossipOptions {
  std::string self = {};
  bool client = false;                  // hears of the members, and is none
  uint64_t incarnation = 1;             // greater than those of earlier starts
  Attributes attributes = {};           // valid ones
  std::vector<std::string> seeds = {};  // normalised names, ours too if we are one

  // How long a suspect has to contradict: if all have lost their connection to it, as after the end
  // of its process; and if it is only silent. And how long members that are down are shown.
  std::chrono::milliseconds lost{5'000};
  std::chrono::milliseconds silent{15'000};
  std::chrono::milliseconds forget{60'000};

  size_t max_members = 10'000;
  size_t max_keys = 64;  // of one member
  size_t max_value_bytes = 1'024;
  size_t max_message_bytes = 4 << 10;  // a message is full with the fact that reaches this
  size_t fan_out = 3;
};

// Our own experience with an incarnation of a member. Gossip's.
struct Contact {
  enum class End {
    kNone,
    kAnswered,
    kRefused,    // it is there, and takes no calls: it drains
    kSilent,     // no answer in time
    kLost,       // there was no connection
    kNotSpoken,  // the peer serves no gossip
  };
  End last = End::kNone;  // how the last attempt to talk to it has ended
  bool met = false;       // it has answered, or talked to us
  int talks = 0;          // under way

  // What others say of it, after it did not answer us.
  bool ask = false;    // in the next round
  int asked = 0;       // answers that are missing
  bool known = false;  // all have answered, or had the time to
  Opinion opinion = Opinion::kUnknown;
  // Since when only others reach it, in the time that has passed for us.
  std::optional<Duration> link_broken = {};

  bool failed() const { return last == End::kSilent || last == End::kLost; }
};

// What is known under a member's name.
struct Known {
  Member member;          // the newest incarnation; 0: there was none yet
  uint64_t standing = 0;  // of that incarnation
  uint64_t listed = 0;    // the version of its kListed; 0: there is none
  bool seed = false;
  bool discovered = false;  // it is among the contacts of SetSeeds
  bool elsewhere = false;   // it is in the last list of SetOthers, and not down
  bool has_left = false;    // it is down by its own word
  bool forgotten = false;   // it has been down for long
  bool described = false;   // `member` has the attributes that it has published
  bool missed = false;      // it has failed, and no newcomer has taken its place
  bool retired = false;     // this incarnation was taken off the cluster's list
  Duration since{0};        // of the time that has passed for us: when its standing last changed
  Contact contact;

  bool alive() const { return member.incarnation != 0 && standing < kDownStanding; }
  bool suspect() const { return alive() && IsSuspectStanding(standing); }
  bool removed() const { return !seed && listed != 0 && listed % 2 == 0; }
  // Never forgotten.
  bool lasting() const { return seed || listed % 2 == 1; }
  // There may be an answer from it.
  bool expected() const {
    return alive() || lasting() || ((elsewhere || discovered) && !removed());
  }
};

class Roster {
 public:
  Roster(GossipOptions options, TimePoint now);

  const GossipOptions& options() const { return options_; }
  FactTable& facts() { return facts_; }
  // GossipMembership::Stats adds the fields that describe the view and its watches.
  MembershipStats& stats() { return stats_; }
  const MembershipStats& stats() const { return stats_; }
  // By name, without ourselves.
  std::map<std::string, Known>& known() { return known_; }
  Known* Find(const std::string& name);

  // See GossipMembership::SetSeeds. The names are normalised and distinct.
  void SetSeeds(std::vector<std::string> seeds, const std::vector<std::string>& contacts);
  // See GossipMembership::SetListed.
  void SetListed(const std::vector<std::string>& names);
  // `running`: how much time has passed for this member, without that in which it was suspended.
  void SetTime(TimePoint now, Duration running);
  // Nobody answers us: for all that we know the others are suspect.
  void SetAlone(bool alone);
  // A newer process has our name. Meanwhile we leave it its incarnations: else each of the two would
  // outbid the other without end.
  void SetDisplaced(bool displaced) { displaced_ = displaced; }

  // --- Facts for others, and from them ---

  void Hear(std::vector<Fact> facts, uint64_t message);
  // What a member must know that talks as `incarnation`: that it is suspect, down or removed, or
  // that we have not heard of that incarnation.
  void AddCorrection(const std::string& member, uint64_t incarnation, Parcel& parcel);
  // Facts that we have made, and of which nobody has said that they arrived.
  void AddUnheard(Parcel& parcel);
  // Somebody has answered this message of ours, or a later one.
  void OnHeard(uint64_t message);

  // --- Conclusions about others ---

  // Raises the standing of the present incarnation, and tells the others.
  void Judge(Known& known, uint64_t standing);
  // Seeds that are up, as far as we can tell.
  size_t SeedsUp() const;

  // --- What this member does ---

  // Each returns the number of the change, which others know once heard() is as great; 0: there was
  // nothing to do. The errors are those of Membership and SharedState.
  absl::StatusOr<uint64_t> Change(const AttributeChanges& changes);
  absl::StatusOr<uint64_t> Set(const std::string& key, std::string value);
  absl::StatusOr<uint64_t> DeclareDown(const std::string& name, uint64_t incarnation);
  // Takes `name` in, or removes it.
  absl::StatusOr<uint64_t> List(const std::string& name, bool listed);
  uint64_t Leave();
  uint64_t heard() const;

  // See GossipMembership::SetOthers. Replaces the last list.
  void SetOthers(std::vector<Member> members);

  // --- What is known ---

  bool left() const { return left_; }
  uint64_t incarnation() const { return options_.client ? 0 : own_.incarnation; }
  // Whether the list of SetOthers lacks the member.
  bool IsJoining(const Known& known) const {
    return own_elsewhere_.has_value() && !known.elsewhere;
  }
  std::vector<Member> View() const;  // by name
  // The same with MembershipView::listed and MembershipView::absent.
  MembershipView ViewWithAbsent() const;
  // See GossipMembership::Departed.
  std::map<std::string, Duration> Departed() const;
  // To whom there should be connections.
  std::set<std::string> Peers() const;
  // Grows when either may have changed.
  uint64_t view_number() const { return view_number_; }
  // Every member's value of `key`, by member.
  std::vector<Fact> Values(std::string_view key) const;
  uint64_t values_number() const { return values_number_; }

 private:
  Known* FindOrAdd(const std::string& name);  // null: max_members
  // Returns the directory's entry of the member (SetOthers). Returns null once gossip has the member's own
  // record, or has found that the member does not gossip.
  const Member* FindOther(const Known& known) const;
  MemberState StateOf(const Known& known) const;
  void SetStanding(Known& known, Fact fact, uint64_t message);

  void ReplaceList(const std::vector<std::string>& names);
  void TakeVacantPlace(const Known& newcomer);

  void HearOfOurselves(const Fact& fact);
  void HearMember(Known& known, Fact fact, uint64_t message);
  void HearListed(Known& known, Fact fact, uint64_t message);
  void HearStanding(Known& known, Fact fact, uint64_t message);
  void HearValue(const Known& known, Fact fact, uint64_t message);

  absl::Status CheckMember() const;
  // Each returns the number of the change.
  uint64_t Make(Fact fact);
  uint64_t TellUntilHeard(const FactId& id);
  uint64_t TellAttributes();
  void JoinAgain(uint64_t incarnation);

  GossipOptions options_;  // only the seeds change
  MembershipStats stats_;
  Duration running_{0};
  bool alone_ = false;
  bool displaced_ = false;

  FactTable facts_;
  std::map<std::string, Known> known_;
  std::set<std::string> cluster_list_;  // MembershipView::listed
  bool list_follows_seeds_ = true;
  std::map<std::string, Member> others_;  // SetOthers
  // Whether we are in that list. Nothing: there was none.
  std::optional<bool> own_elsewhere_;

  // Ourselves.
  Member own_;
  uint64_t standing_ = 0;
  uint64_t listed_ = 0;
  uint64_t version_ = 0;  // of the last fact about ourselves
  bool left_ = false;

  struct Unheard {
    uint64_t change;    // the first of those that this fact stands for
    uint64_t sent = 0;  // the first message that had this version; 0: none
  };
  std::map<FactId, Unheard> unheard_;
  uint64_t last_change_ = 0;

  uint64_t view_number_ = 1;
  uint64_t values_number_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_MEMBERSHIP_INTERNAL_ROSTER_H_
