// Starts that a message has caused, and whose OnStart fails or is slow.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/actor_system.h"
#include "grid/actor/kind_factory.h"
#include "grid/sleep.h"
#include "grid/testing/probe.h"
#include "grid/testing/simulation.h"
#include "tests/scenario/checked_simulation.h"

namespace grid {
namespace {

class FailedStartsTest : public ::testing::Test {
 protected:
  static constexpr MessageType<int, int> kOpenCart{"open"};

  class Fragile final : public Actor {
   public:
    explicit Fragile(FailedStartsTest& test) : test_(test) {
      On(kOpenCart, [](int number, ActorContext&) { return number; });
    }
    asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
      const std::string self = context.system().self();
      test_.tried_.push_back(self);
      if (test_.delay_ > Duration(0)) (void)co_await Sleep(test_.delay_);
      if (test_.unreachable_for_-- > 0) co_return NotSent(absl::UnavailableError("no connection"));
      if (self == test_.healthy_) co_return absl::OkStatus();
      co_return absl::Status(test_.code_, "no database");
    }

   private:
    FailedStartsTest& test_;
  };

  class Dependent final : public Actor {
   public:
    explicit Dependent(FailedStartsTest& test) : test_(test) {
      On(kOpenCart, [](int number, ActorContext&) { return number; });
    }
    asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
      ++test_.dependent_starts_;
      const Recipients cart = context.system().To(test_.dependency_);
      const absl::StatusOr<Answer<int>> answer = co_await cart.Call(kOpenCart, 1);
      co_return answer.status();
    }

   private:
    FailedStartsTest& test_;
  };

  void SetUp() override {
    const auto kinds = [this] {
      KindTable table;
      table
          .Add({.path = *Path::Parse("r/cart"),
                .factory = KindFactory([this] { return std::make_unique<Fragile>(*this); }),
                .activation = Activation::OnCall()})
          .IgnoreError();
      table
          .Add({.path = *Path::Parse("r/order"),
                .factory = KindFactory([this] { return std::make_unique<Dependent>(*this); }),
                .activation = Activation::OnCall()})
          .IgnoreError();
      Kind unplaced{.path = *Path::Parse("r/unplaced"),
                    .factory = KindFactory([this] { return std::make_unique<Fragile>(*this); }),
                    .activation = Activation::OnCall()};
      unplaced.placement = Placement::Spread().With("disk", "ssd");
      table.Add(unplaced).IgnoreError();
      return table;
    };
    cluster_.emplace(testing::SimulationOptions{.nodes = 3, .seed = 1, .kinds = kinds});
    cluster_->RunFor(std::chrono::seconds(10));
  }
  // The first `callers` members call a new actor at the same time.
  std::vector<absl::Status> CallNewActor(int callers, const char* kind = "r/cart/") {
    tried_.clear();
    const std::string name = absl::StrCat(kind, ++last_key_);
    std::deque<testing::Probe<absl::StatusOr<Answer<int>>>> calls;
    for (int node = 0; node < callers; ++node) {
      cluster_->actors(node)
          .To(name, {.deadline = deadline_})
          .Call(kOpenCart, 1, calls.emplace_back("Call").Handler());
    }
    std::vector<absl::Status> results;
    for (auto& call : calls) {
      EXPECT_TRUE(cluster_->RunUntil([&] { return call.done(); }, 2 * deadline_));
      results.push_back(call.value().status());
    }
    return results;
  }

  std::chrono::seconds deadline_{5};
  Duration delay_{0};        // of OnStart
  int unreachable_for_ = 0;  // so many starts
  std::string healthy_;
  absl::StatusCode code_ = absl::StatusCode::kUnavailable;
  std::vector<std::string> tried_;
  std::string dependency_ = "r/cart/needed";
  int dependent_starts_ = 0;
  int last_key_ = 0;
  std::optional<CheckedSimulation> cluster_;
};

TEST_F(FailedStartsTest, CallsFindTheOnlyHealthyMember) {
  for (int i = 0; i < 27; ++i) {
    healthy_ = cluster_->actors(i % 3).self();
    EXPECT_THAT(CallNewActor(1 + i / 9), ::testing::Each(absl::OkStatus())) << i;
  }
}

TEST_F(FailedStartsTest, CallerGetsTheCauseAfterThreeMembersHaveFailed) {
  for (int i = 0; i < 20; ++i) {
    code_ = i < 10 ? absl::StatusCode::kUnavailable : absl::StatusCode::kDeadlineExceeded;
    const absl::Status error = CallNewActor(1)[0];
    EXPECT_EQ(error.code(), code_) << error;
    EXPECT_THAT(error.ToString(), ::testing::HasSubstr("no database"));
    EXPECT_EQ(tried_.size(), 3u);
    EXPECT_EQ(std::set<std::string>(tried_.begin(), tried_.end()).size(), 3u);
  }
}

