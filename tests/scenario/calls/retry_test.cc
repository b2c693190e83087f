// RequestOptions::retry: which failures are tried again, when, and for how long.
#include <gmock/gmock.h>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>

#include "tests/scenario/scenario.h"

namespace grid::retry_test {
namespace {

// The pauses are then known: 50, 100, 200 ms.
constexpr Retry Times(uint32_t attempts) {
  return {.attempts = attempts, .back_off = {.jitter_percent = 0}};
}

class RetryTest : public ScenarioTest {
 protected:
  void SetUp() override {
    Make({.names = testing::NamesForDialDirection(true)});
    ASSERT_TRUE(cluster().Start(0).ok());
  }
};

TEST_F(RetryTest, FailsWithTheLastError_AfterTheLastAttempt) {
  const TimePoint start = cluster().Now();
  const RawReply reply = cluster().Call(0, 1, kEcho, AsBytes("x"), {.retry = Times(4)});
  EXPECT_TRUE(IsDisconnected(reply.status())) << reply.status();
  EXPECT_EQ(DeliveryOf(reply.status()), Delivery::kNotSent);
  EXPECT_THAT(std::string(reply.status().message()), ::testing::EndsWith("(attempt 4)"));
  EXPECT_EQ(cluster().Now() - start, milliseconds(350));
}

TEST_F(RetryTest, SucceedsAsSoonAsThereIsAConnection) {
  ReplyProbe probe;
  const Retry patient{.attempts = 3, .back_off = {.first = seconds(20), .most = seconds(20)}};
  cluster().Peer(0, 1).Request(kEcho, AsBytes("again"), {.retry = patient}, probe.Handler());
  cluster().RunFor(seconds(2));
  EXPECT_FALSE(probe.done());
  ASSERT_TRUE(cluster().Start(1).ok());
  ASSERT_TRUE(cluster().RunUntil([&] { return probe.done(); }, seconds(5)));
  EXPECT_EQ(Text(probe.value()), "again");
}

TEST_F(RetryTest, EndsWithTheTimeOut) {
  const TimePoint start = cluster().Now();
  const RawReply reply = cluster().Call(0, 1, kEcho, AsBytes("x"),
                                        {.timeout = milliseconds(160), .retry = Times(100)});
  EXPECT_TRUE(IsDisconnected(reply.status())) << reply.status();
  EXPECT_LE(cluster().Now() - start, milliseconds(160));
}

TEST_F(RetryTest, AnErrorOfTheHandler_IsNotTriedAgain) {
  ASSERT_TRUE(cluster().Start(1).ok());
  ASSERT_TRUE(cluster().RunUntilConnected(0, 1));
  const uint64_t before = Stats(0, 1).messages_out;
  const RawReply reply = cluster().Call(0, 1, kError, AsBytes("no"), {.retry = Times(5)});
  EXPECT_EQ(DeliveryOf(reply.status()), Delivery::kExecuted);
  EXPECT_EQ(Stats(0, 1).messages_out, before + 1);
}

TEST_F(RetryTest, WhatMayHaveRun_IsTriedAgainOnlyWhereThatIsPermitted) {
  ASSERT_TRUE(cluster().Start(1).ok());
  ASSERT_TRUE(cluster().RunUntilConnected(0, 1));
  for (const bool permitted : {false, true}) {
    Retry retry = Times(2);
    retry.maybe_executed = permitted;
    record(1).hangs_started = 0;
    ReplyProbe probe;
    cluster().Peer(0, 1).Request(kHang, {}, {.timeout = seconds(30), .retry = retry},
                                 probe.Handler());
    cluster().RunFor(seconds(1));
    cluster().Sever(0, 1);
    cluster().RunFor(seconds(10));
    ASSERT_TRUE(cluster().RunUntilConnected(0, 1));
    ASSERT_TRUE(cluster().RunUntil([&] { return probe.done(); }, seconds(60)));
    EXPECT_EQ(DeliveryOf(probe.value().status()), Delivery::kMaybeExecuted);
    EXPECT_EQ(record(1).hangs_started, permitted ? 2 : 1);
  }
}

TEST_F(RetryTest, CancelledInAPause_ItEndsAtOnce) {
  asio::cancellation_signal cancel;
  ReplyProbe probe;
  cluster().Peer(0, 1).Request(kEcho, AsBytes("x"), {.retry = Times(100)},
                               asio::bind_cancellation_slot(cancel.slot(), probe.Handler()));
  cluster().RunFor(milliseconds(70));
  EXPECT_FALSE(probe.done());
  cancel.emit(asio::cancellation_type::terminal);
  cluster().RunFor(milliseconds(1));
  ASSERT_TRUE(probe.done());
  EXPECT_EQ(probe.value().status().code(), absl::StatusCode::kCancelled);
  EXPECT_EQ(DeliveryOf(probe.value().status()), Delivery::kNotSent);
}

TEST_F(RetryTest, StoppedInAPause_ItEndsAtOnce) {
  ReplyProbe probe;
  cluster().Peer(0, 1).Request(kEcho, AsBytes("x"), {.retry = Times(100)}, probe.Handler());
  cluster().RunFor(milliseconds(70));
  cluster().Stop(0);
  ASSERT_TRUE(probe.done());
  EXPECT_TRUE(IsDisconnected(probe.value().status())) << probe.value().status();
}

}  // namespace
}  // namespace grid::retry_test
