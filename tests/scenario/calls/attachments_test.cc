// Attachments of typed requests, responses and stream messages, between whole managers.
#include <gmock/gmock.h>

#include "grid/peer_group.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/scenario/scenario.h"

namespace grid {
namespace {

using Chunk = WithAttachment<int>;
using ChunkResult = absl::StatusOr<Chunk>;

// Each returns its request with the number raised by one.
constexpr SingleHandler<Chunk, Chunk> kOnWorker{HandlerId{130}};
constexpr SingleHandler<Chunk, Chunk> kOnIoThread{HandlerId{131}};
constexpr SingleHandler<Chunk, Chunk> kInCoroutine{HandlerId{132}};
constexpr SingleHandler<int, Chunk> kFetchBytes{HandlerId{133}};  // so many
// The test reads the handler's end.
constexpr StreamHandler<NoPayload, Chunk, int> kUpload{HandlerId{134}};

class AttachmentsTest : public ScenarioTest {
 protected:
  AttachmentsTest() {
    for (size_t i = 0; i < bytes_.size(); ++i) bytes_[i] = static_cast<char>(i % 251);
  }

  void Start(const std::function<void(int, ManagerOptions&)>& adjust = {}) {
    MakeAndStart(
        {.adjust = adjust, .setup = [this](int, Manager& manager) {
           const auto next = [](const Chunk& in) { return Chunk{in.value + 1, in.attachment}; };
           absl::Status status = kOnWorker.Register(manager, next);
           status.Update(kOnIoThread.Register(manager, next, {.run_on = RunOn::kIoThread}));
           status.Update(kInCoroutine.Register(
               manager,
               [next](const Chunk& in) -> asio::awaitable<ChunkResult> { co_return next(in); }));
           status.Update(kFetchBytes.Register(manager, [this](const int& size) {
             return Chunk{size, Own(static_cast<size_t>(size))};
           }));
           status.Update(manager.RegisterStream(
               {.id = kUpload.id(),
                .in_capacity = 1,
                .window = {.messages = 100, .bytes = 250'000, .max_bytes = 0}},
               StreamStarter([this](Stream stream, RequestContext&) {
                 uploaded_.emplace(std::move(stream));
               })));
           ASSERT_EQ(status, absl::OkStatus());
         }});
  }
  void TearDown() override {
    uploaded_.reset();
    ScenarioTest::TearDown();
    cluster_.reset();
    EXPECT_EQ(lent_, 0);
  }

  Attachment Own(size_t size) {
    ++lent_;
    return Attachment(AsBytes(bytes_).first(size), [this] { --lent_; });
  }
  bool IsWhole(const Attachment& attachment, size_t size) const {
    return attachment.text() == std::string_view(bytes_).substr(0, size);
  }
  template <typename Result>
  Result Await(testing::Probe<Result>& probe) {
    EXPECT_TRUE(cluster().RunUntil([&] { return probe.done(); }, minutes(2)));
    return std::move(probe.value());
  }
  template <typename Req, typename Resp>
  absl::StatusOr<Resp> Call(const SingleHandler<Req, Resp>& handler, const Req& request,
                            const RequestOptions& options = {}, int to = 1) {
    testing::Probe<absl::StatusOr<Resp>> probe;
    handler.Call(cluster().Peer(0, to), request, options, probe.Handler());
    return Await(probe);
  }

  std::string bytes_ = std::string(3 << 20, '\0');
  int lent_ = 0;
  std::optional<TypedStream<int, Chunk>> uploaded_;
};

TEST_F(AttachmentsTest, TravelBothWays_WithEveryKindOfHandlerAndCall) {
  Start();
  const std::vector<RequestOptions> all = {
      {}, {.compression = {.enabled = true, .min_bytes = 0}}, {.retry = {.attempts = 3}}};
  for (const auto& handler : {kOnWorker, kOnIoThread, kInCoroutine}) {
    for (const size_t size : {0u, 1u, 70'000u, 3u << 20}) {
      for (const RequestOptions& options : all) {
        for (const int to : {0, 1}) {
          const ChunkResult echo = Call(handler, Chunk{7, Own(size)}, options, to);
          ASSERT_EQ(echo.status(), absl::OkStatus());
          EXPECT_EQ(echo->value, 8);
          EXPECT_TRUE(IsWhole(echo->attachment, size));
        }
      }
    }
  }
  EXPECT_TRUE(cluster().RunUntil([&] { return lent_ == 0; }, seconds(1)));
}

TEST_F(AttachmentsTest, ABufferThatIsNotMoved_SendsItsAttachmentAndKeepsIt) {
  Start();
  Buffer request;
  ASSERT_EQ(Encode(7, request), absl::OkStatus());
  request.Attach(Own(70'000));
  testing::Probe<absl::StatusOr<Buffer>> echoed;
  cluster().Peer(0, 1).Request(kOnWorker.id(), request, {}, echoed.Handler());
  const absl::StatusOr<Buffer> echo = Await(echoed);
  ASSERT_EQ(echo.status(), absl::OkStatus());
  EXPECT_TRUE(IsWhole(echo->attachment(), 70'000));

  absl::StatusOr<Stream> stream =
      cluster().Peer(0, 1).OpenStream(kUpload.id(), {}, {.has_input = true, .in_capacity = 1});
  ASSERT_EQ(stream.status(), absl::OkStatus());
  testing::Probe<absl::Status> written;
  stream->Write(request, written.Handler());
  ASSERT_EQ(Await(written), absl::OkStatus());
  ASSERT_TRUE(cluster().RunUntil([&] { return uploaded_.has_value(); }, seconds(1)));
  testing::Probe<absl::StatusOr<std::optional<Chunk>>> read;
  uploaded_->Read(read.Handler());
  EXPECT_TRUE(IsWhole(Await(read).value().value().attachment, 70'000));
  EXPECT_TRUE(IsWhole(request.attachment(), 70'000));
}

TEST_F(AttachmentsTest, AGroupSendsOneAttachmentToAllItsPeers) {
  Start();
  const PeerGroup group =
      PeerGroup::Of(cluster().manager(0), {cluster().name(0), cluster().name(1)}).value();
  testing::Probe<absl::StatusOr<std::vector<PeerResponse<Chunk>>>> quorum;
  group.Quorum(kOnWorker, Chunk{1, Own(200'000)}, {.count = 2}, {}, quorum.Handler());
  const auto responses = Await(quorum);
  ASSERT_EQ(responses.value().size(), 2u);
  for (const auto& [peer, response, metadata] : *responses) {
    EXPECT_TRUE(IsWhole(response.attachment, 200'000)) << peer;
  }
}

TEST_F(AttachmentsTest, ARetryCarriesTheAttachmentAgain) {
  Start();
  constexpr SingleHandler<Chunk, bool> kCheck{HandlerId{135}.Idempotent()};
  int runs = 0;
  ASSERT_TRUE(kCheck
                  .Register(cluster().manager(1),
                            [&](const Chunk& in) -> asio::awaitable<absl::StatusOr<bool>> {
                              ++runs;
                              co_await cluster().Sleep(std::chrono::milliseconds(100));
                              co_return IsWhole(in.attachment, 200'000);
                            })
                  .ok());
  testing::Probe<absl::StatusOr<bool>> whole;
  kCheck.Call(cluster().Peer(0, 1), Chunk{1, Own(200'000)}, {}, whole.Handler());
  ASSERT_TRUE(cluster().RunUntil([&] { return runs == 1; }, minutes(1)));
  cluster().Sever(0, 1);
  EXPECT_TRUE(Await(whole).value());
  EXPECT_EQ(runs, 2);
}

TEST_F(AttachmentsTest, AResponseGoesIntoTheCallersMemory_IfItFits) {
  Start();
  for (const uint32_t attempts : {1u, 2u}) {
    std::vector<uint8_t> memory(200'000);
    const RequestOptions options{.retry = {.attempts = attempts}, .attachment_into = memory};
    const ChunkResult fits = Call(kFetchBytes, 200'000, options);
    EXPECT_EQ(fits.value().attachment.data(), memory.data());
    EXPECT_TRUE(IsWhole(fits->attachment, 200'000));
    const absl::Status large = Call(kFetchBytes, 200'001, options).status();
    EXPECT_TRUE(absl::IsOutOfRange(large)) << large;
    EXPECT_EQ(DeliveryOf(large), Delivery::kExecuted);
  }
}

TEST_F(AttachmentsTest, TheManagersMemoryIsUsedWhereItSuffices_AndAlwaysReleased) {
  std::vector<uint8_t> memory(100'000);
  Start([&](int node, ManagerOptions& options) {
    if (node != 0) return;
    options.attachment_memory = [&](size_t size) -> AttachmentMemory {
      if (size == 13) throw std::runtime_error("no memory for 13 bytes");
      ++lent_;
      return {memory, [this] { --lent_; }};
    };
  });
  for (const int size : {100'000, 100'001, 13}) {
    const ChunkResult fetched = Call(kFetchBytes, size);
    EXPECT_EQ(fetched.value().attachment.data() == memory.data(), size == 100'000);
    EXPECT_TRUE(IsWhole(fetched->attachment, static_cast<size_t>(size)));
  }
}

TEST_F(AttachmentsTest, AnnouncementsTakeNoMoreOfTheProgramsMemoryThanTheReassemblyLimit) {
  constexpr size_t kLimit = 3'300'000;
  size_t provided = 0, most = 0;
  Start([&](int node, ManagerOptions& options) {
    if (node != 0) return;
    options.limits.max_payload_bytes = options.limits.max_reassembly_bytes = kLimit;
    options.attachment_memory = [&](size_t size) -> AttachmentMemory {
      most = std::max(most, provided += size);
      const auto memory = std::make_shared<std::vector<uint8_t>>(size);
      return {*memory, [&provided, memory] { provided -= memory->size(); }};
    };
  });
  int ended = 0;
  const auto done = [&](const ChunkResult& result) { ended += result.ok(); };
  // The smaller request overtakes the larger one, whose memory has been provided by then.
  kOnWorker.Call(cluster().Peer(1, 0), Chunk{0, Own(3 << 20)}, {}, done);
  kOnWorker.Call(cluster().Peer(1, 0), Chunk{0, Own(300'000)}, {}, done);
  ASSERT_TRUE(cluster().RunUntil([&] { return ended == 2 && provided == 0; }, minutes(2)));
  EXPECT_EQ(most, size_t{3} << 20);
}

TEST_F(AttachmentsTest, SizesNearTheBudgetArriveAtAnIdleNode_AndALargerOneIsRefused) {
  constexpr int kBudget = 16 << 20;
  bytes_.resize(kBudget + 1);
  Start([](int, ManagerOptions& options) { options.limits.max_buffered_bytes = kBudget; });
  for (const int size : {kBudget / 10 * 7, kBudget - (128 << 10)}) {
    EXPECT_EQ(Call(kOnWorker, Chunk{0, Own(size)}).status(), absl::OkStatus()) << size;
    EXPECT_EQ(Call(kFetchBytes, size).status(), absl::OkStatus()) << size;
  }
  const absl::Status refused = Call(kOnWorker, Chunk{0, Own(kBudget + 1)}).status();
  EXPECT_THAT(refused.ToString(), ::testing::HasSubstr("exceeds max_buffered_bytes"));
}

TEST_F(AttachmentsTest, AStalledWriteReleasesItsAttachmentWithoutAnotherEvent) {
  Start();
  cluster().Stall(0, 1);
  EXPECT_FALSE(Call(kOnWorker, Chunk{0, Own(3 << 20)}, {.timeout = milliseconds(100)}).ok());
  ASSERT_EQ(lent_, 1);
  cluster().RunFor(milliseconds(950));
  EXPECT_EQ(lent_, 0);
  cluster().Heal(0, 1);
  cluster().RunFor(seconds(1));
}

TEST_F(AttachmentsTest, AnOlderPeer_GetsAndCausesAnErrorThatSaysWhy) {
  Start([](int node, ManagerOptions& options) { options.extensions.bulk = node == 0; });
  const absl::Status request = Call(kOnWorker, Chunk{1, Own(10)}).status();
  const absl::Status response = Call(kFetchBytes, 10).status();
  auto stream = kUpload.Open(cluster().Peer(0, 1), {}).value();
  testing::Probe<absl::Status> written;
  stream.Write(Chunk{1, Own(10)}, written.Handler());
  for (const absl::Status& error : {request, response, Await(written)}) {
    EXPECT_TRUE(absl::IsUnimplemented(error)) << error;
    EXPECT_THAT(std::string(error.message()), ::testing::HasSubstr("the extension bulk"));
  }
  EXPECT_EQ(DeliveryOf(request), Delivery::kNotSent);
  EXPECT_EQ(DeliveryOf(response), Delivery::kExecuted);
  EXPECT_EQ(Drops(0, 1, "attachment-not-sent"), 2u);
  EXPECT_EQ(Drops(1, 0, "attachment-not-sent"), 1u);
  EXPECT_EQ(Call(kOnWorker, Chunk{1}).value().value, 2);
}

TEST_F(AttachmentsTest, ATypeWithoutAnAttachment_RefusesOneInsteadOfLosingIt) {
  Start();
  const SingleHandler<Chunk, Chunk> sends_one{kFetchBytes.id()};
  const SingleHandler<int, int> expects_none{kFetchBytes.id()};
  for (const absl::Status& error :
       {Call(sends_one, Chunk{0, Own(5)}).status(), Call(expects_none, 5).status()}) {
    EXPECT_TRUE(absl::IsInvalidArgument(error)) << error;
    EXPECT_THAT(std::string(error.message()), ::testing::HasSubstr("has an attachment"));
  }
  EXPECT_EQ(Call(expects_none, 0).value(), 0);
}

TEST_F(AttachmentsTest, CountTowardsTheLimitOfAPayload) {
  Start([](int node, ManagerOptions& options) {
    options.limits.max_payload_bytes = node == 0 ? 2 << 20 : 1 << 20;
  });
  const absl::Status ours = Call(kOnWorker, Chunk{1, Own(2 << 20)}).status();
  const absl::Status theirs = Call(kOnWorker, Chunk{1, Own(1 << 20)}).status();
  EXPECT_EQ(DeliveryOf(ours), Delivery::kNotSent) << ours;
  EXPECT_EQ(DeliveryOf(theirs), Delivery::kRejected) << theirs;
  for (const absl::Status& error : {ours, theirs}) {
    EXPECT_THAT(std::string(error.message()), ::testing::HasSubstr("max_payload_bytes"));
  }
}

TEST_F(AttachmentsTest, CountTowardsTheWindowOfAStream) {
  Start();
  auto stream = kUpload.Open(cluster().Peer(0, 1), {}).value();
  int written = 0;
  std::function<void(absl::Status)> write = [&](const absl::Status& status) {
    ASSERT_EQ(status, absl::OkStatus());
    if (written < 20) stream.Write(Chunk{written++, Own(100'000)}, write);
  };
  write(absl::OkStatus());
  cluster().RunFor(seconds(1));
  EXPECT_EQ(written, 4) << "three fill the window, and one waits";
  for (int i = 0; i < 20; ++i) {
    testing::Probe<absl::StatusOr<std::optional<Chunk>>> read;
    uploaded_.value().Read(read.Handler());
    const Chunk chunk = Await(read).value().value();
    EXPECT_EQ(chunk.value, i);
    EXPECT_TRUE(IsWhole(chunk.attachment, 100'000));
  }
}

TEST_F(AttachmentsTest, AReleaseCallback_MayStartTheNextCall) {
  Start();
  int answered = 0;
  std::function<void(int)> send = [&](int left) {
    if (left == 0) return;
    const Chunk chunk{
        0, Attachment(AsBytes(bytes_).first(200'000), [&send, left] { send(left - 1); })};
    kOnIoThread.Call(cluster().Peer(0, 1), chunk, {},
                     [&](const ChunkResult& echo) { answered += echo.ok(); });
  };
  send(10);
  EXPECT_TRUE(cluster().RunUntil([&] { return answered == 10; }, seconds(10)));
}

}  // namespace
}  // namespace grid
