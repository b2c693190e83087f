// The bytes that a node holds for hung handlers, for unreachable peers and for large payloads.
#include <gmock/gmock.h>

#include <string>
#include <vector>

#include "grid/mux/reassembly.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/transport/receive_buffer.h"
#include "tests/scenario/scenario.h"

namespace grid::held_bytes_test {
namespace {

// Node 0 calls node 1.
class HungRouteTest : public ScenarioTest {
 protected:
  static constexpr HandlerId kPut{130}, kUpload{131};
  static constexpr size_t kBlock = 32 << 10, kBudgetBlocks = 102;

  void SetUp() override {
    MakeAndStart({.adjust = [](int node, ManagerOptions& options) {
      if (node == 1) options.limits.max_buffered_bytes = kBudgetBlocks * kBlock;
    }});
    const SingleStarter put = [this](const Buffer&, RequestContext&, SingleReply reply) {
      puts_.push_back(std::move(reply));
    };
    const StreamStarter upload = [this](Stream stream, RequestContext&) {
      upload_ = std::move(stream);
    };
    Manager& server = cluster().manager(1);
    ASSERT_TRUE(server.RegisterSingle({.id = kPut, .subroutes = {"a", "b", "c"}}, put).ok());
    ASSERT_TRUE(server.RegisterStream({.id = kUpload, .in_capacity = 4}, upload).ok());
  }
  void TearDown() override {
    filler_.clear();
    puts_.clear();
    upload_ = Stream();
    cluster().RunFor(seconds(2));
    ScenarioTest::TearDown();
  }

  BufferPool& pool() { return *internal::CoreAccess::Of(cluster().manager(1))->context().pool; }
  void FillPoolTo(size_t blocks) {
    while (pool().InUse() < blocks * kBlock) filler_.push_back(pool().Take(kBlock));
  }
  // Returns how many of the calls reach the handler, which never responds.
  size_t Put(std::string_view disk, int count) {
    const size_t before = puts_.size();
    for (int i = 0; i < count; ++i) {
      cluster().Peer(0, 1).Subroute(disk).Request(kPut, AsBytes(block_), {},
                                                  [](const RawReply&) {});
      cluster().RunFor(milliseconds(2));
    }
    return puts_.size() - before;
  }
  Stream UploadThreeBlocks() {
    Stream stream =
        cluster().Peer(0, 1).OpenStream(kUpload, {}, {.has_input = true, .in_capacity = 4}).value();
    for (int i = 0; i < 3; ++i) {
      testing::Probe<absl::Status> written;
      stream.Write(AsBytes(block_), written.Handler());
      cluster().RunFor(milliseconds(10));
    }
    return stream;
  }
  // The handler reads after a pause. Returns "block", "end" or the error's code.
  std::string ReadAfter(Duration pause) {
    cluster().RunFor(pause);
    testing::Probe<ReadResult> read;
    upload_.Read(read.Handler());
    if (!cluster().RunUntil([&] { return read.done(); }, seconds(1))) return "pending";
    if (!read.value().ok()) return absl::StatusCodeToString(read.value().status().code());
    return read.value()->has_value() ? "block" : "end";
  }

