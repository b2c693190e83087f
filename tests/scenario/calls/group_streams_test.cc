// Where the streams of a group go, and the wait for its peers. Node 0 reads from nodes 0 to 2.
#include <gmock/gmock.h>

#include <array>
#include <deque>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "grid/peer_group.h"
#include "tests/scenario/scenario.h"

namespace grid::group_streams_test {

using ::testing::Each;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

using Download = StreamHandler<NoPayload, NoPayload, int>;
constexpr Download kDownload{HandlerId{142}}, kWatch{HandlerId{143}};
constexpr SingleHandler<NoPayload, NoPayload> kStat{HandlerId{144}};
using Shares = std::array<int, 3>;

class GroupStreamsTest : public ScenarioTest {
 protected:
  struct Replica {
    absl::Status streams_end = {}, calls_end = {};
    bool keeps = false, sends = false;
  };

  void SetUp() override {
    MakeAndStart({.nodes = 3, .setup = [this](int node, Manager& manager) {
                    const auto serve = [this, node](Download::HandlerStream stream,
                                                    RequestContext&) {
                      ++served_[node];
                      if (replicas_[node].sends) stream.Write(1, [](const absl::Status&) {});
                      if (!replicas_[node].keeps) return stream.Finish(replicas_[node].streams_end);
                      kept_.push_back(std::move(stream));
                    };
                    const auto stat = [this, node](NoPayload) {
                      ++served_[node];
                      return replicas_[node].calls_end;
                    };
                    ASSERT_TRUE(kDownload.Register(manager, serve).ok());
                    ASSERT_TRUE(kWatch.Register(manager, serve).ok());
                    ASSERT_TRUE(kStat.Register(manager, stat, {.run_on = RunOn::kIoThread}).ok());
                  }});
    group_ = PeerGroup::Of(cluster().manager(0), {Name(0), Name(1), Name(2)}).value();
  }
  void TearDown() override {
    open_.clear();
    kept_.clear();
    ScenarioTest::TearDown();
  }
  const std::string& Name(int node) { return cluster().name(node); }

  // The streams stay open at the caller, which never reads them.
  Shares Streams(const AnyPeer& to, int count, Duration apart = milliseconds(10),
                 const Download& handler = kDownload, const OpenOptions& options = {}) {
    served_ = {};
    for (int i = 0; i < count; ++i) {
      open_.push_back(handler.Open(to, options).value());
      cluster().RunFor(apart);
    }
    return served_;
  }
  Shares Calls(const AnyPeer& to, int count) {
    served_ = {};
    for (int i = 0; i < count; ++i) {
      kStat.Call(to, {}, {}, [](const absl::StatusOr<NoPayload>&) {});
      cluster().RunFor(milliseconds(5));
    }
    return served_;
  }
  void MakeStreamsAvoid(int node) {
    replicas_[node].streams_end = absl::DataLossError("bad sector");
    ASSERT_EQ(Streams(group_->Any(), 15)[node], 3);
    replicas_[node].streams_end = absl::OkStatus();
  }

