// A connection with a limited rate that is offered more than it carries; and the bytes that a program
// keeps. Node 0 calls node 1.
#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <vector>

#include "tests/scenario/scenario.h"

namespace grid {
namespace {

class FullLinkTest : public ScenarioTest {
 protected:
  static constexpr HandlerId kReadOnWorker{130}, kReadOnIoThread{131}, kPutBlock{132};
  static constexpr size_t kBlock = size_t{1} << 20;

  // The link carries ten blocks in a second.
  void Start(const Limits& limits = {}, const std::function<void(Manager&)>& more = {}) {
    MakeAndStart({.network = {.bytes_per_second = 10 * kBlock},
                  .adjust =
                      [=](int node, ManagerOptions& options) {
                        if (node == 1) options.limits = limits;
                      },
                  .setup =
                      [this, more](int, Manager& manager) {
                        const auto read = [this](BytesView, RequestContext&) -> RawReply {
                          ++reads_;
                          return Block(kBlock);
                        };
                        absl::Status status = manager.RegisterSingle({.id = kReadOnWorker}, read);
                        status.Update(manager.RegisterSingle(
                            {.id = kReadOnIoThread, .run_on = RunOn::kIoThread}, read));
                        status.Update(manager.RegisterSingle(
                            {.id = kPutBlock},
                            [](BytesView, RequestContext&) -> RawReply { return Buffer(); }));
                        ASSERT_EQ(status, absl::OkStatus());
                        if (more) more(manager);
                      }});
  }

  Buffer Block(size_t size) const {
    Buffer message = Buffer::CopyOf("block");
    message.Attach(Attachment(BytesView(bytes_).first(size), nullptr));
    return message;
  }
  ReplyProbe& Send(HandlerId handler, Buffer request, milliseconds timeout = minutes(1)) {
    cluster().Peer(0, 1).Request(handler, std::move(request), {.timeout = timeout},
                                 replies_.emplace_back().Handler());
    return replies_.back();
  }
  // Waits for all calls, and returns how many have succeeded.
  int Successes() {
    int successes = 0;
    for (ReplyProbe& reply : replies_) {
      EXPECT_TRUE(cluster().RunUntil([&] { return reply.done(); }, minutes(2)));
      successes += reply.value().ok() ? 1 : 0;
    }
    return successes;
  }
  ManagerStats ServerStats() { return cluster().manager(1).Stats(); }

