// A handler that ends after its call sends nothing, and leaves nothing charged to its peer.
#include <gtest/gtest.h>

#include <cstdint>

#include "tests/unit/mux/stream_fixture.h"

namespace grid::test {
namespace {

class SessionCleanup : public StreamPairTest {
 protected:
  TestHost::Held& HoldCall() {
    b_.host.mode = TestHost::Mode::kHold;
    id_ = a_.Call(&call_, "payload", 1s).value();
    Pump();
    EXPECT_TRUE(ChargesPeer());
    return b_.host.requests.back();
  }
  // Only a peer for which no byte is held may exceed the budget.
  bool ChargesPeer() { return !b_.session.WithinShare(Overdraft::kRefused, b_.pool->budget() + 1); }
  void ExpectNothingLeft() {
    EXPECT_EQ(b_.session.output_bytes(), 0u);
    EXPECT_TRUE(b_.session.Idle());
    EXPECT_FALSE(ChargesPeer());
    EXPECT_EQ(b_.counters.incoming_requests.Get(), 0u);
    EXPECT_EQ(b_.counters.incoming_streams.Get(), 0u);
  }

  const absl::Status error_ = absl::UnavailableError("no disk");
  CallProbe call_;
  StreamProbe stream_;
  uint64_t id_ = 0;
};

TEST_F(SessionCleanup, RejectedRequestTellsTheCallerThatItDidNotRun) {
  TestHost::Held& held = HoldCall();
  b_.session.Reject(held.request, &held.running, error_);
  Pump();
  EXPECT_EQ(call_.outcomes, 1);
  EXPECT_EQ(DeliveryOf(call_.status), Delivery::kRejected);
  ExpectNothingLeft();
}

TEST_F(SessionCleanup, RejectedStreamTellsTheCallerThatItDidNotRun) {
  Open(&stream_, kStreamSixteen);
  b_.session.Reject(served().mux, error_);
  ExpectAllOver();
  EXPECT_EQ(stream_.ends, 1);
  EXPECT_EQ(DeliveryOf(stream_.end), Delivery::kRejected);
  ExpectNothingLeft();
}

enum class EarlyEnd { kCancel, kDeadline, kShutdown };

class SessionCleanupAfter : public SessionCleanup, public ::testing::WithParamInterface<EarlyEnd> {
 protected:
  TestHost::Held& EndedCall() {
    TestHost::Held& held = HoldCall();
    End([&] { a_.session.CancelCall(id_); });
    EXPECT_EQ(held.cancelled, 1);
    return held;
  }
  // The handler's end, with two unread messages of three bytes.
  StreamMux* EndedStream() {
    StreamMux* const mux = Open(&stream_, kStreamSixteen, now_ + 1s);
    for (const char* text : {"one", "two"}) EXPECT_EQ(SendA(mux, text), Session::SendResult::kSent);
    Pump();
    End([&] { a_.session.CancelStream(mux); });
    EXPECT_EQ(served().probe.ends, 1);
    return served().mux;
  }

 private:
  template <typename Cancel>
  void End(Cancel cancel) {
    if (GetParam() == EarlyEnd::kCancel) cancel();
    if (GetParam() == EarlyEnd::kDeadline) Advance(1s);
    if (GetParam() == EarlyEnd::kShutdown) b_.session.Shutdown(error_);
    Pump();
    EXPECT_TRUE(ChargesPeer()) << "the handler still has the payload";
  }
};

INSTANTIATE_TEST_SUITE_P(Each, SessionCleanupAfter,
                         ::testing::Values(EarlyEnd::kCancel, EarlyEnd::kDeadline,
                                           EarlyEnd::kShutdown));

TEST_P(SessionCleanupAfter, ErrorIsNotQueued) {
  TestHost::Held& held = EndedCall();
  b_.session.AnswerError(held.request, &held.running, error_, now_);
  EXPECT_EQ(b_.Dropped(Drop::kExpiredReply), 1u);
  ExpectNothingLeft();
}

TEST_P(SessionCleanupAfter, RejectionOfARequestIsNotQueued) {
  TestHost::Held& held = EndedCall();
  b_.session.Reject(held.request, &held.running, error_);
  EXPECT_EQ(b_.Dropped(Drop::kHandlerRefused), 0u);
  ExpectNothingLeft();
}

TEST_P(SessionCleanupAfter, RejectionOfAStreamIsNotQueued) {
  b_.session.Reject(EndedStream(), error_);
  EXPECT_EQ(b_.Dropped(Drop::kHandlerRefused), 0u);
  ExpectNothingLeft();
}

TEST_P(SessionCleanupAfter, ReadAndUnreadMessagesAreReleasedOnce) {
  StreamMux* const mux = EndedStream();
  b_.session.Consumed(mux, 1, 3, now_);
  b_.session.Finish(mux, error_);
  ExpectNothingLeft();
}

}  // namespace
}  // namespace grid::test
