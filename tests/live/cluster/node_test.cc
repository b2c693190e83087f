// Node: members of a cluster in this process, over real sockets; and what its options say when they
// are wrong. The examples have whole clusters of processes.
#include "grid/node.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <boost/asio/use_future.hpp>
#include <chrono>
#include <future>
#include <memory>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "grid/actor/publisher.h"
#include "grid/run_on_worker.h"
#include "tests/live/free_port.h"
#include "tests/live/own_address.h"
#include "tests/live/refused_threads.h"

namespace grid {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;

constexpr MessageType<int64_t, int64_t> kAddOne{"node.add"};

class CountingActor final : public Actor {
 public:
  CountingActor() {
    On(kAddOne, [this](int64_t by, ActorContext&) { return total_ += by; });
  }

 private:
  int64_t total_ = 0;
};

// An actor that is one coroutine.
asio::awaitable<absl::Status> Count(Mailbox& mailbox, ActorContext&) {
  for (int64_t total = 0;;) {
    absl::StatusOr<Letter> letter = co_await mailbox.Receive();
    if (!letter.ok()) co_return absl::OkStatus();
    const absl::StatusOr<int64_t> by = letter->Read(kAddOne);
    if (by.ok()) letter->Answer(kAddOne, total += *by);
  }
}

class NodeTest : public ::testing::Test {
 protected:
  NodeOptions Options(size_t member) const {
    NodeOptions options{.local = members_[member], .members = members_, .lease = 6s};
    options.manager.log = NullLog();
    options.manager.timeouts.redial_min = 50ms;
    options.manager.timeouts.redial_max = 100ms;
    return options;
  }
  static void Furnish(Node& node) {
    node.Host("t/counter", [] { return std::make_unique<CountingActor>(); });
    node.Host("t/coroutine", Count);
    node.KeepRunning("t/leader", 1,
                     [](const StartArguments&) { return std::make_unique<CountingActor>(); });
  }
  static absl::StatusOr<Answer<int64_t>> Add(const Node& node, std::string_view name) {
    CallPolicy patient;
    patient.wait_for_holder = true;
    return node.To(name, patient).Call(kAddOne, 1, asio::use_future).get();
  }

