// Operations that fail, expire or destroy their queue neither lose a permit nor keep one.
#include "grid/directory/internal/client/request_turns.h"

#include <gtest/gtest.h>

#include <chrono>
#include <deque>
#include <memory>
#include <utility>
#include <vector>

#include "grid/testing/virtual_clock.h"

namespace grid::internal {
namespace {

class RequestTurnsTest : public ::testing::Test {
 protected:
  using Callback = absl::AnyInvocable<void(absl::Status)>;

  void Submit() {
    Submit([this](absl::Status status) { results_.push_back(std::move(status)); });
  }
  void Submit(Callback done) {
    turns_->Run(std::chrono::seconds(10), std::move(done),
                [this](Duration, Callback end) { running_.push_back(std::move(end)); });
  }
  void EndRunning(const absl::Status& status = absl::OkStatus()) {
    ASSERT_EQ(running_.size(), 1u);
    Callback end = std::move(running_.front());
    running_.pop_front();
    end(status);
  }

  testing::VirtualClock clock_;
  std::unique_ptr<RequestTurns> turns_ = std::make_unique<RequestTurns>(clock_, size_t{1});
  std::deque<Callback> running_;
  std::vector<absl::Status> results_;
};

TEST_F(RequestTurnsTest, FailedOperationPassesItsPermitOn) {
  Submit();
  Submit();
  EndRunning(absl::UnavailableError("lost"));
  EndRunning();
  ASSERT_EQ(results_.size(), 2u);
  EXPECT_TRUE(absl::IsUnavailable(results_[0]));
  EXPECT_FALSE(MissedItsTurn(results_[0]));
  EXPECT_TRUE(results_[1].ok());
}

TEST_F(RequestTurnsTest, PermitIsFreeAfterAllWaitingOperationsHaveExpired) {
  for (int i = 0; i < 3; ++i) Submit();
  clock_.Advance(std::chrono::seconds(6));
  EndRunning();
  ASSERT_EQ(results_.size(), 3u);
  EXPECT_TRUE(MissedItsTurn(results_[0]) && MissedItsTurn(results_[1]));
  EXPECT_TRUE(running_.empty());
  Submit();
  Submit();
  EXPECT_EQ(running_.size(), 1u);
}

TEST_F(RequestTurnsTest, RetryFromTheCallbackOfAnExpiredOperationRuns) {
  Submit();
  Submit([this](const absl::Status&) { Submit(); });
  clock_.Advance(std::chrono::seconds(6));
  EndRunning();
  EXPECT_EQ(running_.size(), 1u);
  EXPECT_EQ(turns_->missed(), 1u);
}

TEST_F(RequestTurnsTest, NothingIsCalledAfterACallbackHasDestroyedTheQueue) {
  Submit();
  Submit([this](const absl::Status&) { turns_.reset(); });
  Submit();
  clock_.Advance(std::chrono::seconds(6));
  EndRunning();
  EXPECT_TRUE(results_.empty());
  EXPECT_TRUE(running_.empty());
}

}  // namespace
}  // namespace grid::internal
