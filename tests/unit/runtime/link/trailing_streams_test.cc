#include "grid/runtime/link/lagging_replicas.h"

#include <gmock/gmock.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace grid::internal::trailing_streams_test {

using namespace std::chrono_literals;
using ::testing::ElementsAre;

// The route holds four streams, or one while it is hung. Their numbers begin at 1.
class TrailingStreamsTest : public ::testing::Test {
 protected:
  void Add(int count, size_t upload_size = 100, bool delivered = false) {
    for (int i = 0; i < count; ++i) {
      std::vector<TrailingStreams::Cancel> due;
      trailing_.Add(
          "a", {100, upload_size, delivered, now_},
          [this, number = ++added_] { cancelled_.push_back(number); }, due);
      for (auto& cancel : due) cancel();
    }
  }
  void Succeed(uint64_t number) { trailing_.OnEnded("a", number, true, now_); }

  const Limits limits_{.max_buffered_bytes = 1600};
  TrailingStreams trailing_{limits_};
  TimePoint now_ = TimePoint() + 1h;
  uint64_t added_ = 0;
  std::vector<uint64_t> cancelled_;
};

TEST_F(TrailingStreamsTest, CancelsTheNewest) {
  Add(6);
  EXPECT_THAT(cancelled_, ElementsAre(5, 6));
}

TEST_F(TrailingStreamsTest, CancelsOldDeliveredStreams_ButSparesTheOldest) {
  Add(6, 100, /*delivered=*/true);
  EXPECT_THAT(cancelled_, ElementsAre(2, 3));
}

TEST_F(TrailingStreamsTest, HungRouteKeepsTheOldestAndAProbe) {
  Add(4);
  now_ += 2s;
  Add(2);
  EXPECT_THAT(cancelled_, ElementsAre(4, 3, 2, 6));
}

TEST_F(TrailingStreamsTest, SlowRouteLosesOneStreamForEachNewOne_ForFourTimesAsLong) {
  Add(4);
  now_ += 3s;
  Succeed(1);
  Add(1, /*upload_size=*/99);
  now_ += 1s;
  Add(1);
  EXPECT_THAT(cancelled_, ElementsAre(6));
  Succeed(5);  // a quick success does not shorten the time
  now_ += 10s;
  Add(1);  // a probe, which takes the place of the newest
  EXPECT_THAT(cancelled_, ElementsAre(6, 4));
  now_ += 1s;
  Add(1);
  EXPECT_THAT(cancelled_, ElementsAre(6, 4, 8, 7));
}

TEST_F(TrailingStreamsTest, SlowRouteStaysSlowBetweenTwoBursts) {
  Add(1);
  now_ += 3s;
  Succeed(1);
  now_ += 3s;
  Add(4);
  now_ += 2s;
  Add(1);
  EXPECT_THAT(cancelled_, ElementsAre(5));
}

TEST_F(TrailingStreamsTest, OvertakenStreamsYield_UnlessTheyAreLarger) {
  Add(3);
  now_ += 2s;
  Succeed(0);
  Add(1, /*upload_size=*/99);
  Succeed(4);
  Add(2);
  EXPECT_THAT(cancelled_, ElementsAre(6));
  Succeed(5);
  Add(3);
  EXPECT_THAT(cancelled_, ElementsAre(6, 2, 3));
}

}  // namespace grid::internal::trailing_streams_test