  const std::vector<std::string> members_ = {live::OwnHost(0), live::OwnHost(1), live::OwnHost(2)};
};

TEST_F(NodeTest, BlockingFormsWork_ExceptOnTheThreadsThatTheyNeed) {
  NodeOptions options = Options(0);
  options.members = {members_[0]};
  Node node(options);
  Furnish(node);
  std::promise<absl::Status> inside_actor;
  ASSERT_TRUE(node.Start().ok());
  EXPECT_TRUE(node.manager().Connection(node.name()).WaitConnectedBlocking(60s).ok());
  const Recipients counter = node.To("t/counter/1");
  EXPECT_TRUE(counter.SendBlocking(kAddOne, 2).ok());
  EXPECT_EQ(counter.CallBlocking(kAddOne, 3).value().value, 5);

  constexpr MessageType<int> kTry{"node.try"};
  const auto actor = node.Subscribe(
      "t/topic", kTry, [&](int) { inside_actor.set_value(counter.SendBlocking(kAddOne, 1)); });
  EXPECT_TRUE(node.To(actor.value().target().name.text()).SendBlocking(kTry, 1).ok());
  const absl::Status refused = inside_actor.get_future().get();
  EXPECT_TRUE(absl::IsFailedPrecondition(refused) && IsSafeToRetry(refused)) << refused;

  const auto elsewhere = [caller = std::this_thread::get_id()] {
    return std::this_thread::get_id() != caller;
  };
  EXPECT_TRUE(RunOnWorker(node.manager(), elsewhere, asio::use_future).get().value());
  ASSERT_TRUE(node.Stop().ok());
  EXPECT_TRUE(absl::IsFailedPrecondition(RunOnWorker(
                                             node.manager(), [] {}, asio::use_future)
                                             .get()));
}

TEST_F(NodeTest, ActorsAreReachedFromEveryMember_AndStartWhenTheyAreCalled) {
  // The first one stays to the end. Of those that could take over most would have to be there.
  const auto options = [this](size_t member) {
    NodeOptions pinned = Options(member);
    pinned.directory = "hosted:" + members_[0];
    return pinned;
  };
  std::vector<std::unique_ptr<Node>> nodes;
  std::vector<std::future<absl::Status>> started;
  for (size_t i = 0; i < members_.size(); ++i) {
    Node& node = *nodes.emplace_back(std::make_unique<Node>(options(i)));
    Furnish(node);
    started.push_back(std::async(std::launch::async, [&node] { return node.Start(); }));
  }
  for (auto& one : started) {
    const absl::Status status = one.get();
    ASSERT_TRUE(status.ok()) << status;
  }
  for (const char* name : {"t/counter/a", "t/coroutine/a", "t/leader/0"}) {
    for (size_t i = 0; i < nodes.size(); ++i) {
      const absl::StatusOr<Answer<int64_t>> total = Add(*nodes[i], name);
      ASSERT_TRUE(total.ok()) << name << ": " << total.status();
      EXPECT_EQ(total->value, static_cast<int64_t>(i) + 1) << name;
    }
  }
  // A client hosts nothing, and calls as any other does.
  NodeOptions outside = options(0);
  outside.local = "outside";
  outside.client = true;
  Node client(outside);
  ASSERT_TRUE(client.Start().ok());
  EXPECT_EQ(Add(client, "t/counter/a")->value, 4);
  EXPECT_TRUE(client.Stop().ok());
  // Whoever goes hands over: the leader is there again, on another member.
  for (size_t i = nodes.size() - 1; i > 0; --i) {
    EXPECT_TRUE(nodes[i]->Stop().ok());
    EXPECT_TRUE(nodes[i]->Stop().ok()) << "a second time";
    const absl::StatusOr<Answer<int64_t>> leader = Add(*nodes[0], "t/leader/0");
    ASSERT_TRUE(leader.ok()) << leader.status();
    EXPECT_NE(leader->from.member, nodes[i]->name());
  }
  EXPECT_TRUE(nodes[0]->Stop().ok());
  EXPECT_FALSE(Add(*nodes[0], "t/leader/0").ok());
}

TEST_F(NodeTest, MembersMayStartOneAfterTheOther) {
  std::vector<std::unique_ptr<Node>> nodes;
  for (size_t i = 0; i < members_.size(); ++i) {
    Node& node = *nodes.emplace_back(std::make_unique<Node>(Options(i)));
    Furnish(node);
    node.Host(Kind{.path = *Path::Parse("t/idlest"),
                   .factory = KindFactory([] { return std::make_unique<CountingActor>(); }),
                   .placement = Placement::Least("processor"),
                   .activation = Activation::OnCall()});
    const absl::Status started = node.Start();
    ASSERT_TRUE(started.ok()) << started;
    if (i > 0) continue;
    EXPECT_THAT(std::string(node.Ready().message()), HasSubstr("in a minority"));
    EXPECT_THAT(std::string(node.Ready().message()), HasSubstr(members_[2]));
  }
  EXPECT_EQ(Add(*nodes[0], "t/counter/a")->value, 1);
  // It registers when it tries again.
  for (int i = 0; i < 600 && !nodes[0]->Ready().ok(); ++i) std::this_thread::sleep_for(100ms);
  EXPECT_TRUE(nodes[0]->Ready().ok()) << nodes[0]->Ready();
  // By what the members tell each other of their load.
  for (const auto& node : nodes) {
    const auto reports = [&] { return node->state().Get("load").size(); };
    for (int i = 0; i < 600 && reports() < 3; ++i) std::this_thread::sleep_for(100ms);
    EXPECT_EQ(reports(), 3u);
  }
  EXPECT_EQ(Add(*nodes[1], "t/idlest/a")->value, 1);
  for (auto& node : nodes) EXPECT_TRUE(node->Stop().ok());
}

TEST_F(NodeTest, AMemberIsNotReadyBeforeItHasRegistered) {
  NodeOptions options = Options(1);
  options.directory = "hosted:" + members_[0];  // which never starts
  options.start_timeout = 0s;
  Node node(options);
  ASSERT_TRUE(node.Start().ok());
  while (node.members().View()->Find(node.name()) == nullptr) std::this_thread::yield();
  EXPECT_EQ(node.Ready(), absl::UnavailableError("joining"));
}

TEST_F(NodeTest, AClusterGrowsWithoutARestart_ByAListAndByOneAddress) {
  NodeOptions first = Options(1), joining = Options(2);
  first.members = joining.members = {};
  Node one(first);
  Furnish(one);
  ASSERT_TRUE(one.Start().ok());
  ASSERT_EQ(Add(one, "t/counter/1")->value, 1);

  NodeOptions second = Options(0);
  second.members = {members_[0], members_[1]};
  second.allow_join = {"*"};
  Node two(second);
  auto started = std::async(std::launch::async, [&] { return two.Start(); });
  EXPECT_TRUE(absl::IsInvalidArgument(one.SetMembers({"no host"})));
  ASSERT_TRUE(one.SetMembers(second.members).ok());
  ASSERT_TRUE(started.get().ok());
  EXPECT_EQ(Add(two, "t/counter/1")->value, 2);

  joining.join = members_[1];
  EXPECT_THAT(Node(joining).Start().ToString(), HasSubstr("is not in that member's allow_join"));
  joining.join = members_[0];
  Node three(joining);
  ASSERT_TRUE(three.Start().ok());
  EXPECT_EQ(Add(three, "t/counter/1")->value, 3);
  EXPECT_TRUE(absl::IsFailedPrecondition(three.SetMembers({})));
}

TEST_F(NodeTest, MembersJoinOnPortsThatTheSystemChooses) {
  NodeOptions first = Options(0), joining = Options(1);
  first.members = joining.members = {};
  first.allow_join = {"*"};
  Node voter(first);
  ASSERT_EQ(voter.Start(), absl::OkStatus());

  joining.local = "127.0.0.1:0";
  EXPECT_THAT(Node(joining).Check().ToString(), HasSubstr("port 0 needs NodeOptions::join"));
  joining.join = members_[0];
  Node host(joining), caller(joining);
  EXPECT_NE(host.name(), caller.name());
  Furnish(host);
  ASSERT_EQ(host.Start(), absl::OkStatus());
  ASSERT_EQ(caller.Start(), absl::OkStatus());
  EXPECT_EQ(Add(caller, "t/counter/1").status(), absl::OkStatus());

  joining.listen = "127.0.0.1:7420";
  EXPECT_THAT(Node(joining).Check().ToString(), HasSubstr("NodeOptions::listen: needs port 0"));
}

TEST_F(NodeTest, ASeedThatRespondsUnderAnotherName_NeedsNamedVoters) {
  const uint16_t port = live::FreePort();
  NodeOptions options = Options(0);
  options.local = "127.0.0.1:" + std::to_string(port);
  for (const char* prefix : {"", "dns://"}) {
    options.members = {prefix + ("localhost:" + std::to_string(port))};
    const absl::Status refused = Node(options).Start();
    EXPECT_TRUE(absl::IsInvalidArgument(refused));
    EXPECT_THAT(refused.ToString(), HasSubstr("name the voters in NodeOptions::voters"));
  }
  options.voters = {options.local};
  options.lease = 1s;
  EXPECT_TRUE(Node(options).Start().ok());
}

TEST_F(NodeTest, OneNodeIsAClusterToo) {
  NodeOptions options = Options(0);
  options.members.clear();
  options.names = {"t/name/1=version:1"};
  Node node(options);
  Furnish(node);
  EXPECT_FALSE(Add(node, "t/counter/a").ok()) << "before the start";
  const absl::Status started = node.Start();
  ASSERT_TRUE(started.ok()) << started;
  EXPECT_EQ(Add(node, "t/counter/a")->value, 1);
  EXPECT_EQ(node.Stats().actors->calls, 1u);
  EXPECT_TRUE(node.Stop().ok());
}

TEST_F(NodeTest, AFunctionSubscribesInOneLine) {
  static constexpr MessageType<int64_t> kNews{"node.news"};
  NodeOptions options = Options(0);
  options.members = {members_[0]};
  Node node(options);
  std::vector<int64_t> heard;
  const auto hear = [&](int64_t number) { heard.push_back(number); };
  EXPECT_TRUE(absl::IsFailedPrecondition(node.Subscribe("t/news", kNews, hear).status()));
  ASSERT_TRUE(node.Start().ok());
  EXPECT_TRUE(absl::IsInvalidArgument(node.Subscribe("t//news", kNews, hear).status()));
  const SubscribeOptions no_gap{.on_gap = [] { ADD_FAILURE() << "a gap"; }};
  EXPECT_TRUE(node.Subscribe("t/other", kNews, hear, no_gap, asio::use_future).get().ok());
  const absl::StatusOr<ActorHandle> subscription = node.Subscribe("t/news", kNews, hear, no_gap);
  ASSERT_TRUE(subscription.ok()) << subscription.status();
  // A callback runs on one of the node's threads, where waiting would block the node.
  absl::Status nested;
  const auto subscribe = [&](int64_t) { nested = node.Subscribe("t/news", kNews, hear).status(); };
  ASSERT_TRUE(node.Subscribe("t/news", kNews, subscribe).ok());

  const Publisher news(node.To(Selector::Under(*Path::Parse("t/news")), Routing::All()));
  std::vector<std::future<absl::Status>> sent;
  std::vector<int64_t> numbers;
  for (int64_t i = 0; i < 2'000; ++i) {
    sent.push_back(news.Send(kNews, numbers.emplace_back(i), asio::use_future));
  }
  for (auto& one : sent) ASSERT_EQ(one.get(), absl::OkStatus());
  EXPECT_TRUE(absl::IsFailedPrecondition(nested)) << nested;
  ASSERT_TRUE(subscription->Stop(StopMode::kAfterQueue, asio::use_future).get().ok());
  EXPECT_EQ(news.Publish(kNews, -1, asio::use_future).get()->meant(), 1u);
  EXPECT_EQ(heard, numbers);
}

TEST_F(NodeTest, WithoutTheMemberThatKeepsTheNames_StartSaysSo) {
  NodeOptions options = Options(1);
  options.start_timeout = 300ms;
  Node node(options);
  const absl::Status late = node.Start();
  EXPECT_EQ(late.code(), absl::StatusCode::kDeadlineExceeded) << late;
  EXPECT_THAT(std::string(late.message()), HasSubstr(members_[0]));
}

TEST_F(NodeTest, AProgramThatIsStartedTwice_LeavesTheFirstAlone) {
  NodeOptions options = Options(0);
  options.members.clear();
  Node first(options);
  Furnish(first);
  ASSERT_TRUE(first.Start().ok());
  EXPECT_EQ(first.Start().code(), absl::StatusCode::kFailedPrecondition);
  Node second(options);
  Furnish(second);
  EXPECT_EQ(second.Start().code(), absl::StatusCode::kUnavailable);
  EXPECT_EQ(Add(first, "t/counter/a")->value, 1);
  EXPECT_TRUE(first.Stop().ok());
}

// As where Start has failed: its actors may wait for something that comes on the node's own thread.
TEST_F(NodeTest, EndsWithoutStop_WhileAnActorWaitsForTheNode) {
  NodeOptions options = Options(0);
  options.members.clear();
  std::promise<void> waits;
  {
    Node node(options);
    node.KeepRunning("t/watcher", 1, [&](Mailbox&, ActorContext&) -> asio::awaitable<absl::Status> {
      absl::StatusOr<MembershipWatcher> watcher = node.members().Watch();
      for (int views = 0;; ++views) {
        if (views == 1) waits.set_value();
        const auto view = co_await watcher->Next();
        if (!view.ok()) co_return view.status();
      }
    });
    ASSERT_TRUE(node.Start().ok());
    waits.get_future().wait();
  }
}

TEST_F(NodeTest, ErrorsNameTheOption) {
  const auto why = [this](
                       void (*change)(NodeOptions&), void (*furnish)(Node&) = [](Node&) {}) {
    NodeOptions options = Options(0);
    change(options);
    Node node(options);
    furnish(node);
    const absl::Status status = node.Start();
    EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument) << status;
    return std::string(status.message());
  };
  EXPECT_THAT(why([](NodeOptions& o) { o.local = ""; }), HasSubstr("NodeOptions::local"));
  EXPECT_THAT(why([](NodeOptions& o) { o.members = {"http://"}; }),
              HasSubstr("NodeOptions::members"));
  EXPECT_THAT(why([](NodeOptions& o) { o.directory = "zookeeper"; }),
              HasSubstr("NodeOptions::directory zookeeper"));
  EXPECT_THAT(why([](NodeOptions& o) { o.names = {"//"}; }), HasSubstr("NodeOptions::names //"));
  EXPECT_THAT(why([](NodeOptions& o) { o.tls_cert = "cert"; }), HasSubstr("NodeOptions::tls_key"));
  EXPECT_THAT(why([](NodeOptions& o) { o.without = {"speed"}; }), HasSubstr("extension speed"));
  EXPECT_THAT(why([](NodeOptions& o) { o.directory = "none"; }, Furnish),
              HasSubstr("NodeOptions::directory none"));
  EXPECT_THAT(why([](NodeOptions& o) { o.client = true; }, Furnish),
              HasSubstr("NodeOptions::client"));
  EXPECT_THAT(why([](NodeOptions&) {}, [](Node& node) { node.Host("t//x", Count); }),
              HasSubstr("path"));
}

