// The stream of a topic's publications, for a reader that must miss nothing.
#include <gtest/gtest.h>

#include <cstddef>
#include <optional>
#include <string>

#include "grid/node/reports/cluster_service.h"
#include "tests/scenario/topics/fleet.h"

namespace grid::fleet {
namespace {

class StreamSubscriberTest : public ::testing::Test {
 protected:
  static constexpr size_t kLines = 100;  // of 1 MiB, and so more than the listener keeps

  void SetUp() override {
    stream_ = internal::kHearTopic
                  .Open(fleet_.simulation.cluster().Peer(kClient, kHost),
                        {.path = "data/blocks", .lossless = true}, {.wait_for_ready = true})
                  .value();
    fleet_.simulation.RunFor(seconds(2));
    for (size_t i = 0; i < kLines; ++i) {
      fleet_.Publish("data/blocks", kOtherHost, size_t{1} << 20);
      fleet_.simulation.RunFor(milliseconds(10));
    }
    fleet_.simulation.RunFor(seconds(2));
    ASSERT_GT(fleet_.pending, 0) << "the publisher must wait";
    ASSERT_LE(fleet_.pending, 40) << "but only after 64 MiB";
  }

  void ReadLines(size_t first, size_t end) {
    for (size_t i = first; i < end; ++i) {
      std::optional<internal::HeardMessage> message;
      stream_->Read([&](const auto& read) { message = read.value().value(); });
      ASSERT_TRUE(fleet_.simulation.RunUntil([&] { return message.has_value(); }, seconds(10)));
      EXPECT_EQ(message->missed, 0U);
      EXPECT_NE(message->body.substr(0, 12).find(std::to_string(i) + " "), std::string::npos);
    }
  }
  void BeginStop() {
    fleet_.simulation.BeginStop(
        kHost, [this](const absl::Status& status, Duration) { stopped_ = status; });
  }
  absl::Status AwaitStop() {
    fleet_.simulation.RunUntil([&] { return stopped_.has_value(); }, seconds(15));
    return stopped_.value_or(absl::UnknownError("the stop has not ended"));
  }

  std::optional<absl::Status> stopped_;
  Fleet fleet_{{}};
  std::optional<TypedStream<NoPayload, internal::HeardMessage>> stream_;
};

TEST_F(StreamSubscriberTest, ALateReaderGetsEveryMessageInOrder) {
  ReadLines(0, kLines);
  fleet_.Finish();
  EXPECT_EQ(fleet_.FirstError(), absl::OkStatus());
  stream_->Cancel();
}

TEST_F(StreamSubscriberTest, AStoppingMemberDeliversItsQueue) {
  ReadLines(0, 50);
  fleet_.Finish();
  ASSERT_EQ(fleet_.FirstError(), absl::OkStatus());
  BeginStop();
  fleet_.simulation.RunFor(seconds(3));
  ReadLines(50, kLines);
  EXPECT_EQ(AwaitStop(), absl::OkStatus());
}

TEST_F(StreamSubscriberTest, AReaderThatDoesNotReadDuringAStopLearnsOfItsLoss) {
  ReadLines(0, 50);
  fleet_.Finish();
  BeginStop();
  EXPECT_EQ(AwaitStop(), absl::OkStatus());
  absl::Status end;
  while (end.ok()) {
    bool done = false;
    stream_->Read([&](const auto& read) {
      end = read.ok() && !read->has_value() ? absl::OutOfRangeError("the end") : read.status();
      done = true;
    });
    ASSERT_TRUE(fleet_.simulation.RunUntil([&] { return done; }, seconds(10)));
  }
  EXPECT_TRUE(absl::IsDataLoss(end)) << end;
}

TEST_F(StreamSubscriberTest, ClosingTheStreamAcknowledgesTheRest) {
  stream_->Cancel();
  EXPECT_LT(fleet_.Finish(), seconds(2));
  EXPECT_EQ(fleet_.FirstError(), absl::OkStatus());
}

}  // namespace
}  // namespace grid::fleet
