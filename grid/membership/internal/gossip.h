// Gossip: whom a member of a cluster talks to, and what it concludes when it gets no answer.
//
// A state machine without I/O, thread or clock: the time and randomness are arguments. Its owner
// sends what it returns, and says what came of it:
//
//   Gossip::Round round = gossip.Tick(now, random);      // every kRound
//   for (Gossip::Talk& talk : round.talks) ...           // then OnAnswer or OnNoAnswer
//   for (Gossip::Question& question : round.questions) ...                // then OnOpinion
//   GossipAnswer answer = gossip.OnMessage(caller, false, message, now);  // another's Talk
//
// A member that does not answer is not yet suspect: others are asked to try it.
//
//   up --- they can't reach it, either ---> suspect --- still none can ---> down
//    ^------- it contradicts ------------------+
//
// A suspect is told in the next message that reaches it. A member declares it down only after reaching at
// least half of the seeds for the whole time of the suspicion, and a member that nobody answers
// blames itself. So one that was cut off or suspended expels nobody. Time in which it did not run
// does not count, either.
#ifndef GRID_GRID_MEMBERSHIP_INTERNAL_GOSSIP_H_
#define GRID_GRID_MEMBERSHIP_INTERNAL_GOSSIP_H_

#include <chrono>
#include <cstdint>
#include <random>
#include <string>
#include <vector>

#include "grid/base/clock.h"
#include "grid/membership/internal/gossip_protocol.h"
#include "grid/membership/internal/roster.h"

namespace grid::internal {

class Gossip {
 public:
  static constexpr std::chrono::milliseconds kRound{300};
  // How long to wait for the answer to a Talk, and to a Question, for which another one talks.
  static constexpr std::chrono::milliseconds kTalkTime{2'000};
  static constexpr std::chrono::milliseconds kQuestionTime{5'000};

  // Under this key a member publishes how many members it can't reach although others can, if
  // these are several.
  static constexpr char kUnreachableKey[] = "unreachable";

  struct Talk {
    std::string to;
    uint64_t number;  // for OnAnswer
    GossipMessage message;
  };
  struct Question {
    std::string to;
    std::string about;
  };
  struct Round {
    std::vector<Talk> talks;
    std::vector<Question> questions;
  };

  Gossip(GossipOptions options, TimePoint now)
      : roster_(std::move(options), now), last_tick_(now) {}

  Roster& roster() { return roster_; }
  const Roster& roster() const { return roster_; }

  // The time must go on while the machine is suspended (Clock::LeaseNow).
  Round Tick(TimePoint now, std::mt19937_64& random);
  // What a client tells is ignored.
  GossipAnswer OnMessage(const std::string& from, bool from_client, GossipMessage message,
                         TimePoint now);
  void OnAnswer(const std::string& from, uint64_t number, GossipAnswer answer, TimePoint now);
  void OnNoAnswer(const std::string& from, Contact::End why);

  // For another's Question: try this, report what came of it as above, and answer with OpinionOf.
  Talk TalkTo(const std::string& member);
  Opinion OpinionOf(const std::string& member);
  // The answer to a Question. kUnknown: there was none.
  void OnOpinion(const std::string& about, Opinion opinion);

  // Roster::SetOthers: then somebody has told us who is there.
  void SetOthers(std::vector<Member> members);

  // A member has answered, or none can, or we know of them otherwise, or three seconds have passed.
  bool joined() const { return joined_; }
  // Nobody answers, though there are others.
  bool alone() const { return alone_; }
  // More than half of the seeds are up, as far as we can tell.
  bool majority() const;
  // See GossipMembership::Unreachable.
  std::vector<std::string> Unreachable();

 private:
  // An entry of Roster::known.
  using Other = std::pair<const std::string, Known>;
  using Others = std::vector<Other*>;

  void Ask(Other& about, Others helpers, std::mt19937_64& random, Round& round);
  void Conclude(Known& known);
  void PublishUnreachable();
  bool IsOverdue(const Known& known) const;
  bool IsSettled(const Known& known) const;
  bool MayDeclare() const;

  Roster roster_;
  Duration running_{0};  // time that has passed for us
  TimePoint last_tick_;
  Duration last_answer_{0};  // of running_
  uint64_t last_message_ = 0;
  size_t unreachable_ = 0;  // as last published
  bool joined_ = false;
  bool alone_ = false;
  bool told_leave_ = false;
};

}  // namespace grid::internal

#endif  // GRID_GRID_MEMBERSHIP_INTERNAL_GOSSIP_H_