TEST_F(NodeTest, GroupWithoutDirectoryHasAllConfiguredMembers_AndFollowsSetMembers) {
  using ::testing::UnorderedElementsAre;
  static constexpr SingleHandler<int, int> kSame{HandlerId{1}};
  NodeOptions options = Options(0);
  options.directory = "none";
  Node node(options);
  ASSERT_TRUE(kSame.Register(node.manager(), [](const int& number) { return number; }).ok());
  const PeerGroup all = node.Group().value();
  ASSERT_TRUE(node.Start().ok());
  const PeerGroup others =
      node.Group([&](const Member& member) { return member.name != members_[0]; }).value();
  EXPECT_THAT(all.Peers(), ::testing::UnorderedElementsAreArray(members_));
  EXPECT_FALSE(all.QuorumBlocking(kSame, 7).ok());

  ASSERT_TRUE(node.SetMembers({members_[2]}).ok());
  EXPECT_THAT(all.Peers(), UnorderedElementsAre(members_[0], members_[2]));
  EXPECT_THAT(others.Peers(), UnorderedElementsAre(members_[2]));
  ASSERT_TRUE(node.SetMembers({members_[0]}).ok());
  EXPECT_EQ(all.QuorumBlocking(kSame, 7, {}, {.wait_for_ready = true}).status(), absl::OkStatus());
}

