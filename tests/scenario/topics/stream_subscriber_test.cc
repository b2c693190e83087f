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

  Fleet fleet_{{}};
  std::optional<TypedStream<NoPayload, internal::HeardMessage>> stream_;
};

TEST_F(StreamSubscriberTest, ALateReaderGetsEveryMessageInOrder) {
  for (size_t i = 0; i < kLines; ++i) {
    std::optional<internal::HeardMessage> message;
    stream_->Read([&](const auto& read) { message = read.value().value(); });
    ASSERT_TRUE(fleet_.simulation.RunUntil([&] { return message.has_value(); }, seconds(10)));
    EXPECT_EQ(message->missed, 0U);
    EXPECT_NE(message->body.substr(0, 12).find(std::to_string(i) + " "), std::string::npos);
  }
  fleet_.Finish();
  EXPECT_EQ(fleet_.FirstError(), absl::OkStatus());
  stream_->Cancel();
}

TEST_F(StreamSubscriberTest, ClosingTheStreamAcknowledgesTheRest) {
  stream_->Cancel();
  EXPECT_LT(fleet_.Finish(), seconds(2));
  EXPECT_EQ(fleet_.FirstError(), absl::OkStatus());
}

}  // namespace
}  // namespace grid::fleet
