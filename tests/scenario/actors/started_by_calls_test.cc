// Actors that start when they are called (Activation::OnCall).
#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>

#include "handlers/delivery.h"
#include "tests/scenario/actors/actor_mesh.h"

namespace grid::actors_test {
namespace {

class StartedByCallsTest : public ActorMesh {
 protected:
  void Make(testing::ClusterOptions options = {}) {
    ActorMesh::Make(std::move(options));
    // Callers start nothing before they have heard of the members that host it.
    ASSERT_TRUE(cluster().RunUntil(
        [&] {
          return std::all_of(nodes_.begin(), nodes_.end(), [](const auto& node) {
            const auto view = node->members().View();
            return std::count_if(view->members.begin(), view->members.end(), [](const Member& one) {
                     return !one.KindsStartedByCalls().empty();
                   }) >= 3;
          });
        },
        seconds(60)));
  }
};

TEST_F(StartedByCallsTest, TheFirstCallStartsIt_AndTheOthersReachTheSame) {
  Make();
  // Two at once, from different members, one of which hosts no such kind.
  testing::Probe<absl::StatusOr<Answer<int64_t>>> first("first");
  testing::Probe<absl::StatusOr<Answer<int64_t>>> second("second");
  At(0).To("r/virtual/a").Call(kAdd, Add{.by = 1}, first.Handler());
  At(1).To("r/virtual/a").Call(kAdd, Add{.by = 1}, second.Handler());
  const absl::StatusOr<Answer<int64_t>> one = Await(first);
  const absl::StatusOr<Answer<int64_t>> other = Await(second);
  ASSERT_TRUE(one.ok()) << one.status();
  ASSERT_TRUE(other.ok()) << other.status();
  EXPECT_EQ(one->value + other->value, 1 + 2);
  EXPECT_EQ(one->from, other->from);
  EXPECT_EQ(CallAdd(At(2).To("r/virtual/a"), 1)->value, 3);
}

TEST_F(StartedByCallsTest, AClientsCallStartsIt) {
  Make({.nodes = 5, .clients = {4}});
  const absl::StatusOr<Answer<int64_t>> answer = CallAdd(At(4).To("r/virtual/a"), 5);
  ASSERT_TRUE(answer.ok()) << answer.status();
  EXPECT_EQ(answer->value, 5);
}

TEST_F(StartedByCallsTest, ItEndsWhenNobodyCallsIt_AndTheNextCallStartsItAgain) {
  Make();
  const auto stopped = [this] {
    int count = 0;
    for (const auto& [name, seen] : seen_) {
      if (name.starts_with("r/brief/a@")) count += seen->stopped;
    }
    return count;
  };
  // Each call keeps it for five seconds more.
  for (int i = 0; i < 4; ++i) {
    ASSERT_TRUE(CallAdd(At(0).To("r/brief/a"), 1).ok());
    cluster().RunFor(seconds(4));
  }
  EXPECT_EQ(stopped(), 0);
  cluster().RunFor(seconds(3));
  EXPECT_EQ(stopped(), 1);
  EXPECT_TRUE(CallAdd(At(0).To("r/brief/a"), 1).ok());
  EXPECT_EQ(stopped(), 1);
}

// Calls that come while it ends are not lost.
TEST_F(StartedByCallsTest, CallsAtTheMomentOfItsEndAreAnswered) {
  Make();
  int64_t added = 0;
  for (int i = 0; i < 40; ++i) {
    const auto answer = CallAdd(At(i % 4).To("r/brief/a"), 1);
    ASSERT_TRUE(answer.ok()) << i << ": " << answer.status();
    ++added;
    cluster().RunFor(seconds(5) - milliseconds(2) + std::chrono::microseconds(100 * i));
  }
  int64_t total = 0;
  for (const auto& [name, seen] : seen_) {
    if (name.starts_with("r/brief/a@")) total += seen->added;
  }
  EXPECT_EQ(total, added);
}

TEST_F(StartedByCallsTest, TheySpreadOverTheMembers) {
  Make();
  std::set<std::string> members;
  for (int i = 0; i < 9; ++i) {
    const auto answer = CallAdd(At(0).To("r/virtual/" + std::to_string(i)), 1);
    ASSERT_TRUE(answer.ok()) << answer.status();
    members.insert(answer->from.member);
  }
  EXPECT_EQ(members.size(), 3u);
}

TEST_F(StartedByCallsTest, AfterItsEndTheNextCallStartsItAnew) {
  Make();
  const Recipients to = At(1).To("r/virtual/a");
  const absl::StatusOr<Answer<int64_t>> first = CallAdd(to, 1);
  ASSERT_TRUE(first.ok()) << first.status();
  testing::Probe<absl::StatusOr<StopResult>> stopped("Stop");
  nodes_[1]->starter().Stop(StopRequest{.name = N("r/virtual/a"), .member = first->from.member},
                            stopped.Handler());
  ASSERT_TRUE(Await(stopped).ok());
  const absl::StatusOr<Answer<int64_t>> second = CallAdd(to, 1);
  ASSERT_TRUE(second.ok()) << second.status();
  EXPECT_GT(second->from.epoch, first->from.epoch);
}

// Its member can't reach the directory, which has it as running until the lease has run out.
TEST_F(StartedByCallsTest, ACallThatMeetsItsEnd_StartsItAnew) {
  Make();
  const absl::StatusOr<Answer<int64_t>> first = CallAdd(At(0).To("r/virtual/a"), 1);
  ASSERT_TRUE(first.ok()) << first.status();
  const std::string member = first->from.member;
  const int host = member == cluster().name(1) ? 1 : member == cluster().name(2) ? 2 : 3;
  cluster().Partition(0, host);
  testing::Probe<absl::StatusOr<StopResult>> stopped("Stop");
  const int other = host == 1 ? 2 : 1;
  nodes_[other]->starter().Stop(StopRequest{.name = N("r/virtual/a"), .member = member},
                                stopped.Handler());
  CallPolicy patient = Once(seconds(60));
  patient.attempts = 100;
  patient.wait_for_holder = true;
  const absl::StatusOr<Answer<int64_t>> second = CallAdd(At(other).To("r/virtual/a", patient), 1);
  ASSERT_TRUE(second.ok()) << second.status();
  EXPECT_EQ(second->value, 1) << "another actor";
  EXPECT_GT(second->from.epoch, first->from.epoch);
}

// Its OnStart takes longer than one start is waited for.
TEST_F(StartedByCallsTest, ACallWaitsForAnActorThatStartsSlowly) {
  Make();
  const absl::StatusOr<Answer<int64_t>> answer =
      CallAdd(At(0).To("r/virtual/slow", Once(seconds(30))), 1);
  ASSERT_TRUE(answer.ok()) << answer.status();
  EXPECT_EQ(answer->value, 1);
}

TEST_F(StartedByCallsTest, AnErrorOfTheStartIsTheCalls) {
  Make();
  const absl::Status failed = CallStatus(At(0).To("r/virtual/missing"), kAdd, Add{.by = 1});
  EXPECT_EQ(failed.code(), absl::StatusCode::kNotFound);
  EXPECT_NE(failed.message().find("there is no such thing"), std::string::npos) << failed;
}

TEST_F(StartedByCallsTest, NoCallStartsOthers) {
  Make();
  const absl::Status missing = CallStatus(At(1).To("r/demo/a"), kAdd, Add{.by = 1});
  EXPECT_EQ(missing.code(), absl::StatusCode::kNotFound);
  EXPECT_EQ(DeliveryOf(missing), Delivery::kNotSent);
  // Who means several means those that there are.
  const Recipients all = At(1).To(Under("r/virtual"), Routing::All());
  EXPECT_EQ(Gather(all, "anybody?").size(), 0u);
}

TEST_F(StartedByCallsTest, ANameThatIsNoneFailsEachCall) {
  Make();
  const absl::Status wrong = CallStatus(At(1).To("r//a"), kAdd, Add{.by = 1});
  EXPECT_EQ(wrong.code(), absl::StatusCode::kInvalidArgument);
  EXPECT_EQ(DeliveryOf(wrong), Delivery::kNotSent);
}

}  // namespace
}  // namespace grid::actors_test