TEST_F(NodeTest, GroupWithoutDirectoryOmitsAClient_AndReportsInvalidOptions) {
  NodeOptions options{.members = members_, .client = true, .directory = "none"};
  EXPECT_THAT(Node(options).Group().value().Peers(),
              ::testing::UnorderedElementsAreArray(members_));
  options.route = "no-slash";
  EXPECT_TRUE(absl::IsInvalidArgument(Node(options).Group().status()));
}

TEST_F(NodeTest, ManagersAllowJoinIsRefusedOnlyWithADirectory) {
  NodeOptions options = Options(0);
  options.members = {members_[0]};
  options.cluster = "store";
  options.manager.token = "secret";
  options.manager.allow_join = {"127.*"};
  const absl::Status refused = Node(options).Start();
  EXPECT_TRUE(absl::IsInvalidArgument(refused)) << refused;
  EXPECT_THAT(refused.ToString(), HasSubstr("NodeOptions::allow_join"));

  Node plain(
      {.local = members_[1], .directory = "none", .manager = options.manager, .cluster = "store"});
  EXPECT_EQ(plain.Start(), absl::OkStatus());
}

TEST_F(NodeTest, StartFailsIfTheSystemRefusesThreads) {
  for (const char* directory : {"hosted", "none"}) {
    NodeOptions options{.local = members_[0], .directory = directory};
    options.manager.log = NullLog();
    const live::RefusedThreads no_threads;
    const absl::Status refused = Node(options).Start();
    EXPECT_TRUE(absl::IsResourceExhausted(refused)) << directory << ": " << refused;
  }
}

