// The outcomes that client interceptors see for the messages of a topic stream.
#include "grid/actor/internal/topics/frame_interceptor.h"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

#include "handlers/interceptor.h"
#include "handlers/internal/interceptor_chain.h"

#include "grid/actor/internal/send/actor_protocol.h"

namespace grid::internal {
namespace {

TEST(FrameInterceptorTest, AnAcknowledgementMayCrossTheRemovalOfItsSlot) {
  std::vector<absl::StatusCode> outcomes;
  const Interceptor observe = [&](InterceptedCall& call) {
    call.OnOutcome([&](const absl::Status& outcome) { outcomes.push_back(outcome.code()); });
    return absl::OkStatus();
  };
  FrameInterceptor interceptor(
      {std::make_shared<InterceptorChain>(std::vector{observe}, InterceptorChain::Audit{}),
       std::make_shared<Caller>()},
      "r/t");
  TopicHeader header;
  header.added = {{1, "r/topic/a"}, {2, "r/topic/b"}, {3, "r/topic/c"}};
  header.to = {1, 2, 3};
  Buffer frame = EncodeTopicHeader(header, 0);
  AppendTopicMessage({.sequence = 1, .content = AsBytes("t"), .type_bytes = 1}, frame);
  interceptor.OnFrame(std::move(frame));
  interceptor.OnFrame(EncodeTopicHeader({.removed = {1}}, 0));

  Buffer error;
  EncodeOutcome(absl::DataLossError("no disk"), error);
  TopicAck ack{
      .done = {{1, 1}, {2, 1}, {3, 1, {{0, Bytes(error.view().begin(), error.view().end())}}}},
      .failed = {{.slot = 1}}};
  interceptor.OnAck(ack);
  EXPECT_EQ(outcomes, (std::vector{absl::StatusCode::kCancelled, absl::StatusCode::kOk,
                                   absl::StatusCode::kDataLoss}));
}

}  // namespace
}  // namespace grid::internal
