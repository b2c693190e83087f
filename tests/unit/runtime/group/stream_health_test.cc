#include "grid/runtime/group/stream_health.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <map>
#include <utility>
#include <vector>

namespace grid::internal::stream_health_test {

using namespace std::chrono_literals;
using Choice = StreamHealth::Choice;
using End = StreamHealth::End;

constexpr HandlerId kRead{1};
constexpr Duration kStep = 10ms;

// How a peer ends a stream.
struct Reply {
  End end;
  Duration after;
  bool present = true;
};
// A peer repeats its replies in this order.
using Replies = std::vector<Reply>;

// Three peers, of which the first is under test.
class ThreePeers {
 public:
  StreamHealth& tested() { return peers_[0]; }
  const StreamHealth::Position& at() const { return at_; }
  bool ever_avoided(size_t peer) const { return ever_avoided_[peer]; }

  StreamHealth::Stream Begin(size_t peer, Choice choice, HandlerId handler = kRead) {
    ++at_.calls;
    return peers_[peer].OnBegun(handler, choice, at_);
  }
  void Finish(size_t peer, const StreamHealth::Stream& stream, End end, bool present = true,
              HandlerId handler = kRead) {
    const auto others = [&] { return OthersOf(peer); };
    peers_[peer].OnEnded(stream, handler, end, present, at_, others);
    ever_avoided_[peer] = ever_avoided_[peer] || peers_[peer].avoided();
  }
  void SendMessage(const StreamHealth::Stream& stream) { tested().OnFirstMessage(stream, at_); }
  void Pass(Duration time) {
    at_.now += time;
    for (; !open_.empty() && open_.begin()->first <= at_.now; open_.erase(open_.begin())) {
      const Open& open = open_.begin()->second;
      Finish(open.peer, open.stream, open.reply.end, open.reply.present);
    }
    double shares = 0, used = 0;
    for (const StreamHealth& peer : peers_) {
      if (peer.avoided()) continue;
      shares += peer.failure_share();
      ++used;
    }
    for (StreamHealth& peer : peers_) peer.Advance(at_, shares / std::max(used, 1.0));
  }

  // In each step, offers a stream to each peer. Returns how many the first has accepted.
  int Run(int steps, const Replies& first, const Replies& others, Choice choice = Choice::kFirst) {
    std::array<size_t, 3> begun = {};
    for (int step = 0; step < steps; ++step) {
      for (size_t peer = 0; peer < peers_.size(); ++peer) {
        if (choice != Choice::kBound && !peers_[peer].Accepts(choice, at_)) continue;
        const Replies& replies = peer == 0 ? first : others;
        const Reply& reply = replies[begun[peer]++ % replies.size()];
        open_.emplace(at_.now + reply.after, Open{peer, Begin(peer, choice), reply});
      }
      Pass(kStep);
    }
    return static_cast<int>(begun[0]);
  }

 private:
  struct Open {
    size_t peer;
    StreamHealth::Stream stream;
    Reply reply;
  };

  std::vector<const StreamHealth*> OthersOf(size_t peer) const {
    return {&peers_[(peer + 1) % 3], &peers_[(peer + 2) % 3]};
  }

  std::array<StreamHealth, 3> peers_;
  std::array<bool, 3> ever_avoided_ = {};
  StreamHealth::Position at_ = {TimePoint() + 1h, 0};
  std::multimap<TimePoint, Open> open_;  // by the time of their end
};

constexpr Reply kDownload{End::kSucceeded, 50ms}, kRefusal{End::kFailed, 0ms},
    kNotFound{End::kAnswered, 0ms}, kTimeout{End::kTimedOut, 500ms},
    kCancellation{End::kCancelled, 500ms}, kLateFailure{End::kFailed, 1s};

TEST(StreamHealthTest, AvoidsOnlyAPeerThatIsWorseThanTheOthers) {
  struct Case {
    const char* name;
    Replies first, others;
    bool avoided;
    Choice choice = Choice::kFirst;
  };
  const std::vector<Case> cases = {
      {"downloads", {kDownload}, {kDownload}, false},
      {"slow downloads", {{End::kSucceeded, 2s}}, {kDownload}, false},
      {"missing objects", {kNotFound}, {kDownload}, false},
      {"refusals", {kRefusal}, {kDownload}, true},
      {"refusals beside missing objects", {kRefusal}, {kNotFound}, true},
      {"refusals of bound streams", {kRefusal}, {kDownload}, true, Choice::kBound},
      {"refusals at all peers", {kDownload, kRefusal}, {kDownload, kRefusal}, false},
      {"downloads that fail late", {{End::kFailed, 500ms}}, {kDownload}, true},
      {"most concurrent downloads fail",
       {kLateFailure, kLateFailure, kLateFailure, {End::kSucceeded, 1s}},
       {kDownload},
       true},
      {"refusals beside frequent refusals", {kRefusal}, {kDownload, kDownload, kRefusal}, true},
      {"refusals between downloads",
       {kDownload, kRefusal, kRefusal, kRefusal, kRefusal},
       {kDownload},
       true},
      {"a drain", {{End::kFailed, 0ms, false}}, {kDownload}, false},
      {"a hang", {kTimeout}, {kDownload}, true},
      {"a hang of bound streams", {kTimeout}, {kDownload}, false, Choice::kBound},
      {"a hang with cancellations", {kCancellation}, {kDownload}, false},
      {"a hang beside missing objects", {kTimeout}, {kDownload, kNotFound}, false},
      {"a hang beside as many open streams", {kTimeout}, {{End::kSucceeded, 400ms}}, false},
      {"quiet long polls", {kTimeout}, {kTimeout}, false},
      {"long polls with data at the others", {kTimeout}, {kDownload, kTimeout}, false},
      {"long polls with some data here", {kDownload, kTimeout}, {kDownload}, false},
  };
  constexpr int kSteps = 500;
  for (const Case& one : cases) {
    SCOPED_TRACE(one.name);
    ThreePeers peers;
    const int accepted = peers.Run(kSteps, one.first, one.others, one.choice);
    EXPECT_EQ(peers.ever_avoided(0), one.avoided);
    EXPECT_EQ(accepted < kSteps / 3, one.avoided && one.choice != Choice::kBound) << accepted;
    EXPECT_FALSE(peers.ever_avoided(1) || peers.ever_avoided(2));
  }
}

// Each peer has served streams, and has none open.
class StreamEvidenceTest : public ::testing::Test {
 protected:
  void SetUp() override {
    peers_.Run(10, {kDownload}, {kDownload});
    peers_.Pass(1s);
  }
  // Opens 30 streams of ten handlers at the first peer, and then ends them all.
  void EndBurst(Choice choice, End end) {
    std::vector<std::pair<HandlerId, StreamHealth::Stream>> open;
    for (uint16_t i = 0; i < 30; ++i) {
      const HandlerId handler{static_cast<uint16_t>(100 + i % 10)};
      open.emplace_back(handler, peers_.Begin(0, choice, handler));
    }
    for (const auto& [handler, stream] : open) peers_.Finish(0, stream, end, true, handler);
  }