TEST_F(FailedStartsTest, ConcurrentCallersAllGetTheCause) {
  for (int i = 0; i < 10; ++i) {
    for (const absl::Status& error : CallNewActor(3)) {
      EXPECT_EQ(error.code(), code_) << error;
      EXPECT_THAT(error.ToString(), ::testing::HasSubstr("no database"));
    }
  }
}

TEST_F(FailedStartsTest, LateFailuresCountAndGoToOtherMembers) {
  deadline_ = std::chrono::minutes(3);
  for (const int ms : {3'900, 4'000, 4'100, 4'900, 5'000, 5'100, 6'000, 6'000, 35'000}) {
    delay_ = std::chrono::milliseconds(ms);
    const absl::Status error = CallNewActor(1)[0];
    EXPECT_EQ(error.code(), code_) << ms << ": " << error;
    EXPECT_THAT(error.ToString(), ::testing::HasSubstr("no database"));
    EXPECT_EQ(tried_.size(), 3u) << ms;
    EXPECT_EQ(std::set<std::string>(tried_.begin(), tried_.end()).size(), 3u) << ms;
  }
}

TEST_F(FailedStartsTest, TimeoutOfEachCallerHasTheLastCause) {
  delay_ = std::chrono::seconds(8);
  for (const int deadline : {10, 10, 15, 15}) {
    deadline_ = std::chrono::seconds(deadline);
    for (const absl::Status& error : CallNewActor(3)) {
      EXPECT_TRUE(absl::IsDeadlineExceeded(error)) << error;
      EXPECT_THAT(std::string(error.message()), ::testing::HasSubstr("no database"));
    }
  }
}

TEST_F(FailedStartsTest, MailboxOfASlowActorTakesMessagesBeforeOnStartEnds) {
  delay_ = std::chrono::seconds(20);
  std::vector<absl::Status> results;
  for (int key = 0; key < 6; ++key) {
    cluster_->actors(0)
        .To(absl::StrCat("r/cart/", key), {.acknowledge = Acknowledgement::kDelivered})
        .Send(kOpenCart, 1, [&](const absl::Status& status) { results.push_back(status); });
  }
  cluster_->RunFor(std::chrono::seconds(6));
  EXPECT_EQ(results, std::vector<absl::Status>(6));
  cluster_->RunFor(std::chrono::seconds(70));
  EXPECT_EQ(tried_.size(), 6u);
}

TEST_F(FailedStartsTest, StartThatClaimsNoNameMovesOnAfterFiveSeconds) {
  // The first member leads the directory, and the last one hangs.
  ASSERT_EQ(cluster_->Leaders(), std::vector<int>{0});
  healthy_ = cluster_->actors(0).self();
  cluster_->SetSuspended(2, true);
  std::vector<absl::Status> results;
  for (int key = 0; key < 6; ++key) {
    cluster_->actors(0)
        .To(absl::StrCat("r/cart/", key), {.deadline = std::chrono::seconds(6)})
        .Send(kOpenCart, 1, [&](const absl::Status& status) { results.push_back(status); });
  }
  cluster_->RunFor(std::chrono::seconds(2));
  EXPECT_LT(results.size(), 6u);
  cluster_->RunFor(std::chrono::seconds(5));
  EXPECT_EQ(results, std::vector<absl::Status>(6));
}

TEST_F(FailedStartsTest, FailedStartOfADependencyIsAFailure) {
  const absl::Status error = CallNewActor(1, "r/order/")[0];
  EXPECT_EQ(error.code(), code_) << error;
  EXPECT_THAT(error.ToString(), ::testing::HasSubstr("no database"));
  EXPECT_EQ(tried_.size(), 9u);
}

TEST_F(FailedStartsTest, StartWhoseDependencyFitsNoMemberBacksOffUntilTheDeadline) {
  deadline_ = std::chrono::seconds(60);
  dependency_ = "r/unplaced/1";
  const absl::Status error = CallNewActor(1, "r/order/")[0];
  EXPECT_TRUE(absl::IsDeadlineExceeded(error)) << error;
  EXPECT_THAT(error.ToString(), ::testing::HasSubstr("no member for r/unplaced/1"));
  EXPECT_GT(dependent_starts_, 45);
  EXPECT_LT(dependent_starts_, 80);

  // The next call to the same actor succeeds after one pause at most.
  --last_key_;
  deadline_ = std::chrono::seconds(2);
  dependency_ = "r/cart/needed";
  healthy_ = cluster_->actors(1).self();
  EXPECT_EQ(CallNewActor(1, "r/order/")[0], absl::OkStatus());
}

TEST_F(FailedStartsTest, UnreachableDependencyUsesNoTries) {
  deadline_ = std::chrono::minutes(2);
  healthy_ = cluster_->actors(1).self();
  for (const int delay : {0, 6}) {
    delay_ = std::chrono::seconds(delay);
    unreachable_for_ = 10;
    EXPECT_EQ(CallNewActor(1)[0], absl::OkStatus());
    EXPECT_GT(tried_.size(), 10u);
  }
}

}  // namespace
}  // namespace grid
