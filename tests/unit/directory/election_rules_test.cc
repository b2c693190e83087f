// The safety rules of the election, one test for each (grid/docs/internals/cluster-internals.md). Member "a" is
// real, and the test plays the others.
#include <gtest/gtest.h>

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "grid/directory/internal/election/election.h"
#include "grid/directory/internal/election/process_history.h"

namespace grid::internal {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using NameList = std::vector<std::string>;

class ElectionRulesTest : public ::testing::Test {
 protected:
  // Member "a" has been running for long.
  void Make(NameList voters, NameList more_members = {}) {
    voters_ = voters;
    more_members.insert(more_members.end(), voters.begin(), voters.end());
    a_.emplace(ElectionOptions{.self = "a", .lists = {std::move(voters), std::move(more_members)}},
               now_ - seconds(100));
  }
  // A member with our list that gives its vote.
  VoteResponse Voter() const { return {.granted = true, .incarnation = 1, .voters = voters_}; }
  // Rounds, 100 ms apart. The members in `others_` respond, and the rest is silent.
  void RunFor(Duration time) {
    for (const TimePoint end = now_ + time; now_ < end; now_ += milliseconds(100)) {
      for (const auto& [name, request] : a_->Ask({}, 1'000, now_)) {
        last_[name] = request;
        if (!others_.contains(name)) continue;
        VoteResponse response = others_[name];
        response.granted &= request.wanted;
        a_->OnResponse(name, request, response, now_, now_ + milliseconds(1));
      }
    }
  }
  bool Leads() const { return a_->Leads(now_); }
  VoteResponse Request(const std::string& from, VoteRequest request) {
    request.voters = voters_;
    return a_->OnRequest(from, request, now_);
  }

  TimePoint now_{std::chrono::hours(1)};
  NameList voters_;
  std::optional<Election> a_;
  std::map<std::string, VoteResponse> others_;
  std::map<std::string, VoteRequest> last_;
};

TEST_F(ElectionRulesTest, AVoteGoesToOneCandidateAtATime_WhateverItsList) {
  Make({"a", "b", "c"});
  EXPECT_TRUE(a_->OnRequest("x", {.voters = {"x"}, .wanted = true}, now_).granted);
  now_ += milliseconds(4'999);
  EXPECT_FALSE(Request("b", {.wanted = true}).granted);
  now_ += milliseconds(1);
  EXPECT_TRUE(Request("b", {.wanted = true}).granted);
}

TEST_F(ElectionRulesTest, ALeaderReliesOnFourFifthsOfAVote) {
  Make({"a", "b", "c"});
  others_ = {{"b", Voter()}, {"c", Voter()}};
  RunFor(seconds(1));
  EXPECT_EQ(a_->term().until, now_ - milliseconds(100) + seconds(4));
}

TEST_F(ElectionRulesTest, VotesThatWereReleased_DoNotCountWhenTheyArriveLate) {
  Make({"a", "b", "c"});
  others_ = {{"b", Voter()}, {"c", Voter()}};
  others_["b"].granted = others_["c"].granted = false;
  RunFor(seconds(1));
  // A round whose responses are late. Meanwhile "a" releases its votes, and stands again.
  const TimePoint asked = now_;
  const VoteRequest request = a_->Ask({}, 0, asked).front().second;
  ASSERT_TRUE(request.wanted);
  now_ += milliseconds(100);
  a_->OnRefusal("c", "no", now_, now_);
  ASSERT_FALSE(a_->Ask({}, 0, now_).front().second.wanted);
  others_.erase("b");
  RunFor(milliseconds(300));
  ASSERT_TRUE(last_["b"].wanted);
  a_->OnResponse("b", request, Voter(), asked, now_);
  EXPECT_FALSE(Leads());
}

TEST_F(ElectionRulesTest, ACandidateWaitsForEveryMember_EvenAsTheOnlyVoter) {
  Make({"a"}, {"b"});
  RunFor(milliseconds(4'900));
  EXPECT_FALSE(Leads());
  RunFor(milliseconds(300));
  EXPECT_TRUE(Leads());
}

TEST_F(ElectionRulesTest, SilenceDuringOurOwnSuspension_ProvesNothing) {
  Make({"a"}, {"b"});
  others_ = {{"b", Voter()}};
  RunFor(seconds(6));
  others_.clear();
  now_ += seconds(60);
  RunFor(seconds(1));
  EXPECT_FALSE(Leads());
}

TEST_F(ElectionRulesTest, AfterOurOwnSuspension_ARoundMustPassBeforeSilenceCounts) {
  Make({"a"}, {"b"});
  RunFor(seconds(1));
  now_ += seconds(60);
  EXPECT_FALSE(Request("b", {}).able);
}

TEST_F(ElectionRulesTest, AVoterThatHasJustStarted_CallsItsVoteFresh) {
  voters_ = {"a", "b", "c"};
  a_.emplace(ElectionOptions{.self = "a", .lists = {voters_, voters_}}, now_);
  now_ += milliseconds(4'999);
  EXPECT_TRUE(Request("b", {.wanted = true}).fresh);
  now_ += milliseconds(1);
  EXPECT_FALSE(Request("b", {.wanted = true}).fresh);
}

TEST_F(ElectionRulesTest, AVoterPassesTheReservedEpochsOnToTheNextCandidate) {
  Make({"a", "b", "c"});
  Request("b", {.wanted = true, .epochs = 700});
  EXPECT_EQ(Request("c", {}).epochs, 700u);
}

TEST_F(ElectionRulesTest, AVoterRemembersAChangeOfItsOwnList_ForALease) {
  Make({"a", "b", "c"});
  voters_ = {"a", "b", "d"};
  a_->SetLists({voters_, voters_}, now_);
  now_ += seconds(19);
  EXPECT_TRUE(Request("b", {}).open);
  now_ += seconds(1);
  EXPECT_FALSE(Request("b", {}).open);
}

TEST_F(ElectionRulesTest, AMemberThatWasDownBeforeOurSuspension_DelaysUsByTwoRounds) {
  Make({"a"}, {"b"});
  RunFor(seconds(10));
  now_ += seconds(5);
  RunFor(milliseconds(2'100));
  EXPECT_TRUE(Leads());
}

TEST_F(ElectionRulesTest, AMemberThatRefusesToRespond_BlocksTheElection) {
  Make({"a"}, {"b"});
  for (int second = 0; second < 10; ++second) {
    RunFor(seconds(1));
    a_->OnRefusal("b", "invalid token", now_, now_);
  }
  EXPECT_FALSE(Leads());
  EXPECT_EQ(
      a_->Problem(now_),
      "no directory leader can be elected, because b does not tell its voters: invalid token");
}

TEST_F(ElectionRulesTest, ACandidateNeedsAMajorityOfEveryReportedList) {
  Make({"a"}, {"b"});
  others_ = {{"b", {.granted = true, .voters = {"b", "c", "d"}}}, {"c", {.voters = {"a"}}}};
  RunFor(seconds(10));
  EXPECT_FALSE(Leads());
  others_["c"].granted = true;
  RunFor(seconds(1));
  EXPECT_TRUE(Leads());
}

TEST_F(ElectionRulesTest, AMemberThatHearsOfALeader_DoesNotStand) {
  Make({"a"}, {"b"});
  others_ = {{"b", {.voters = {"a"}, .vote = "b", .leads = true}}};
  RunFor(seconds(10));
  EXPECT_FALSE(Leads());
  EXPECT_EQ(a_->Leader(now_), "b");
}

TEST_F(ElectionRulesTest, AfterAReload_ACandidateAsksAgain) {
  Make({"b"}, {"a"});
  others_ = {{"b", {.voters = {"a"}}}};
  RunFor(seconds(1));
  a_->SetLists({{"a"}, {"a", "b"}}, now_);
  a_->Ask({}, 0, now_);
  EXPECT_FALSE(Leads());
  RunFor(milliseconds(300));
  EXPECT_TRUE(Leads());
}

TEST_F(ElectionRulesTest, AFreshVoteCountsOnlyWithThoseOfAllMembers) {
  Make({"a", "b", "c"}, {"d"});
  others_ = {{"b", Voter()}, {"c", Voter()}, {"d", {.voters = voters_}}};
  others_["b"].fresh = others_["c"].fresh = true;
  RunFor(seconds(3));
  EXPECT_FALSE(Leads());
  others_["d"].granted = true;
  RunFor(milliseconds(300));
  EXPECT_TRUE(Leads());
  EXPECT_EQ(last_["b"].confirmed, 1u);
}

// "d" may have restarted since its vote, and may rely on an earlier vote of "b".
TEST_F(ElectionRulesTest, TheVotesOfAllMembers_MustBeNewerThanTheFreshOne) {
  Make({"a", "b", "c"}, {"d"});
  others_ = {{"b", {.voters = voters_}}, {"c", Voter()}, {"d", Voter()}};
  others_["c"].fresh = true;
  RunFor(seconds(1));
  others_.erase("d");
  others_["b"] = others_["c"];
  RunFor(seconds(1));
  EXPECT_FALSE(Leads());
}

// Between the two, another incarnation of "b" may have voted for another candidate.
TEST_F(ElectionRulesTest, AVoterThatHasRestarted_IsNotConfirmedByItsEarlierVote) {
  Make({"a", "b", "c"});
  others_ = {{"b", Voter()}, {"c", Voter()}};
  RunFor(seconds(1));
  others_.erase("c");
  others_["b"].fresh = true;
  others_["b"].incarnation = 2;
  RunFor(seconds(1));
  EXPECT_TRUE(Leads());
  EXPECT_EQ(last_["b"].confirmed, 0u);
}

TEST_F(ElectionRulesTest, OfTwoLeaders_TheOneWithFewerVotersStepsDown) {
  Make({"a", "b", "c"});
  others_ = {{"b", Voter()}, {"c", Voter()}};
  RunFor(seconds(1));
  others_["c"] = {.voters = {"c"}, .leads = true};
  RunFor(seconds(1));
  EXPECT_TRUE(Leads());
  others_["c"].voters = {"c", "d", "e"};
  RunFor(milliseconds(100));
  EXPECT_FALSE(Leads());
}

TEST_F(ElectionRulesTest, EpochsAreLearnedFromTheVoters_AndReservedAtAMajority) {
  Make({"a", "b", "c"});
  others_ = {{"b", Voter()}, {"c", Voter()}};
  others_["b"].epochs = 500;
  RunFor(seconds(1));
  EXPECT_EQ(a_->term().reserved, 1'000u);
  a_->Ask({}, 2'000, now_);
  EXPECT_EQ(a_->term().reserved, 1'000u);
  others_["b"].epochs = 5'000;
  RunFor(milliseconds(100));
  EXPECT_EQ(a_->epochs(), 5'000u);
}

TEST_F(ElectionRulesTest, AnUnlistedOrNewMember_IsAdmittedOnceAMajorityKnows) {
  for (const bool reload : {false, true}) {
    Make({"a", "b", "c"});
    others_ = {{"b", Voter()}, {"c", Voter()}};
    RunFor(seconds(20));
    if (reload) a_->SetLists({voters_, {"a", "b", "c", "x"}}, now_);
    EXPECT_TRUE(a_->Admits("b", now_));
    EXPECT_FALSE(a_->Admits("x", now_));
    RunFor(milliseconds(100));
    EXPECT_TRUE(last_["b"].open);
    EXPECT_TRUE(a_->Admits("x", now_));
  }
}

TEST_F(ElectionRulesTest, AVoterRemembersOtherListsAndUnlistedMembers_ForALease) {
  for (const VoteRequest& request :
       {VoteRequest{.voters = {"a", "b", "c"}, .open = true}, VoteRequest{.voters = {"b"}},
        VoteRequest{.voters = {"a", "b", "c"}, .members = 2}}) {
    Make({"a", "b", "c"});
    EXPECT_FALSE(Request("c", {}).open);
    a_->OnRequest("b", request, now_);
    now_ += seconds(19);
    EXPECT_TRUE(Request("c", {}).open);
    now_ += seconds(1);
    EXPECT_FALSE(Request("c", {}).open);
  }
}

TEST_F(ElectionRulesTest, ANewLeaderWaitsAWholeLease_IfAMemberReportsOtherLists_EvenLater) {
  Make({"a", "b", "c"});
  others_ = {{"b", Voter()}};
  RunFor(seconds(6));
  ASSERT_EQ(a_->term().holders, voters_);
  EXPECT_FALSE(a_->Admits("c", now_));
  others_["c"] = {.open = true, .voters = voters_};
  RunFor(milliseconds(100));
  EXPECT_TRUE(a_->Admits("c", now_));
  EXPECT_EQ(a_->term().holders, std::nullopt);
}

// The member that left may have restarted, and have got names from a leader in between.
TEST_F(ElectionRulesTest, AHandoverGoesOnlyWithTheNextVote) {
  Make({"a", "b", "c"});
  Request("b", {.wanted = true, .leads = true});
  Request("b", {.leaving = true, .handover = {7, {"c"}}});
  EXPECT_EQ(Request("c", {.wanted = true}).handover.incarnation, 7u);
  EXPECT_EQ(Request("c", {.wanted = true}).handover.incarnation, 0u);
}

TEST_F(ElectionRulesTest, AHandoverCountsOnlyFromAMajority_OfOneIncarnation) {
  Make({"a", "b", "c"});
  Request("b", {.wanted = true, .leads = true});
  Request("b", {.leaving = true, .handover = {7, {"c"}}});
  others_ = {{"b", Voter()}, {"c", Voter()}};
  others_["b"].handover = {6, {"c"}};
  RunFor(seconds(1));
  ASSERT_TRUE(Leads());
  EXPECT_EQ(a_->term().holders, voters_);
}

TEST_F(ElectionRulesTest, AVoteLastsAsLongAsTheCandidateStates) {
  Make({"a", "b", "c"});
  EXPECT_TRUE(Request("c", {.wanted = true, .vote_ms = 1'000}).granted);
  now_ += milliseconds(999);
  EXPECT_FALSE(Request("b", {.wanted = true}).granted);
  now_ += milliseconds(1);
  EXPECT_TRUE(Request("b", {.wanted = true}).granted);
}

TEST_F(ElectionRulesTest, AVoterWithAShortLeaseAssumesTheLongestVoteOfOthers) {
  voters_ = {"a", "b", "c"};
  a_.emplace(ElectionOptions{.self = "a", .lists = {voters_, voters_}, .vote = seconds(1)}, now_);
  EXPECT_TRUE(Request("b", {.wanted = true}).granted);
  now_ += milliseconds(4'999);
  const VoteResponse response = Request("c", {.wanted = true});
  EXPECT_FALSE(response.granted);
  EXPECT_TRUE(response.fresh);
  EXPECT_FALSE(a_->VoteCounts(now_));
}

TEST_F(ElectionRulesTest, AVoteBelongsToAProcess_UnlessItsSuccessorProvesItsEnd) {
  Make({"a", "b", "c"});
  EXPECT_TRUE(Request("b", {.wanted = true, .process = {.id = 1, .lock = 7}}).granted);
  Request("b", {.wanted = false, .process = {.id = 2, .lock = 8}});
  EXPECT_FALSE(Request("b", {.wanted = true, .process = {.id = 2, .lock = 8}}).granted);
  EXPECT_TRUE(Request("b", {.wanted = true, .process = {.id = 3, .lock = 7}}).granted);
}

TEST_F(ElectionRulesTest, ANewLeaderWaitsForTheEarlierProcessOfAMember) {
  struct Case {
    KnownProcess earlier;
    bool known_to_voter, waits;
  };
  for (const auto& [earlier, known_to_voter, waits] :
       {Case{{"b", 1, 7}, false, true}, Case{{"b", 1, 7}, true, true},
        Case{{"b", 1, 8}, false, false}, Case{{"b", 1, 8}, true, false},
        Case{{.member = "b", .id = 1, .lock = 7, .left = true}, false, false},
        Case{{"b", 0, 0}, false, false}}) {
    Make({"a", "b", "c"});
    others_ = {{"b", Voter()}, {"c", Voter()}};
    others_["b"].process = {"b", 2, 8};
    if (known_to_voter) others_["c"].processes = {earlier};
    if (!known_to_voter) Request("b", {.process = earlier});
    RunFor(seconds(1));
    ASSERT_TRUE(Leads());
    EXPECT_EQ(a_->term().holders.has_value(), !waits) << earlier.lock << known_to_voter;
  }
}

TEST_F(ElectionRulesTest, AHandoverDoesNotEndTheWaitForAnEarlierProcess) {
  Make({"a", "b", "c"});
  Request("b", {.wanted = true, .leads = true});
  Request("b", {.leaving = true, .handover = {9, {"b"}}});
  others_ = {{"b", Voter()}, {"c", Voter()}};
  for (auto& [name, voter] : others_) voter.handover = {.incarnation = 9, .holders = {"b"}};
  others_["c"].replaced = true;
  RunFor(seconds(1));
  EXPECT_TRUE(a_->term().handed_over);
  EXPECT_FALSE(a_->term().holders.has_value());
}

TEST_F(ElectionRulesTest, ARefusalCountsAsSilence_WithAMajorityOfTheLastLeadersVoters) {
  for (const NameList& followed : {NameList{"a", "b", "c"}, NameList{"c"}, NameList{}}) {
    Make({"a", "b", "c"});
    others_ = {{"b", Voter()}};
    others_["b"].followed = followed;
    for (int round = 0; round < 70; ++round) {
      a_->OnRefusal("c", "invalid token", now_, now_);
      RunFor(milliseconds(100));
    }
    EXPECT_EQ(Leads(), followed.size() == 3) << followed.size();
  }
}

TEST_F(ElectionRulesTest, OnlyANodeWithAnotherIdThatDoesNotListUsIsAStranger) {
  struct Case {
    uint64_t id_of_b, id_of_c;
    bool c_lists_us, stranger;
  };
  for (const auto& [id_of_b, id_of_c, c_lists_us, stranger] :
       {Case{1, 2, false, true}, Case{1, 2, true, false}, Case{1, 1, false, false},
        Case{1, 0, false, false}, Case{2, 2, false, false}}) {
    Make({"a", "b", "c"});
    Request("b", {.cluster = 1});
    others_ = {{"b", Voter()}, {"c", {.voters = {"c"}, .leads = true, .stranger = true}}};
    others_["b"].cluster = id_of_b;
    others_["c"].cluster = id_of_c;
    others_["c"].unlisted = !c_lists_us;
    RunFor(seconds(7));
    EXPECT_EQ(Leads(), stranger) << id_of_b << id_of_c << c_lists_us;
    EXPECT_EQ(a_->Strangers(now_), stranger ? NameList{"c"} : NameList{});
    EXPECT_EQ(a_->cluster(), c_lists_us ? 2u : 1u) << "an id comes only from a node that lists us";
  }
}

TEST_F(ElectionRulesTest, AVoterRemembersALongerLeaseUntilItHasExpired) {
  Make({"a", "b", "c"});
  Request("b", {.wanted = true, .lease_ms = 60'000});
  EXPECT_EQ(a_->LongestLease(now_), seconds(60));
  now_ += seconds(30);
  const VoteResponse response = Request("c", {.wanted = true, .lease_ms = 3'000});
  ASSERT_EQ(response.leases.size(), 2u);
  EXPECT_EQ(response.leases[1].lease_ms, 60'000u);
  EXPECT_EQ(response.leases[1].left_ms, 40'000u);
  EXPECT_EQ(a_->LongestLease(now_), seconds(40));
  now_ += seconds(40);
  EXPECT_TRUE(Request("c", {}).leases.empty());
  EXPECT_EQ(a_->LongestLease(now_), seconds(15));
}

TEST_F(ElectionRulesTest, ARequestThatStatesNoLeaseAddsNoRunningLease) {
  Make({"a", "b", "c"});
  EXPECT_TRUE(Request("b", {.wanted = true, .lease_ms = 0}).leases.empty());
}

TEST_F(ElectionRulesTest, AMemberCopiesRunningLeasesWithoutProlongingThem) {
  Make({"a", "b", "c"});
  others_ = {{"b", Voter()}};
  others_["b"].leases.push_back({.lease_ms = 60'000, .left_ms = 50'000});
  RunFor(milliseconds(100));
  EXPECT_EQ(a_->LongestLease(now_), milliseconds(49'900));
  EXPECT_EQ(Request("c", {}).leases.at(0).left_ms, 49'900u);
}

TEST_F(ElectionRulesTest, OnlyALongerLeaseOfACandidateProlongsTheWait) {
  Make({"a", "b", "c"});
  RunFor(milliseconds(100));
  EXPECT_EQ(last_["b"].lease_ms, 15'000u);
  for (const uint32_t lease_ms : {0u, 3'000u, 15'000u}) {
    Request("b", {.wanted = true, .lease_ms = lease_ms});
  }
  Request("c", {.lease_ms = 60'000});
  EXPECT_EQ(a_->LongestLease(now_), seconds(15));
}

TEST_F(ElectionRulesTest, AVoterRemembersUnlistedMembersForTheLeadersLease) {
  Make({"a", "b", "c"});
  Request("b", {.wanted = true, .open = true, .lease_ms = 60'000});
  now_ += milliseconds(64'999);
  EXPECT_TRUE(Request("c", {}).open);
  now_ += milliseconds(1);
  EXPECT_FALSE(Request("c", {}).open);
}

TEST(ProcessHistoryTest, AFullHistoryForgetsAMemberThatHasLeftFirst) {
  constexpr size_t kCapacity = 10'000;
  ProcessHistory history;
  for (size_t i = 0; i < kCapacity; ++i) {
    history.Note({.member = std::to_string(i), .id = 1, .left = i == 500});
  }
  history.Note({.member = "new", .id = 1});
  EXPECT_EQ(history.All().size(), kCapacity);
  EXPECT_TRUE(history.Note({.member = "0", .id = 2})) << "its earlier process is still known";

  // The bound also holds when no member has left.
  history.Note({.member = "newer", .id = 1});
  EXPECT_EQ(history.All().size(), kCapacity);
  EXPECT_TRUE(history.Note({.member = "newer", .id = 2}));
}

}  // namespace
}  // namespace grid::internal
