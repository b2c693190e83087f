// The idle_timeout of a stream. Node 0 calls, and each test plays the handlers' ends.
#include <gmock/gmock.h>

#include <deque>
#include <functional>
#include <string>
#include <utility>

#include "grid/peer_group.h"
#include "grid/quorum_stream.h"
#include "tests/scenario/run_timed.h"
#include "tests/scenario/scenario.h"

namespace grid::idle_timeout_test {

using ::testing::HasSubstr;
using Code = absl::StatusCode;
using Texts = StreamHandler<NoPayload, std::string, std::string>;

constexpr Texts kTexts{HandlerId{150}, {.window = {.messages = 2}}};
constexpr seconds kIdle{2};

class IdleTimeoutTest : public ScenarioTest {
 protected:
  void Start(testing::ClusterOptions options = {}) {
    options.setup = [this](int node, Manager& manager) {
      const auto keep = [this, node](Texts::HandlerStream stream, RequestContext&) {
        if (node == responsive_) return stream.Finish(absl::OkStatus());
        handlers_.push_back(std::move(stream));
      };
      ASSERT_TRUE(kTexts.Register(manager, keep).ok());
    };
    MakeAndStart(std::move(options));
  }
  void TearDown() override {
    handlers_.clear();
    ScenarioTest::TearDown();
  }
  Stream Open(StreamOptions options = {.idle_timeout = kIdle}) {
    options.has_input = options.wait_for_ready = true;
    Stream stream = cluster().Peer(0, 1).OpenStream(kTexts.id(), {}, options).value();
    cluster().RunFor(milliseconds(100));
    return stream;
  }
  void Send(const std::string& text = "text") {
    handlers_.back().Write(text, [](const absl::Status& status) { EXPECT_TRUE(status.ok()); });
  }
  absl::Status Read(Stream& stream, Duration timeout = seconds(50)) {
    return RunTimed(cluster(), timeout, stream.Read()).status();
  }
  void ExpectTimeout(const std::function<absl::Status()>& read, Duration after = kIdle,
                     Delivery delivery = Delivery::kMaybeExecuted) {
    const TimePoint start = cluster().Now();
    const absl::Status status = read();
    EXPECT_EQ(std::chrono::round<milliseconds>(cluster().Now() - start - after).count(), 0);
    EXPECT_EQ(status.code(), Code::kDeadlineExceeded);
    EXPECT_THAT(std::string(status.message()), HasSubstr("idle_timeout of 2000 ms"));
    EXPECT_EQ(DeliveryOf(status), delivery);
  }
  absl::Status OnWorker(const std::function<absl::Status()>& blocking) {
    const SingleFunction run = [&](BytesView, RequestContext&) -> RawReply {
      result_ = blocking();
      return Buffer();
    };
    EXPECT_TRUE(cluster().manager(0).RegisterSingle({.id = HandlerId{151}}, run).ok());
    EXPECT_TRUE(cluster().Call(0, 0, HandlerId{151}, {}).ok());
    return result_;
  }