  std::array<Replica, 3> replicas_;
  Shares served_ = {};
  std::deque<Download::HandlerStream> kept_;
  std::deque<Download::CallerStream> open_;
  std::optional<PeerGroup> group_;
};

TEST_F(GroupStreamsTest, AvoidAFailingPeerUntilItRecovers_WhileCallsDoNot) {
  replicas_[1].streams_end = absl::DataLossError("bad sector");
  for (const Routing& routing :
       {Routing::RoundRobin(), Routing::Random(), Routing::LeastOutstanding()}) {
    const Shares shares = Streams(group_->Any(routing), 90);
    EXPECT_LE(shares[1], 6);
    EXPECT_NEAR(shares[0], shares[2], 25);
  }
  EXPECT_LE(Streams(group_->View({Name(1), Name(2)})->Any(), 20)[1], 1);
  EXPECT_THAT(Calls(group_->Any(), 30), Each(10));
  replicas_[1].streams_end = absl::OkStatus();
  Streams(group_->Any(), 60, milliseconds(200));
  EXPECT_THAT(Streams(group_->Any(), 30), Each(10));
}

TEST_F(GroupStreamsTest, DoNotSteerTheCallsOfAViewToThePeerThatTheyAvoid) {
  MakeStreamsAvoid(1);
  replicas_[1].streams_end = absl::DataLossError("bad sector");
  const auto all = group_->View({Name(0), Name(1), Name(2)}).value();
  const AnyPeer view = all.Any(Routing::RoundRobin());
  int calls = 0;
  for (int i = 0; i < 30; ++i) {
    Streams(view, 3);
    calls += Calls(view, 1)[1];
  }
  EXPECT_EQ(calls, 10);
}

TEST_F(GroupStreamsTest, AvoidAPeerThatCallsAvoid) {
  replicas_[2].calls_end = absl::InternalError("broken");
  ASSERT_EQ(Calls(group_->Any(), 12)[2], 3);
  EXPECT_THAT(Streams(group_->Any(), 10), ElementsAre(5, 5, 0));
}

TEST_F(GroupStreamsTest, HashAndLocalFirstIgnoreFailedStreams) {
  MakeStreamsAvoid(0);
  replicas_[0].streams_end = absl::DataLossError("bad sector");
  std::string key;
  while (group_->Owners(key, 1)[0] != Name(0)) key += 'k';
  EXPECT_EQ(Streams(group_->Any(Routing::Hash(key)), 10)[0], 10);
  EXPECT_EQ(Streams(group_->Any(Routing::LocalFirst()), 10)[0], 10);
}

TEST_F(GroupStreamsTest, ProbeEndsAtItsFirstMessage) {
  MakeStreamsAvoid(1);
  replicas_[1] = {.keeps = true, .sends = true};
  Streams(group_->Any(), 50);
  EXPECT_THAT(Streams(group_->Any(), 30), Each(10));
}

TEST_F(GroupStreamsTest, SilentProbeEndsAfterASecond) {
  MakeStreamsAvoid(1);
  replicas_[1].keeps = true;
  EXPECT_EQ(Streams(group_->Any(), 100)[1], 1);
  Streams(group_->Any(), 40, milliseconds(100));
  EXPECT_THAT(Streams(group_->Any(), 30), Each(10));
}

TEST_F(GroupStreamsTest, AvoidanceExpiresWithoutProbes) {
  MakeStreamsAvoid(1);
  replicas_[1].keeps = true;
  cluster().RunFor(seconds(70));
  EXPECT_THAT(Streams(group_->Any(), 30), Each(10));
}

TEST_F(GroupStreamsTest, OtherErrorsCancellationsAndDrainsAreNoFailures) {
  replicas_[0].streams_end = absl::NotFoundError("no such object");
  replicas_[1].keeps = replicas_[2].keeps = true;
  Streams(group_->Any(), 30);
  open_.clear();
  EXPECT_THAT(Streams(group_->Any(), 30), Each(10));
  cluster().manager(2).Drain(seconds(10), [] {});
  cluster().RunFor(milliseconds(10));
  for (Download::HandlerStream& stream : kept_)
    stream.Finish(stream.raw().draining() ? absl::UnavailableError("draining") : absl::OkStatus());
  cluster().RunFor(seconds(1));
  EXPECT_EQ(group_->Stats().skipped, 0u);
}

TEST_F(GroupStreamsTest, WatchesStaySpreadAfterOneErrorHasEndedThoseOfAPeer) {
  Streams(group_->Any(), 30);
  replicas_[1].keeps = true;
  Streams(group_->Any(), 30, milliseconds(10), kWatch);
  for (Download::HandlerStream& stream : kept_) stream.Finish(absl::UnavailableError("new leader"));
  cluster().RunFor(milliseconds(10));
  EXPECT_THAT(Streams(group_->Any(), 30, milliseconds(1), kWatch), Each(10));
}

TEST_F(GroupStreamsTest, WatchesThatEndOneByOneBetweenShortStreamsCountOnce) {
  replicas_[1].keeps = true;
  Streams(group_->Any(), 60);
  replicas_[1].keeps = false;
  for (Download::HandlerStream& stream : kept_) {
    stream.Finish(absl::UnavailableError("new leader"));
    Streams(group_->Any(), 3);
  }
  EXPECT_EQ(group_->Stats().skipped, 0u);
}

TEST_F(GroupStreamsTest, AvoidTwoPeersThatBeginToFailTogether) {
  Streams(group_->Any(), 300, milliseconds(1));
  replicas_[1].streams_end = replicas_[2].streams_end = absl::DataLossError("bad sector");
  const Shares shares = Streams(group_->Any(), 60, milliseconds(2));
  EXPECT_LE(shares[1] + shares[2], 8);
}

TEST_F(GroupStreamsTest, AvoidAFullPeerUntilTheOthersAreFullToo) {
  Streams(group_->Any(), 30);
  const absl::Status full = absl::ResourceExhaustedError("too many streams");
  replicas_[1].streams_end = full;
  EXPECT_EQ(Streams(group_->Any(), 15, milliseconds(5))[1], 3);
  replicas_ = {Replica{.streams_end = full}, Replica{}, Replica{.streams_end = full}};
  Streams(group_->Any(), 6, milliseconds(5));
  replicas_ = {};
  EXPECT_THAT(Streams(group_->Any(), 15, milliseconds(5)), Each(5));
}

TEST_F(GroupStreamsTest, AvoidAPeerThatFailsMostOfItsConcurrentStreams) {
  replicas_[1].keeps = true;
  ASSERT_EQ(Streams(group_->Any(), 60)[1], 20);
  for (size_t i = 0; i < 20; ++i) {
    kept_[i].Finish(i % 4 == 3 ? absl::OkStatus() : absl::InternalError("bad sector"));
    Streams(group_->Any(), 1);
  }
  EXPECT_EQ(group_->Stats().skipped, 1u);
}

TEST_F(GroupStreamsTest, WatchesThatTimeOutAtEveryPeerStaySpread) {
  // So many of each peer's ten watches get a message, or end with success.
  const std::vector<std::pair<int, bool>> kinds = {{0, false}, {10, false}, {1, false}, {1, true}};
  for (const auto& [busy, ends] : kinds) {
    group_ = PeerGroup::Of(cluster().manager(0), {Name(0), Name(1), Name(2)}).value();
    Streams(group_->Any(), 30);  // successes of another handler are no evidence against the watches
    for (int round = 0; round < 3; ++round) {
      served_ = {};
      const TimePoint end = cluster().Now() + seconds(30);
      for (int i = 0; i < 30; ++i) {
        const bool is_busy = i / 3 >= 10 - busy;
        replicas_.fill({.keeps = !(is_busy && ends), .sends = is_busy});
        open_.push_back(kWatch.Open(group_->Any(), {.deadline = end}).value());
        cluster().RunFor(milliseconds(10));
      }
      cluster().RunFor(seconds(31));
      EXPECT_THAT(served_, Each(10)) << "round " << round << ", busy " << busy << ", ends " << ends;
    }
    EXPECT_EQ(group_->Stats().skipped, 0u);
    replicas_ = {};
  }
}

TEST_F(GroupStreamsTest, WatchesStaySpreadIfOthersSucceedAtOnePeer) {
  for (const Duration apart : {milliseconds(1), milliseconds(900)}) {
    for (int busy = 0; busy < 3; ++busy) {
      group_ = PeerGroup::Of(cluster().manager(0), {Name(0), Name(1), Name(2)}).value();
      const AnyPeer one = group_->View({Name(busy)})->Any();
      for (int round = 0; round < 3; ++round) {
        const TimePoint together = cluster().Now() + seconds(30);
        for (int i = 0; i < 30; ++i) {
          replicas_.fill({.keeps = true});
          const TimePoint end = apart > milliseconds(1) ? cluster().Now() + seconds(9) : together;
          Streams(group_->Any(), 1, apart, kWatch, {.deadline = end});
          replicas_ = {};
          Streams(one, 3, milliseconds(10), kWatch);
        }
        cluster().RunFor(seconds(31));
      }
      EXPECT_EQ(group_->Stats().skipped, 0u) << busy;
    }
  }
}

TEST_F(GroupStreamsTest, QuietWatchesThatAreBoundToAPeerAreNoFailures) {
  std::string key;
  while (group_->Owners(key, 1)[0] != Name(0)) key += 'k';
  Streams(group_->Any(), 3, milliseconds(10), kWatch);
  replicas_[0].keeps = true;
  for (const AnyPeer& to : {group_->Any(Routing::Hash(key)), group_->Any(Routing::LocalFirst()),
                            group_->View({Name(0)})->Any()}) {
    ASSERT_EQ(Streams(to, 10, milliseconds(10), kWatch, {.timeout = seconds(1)})[0], 10);
    cluster().RunFor(seconds(2));
    EXPECT_EQ(group_->Stats().skipped, 0u);
  }
}

TEST_F(GroupStreamsTest, SuccessAtAPeerThatWasAbsentIsNoEvidenceAgainstWatches) {
  for (const bool restarts : {false, true}) {
    group_ = PeerGroup::Of(cluster().manager(0), {Name(0), Name(1)}).value();
    const auto add = [&] { ASSERT_TRUE(group_->SetPeers({Name(0), Name(1), Name(2)}).ok()); };
    if (restarts) {
      add();
      cluster().Kill(2);
      cluster().RunFor(milliseconds(10));
    }
    replicas_ = {Replica{.keeps = true}, Replica{.keeps = true}, Replica{}};
    Streams(group_->Any(), 30, milliseconds(10), kWatch, {.timeout = seconds(30)});
    ASSERT_TRUE(!restarts || cluster().Start(2).ok());
    add();
    cluster().RunFor(seconds(15));
    ASSERT_EQ(Streams(group_->View({Name(2)})->Any(), 30, milliseconds(10), kWatch)[2], 30);
    cluster().RunFor(seconds(20));
    EXPECT_EQ(group_->Stats().skipped, 0u) << restarts;
  }
}

TEST_F(GroupStreamsTest, WatchesStaySpreadBesideAPeerThatRefusesThem) {
  for (const absl::Status& refusal :
       {absl::NotFoundError("new disk"), absl::PermissionDeniedError("old rules")}) {
    group_ = PeerGroup::Of(cluster().manager(0), {Name(0), Name(1), Name(2)}).value();
    replicas_ = {};
    Streams(group_->Any(), 30, milliseconds(10), kWatch);
    replicas_ = {Replica{.keeps = true}, Replica{.streams_end = refusal}, Replica{.keeps = true}};
    const OpenOptions poll = {.timeout = milliseconds(500)};
    EXPECT_THAT(Streams(group_->Any(), 90, milliseconds(100), kWatch, poll), Each(30)) << refusal;
  }
}

TEST_F(GroupStreamsTest, SuccessAtAPeerThatCallsAvoidIsNoEvidenceAgainstWatches) {
  Streams(group_->Any(), 30, milliseconds(10), kWatch);
  replicas_.fill({.keeps = true});
  replicas_[1].calls_end = absl::DataLossError("bad sector");
  Calls(group_->Any(), 30);
  ASSERT_EQ(group_->Stats().skipped, 1u);
  ASSERT_EQ(Streams(group_->Any(), 20, milliseconds(5), kWatch, {.timeout = milliseconds(30)})[1],
            0);
  EXPECT_EQ(group_->Stats().skipped, 1u);
}

TEST_F(GroupStreamsTest, AvoidAPeerThatHangsBeforeOrAfterItsFirstMessage) {
  for (const bool sends : {false, true}) {
    group_ = PeerGroup::Of(cluster().manager(0), {Name(0), Name(1), Name(2)}).value();
    replicas_[1] = {.keeps = true, .sends = sends};
    const Shares shares =
        Streams(group_->Any(), 15, milliseconds(30), kDownload, {.timeout = milliseconds(20)});
    EXPECT_EQ(shares[1], 3) << sends;
  }
}

TEST_F(GroupStreamsTest, LeastOutstandingCountsOpenStreamsOnlyForTheirHandler) {
  const AnyPeer least = group_->Any(Routing::LeastOutstanding());
  replicas_[2].keeps = true;
  EXPECT_EQ(Streams(least, 30, milliseconds(10), kWatch)[2], 1);
  replicas_[2].keeps = false;
  EXPECT_THAT(Streams(least, 30), Each(10));
  EXPECT_THAT(Calls(least, 30), Each(10));
  open_.clear();
  cluster().RunFor(milliseconds(10));
  EXPECT_THAT(Streams(least, 30, milliseconds(10), kWatch), Each(10));
}

TEST_F(GroupStreamsTest, LeastOutstandingGivesARefusingPeerOnlyItsShare) {
  const AnyPeer least = group_->Any(Routing::LeastOutstanding());
  replicas_[0].keeps = replicas_[2].keeps = true;
  for (const absl::Status& refusal :
       {absl::NotFoundError("new disk"), absl::PermissionDeniedError("old rules")}) {
    replicas_[1].streams_end = refusal;
    EXPECT_LE(Streams(least, 30)[1], 11);
    replicas_[1].streams_end = absl::OkStatus();
    EXPECT_GE(Streams(least, 30)[1], 28);
  }
}

TEST_F(GroupStreamsTest, LeastOutstandingGivesAHungPeerOnlyItsShare) {
  for (const bool sends : {false, true}) {
    for (const bool cancels : {false, true}) {
      group_ = PeerGroup::Of(cluster().manager(0), {Name(0), Name(1), Name(2)}).value();
      replicas_.fill({.keeps = true, .sends = true});
      replicas_[1] = {.streams_end = absl::DeadlineExceededError("the database hangs"),
                      .keeps = cancels,
                      .sends = sends};
      int at_hung = 0;
      for (int i = 0; i < 30; ++i) {
        if (Streams(group_->Any(Routing::LeastOutstanding()), 1)[1] == 0) continue;
        ++at_hung;
        open_.pop_back();
        cluster().RunFor(milliseconds(10));
      }
      EXPECT_LE(at_hung, 11) << "sends " << sends << ", cancels " << cancels;
    }
  }
}

TEST_F(GroupStreamsTest, LeastOutstandingProbesAnAvoidedPeerBesideADeadOne) {
  MakeStreamsAvoid(1);
  cluster().Kill(2);
  cluster().RunFor(seconds(5));
  replicas_[0] = replicas_[1] = {.keeps = true, .sends = true};
  EXPECT_GE(Streams(group_->Any(Routing::LeastOutstanding()), 60, milliseconds(100))[1], 15);
}

TEST_F(GroupStreamsTest, WaitConnectedAwaitsANumberOfPeersAtOnce) {
  cluster().Kill(2);
  cluster().RunFor(milliseconds(10));
  testing::Probe<absl::Status> two, three, four, expired;
  group_->WaitConnected(2, minutes(1), two.Handler());
  group_->WaitConnected(3, minutes(1), three.Handler());
  group_->WaitConnected(3, seconds(1), expired.Handler());
  group_->WaitConnected(4, minutes(1), four.Handler());
  cluster().RunFor(seconds(2));
  EXPECT_EQ(two.value(), absl::OkStatus());
  EXPECT_TRUE(absl::IsDeadlineExceeded(expired.value()));
  EXPECT_THAT(expired.value().message(), HasSubstr(Name(2)));
  EXPECT_THAT(four.value().message(), HasSubstr("the group has 3"));
  cluster().Kill(1);
  ASSERT_TRUE(cluster().Start(2).ok());
  cluster().RunFor(seconds(10));
  EXPECT_FALSE(three.done());
  ASSERT_TRUE(cluster().Start(1).ok());
  cluster().RunFor(seconds(10));
  EXPECT_EQ(three.value(), absl::OkStatus());
}

using LargeGroupStreamsTest = ScenarioTest;

TEST_F(LargeGroupStreamsTest, AvoidAMajorityThatFailsHalfOfItsStreams) {
  const auto failed = std::make_shared<int>(0);
  MakeAndStart({.nodes = 8, .setup = [failed](int node, Manager& manager) {
                  const auto serve = [node, failed, dice = std::make_shared<std::mt19937>(node)](
                                         Download::HandlerStream stream, RequestContext&) {
                    const bool fails = node >= 2 && (*dice)() % 2 == 0;
                    *failed += fails;
                    stream.Finish(fails ? absl::DataLossError("bad sector") : absl::OkStatus());
                  };
                  ASSERT_TRUE(kDownload.Register(manager, serve).ok());
                }});
  std::vector<std::string> hosts;
  for (int node = 0; node < 8; ++node) hosts.push_back(cluster().name(node));
  const PeerGroup group = PeerGroup::Of(cluster().manager(0), hosts).value();
  for (int i = 0; i < 1500; ++i) {
    const auto stream = kDownload.Open(group.Any()).value();
    cluster().RunFor(milliseconds(2));
  }
  EXPECT_LE(*failed, 150);
}

}  // namespace grid::group_streams_test