  ThreePeers peers_;
};

TEST_F(StreamEvidenceTest, FailuresOfStreamsThatWereOpenTogetherCountOnce) {
  EndBurst(Choice::kFirst, End::kFailed);
  EndBurst(Choice::kBound, End::kFailed);
  EXPECT_FALSE(peers_.ever_avoided(0));
  EndBurst(Choice::kFirst, End::kFailed);
  EXPECT_TRUE(peers_.tested().avoided());
}

TEST_F(StreamEvidenceTest, EachTimeoutAtAHungPeerCounts) {
  peers_.Run(10, {kTimeout}, {kDownload});
  peers_.Pass(1s);
  EXPECT_TRUE(peers_.tested().avoided());
}

TEST_F(StreamEvidenceTest, AvoidanceEndsOnceTheOthersFailToo) {
  ASSERT_EQ(peers_.Run(5, {kRefusal}, {kDownload}), 3);
  ASSERT_TRUE(peers_.tested().avoided());
  peers_.Run(2, {kDownload}, {kRefusal});
  EXPECT_FALSE(peers_.tested().avoided());
}

// The first peer is avoided, and its probe is due.
class StreamProbeTest : public ::testing::Test {
 protected:
  void SetUp() override {
    peers_.Run(10, {kDownload}, {kDownload});
    peers_.Pass(1s);
    ASSERT_EQ(peers_.Run(10, {kRefusal}, {kDownload}), 3);
    ASSERT_FALSE(Accepts(Choice::kFirst));
    peers_.Pass(1s);
  }
  bool Accepts(Choice choice) { return peers_.tested().Accepts(choice, peers_.at()); }

  ThreePeers peers_;
};

TEST_F(StreamProbeTest, IsOneFirstChoiceAtATime) {
  EXPECT_FALSE(Accepts(Choice::kLater));
  EXPECT_FALSE(peers_.Begin(0, Choice::kBound).probe);
  const StreamHealth::Stream probe = peers_.Begin(0, Choice::kFirst);
  EXPECT_TRUE(probe.probe);
  EXPECT_FALSE(Accepts(Choice::kFirst));
  peers_.Finish(0, probe, End::kCancelled);
  EXPECT_TRUE(Accepts(Choice::kFirst));
}

TEST_F(StreamProbeTest, FailureBeginsAnotherPause) {
  peers_.Finish(0, peers_.Begin(0, Choice::kFirst), End::kFailed);
  EXPECT_FALSE(Accepts(Choice::kFirst));
}

TEST_F(StreamProbeTest, PassesBySuccessByAMessageOrAfterASecond) {
  peers_.Finish(0, peers_.Begin(0, Choice::kFirst), End::kSucceeded);
  const StreamHealth::Stream second = peers_.Begin(0, Choice::kFirst);
  peers_.SendMessage(second);
  ASSERT_TRUE(peers_.Begin(0, Choice::kFirst).probe);
  peers_.SendMessage(second);  // It is no longer the probe.
  peers_.Pass(999ms);
  EXPECT_TRUE(peers_.tested().avoided());
  peers_.Pass(1ms);
  EXPECT_FALSE(peers_.tested().avoided());
}

TEST_F(StreamProbeTest, AvoidanceExpiresWithoutOne) {
  peers_.Pass(55s);
  EXPECT_TRUE(peers_.tested().avoided());
  peers_.Pass(10s);
  EXPECT_FALSE(peers_.tested().avoided());
}

}  // namespace grid::internal::stream_health_test
