#include "grid/runtime/scheduler/stream_work.h"

#include <gtest/gtest.h>

#include <chrono>
#include <deque>
#include <memory>

namespace grid::stream_work_test {

using namespace std::chrono_literals;
using enum StreamWork::Event;

constexpr size_t kBudget = 1000;

class StreamWorkTest : public ::testing::Test {
 protected:
  static HandlerTable::Shared NewRoute() {
    return std::make_shared<HandlerEntry>(HandlerEntry{.function = StreamCoroutine()});
  }
  // Each stream has read a message, and submitted a function.
  void Submit(size_t streams, size_t bytes, bool abandoned) {
    for (size_t i = 0; i < streams; ++i) {
      StreamWork::Share& stream = streams_.emplace_back();
      stream.route = route_;
      stream.last_message = bytes;
      work_.Record(stream, kSubmitted, now_);
      if (abandoned) work_.Record(stream, kAbandoned, now_);
    }
  }
  void Run(StreamWork::Share& stream) { work_.Record(stream, kFinished, now_); }
  bool AdmitsAfter(Duration time) {
    now_ += time;
    return !work_.AnyIsAbandoned() || work_.Admit(*route_, now_);
  }
  // The first stream may be a probe.
  bool IsStuckAfter(Duration time) { return !AdmitsAfter(time) || !AdmitsAfter(0ms); }

  const HandlerTable::Shared route_ = NewRoute();
  StreamWork work_{kBudget};
  std::deque<StreamWork::Share> streams_;
  TimePoint now_ = {};
};

TEST_F(StreamWorkTest, LongFunctionsOfStreamsWithoutBytesRejectNothing) {
  Submit(5000, 0, /*abandoned=*/true);
  EXPECT_FALSE(IsStuckAfter(1h));
}

TEST_F(StreamWorkTest, OpenStreamsDoNotCount) {
  Submit(1, 0, /*abandoned=*/true);
  Submit(100, kBudget, /*abandoned=*/false);
  EXPECT_FALSE(IsStuckAfter(1h));
}

TEST_F(StreamWorkTest, MoreThanHalfOfTheBudgetStopsOnlyItsRoute) {
  Submit(2, kBudget / 4, /*abandoned=*/true);
  EXPECT_FALSE(IsStuckAfter(1h));
  Submit(2, 1, /*abandoned=*/true);
  Run(streams_.back());
  EXPECT_FALSE(IsStuckAfter(99ms));
  EXPECT_TRUE(IsStuckAfter(1ms));
  EXPECT_TRUE(work_.Admit(*NewRoute(), now_));
}

TEST_F(StreamWorkTest, FinishIsProgress_ButARejectionIsNot) {
  Submit(1000, kBudget, /*abandoned=*/true);
  for (size_t i = 0; i < 500; ++i) {
    ASSERT_FALSE(IsStuckAfter(90ms));
    Run(streams_[i]);
  }
  now_ += 90ms;
  work_.Record(streams_.back(), kRejected, now_);
  EXPECT_TRUE(IsStuckAfter(10ms));
}

TEST_F(StreamWorkTest, ProbesThatHangBecomeRare) {
  Submit(1, kBudget, /*abandoned=*/true);
  now_ += 100ms;
  for (Duration time{0}; time < 1h; time += 50ms) {
    if (AdmitsAfter(50ms)) Submit(1, kBudget, /*abandoned=*/false);
  }
  EXPECT_EQ(streams_.size(), 17u);
}

TEST_F(StreamWorkTest, ProbesWithoutAFunctionStayFrequent) {
  Submit(1, kBudget, /*abandoned=*/true);
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(AdmitsAfter(100ms));
}

TEST_F(StreamWorkTest, FinishForAnOpenStreamExcusesTheBytesSoFar) {
  Submit(100, kBudget, /*abandoned=*/true);
  Run(streams_[0]);
  ASSERT_TRUE(IsStuckAfter(1s));
  Submit(1, kBudget, /*abandoned=*/false);
  Run(streams_.back());
  Run(streams_[1]);
  Submit(1, kBudget / 2, /*abandoned=*/true);
  EXPECT_FALSE(IsStuckAfter(1h));
  Submit(1, 1, /*abandoned=*/true);
  EXPECT_TRUE(IsStuckAfter(0ms));
}

TEST_F(StreamWorkTest, IdleTimeDoesNotCount_AndFunctionsAfterTheEndDo) {
  Submit(1, kBudget, /*abandoned=*/true);
  Run(streams_[0]);
  EXPECT_FALSE(work_.AnyIsAbandoned());
  now_ += 1h;
  work_.Record(streams_[0], kSubmitted, now_);
  EXPECT_FALSE(IsStuckAfter(99ms));
  EXPECT_TRUE(IsStuckAfter(1ms));
}

}  // namespace grid::stream_work_test
