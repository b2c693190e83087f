// Starts that a message has caused, and whose OnStart fails.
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
#include "grid/testing/probe.h"
#include "grid/testing/simulation.h"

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
      test_.tried_.push_back(context.system().self());
      if (test_.tried_.back() == test_.healthy_) co_return absl::OkStatus();
      co_return absl::Status(test_.code_, "no database");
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
      return table;
    };
    cluster_.emplace(testing::SimulationOptions{.nodes = 3, .seed = 1, .kinds = kinds});
    cluster_->RunFor(std::chrono::seconds(10));
  }
  // The first `callers` members call a new actor at the same time.
  std::vector<absl::Status> CallNewActor(int callers) {
    tried_.clear();
    const std::string name = absl::StrCat("r/cart/", ++last_key_);
    std::deque<testing::Probe<absl::StatusOr<Answer<int>>>> calls;
    for (int node = 0; node < callers; ++node) {
      cluster_->actors(node)
          .To(name, {.deadline = std::chrono::seconds(5)})
          .Call(kOpenCart, 1, calls.emplace_back("Call").Handler());
    }
    std::vector<absl::Status> results;
    for (auto& call : calls) {
      EXPECT_TRUE(cluster_->RunUntil([&] { return call.done(); }, std::chrono::seconds(10)));
      results.push_back(call.value().status());
    }
    return results;
  }

  std::string healthy_;
  absl::StatusCode code_ = absl::StatusCode::kUnavailable;
  std::vector<std::string> tried_;
  int last_key_ = 0;
  std::optional<testing::Simulation> cluster_;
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

}  // namespace
}  // namespace grid