  const std::vector<uint8_t> bytes_ = std::vector<uint8_t>(kBlock);
  std::deque<ReplyProbe> replies_;
  int reads_ = 0;
};

TEST_F(FullLinkTest, RequestsThatWouldBeLateFailAsNotSentAndTheOthersSucceed) {
  Start();
  for (int i = 0; i < 30; ++i) Send(kPutBlock, Block(kBlock), milliseconds(1'050));
  EXPECT_EQ(Successes(), 10);
  EXPECT_EQ(replies_.back().value().status().code(), absl::StatusCode::kResourceExhausted);
  EXPECT_EQ(DeliveryOf(replies_.back().value().status()), Delivery::kNotSent);
  EXPECT_EQ(Drops(0, 1, "late-output"), 20u);
  EXPECT_LT(Stats(0, 1).bytes_out, 10 * kBlock + 100'000);
}

TEST_F(FullLinkTest, CallsWhoseResponsesWouldBeLateAreRejectedBeforeTheirHandlerRuns) {
  Start();
  for (int i = 0; i < 200; ++i) {
    Send(kReadOnWorker, Buffer(), seconds(1));
    cluster().RunFor(milliseconds(50));
  }
  const int successes = Successes();
  EXPECT_GE(successes, 95);
  EXPECT_LE(reads_, successes + 10);
  EXPECT_EQ(ServerStats().served.back().shed.at("link-backlog"),
            static_cast<uint64_t>(200 - reads_));
}

TEST_F(FullLinkTest, LargeReadsWaitForTheBacklogWhileSmallCallsGoOn) {
  for (const HandlerId handler : {kReadOnWorker, kReadOnIoThread}) {
    Start({.max_payload_bytes = 2 * kBlock, .max_output_bytes = 8 * kBlock});
    replies_.clear();
    for (int i = 0; i < 60; ++i) {
      Send(handler, Buffer());
      cluster().RunFor(milliseconds(1));
    }
    const TimePoint before = cluster().Now();
    EXPECT_EQ(Text(cluster().Call(0, 1, kWorkerEcho, AsBytes("small"))), "small");
    EXPECT_LT(cluster().Now() - before, milliseconds(50));
    while (!replies_.back().done()) {
      ASSERT_LE(Stats(1, 0).output_bytes, 11 * kBlock);
      cluster().RunFor(milliseconds(20));
    }
    EXPECT_EQ(Successes(), 60);
    EXPECT_LT(cluster().Now() - before, milliseconds(6'100));
    EXPECT_EQ(Stats(0, 1).connects, 1u);
  }
}

TEST_F(FullLinkTest, HeldCallsEndWithTheirDeadlineOrTheirConnection) {
  Start({.max_output_bytes = 8 * kBlock, .automatic = false});
  for (int i = 0; i < 40; ++i) {
    Send(kReadOnIoThread, Buffer(), i < 10 || i % 2 == 0 ? minutes(1) : milliseconds(50));
    cluster().RunFor(milliseconds(1));
  }
  cluster().RunFor(milliseconds(70));
  EXPECT_EQ(Stats(1, 0).incoming_requests, static_cast<uint64_t>(25 - reads_));
  cluster().Sever(0, 1);
  EXPECT_LE(Successes(), 1);
  EXPECT_LE(reads_, 10);
  ExpectIdle();
}

TEST_F(FullLinkTest, SenderKeepsToTheReceiversLimitOfIncompletePayloads) {
  Start({.max_reassemblies = 1});
  for (int i = 0; i < 40; ++i) Send(kPutBlock, Block(i % 2 == 0 ? kBlock : 100'000));
  EXPECT_EQ(Successes(), 40);
}

TEST_F(FullLinkTest, BytesThatTheProgramKeepsDoNotCountAgainstTheBudget) {
  constexpr HandlerId kKeepOnWorker{140}, kKeepOnIoThread{141}, kKeepBuffer{142},
      kKeepMessages{143};
  std::vector<Attachment> attachments;
  std::vector<Buffer> buffers;
  Start({.max_buffered_bytes = 4 * kBlock}, [&](Manager& manager) {
    const auto keep = [&](BytesView, RequestContext& context) -> RawReply {
      attachments.push_back(context.attachment());
      return Buffer();
    };
    absl::Status status = manager.RegisterSingle({.id = kKeepOnWorker}, keep);
    status.Update(
        manager.RegisterSingle({.id = kKeepOnIoThread, .run_on = RunOn::kIoThread}, keep));
    status.Update(manager.RegisterSingle(
        {.id = kKeepBuffer}, SingleStarter([&](Buffer request, RequestContext&, SingleReply reply) {
          buffers.push_back(std::move(request));
          reply(Buffer());
        })));
    status.Update(manager.RegisterStream({.id = kKeepMessages, .in_capacity = 1},
                                         StreamFunction([&](Stream& stream, RequestContext&) {
                                           buffers.push_back(stream.ReadBlocking().value().value());
                                           return absl::OkStatus();
                                         })));
    ASSERT_EQ(status, absl::OkStatus());
  });
  for (int i = 0; i < 10; ++i) {
    for (const HandlerId handler : {kKeepOnWorker, kKeepOnIoThread, kKeepBuffer}) {
      Send(handler, Block(kBlock / 2));
      ASSERT_EQ(Successes(), static_cast<int>(replies_.size())) << handler.value();
    }
    Stream stream = cluster().Peer(0, 1).OpenStream(kKeepMessages, {}, {.has_input = true}).value();
    stream.Write(Block(kBlock / 2), [](const absl::Status&) {});
    cluster().RunFor(seconds(1));
    buffers.push_back(cluster().Call(1, 0, kReadOnIoThread, {}).value());
  }
  EXPECT_EQ(attachments.size() + buffers.size(), 50u);
  EXPECT_EQ(ServerStats().buffer_bytes_in_use, 0u);

  attachments.clear();
  buffers.clear();
  EXPECT_GT(ServerStats().buffer_bytes_retained, 20 * kBlock);
  cluster().RunFor(seconds(20));
  EXPECT_LT(ServerStats().buffer_bytes_retained, 2 * kBlock);
}

}  // namespace
}  // namespace grid
