#include "grid/runtime/group/upload_rules.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <vector>

namespace grid::internal::upload_rules_test {

using namespace std::chrono_literals;
using Step = UploadRules::Step;

constexpr size_t kMessage = 1000, kBacklog = 16 * kMessage;

// Three targets, of which two are needed. A disk takes a fixed time for each message, and has a window
// of four messages.
class UploadRulesTest : public ::testing::Test {
 protected:
  struct Disk {
    Duration takes = 10ms;
    TimePoint free = {};  // when it has stored all that it has accepted
    bool offered = false;
    std::optional<TimePoint> dropped = {};
  };

  void Append() {
    rules_.Append([](size_t) { return kMessage; });
  }
  // The source has a message each `source_`, and keeps those that it can't write yet.
  void Write(int messages) {
    const TimePoint limit = now_ + 1h;
    for (TimePoint due = now_; messages > 0; rules_.Advance(now_ += 1ms)) {
      ASSERT_LT(now_, limit);
      for (; messages > 0 && due <= now_; --messages, due += source_) {
        rules_.RequestWrite();
        if (!rules_.HasRoom()) break;
        Append();
      }
      for (size_t i = 0; i < disks_.size(); ++i) Run(i);
    }
  }
  void Run(size_t i) {
    Disk& disk = disks_[i];
    EXPECT_LT(rules_.backlog(i), kBacklog + 2 * kMessage);
    if (rules_.IsStraggler(i) && rules_.Drop(i)) disk.dropped = now_;
    while (disk.offered || rules_.TakeStep(i) == Step::kWrite) {
      disk.offered = disk.free - now_ >= 4 * disk.takes;
      if (disk.offered) return;
      disk.free = std::max(disk.free, now_) + disk.takes;
      rules_.OnWritten(i, kMessage);
    }
  }
  int Dropped() const {
    return static_cast<int>(
        std::count_if(disks_.begin(), disks_.end(), [](const Disk& disk) { return disk.dropped; }));
  }

