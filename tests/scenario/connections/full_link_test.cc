// A connection with a limited rate that is offered more than it carries; and the bytes that a program
// keeps. Node 0 calls node 1.
#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <string>
#include <vector>

#include "tests/scenario/scenario.h"

namespace grid {
namespace {

class FullLinkTest : public ScenarioTest {
 protected:
  static constexpr HandlerId kReadOnWorker{130}, kReadOnIoThread{131}, kPutBlock{132},
      kEndless{133};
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
                        const auto read = [this](BytesView size, RequestContext&) -> RawReply {
                          ++reads_;
                          return Block(size.empty() ? kBlock
                                                    : std::stoul(std::string(AsText(size))));
                        };
                        absl::Status status = manager.RegisterSingle({.id = kReadOnWorker}, read);
                        status.Update(manager.RegisterSingle(
                            {.id = kReadOnIoThread, .run_on = RunOn::kIoThread}, read));
                        status.Update(manager.RegisterSingle(
                            {.id = kPutBlock},
                            [](BytesView, RequestContext&) -> RawReply { return Buffer(); }));
                        status.Update(manager.RegisterStream({.id = kEndless},
                                                             StreamCoroutine(WriteEndlessly)));
                        ASSERT_EQ(status, absl::OkStatus());
                        if (more) more(manager);
                      }});
  }

  static asio::awaitable<absl::Status> WriteEndlessly(Stream& stream, RequestContext&) {
    const std::string message(32 << 10, 'x');
    absl::Status status;
    while (status.ok()) status = co_await stream.Write(AsBytes(message));
    co_return status;
  }
  static asio::awaitable<void> ReadEndlessly(Stream stream) {
    for (ReadResult read = std::nullopt; read.ok();) read = co_await stream.Read();
  }
  // Keeps the server's output queue from ever being empty.
  void StartBulkStreams() {
    const StreamOptions options{.window = {.bytes = 4 * kBlock}, .priority = Priority::kBulk};
    for (int i = 0; i < 4; ++i) {
      cluster().Spawn(
          ReadEndlessly(cluster().Peer(0, 1).OpenStream(kEndless, {}, options).value()));
    }
    cluster().RunFor(seconds(3));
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

TEST_F(FullLinkTest, NoRequestOfABurstFailsBeforeItsDeadline) {
  Start();
  for (int i = 0; i < 30; ++i) Send(kPutBlock, Block(kBlock), milliseconds(1'050));
  EXPECT_EQ(Successes(), 10);
  EXPECT_EQ(replies_.back().value().status().code(), absl::StatusCode::kDeadlineExceeded);
  EXPECT_EQ(DeliveryOf(replies_.back().value().status()), Delivery::kNotSent);
  EXPECT_EQ(Drops(0, 1, "late-output"), 0u);
}

TEST_F(FullLinkTest, LastingOverloadFailsLateRequestsAsNotSentAndTheOthersSucceed) {
  Start();
  for (int i = 0; i < 200; ++i) {
    Send(kPutBlock, Block(kBlock), seconds(1));
    cluster().RunFor(milliseconds(50));
  }
  EXPECT_GE(Successes(), 100);
  uint64_t dropped = 0;
  for (ReplyProbe& reply : replies_) {
    if (!absl::IsResourceExhausted(reply.value().status())) continue;
    EXPECT_EQ(DeliveryOf(reply.value().status()), Delivery::kNotSent);
    ++dropped;
  }
  EXPECT_GE(dropped, 85u);
  EXPECT_EQ(Drops(0, 1, "late-output"), dropped);
}

TEST_F(FullLinkTest, LastingOverloadDropsLateResponsesButRejectsNoCall) {
  Start();
  for (int i = 0; i < 200; ++i) {
    Send(kReadOnWorker, Buffer(), seconds(1));
    cluster().RunFor(milliseconds(50));
  }
  EXPECT_GE(Successes(), 95);
  EXPECT_EQ(reads_, 200);
}

TEST_F(FullLinkTest, SmallReadsSucceedBesideLargeOnesOfTheSameHandler) {
  // With the second limit, the calls are held.
  for (const Limits& limits : {Limits(), Limits{.max_buffered_bytes = 32 * kBlock}}) {
    Start(limits);
    replies_.clear();
    for (int i = 0; i < 100; ++i) Send(kReadOnIoThread, Buffer());
    for (int i = 0; i < 50; ++i) {
      cluster().RunFor(milliseconds(100));
      Send(kReadOnIoThread, Buffer::CopyOf("4096"), milliseconds(500));
    }
    EXPECT_EQ(Successes(), 150);
  }
}

TEST_F(FullLinkTest, SmallCallsInBothDirectionsPassADeepReadAhead) {
  constexpr HandlerId kReadAhead{140};
  // The responses exceed max_output_bytes, which must not refuse the server's own calls.
  Start({.max_output_bytes = 8 * kBlock}, [&](Manager& manager) {
    const auto read = [](BytesView, RequestContext&) -> RawReply {
      return Buffer::CopyOf(std::string(32 << 10, 'r'));
    };
    ASSERT_EQ(manager.RegisterSingle({.id = kReadAhead}, read), absl::OkStatus());
  });
  for (int i = 0; i < 1024; ++i) Send(kReadAhead, Buffer());
  cluster().RunFor(milliseconds(200));
  for (const int from : {0, 1}) {
    const TimePoint before = cluster().Now();
    EXPECT_EQ(Text(cluster().Call(from, 1 - from, kEcho, AsBytes("small"))), "small");
    EXPECT_LT(cluster().Now() - before, milliseconds(50));
  }
  EXPECT_EQ(Successes(), 1024);
}

TEST_F(FullLinkTest, UrgentReadsPassTheirHandlersReadAheadOfAQuarterOfTheBudget) {
  Start();
  for (int i = 0; i < 256; ++i) Send(kReadOnWorker, Buffer());
  cluster().RunFor(seconds(1));
  EXPECT_EQ(cluster()
                .Call(0, 1, kReadOnWorker, AsBytes("4096"),
                      {.timeout = milliseconds(200), .priority = Priority::kUrgent})
                .status(),
            absl::OkStatus());
  EXPECT_EQ(reads_, 257);
  cluster().Sever(0, 1);
  EXPECT_GT(Successes(), 0);
}

TEST_F(FullLinkTest, AttachmentsPassSmallerMessagesOfALowerPriority) {
  Start();
  StartBulkStreams();
  for (int i = 0; i < 20; ++i) {
    Send(kReadOnWorker, Buffer(), milliseconds(250));
    cluster().RunFor(milliseconds(200));
  }
  EXPECT_EQ(Successes(), 20);
}

TEST_F(FullLinkTest, RateOfADipRefusesNothingBesideAStream) {
  Start();
  StartBulkStreams();
  for (int i = 0; i < 8; ++i) {
    cluster().Stall(0, 1);
    cluster().RunFor(milliseconds(500));
    cluster().Heal(0, 1);
    cluster().RunFor(milliseconds(1));
  }
  Send(kReadOnWorker, Buffer(), milliseconds(400));
  EXPECT_EQ(Successes(), 1);
}

TEST_F(FullLinkTest, HeldCallsThatNeverRespondDoNotBlockTheOthers) {
  constexpr HandlerId kPoll{140};
  std::vector<SingleReply> polls;
  Start({.max_buffered_bytes = 8 * kBlock}, [&](Manager& manager) {
    const SingleStarter poll = [&](const Buffer& request, RequestContext&, SingleReply reply) {
      request.is_nil() ? reply(Block(kBlock)) : polls.push_back(std::move(reply));
    };
    ASSERT_EQ(manager.RegisterSingle({.id = kPoll}, poll), absl::OkStatus());
  });
  for (int i = 0; i < 20; ++i) Send(kPoll, Buffer());
  for (int i = 0; i < 500; ++i) Send(kPoll, Buffer::CopyOf("wait"));
  const ReplyProbe& last = Send(kPoll, Buffer());
  EXPECT_TRUE(cluster().RunUntil([&] { return last.done(); }, seconds(3)));
  for (SingleReply& reply : polls) reply(Buffer());
  EXPECT_EQ(Successes(), 521);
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
  Start({.max_payload_bytes = 2 * kBlock, .max_output_bytes = 7 * kBlock});
  for (int i = 0; i < 40; ++i) {
    Send(kReadOnIoThread, Buffer(), i < 10 || i % 2 == 0 ? minutes(1) : milliseconds(20));
    cluster().RunFor(milliseconds(1));
  }
  cluster().RunFor(milliseconds(70));
  EXPECT_EQ(Stats(1, 0).incoming_requests, static_cast<uint64_t>(25 - reads_));
  testing::Probe<CallsInFlight> list;
  cluster().manager(1).ListCalls(1, list.Handler());
  ASSERT_TRUE(cluster().RunUntil([&] { return list.done(); }, seconds(1)));
  EXPECT_EQ(list.value().oldest.at(0).state, CallInFlight::State::kHeld);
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
