// RoomQueues: how the response times of a member with a full mailbox pace the retries.
#include "grid/actor/internal/send/room_queues.h"

#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>
#include <chrono>
#include <deque>
#include <memory>

#include "grid/testing/virtual_clock.h"

namespace grid::internal::room_queues_test {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// The member rejects every retry, after `response_time_`.
class RoomQueuesTest : public ::testing::Test {
 protected:
  void TearDown() override {
    alarms_->Close();
    testing::Drain(io_);
  }

  void AddMessage() {
    Join(places_.emplace_back(RoomQueues::Place{
        .key = {"member", 1}, .rejection = absl::ResourceExhaustedError("full"), .retried = {}}));
  }
  void Join(RoomQueues::Place& place) {
    queues_->Join(place, clock_->Now(), [this, &place](Duration round_trip) {
      ++retries_;
      estimate_ = round_trip;
      place.retried = clock_->Now();
      alarms_->After(response_time_, [this, &place] { Join(place); });
    });
  }
  bool AwaitRetries(int count, Duration limit) {
    const int all = retries_ + count;
    return testing::RunUntil(
        io_, *clock_, [&] { return retries_ >= all; }, limit);
  }

  const std::shared_ptr<testing::VirtualClock> clock_ = std::make_shared<testing::VirtualClock>();
  boost::asio::io_context io_;
  const std::shared_ptr<Alarms> alarms_ = std::make_shared<Alarms>(io_, clock_);
  const std::shared_ptr<RoomQueues> queues_ = std::make_shared<RoomQueues>(alarms_);
  std::deque<RoomQueues::Place> places_;
  Duration response_time_{}, estimate_{};
  int retries_ = 0;
};

TEST_F(RoomQueuesTest, OnePauseOfTheMemberDoesNotSlowTheLaterRetries) {
  AddMessage();
  response_time_ = seconds(10);
  ASSERT_TRUE(AwaitRetries(1, seconds(1)));
  response_time_ = milliseconds(1);
  ASSERT_TRUE(AwaitRetries(1, seconds(11)));
  EXPECT_LT(estimate_, seconds(1));
  EXPECT_TRUE(AwaitRetries(3, seconds(1)));
}

TEST_F(RoomQueuesTest, EstimateReachesALongRoundTrip) {
  response_time_ = milliseconds(600);
  for (int i = 0; i < 100; ++i) AddMessage();
  ASSERT_TRUE(AwaitRetries(300, seconds(300)));
  EXPECT_EQ(estimate_, response_time_);
}

}  // namespace
}  // namespace grid::internal::room_queues_test