  TimePoint now_ = {};
  UploadRules rules_{3, {2}, {kBacklog, 100}, now_};
  std::vector<Disk> disks_{3};
  Duration source_{0};
};

TEST_F(UploadRulesTest, ObjectThatFitsNeverWaits) {
  disks_[2].free = now_ + 1h;
  Write(kBacklog / kMessage);
  EXPECT_EQ(now_ - TimePoint(), 1ms);
  EXPECT_EQ(Dropped(), 0);
}

TEST_F(UploadRulesTest, HungTargetIsDroppedAfterItsAllowance) {
  Write(100);
  const TimePoint hangs = now_;
  disks_[2].free = now_ + 1h;
  Write(100);
  ASSERT_EQ(Dropped(), 1);
  EXPECT_GE(*disks_[2].dropped - hangs, 2s);
  EXPECT_LE(*disks_[2].dropped - hangs, 2500ms);
}

TEST_F(UploadRulesTest, TricklingTargetIsDropped) {
  disks_[2].takes = 100ms;
  Write(200);
  ASSERT_EQ(Dropped(), 1);
  EXPECT_LE(*disks_[2].dropped - TimePoint(), 3s);
}

TEST_F(UploadRulesTest, SlightlySlowerTargetStays) {
  disks_[2].takes = 13ms;
  Write(2000);
  EXPECT_EQ(Dropped(), 0);
}

TEST_F(UploadRulesTest, TargetThatIsSlightlySlowerThanTheSourceStays) {
  source_ = 10ms;
  disks_ = {{1ms}, {1ms}, {13ms}};
  Write(2000);
  EXPECT_EQ(Dropped(), 0);
}

TEST_F(UploadRulesTest, EquallySlowTargetsStay) {
  for (Disk& disk : disks_) disk.takes = 3s;
  Write(26);
  EXPECT_EQ(Dropped(), 0);
}

TEST_F(UploadRulesTest, OtherTimeRefillsTheAllowance) {
  for (int i = 0; i < 4; ++i) {
    disks_[2].free = now_ + 1500ms;
    Write(300);
  }
  EXPECT_EQ(Dropped(), 0);
}

TEST_F(UploadRulesTest, TargetThatTheQuorumNeedsStays) {
  rules_.OnEnded(0, false);
  disks_[2].free = now_ + 20s;
  Write(40);
  EXPECT_EQ(Dropped(), 0);
}

TEST_F(UploadRulesTest, PauseOfTheProcessDropsNoTarget) {
  disks_[2].free = now_ + 1h;
  Write(17);
  for (int i = 0; i < 200; ++i, now_ += 1ms) {
    Run(0);
    Run(1);
  }
  rules_.RequestWrite();
  ASSERT_TRUE(rules_.IsHeld());
  rules_.Advance(now_ + 1min);
  EXPECT_FALSE(rules_.IsStraggler(2));
}

TEST_F(UploadRulesTest, EmptyMessagesFillTheBacklog) {
  size_t messages = 0;
  for (; rules_.HasRoom() && messages < kBacklog; ++messages)
    rules_.Append([](size_t) { return size_t{0}; });
  EXPECT_EQ(messages, 101u);
}

TEST_F(UploadRulesTest, BacklogHoldsTheLargestWindow) {
  EXPECT_EQ(UploadRules::BacklogFor({}, 0).bytes, 16u << 20);
  EXPECT_EQ(UploadRules::BacklogFor({}, 0).messages, 64 * 8192u);
  EXPECT_EQ(UploadRules::BacklogFor({.max_bytes = 0}, 0).bytes, 256u << 10);
  EXPECT_EQ(UploadRules::BacklogFor({}, 1000).bytes, 1000u);
}

TEST_F(UploadRulesTest, OnlyLiveTargetsAreHalfClosed_BehindTheirBacklog) {
  Append();
  EXPECT_TRUE(rules_.Drop(2));
  rules_.Finish();
  EXPECT_EQ(rules_.TakeStep(2), Step::kNone);
  for (const size_t target : {0, 1}) {
    EXPECT_FALSE(rules_.reached());
    EXPECT_EQ(rules_.TakeStep(target), Step::kWrite);
    EXPECT_EQ(rules_.TakeStep(target), Step::kNone);
    rules_.OnWritten(target, kMessage);
    EXPECT_EQ(rules_.TakeStep(target), Step::kHalfClose);
    EXPECT_EQ(rules_.TakeStep(target), Step::kNone);
    rules_.OnEnded(target, true);
  }
  EXPECT_TRUE(rules_.reached());
  EXPECT_FALSE(rules_.all_ended());
}

TEST_F(UploadRulesTest, LostQuorumHalfClosesNoTarget) {
  rules_.OnEnded(0, false);
  EXPECT_FALSE(rules_.lost());
  rules_.Drop(1);
  EXPECT_TRUE(rules_.lost());
  EXPECT_FALSE(rules_.HasRoom());
  rules_.Finish();
  EXPECT_EQ(rules_.TakeStep(2), Step::kNone);
}

// Appends until a backlog is full, and returns the number of messages.
size_t Fill(UploadRules& rules, bool memory_is_short, size_t bytes = 64 << 10) {
  size_t messages = 0;
  for (rules.Advance({}, memory_is_short); rules.HasRoom(); rules.Advance({}, memory_is_short)) {
    rules.Append([bytes](size_t) { return bytes; });
    ++messages;
  }
  return messages;
}

TEST(UploadRulesWithShortMemory, NewBacklogHoldsAnInitialWindow_AndGrowsLater) {
  UploadRules rules(3, {2}, UploadRules::BacklogFor({}, 0), {}), tiny = rules, large = rules;
  EXPECT_EQ(Fill(rules, true), 4 + 1u);
  EXPECT_EQ(Fill(rules, false), 256 - 4u);
  EXPECT_EQ(Fill(tiny, true, 0), 8192 + 1u);
  EXPECT_EQ(Fill(large, true, 4 << 20), 2u);
}

TEST(UploadRulesWithShortMemory, BacklogKeepsItsSize_AndNoOtherGrowsToIt) {
  UploadRules rules(2, {1}, UploadRules::BacklogFor({}, 0), {});
  const auto send = [&](size_t target, size_t bytes) {
    ASSERT_EQ(rules.TakeStep(target), Step::kWrite);
    rules.OnWritten(target, bytes);
  };
  for (int i = 0; i < 100; ++i) {
    rules.Append([](size_t) { return size_t{64} << 10; });
    send(0, 64 << 10);
  }
  for (int i = 0; i < 5; ++i) {
    EXPECT_EQ(Fill(rules, true), 1u);
    send(1, 64 << 10);
  }
  EXPECT_EQ(Fill(rules, true), 0u);
}

}  // namespace grid::internal::upload_rules_test