  const std::string block_ = std::string(kBlock, 'b');
  std::vector<SingleReply> puts_;
  std::vector<Buffer> filler_;
  Stream upload_;
};

TEST_F(HungRouteTest, OneRouteGetsThePeersShareAndOthersHalfOfTheOverdraft) {
  EXPECT_EQ(Put("a", 100), 81u) << "four fifths of the budget";
  FillPoolTo(kBudgetBlocks * 4 / 3);
  EXPECT_EQ(Put("a", 1), 0u);
  EXPECT_EQ(Put("b", 1), 1u);
  FillPoolTo(kBudgetBlocks * 3 / 2);
  EXPECT_EQ(Put("c", 1), 0u);
}

TEST_F(HungRouteTest, HealthyRouteTakesWholeFragmentedAndCompressedCalls) {
  Put("a", 100);
  FillPoolTo(kBudgetBlocks);
  for (const HandlerId handler : {kEcho, kWorkerEcho}) {
    for (const size_t size : {kBlock, 2 * kBlock + 1000}) {
      for (const bool compressed : {false, true}) {
        const std::string payload(size, 'h');
        const RawReply reply = cluster().Call(0, 1, handler, AsBytes(payload),
                                              {.compression = {.enabled = compressed}});
        EXPECT_TRUE(Text(reply) == payload) << size << " " << compressed << " " << reply.status();
      }
    }
  }
  EXPECT_EQ(Stats(1, 0).compressed_in, 4u);
}

TEST_F(HungRouteTest, FailedStreamLosesItsUnreadMessagesAfterASecond) {
  UploadThreeBlocks().Cancel();
  FillPoolTo(60);
  cluster().RunFor(milliseconds(990));
  EXPECT_EQ(pool().InUse() / kBlock, 60u);
  cluster().RunFor(milliseconds(20));
  EXPECT_EQ(pool().InUse() / kBlock, 57u);
  EXPECT_EQ(ReadAfter({}), "CANCELLED");
}

TEST_F(HungRouteTest, FailedStreamKeepsItsMessagesWhileTheHandlerReads) {
  UploadThreeBlocks().Cancel();
  FillPoolTo(60);
  for (const char* result : {"block", "block", "block", "CANCELLED"})
    EXPECT_EQ(ReadAfter(milliseconds(900)), result);
}

TEST_F(HungRouteTest, FailedStreamKeepsItsMessagesWhileHalfOfTheBudgetIsFree) {
  UploadThreeBlocks().Cancel();
  FillPoolTo(kBudgetBlocks / 2 - 1);
  EXPECT_EQ(ReadAfter(seconds(5)), "block");
  FillPoolTo(kBudgetBlocks / 2 + 1);
  EXPECT_EQ(ReadAfter(seconds(2)), "CANCELLED");
}

TEST_F(HungRouteTest, StreamThatHasNotFailedKeepsItsMessages) {
  Stream stream = UploadThreeBlocks();
  stream.CloseSend();
  FillPoolTo(60);
  for (const char* result : {"block", "block", "block", "end"})
    EXPECT_EQ(ReadAfter(seconds(3)), result);
}

// The first dials of node 0 hang.
class WaitingBytesTest : public ScenarioTest {
 protected:
  static constexpr size_t kBlock = 128 << 10;
  static inline const RequestOptions kWaits{.timeout = seconds(1), .wait_for_ready = true};

  void Start(size_t budget_blocks = 64) {
    Make({.nodes = 3,
          .names = testing::NamesForDialDirection(true),
          .adjust = [budget_blocks](int node, ManagerOptions& options) {
            if (node != 0) return;
            options.limits.max_output_bytes = 8 * kBlock;
            options.limits.max_buffered_bytes = budget_blocks * kBlock;
          }});
    cluster().Partition(0, 1);
    ASSERT_TRUE(cluster().Start(1).ok());
    ASSERT_TRUE(cluster().Start(0).ok());
  }
  void TearDown() override {
    cluster().RunFor(minutes(2));
    ScenarioTest::TearDown();
  }
  // Returns how many of the calls are not refused.
  size_t Send(size_t count, HandlerId handler, size_t bytes, const RequestOptions& options,
              int to = 1) {
    ended_.clear();
    const std::string payload(bytes, 'w');
    for (size_t i = 0; i < count; ++i) {
      cluster().Peer(0, to).Request(
          handler, AsBytes(payload), options,
          [this](const RawReply& reply) { ended_.push_back(reply.status()); });
      cluster().RunFor(milliseconds(2));
    }
    for (const absl::Status& status : ended_) {
      EXPECT_TRUE(absl::IsResourceExhausted(status)) << status;
      EXPECT_EQ(DeliveryOf(status), Delivery::kRejected);
    }
    return count - ended_.size();
  }

