// Messages of calls that have ended are not written, and requests leave with the time that is left.
#include <gtest/gtest.h>

#include <deque>
#include <string>
#include <vector>

#include "tests/unit/mux/session_fixture.h"

namespace grid::test {
namespace {

class SessionDeadOutput : public WireTest, public ::testing::WithParamInterface<size_t> {
 protected:
  SessionDeadOutput() : WireTest(With({.credits = 1, .fragments = 64 << 10})) {}

  // Begins a write that does not end until Unblock.
  void Block() {
    ASSERT_TRUE(end_->Call(&probes_.emplace_back(), "first", 1h).ok());
    ASSERT_TRUE(session().CanStartWrite());
    session().StartWrite();
  }
  // The first message of each call, of what is written then.
  std::vector<SentMessage> Unblock() {
    session().SetTime(now_);
    session().FinishWrite();
    std::vector<SentMessage> firsts;
    for (SentMessage& sent : Sent()) {
      if (sent.mux_id != 0 && FieldsIfAny(sent).offset == 0) firsts.push_back(std::move(sent));
    }
    EXPECT_EQ(session().output_bytes(), 0u);
    return firsts;
  }
  uint64_t Call(Duration timeout) {
    return *end_->Call(&probes_.emplace_back(), payload_, timeout);
  }
  void Ask(uint64_t id, uint32_t deadline_ms) {
    host().mode = TestHost::Mode::kHold;
    Receive({.mux_id = id, .deadline_ms = deadline_ms, .handler = kSingle, .op = Op::kRequest});
    TestHost::Held& held = host().requests.back();
    session().Answer(held.request, &held.running, AsBytes(payload_), now_);
    session().GoOn();
  }

  const std::string payload_ = std::string(GetParam(), 'x');
  std::deque<CallProbe> probes_;
};

// Merged with others; in a batch of its own; in fragments.
INSTANTIATE_TEST_SUITE_P(Sizes, SessionDeadOutput, ::testing::Values(10, 50'000, 200'000));

TEST_P(SessionDeadOutput, AnExpiredRequest_IsNotSent) {
  Block();
  const uint64_t before = Call(1h);
  Call(1s);
  const uint64_t after = Call(1h);
  Advance(1s);
  EXPECT_TRUE(absl::IsDeadlineExceeded(probes_[2].status));
  EXPECT_EQ(DeliveryOf(probes_[2].status), Delivery::kNotSent);
  const std::vector<SentMessage> sent = Unblock();
  ASSERT_EQ(sent.size(), 2u);
  EXPECT_EQ(sent[0].mux_id, before);
  EXPECT_EQ(sent[1].mux_id, after);
}

TEST_P(SessionDeadOutput, ACancelledRequest_IsNotSent) {
  Block();
  Delivery delivery = Delivery::kExecuted;
  EXPECT_NE(session().CancelCall(Call(1h), &delivery), nullptr);
  EXPECT_EQ(delivery, Delivery::kNotSent);
  for (const SentMessage& sent : Unblock()) EXPECT_NE(sent.op, Op::kRequest);
}

TEST_P(SessionDeadOutput, ARequestThatHasWaited_StatesTheTimeThatIsLeft) {
  Block();
  Call(5s);
  Advance(3s);
  const std::vector<SentMessage> sent = Unblock();
  ASSERT_EQ(sent.size(), 1u);
  EXPECT_EQ(sent[0].deadline_ms, 2000u);
}

TEST_P(SessionDeadOutput, AnExpiredOrCancelledResponse_IsNotSent) {
  Block();
  Ask(1, 1000);
  Ask(2, 9000);
  Ask(3, 9000);
  Advance(1s);
  Receive({.mux_id = 3, .op = Op::kDisconnectServerMux});
  const std::vector<SentMessage> sent = Unblock();
  ASSERT_EQ(sent.size(), 1u);
  EXPECT_EQ(sent[0].mux_id, 2u);
}

TEST_P(SessionDeadOutput, TheirMemoryIsFreedWhileNothingCanBeWritten) {
  Block();
  const size_t blocked = session().output_bytes();
  for (uint64_t id = 1; id <= 20; ++id) {
    Call(1s);
    Ask(id, 1000);
  }
  Advance(1200ms);
  EXPECT_EQ(session().output_bytes(), blocked);
  EXPECT_GE(end_->Dropped(Drop::kDeadOutput), 20u);
  Call(1s);
  EXPECT_EQ(Unblock().size(), 1u);
}

TEST_P(SessionDeadOutput, ACancelledStreamThatHasWaited_IsNotOpened) {
  Block();
  StreamProbe probe;
  const auto mux =
      session().OpenStream({.handler = kStreamOne, .initial = AsBytes(payload_)}, &probe, now_);
  session().CancelStream(*mux);
  session().GoOn();
  Advance(200ms);
  for (const SentMessage& sent : Unblock()) EXPECT_EQ(sent.op, Op::kDisconnectServerMux);
}

}  // namespace
}  // namespace grid::test