TEST_F(NodeTest, HostAddedKindsBeforeStartKeepsKindsAndErrors) {
  NodeOptions options = Options(0);
  options.members = {members_[0]};
  Node node(options);
  Furnish(node);
  EXPECT_TRUE(absl::IsFailedPrecondition(node.HostAddedKinds()));
  ASSERT_TRUE(node.Start().ok());
  EXPECT_EQ(Add(node, "t/counter/1").status(), absl::OkStatus());

  Node invalid(Options(1));
  invalid.Host("t//x", Count);
  EXPECT_TRUE(absl::IsInvalidArgument(invalid.HostAddedKinds()));
  EXPECT_TRUE(absl::IsInvalidArgument(invalid.Start()));
}

TEST(ActorStartArguments, AFactoryMayCaptureFromOptionsThatAreMoved) {
  Node node(
      {.local = "http://127.0.0.1:" + std::to_string(live::FreePort()), .directory = "local"});
  ASSERT_EQ(node.Start(), absl::OkStatus());
  ActorOptions options{.trusted_callers = {"http://a:1"}};
  size_t captured = 0;
  const auto started = node.actors().Start(
      *Name::Parse("r/k/a"),
      [&captured, callers = options.trusted_callers] {
        captured = callers.size();
        return std::make_unique<CountingActor>();
      },
      std::move(options), asio::use_future);  // NOLINT(bugprone-use-after-move)
  started.wait();
  EXPECT_EQ(captured, 1u);
}

}  // namespace
}  // namespace grid