  std::vector<absl::Status> ended_;
};

TEST_F(WaitingBytesTest, EachPeerGetsHalfOfTheBudget) {
  Start();
  ASSERT_EQ(Send(40, kEcho, kBlock, kWaits), 32u);
  EXPECT_THAT(ended_[0].ToString(), ::testing::HasSubstr("4194304 (half of max_buffered_bytes)"));
  EXPECT_EQ(Drops(0, 1, "waiting-limit"), 8u);
  EXPECT_EQ(Send(10, kEcho, 100, kWaits), 10u) << "small calls pass";
  EXPECT_EQ(Send(40, kEcho, kBlock, kWaits, 2), 32u);
  cluster().RunFor(seconds(1));
  EXPECT_EQ(Send(40, kEcho, kBlock, kWaits), 32u) << "expired calls release their bytes";
}

TEST_F(WaitingBytesTest, LimitIsAtLeastMaxOutputBytesAndAHugePayloadCountsAsAQuarter) {
  Start(/*budget_blocks=*/4);
  EXPECT_EQ(Send(1, kEcho, 20 * kBlock, kWaits), 1u);
  EXPECT_EQ(Send(10, kEcho, kBlock, kWaits), 6u);
}

TEST_F(WaitingBytesTest, OrderedCallsAwaitTheFirstDialWithinMaxOutputBytes) {
  Start();
  ASSERT_EQ(Send(10, kEcho.Ordered(), kBlock, {}), 8u);
  EXPECT_THAT(ended_[0].ToString(), ::testing::HasSubstr("1048576 (max_output_bytes)"));
  EXPECT_EQ(Send(1, kEcho.Ordered(), 1, {}), 0u) << "a successor in the same line";
  EXPECT_EQ(Send(1, kWorkerEcho.Ordered(), 1, {}), 1u) << "another line";
}

TEST_F(WaitingBytesTest, OnlyNewCallsAreRefused) {
  Start();
  cluster().Heal(0, 1);
  ASSERT_TRUE(cluster().RunUntilConnected(0, 1));
  RequestOptions options{.wait_for_ready = true, .retry = {.attempts = 2}};
  options.retry.maybe_executed = true;
  ASSERT_EQ(Send(40, kHang, kBlock, options), 40u);
  ASSERT_TRUE(cluster().RunUntil([&] { return record(1).hangs_started == 40; }, seconds(1)));
  cluster().Kill(1);
  cluster().RunFor(seconds(30));
  EXPECT_THAT(ended_, ::testing::IsEmpty());
  EXPECT_EQ(Send(1, kEcho, kBlock, kWaits), 0u);
}

TEST(LargePayloadMemory, ReassemblyMovesFewBytesAndTakesAtMost128TimesThoseThatArrived) {
  const auto pool = BufferPool::Create();
  Reassembly reassembly({}, *pool);
  const std::string bytes(64 << 10, 'f');
  const Message fragment{.op = Op::kRequest, .payload = AsBytes(bytes)};
  Reassembly::Partial* const partial = reassembly.Begin({1, true}, fragment);
  Reassembly::Part& part = partial->payload;
  part.announced = 16 << 20;
  size_t moved = 0;
  for (size_t offset = 0; offset < part.announced; offset += bytes.size()) {
    const uint8_t* const before = part.memory.data();
    ASSERT_EQ(reassembly.Add(partial, fragment, offset, Overdraft::kRefused),
              Reassembly::Added::kYes);
    if (part.memory.data() != before) moved += offset;
    EXPECT_LE(part.memory.size(), 128 * part.filled);
  }
  EXPECT_EQ(moved, 256u << 10);
}

TEST(LargePayloadMemory, ReceiveBufferHoldsFourFragmentsWithTheirHeaders) {
  EXPECT_EQ(internal::ReceiveBuffer::kBusyBytes / ((64 << 10) + 256), 4u);
}

}  // namespace
}  // namespace grid::held_bytes_test
