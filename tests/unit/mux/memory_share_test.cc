#include "grid/mux/memory_share.h"

#include <gtest/gtest.h>

#include <chrono>
#include <deque>
#include <vector>

namespace grid {
namespace {

class MemoryShareTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kKi = 1 << 10, kMi = 1 << 20;
  static constexpr std::chrono::milliseconds kRoundTrip{100};

  ReceiveWindow Open(const StreamWindow& options = {}) {
    ReceiveWindow window;
    share_.OpenWindow(window, options, now_);
    return window;
  }
  // The sender fills the window, and the program reads all of it.
  void Transfer(ReceiveWindow& window, size_t message_bytes = 64 * kKi) {
    while (window.Receive(message_bytes)) window.Consume(1, message_bytes);
    share_.ResizeWindow(window, now_, kRoundTrip);
    window.TakeGrant();
    EXPECT_TRUE(window.open());
  }
  void KeepBusy(std::vector<ReceiveWindow>& windows, int round_trips) {
    for (int i = 0; i < round_trips; ++i) {
      now_ += kRoundTrip;
      for (ReceiveWindow& window : windows) Transfer(window);
    }
  }

  const std::shared_ptr<BufferPool> pool_ = BufferPool::Create({.budget_bytes = 128 * kMi});
  MemoryTotals totals_;
  SessionCounters counters_;
  MemoryShare share_{*pool_, totals_, counters_, 256 * kMi};
  TimePoint now_{std::chrono::hours(1)};
};

TEST_F(MemoryShareTest, NewWindowStartsFromWhatAnEarlierStreamNeededUnlessItIsLimited) {
  std::vector<ReceiveWindow> first = {Open()};
  KeepBusy(first, 4);
  share_.CloseWindow(first[0]);
  EXPECT_EQ(Open().size().bytes, 4 * kMi);
  EXPECT_EQ(Open().size().bytes, 2 * kMi);
  EXPECT_EQ(Open({.max_bytes = kMi}).size().bytes, kMi);
  EXPECT_EQ(Open({.bytes = 1000}).size().bytes, 1000u);
  EXPECT_EQ(Open({.messages = 1}).size().messages, 1u);
}

TEST_F(MemoryShareTest, WindowHoldsTwoMessagesWithinMaxBytes) {
  ReceiveWindow window = Open();
  Transfer(window, 3 * kMi);
  EXPECT_EQ(window.size().bytes, 6 * kMi);
  Transfer(window, 10 * kMi);
  EXPECT_EQ(window.size().bytes, 16 * kMi);
  EXPECT_EQ(Open().size().bytes, 256 * kKi);
}

TEST_F(MemoryShareTest, IdleWindowsFitIntoTheBudgetAndLetABusyOneGrow) {
  uint64_t sum = 0;
  for (int i = 0; i < 4000; ++i) sum += Open().size().bytes;
  EXPECT_LT(sum, 84 * kMi);
  std::vector<ReceiveWindow> busy = {Open()};
  KeepBusy(busy, 12);
  EXPECT_EQ(busy[0].size().bytes, 16 * kMi);
}

TEST_F(MemoryShareTest, BusyWindowsShareTheirGrowthAndReturnItWhenTheBudgetIsUsed) {
  std::vector<ReceiveWindow> windows;
  for (int i = 0; i < 7; ++i) {
    windows.push_back(Open());
    KeepBusy(windows, 30);
  }
  for (const ReceiveWindow& window : windows) {
    EXPECT_NEAR(static_cast<double>(window.growth()), 8 * kMi, 64 * kKi);
  }
  // Healthy routes are still admitted at the budget, so their streams still get useful windows.
  const Buffer all = pool_->Take(128 * kMi);
  EXPECT_EQ(Open().size().bytes, 128 * kKi);
  const Buffer overdraft = pool_->Take(64 * kMi);
  KeepBusy(windows, 1);
  EXPECT_EQ(totals_.growth_bytes, 0u);
  EXPECT_EQ(Open().size().bytes, 4 * kKi);
}

TEST_F(MemoryShareTest, BacklogOfAnotherConnectionLowersTheLimit) {
  MemoryShare other(*pool_, totals_, counters_, 0);
  other.SetBacklog(48 * kMi);
  EXPECT_EQ(share_.BacklogLimit(), 96 * kMi);
  MemoryShare third(*pool_, totals_, counters_, 0);
  third.SetBacklog(48 * kMi);
  EXPECT_EQ(share_.BacklogLimit(), MemoryShare::kLeastBacklog);
  third.SetBacklog(0);
  other.SetBacklog(0);
  EXPECT_EQ(share_.BacklogLimit(), 192 * kMi);
}

TEST_F(MemoryShareTest, OneStoppedReaderHoldsHalfOfTheBudgetAndManyLeaveAQuarter) {
  std::deque<MemoryShare> readers;
  for (int i = 0; i < 4; ++i) {
    MemoryShare& reader = readers.emplace_back(*pool_, totals_, counters_, 0);
    for (size_t backlog = 0; backlog < reader.BacklogLimit();) reader.SetBacklog(backlog += 4096);
    EXPECT_GE(totals_.backlog_bytes, 64 * kMi);
    EXPECT_LE(totals_.backlog_bytes, i == 0 ? 64 * kMi : 96 * kMi + 2 * MemoryShare::kLeastBacklog);
  }
}

TEST_F(MemoryShareTest, BurstBeyondTheLimitHoldsOnlyItsOwnConnection) {
  MemoryShare stopped(*pool_, totals_, counters_, 0);
  stopped.SetBacklog(100 * kMi);
  EXPECT_EQ(stopped.BacklogLimit(), 64 * kMi);
  EXPECT_EQ(share_.BacklogLimit(), 64 * kMi);
  // Payloads in the pool still count in full.
  pool_->Charge(100 * kMi);
  EXPECT_EQ(share_.BacklogLimit(), 56 * kMi);
  pool_->Charge(-static_cast<ptrdiff_t>(100 * kMi));
}

TEST_F(MemoryShareTest, RequestsOfAnotherPeerLeaveAUsefulBacklog) {
  pool_->Charge(120 * kMi);
  EXPECT_EQ(share_.BacklogLimit(), 18 * kMi);
  pool_->Charge(-static_cast<ptrdiff_t>(120 * kMi));
}

TEST_F(MemoryShareTest, BusyWindowGrowsWhenRequestsHaveTakenTheMemoryBehindIdleCredit) {
  MemoryShare other(*pool_, totals_, counters_, 256 * kMi);
  for (int i = 0; i < 360; ++i) {
    ReceiveWindow idle;
    // The last ones take all growth.
    other.OpenWindow(idle, {.bytes = i < 357 ? 256 * kKi : 16 * kMi}, now_);
  }
  pool_->Charge(104 * kMi);
  ReceiveWindow busy = Open();
  const uint64_t first = busy.size().bytes;
  for (int round = 0; round < 12; ++round, now_ += kRoundTrip) Transfer(busy, kKi);
  EXPECT_GT(busy.size().bytes, 4 * first);
  share_.CloseWindow(busy);
  EXPECT_GT(Open().size().bytes, 4 * first);  // the connection has learned of the need
  pool_->Charge(-static_cast<ptrdiff_t>(104 * kMi));
}

TEST_F(MemoryShareTest, BusyWindowGrowsBesideIdleOnesThatHaveTakenAllGrowth) {
  for (int i = 0; i < 48; ++i) {
    ReceiveWindow idle = Open();
    Transfer(idle, 4 * kMi);
  }
  std::vector<ReceiveWindow> busy = {Open()};
  KeepBusy(busy, 5);
  EXPECT_GT(busy[0].size().bytes, 600 * kKi);
}

TEST_F(MemoryShareTest, FloorsOfManyIdleWindowsStayWithinTwiceTheLimitOfTheConnection) {
  MemoryShare share(*pool_, totals_, counters_, 16 * kMi);
  for (int i = 0; i < 200; ++i) {
    ReceiveWindow window;
    share.OpenWindow(window, {}, now_);
    for (int round = 0; round < 12; ++round) {
      while (window.Receive(4 * kKi)) window.Consume(1, 4 * kKi);
      share.ResizeWindow(window, now_ += kRoundTrip, kRoundTrip);
      window.TakeGrant();
    }
  }
  EXPECT_GT(totals_.window_bytes, 30 * kMi);
  EXPECT_LE(totals_.window_bytes, 32 * kMi + 200 * (4 * kKi));
}

TEST_F(MemoryShareTest, LargeWindowKeepsItsStatedSizeBesideIdleOnes) {
  for (int i = 0; i < 100; ++i) Open();
  const Credits size = Open({.messages = 4, .bytes = 8 * kMi}).size();
  EXPECT_EQ(size.bytes, 8 * kMi);
  EXPECT_EQ(size.messages, 4u);
}

}  // namespace
}  // namespace grid
