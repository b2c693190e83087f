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

TEST_F(RetryTest, LaterAttemptOwnsThePayloadAndKeepsTheSubroute) {
  ReplyProbe probe;
  std::string payload = "original", answered_by;
  cluster().Peer(0, 1).Subroute("disk").Request(HandlerId{130}, AsBytes(payload),
                                                {.retry = Times(20), .answered_by = &answered_by},
                                                probe.Handler());
  payload.assign(payload.size(), '-');
  ASSERT_TRUE(cluster().Start(1).ok());
  const SingleFunction echo = [](BytesView request, RequestContext&) -> RawReply {
    return Buffer::CopyOf(request);
  };
  ASSERT_TRUE(
      cluster().manager(1).RegisterSingle({.id = HandlerId{130}, .subroute = "disk"}, echo).ok());
  ASSERT_TRUE(cluster().RunUntil([&] { return probe.done(); }, minutes(2)));
  EXPECT_EQ(Text(probe.value()), "original");
  EXPECT_EQ(answered_by, cluster().name(1));
}

TEST_F(RetryTest, IdempotentCallReceivesIntoTheCallersMemoryOnlyUntilItCompletes) {
  ASSERT_TRUE(cluster().Start(1).ok());
  ASSERT_TRUE(cluster().RunUntilConnected(0, 1));
  constexpr size_t kSize = 2 << 20;
  const SingleFunction fetch = [](BytesView, RequestContext&) -> RawReply {
    Buffer response = Buffer::CopyOf("block");
    response.Attach(Attachment(Buffer::CopyOf(AsBytes(std::string(kSize, 'x')))));
    return response;
  };
  ASSERT_TRUE(cluster().manager(1).RegisterSingle({.id = HandlerId{130}}, fetch).ok());
  for (const bool expires : {false, true}) {
    std::vector<uint8_t> memory(kSize);
    ReplyProbe probe;
    cluster().Peer(0, 1).Request(HandlerId{130}.Idempotent(), {},
                                 {.timeout = seconds(3), .attachment_into = memory},
                                 probe.Handler());
    ASSERT_TRUE(cluster().RunUntil([&] { return memory.front() == 'x'; }, seconds(1)));
    EXPECT_EQ(memory.back(), 0) << "the fragments arrive in place";
    expires ? cluster().Stall(0, 1) : cluster().Sever(0, 1);
    ASSERT_TRUE(cluster().RunUntil([&] { return probe.done(); }, seconds(5)));
    EXPECT_EQ(probe.value().status().code(),
              expires ? absl::StatusCode::kDeadlineExceeded : absl::StatusCode::kOk);
    EXPECT_EQ(memory == std::vector<uint8_t>(kSize, 'x'), !expires);
    const std::vector<uint8_t> at_completion = memory;
    cluster().Heal(0, 1);
    cluster().RunFor(seconds(1));
    EXPECT_TRUE(memory == at_completion);
  }
}

}  // namespace
}  // namespace grid::retry_test