  std::deque<Texts::HandlerStream> handlers_;
  int responsive_ = -1;
  absl::Status result_;
};

TEST_F(IdleTimeoutTest, EndsBothEndsAfterEachFormOfRead) {
  Start();
  const std::function<absl::Status(Stream&)> forms[] = {
      [&](Stream& stream) { return Read(stream); },
      [&](Stream& stream) { return RunTimed(cluster(), hours(1), stream.ReadPiece()).status(); },
      [&](Stream& stream) { return OnWorker([&] { return stream.ReadBlocking().status(); }); },
      [&](Stream& stream) {
        Texts::CallerStream typed(&stream);
        typed.EnableBatching();
        const auto take = [](const std::string&) { return absl::OkStatus(); };
        return RunTimed(cluster(), hours(1), typed.Results(take));
      }};
  for (const auto& read : forms) {
    Stream stream = Open();
    ExpectTimeout([&] { return read(stream); });
    ExpectTimeout([&] { return RunTimed(cluster(), kIdle, stream.Write(AsBytes("x"))); }, {});
    EXPECT_EQ(Read(handlers_.back().raw()).code(), Code::kCancelled);
  }
}

TEST_F(IdleTimeoutTest, ShortWaitsAddUp_PausesDoNotCount_AndAMessageRestartsIt) {
  Start();
  Stream stream = Open();
  const auto wait_and_pause = [&] {
    for (int i = 0; i < 3; ++i) {
      EXPECT_THAT(Read(stream, milliseconds(600)).ToString(), HasSubstr("before its timeout"));
      cluster().RunFor(i == 1 ? seconds(30) : milliseconds(150));
    }
  };
  cluster().RunFor(minutes(1));
  for (const bool arrives_first : {true, false}) {
    wait_and_pause();
    Send();
    if (arrives_first) cluster().RunFor(minutes(1));
    EXPECT_EQ(Read(stream), absl::OkStatus());
  }
  wait_and_pause();
  ExpectTimeout([&] { return Read(stream); }, milliseconds(200));
}

TEST_F(IdleTimeoutTest, BlockingReadsWithATimeoutAddUp) {
  Start();
  Stream stream = Open();
  ExpectTimeout([&] {
    return OnWorker([&] {
      for (int i = 0; i < 2; ++i) EXPECT_FALSE(stream.ReadBlocking(milliseconds(700)).ok());
      return stream.ReadBlocking(milliseconds(700)).status();
    });
  });
}

TEST_F(IdleTimeoutTest, FragmentsOfASlowMessageRestartIt) {
  Start({.network = {.bytes_per_second = 200'000}});
  Stream stream = Open();
  const TimePoint start = cluster().Now();
  Send(std::string(1 << 20, 'x'));
  EXPECT_EQ(Read(stream), absl::OkStatus());
  EXPECT_GT(cluster().Now() - start, 2 * kIdle);

  // Fragments also count while no read waits.
  EXPECT_FALSE(Read(stream, milliseconds(1900)).ok());
  Send(std::string(1 << 20, 'x'));
  cluster().RunFor(seconds(1));
  cluster().Stall(0, 1);
  ExpectTimeout([&] { return Read(stream); });
  cluster().Heal(0, 1);
  cluster().RunFor(seconds(10));
}

TEST_F(IdleTimeoutTest, PingsAndCreditsDoNotRestartIt) {
  Start({.adjust = [](int, ManagerOptions& options) {
    options.timeouts.stream_ping = milliseconds(300);
  }});
  Stream stream = Open();
  int taken = 0;
  const auto upload = [&]() -> asio::awaitable<void> {
    for (;; ++taken) {
      const absl::Status written = co_await stream.Write(AsBytes("x"));
      if (!written.ok()) break;
      const ReadResult read = co_await handlers_.back().raw().Read();
      co_await cluster().Sleep(milliseconds(90));
    }
  };
  cluster().Spawn(upload());
  ExpectTimeout([&] { return Read(stream); });
  cluster().RunFor(seconds(1));
  EXPECT_GT(taken, 10);
}

TEST_F(IdleTimeoutTest, WaitForAConnectionEndsAsNotSent) {
  Start();
  cluster().Stop(1);
  cluster().RunFor(seconds(1));
  Stream stream = Open();
  ExpectTimeout([&] { return Read(stream); }, kIdle, Delivery::kNotSent);
  ASSERT_TRUE(cluster().Start(1).ok());
  ASSERT_TRUE(cluster().RunUntilConnected(0, 1));
  cluster().RunFor(seconds(1));
  EXPECT_TRUE(handlers_.empty());
}

TEST_F(IdleTimeoutTest, ZeroAndTheGreatestValueWait_AndANegativeOneIsRefused) {
  Start();
  for (const milliseconds limit : {milliseconds(0), milliseconds::max()}) {
    Stream stream = Open({.idle_timeout = limit});
    EXPECT_THAT(Read(stream).ToString(), HasSubstr("before its timeout"));
  }
  const absl::Status refusal = kTexts.Open(cluster().Peer(0, 1), {.idle_timeout = -kIdle}).status();
  EXPECT_THAT(refusal.ToString(), HasSubstr("idle_timeout is negative"));
  EXPECT_EQ(DeliveryOf(refusal), Delivery::kNotSent);
}

TEST_F(IdleTimeoutTest, GroupAvoidsThePeerWhoseStreamsTimeOut) {
  responsive_ = 2;
  Start({.nodes = 3});
  const PeerGroup group =
      PeerGroup::Of(cluster().manager(0), {cluster().name(1), cluster().name(2)}).value();
  for (int i = 0; i < 40; ++i) {
    auto stream = kTexts.Open(group.Any(Routing::RoundRobin()), {.idle_timeout = kIdle}).value();
    Read(stream.raw()).IgnoreError();
  }
  EXPECT_GE(handlers_.size(), 3u);
  EXPECT_LE(handlers_.size(), 8u);
}

TEST_F(IdleTimeoutTest, UploadToAQuorumRefusesIt) {
  Start();
  const PeerGroup group = PeerGroup::Of(cluster().manager(0), {cluster().name(1)}).value();
  const absl::Status refusal = group.OpenQuorum(kTexts, {}, {}, {.idle_timeout = kIdle}).status();
  EXPECT_EQ(refusal.code(), Code::kInvalidArgument);
  EXPECT_THAT(refusal.ToString(), HasSubstr("use WithTimeout"));
  EXPECT_EQ(DeliveryOf(refusal), Delivery::kNotSent);
  cluster().RunFor(seconds(1));
  EXPECT_TRUE(handlers_.empty());
}

}  // namespace grid::idle_timeout_test
