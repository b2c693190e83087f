// A hosted directory whose keeper is lost.
#include <gtest/gtest.h>

#include <algorithm>

#include "grid/directory/internal/client/directory_client.h"
#include "grid/directory/internal/hosted_protocol.h"
#include "tests/directory/hosted_by_hand.h"
#include "tests/directory/hosted_world.h"
#include "tests/scenario/leak_checks.h"

namespace grid {
namespace {

class DirectorySuccessionTest : public DirectoryContract {
 protected:
  HostedWorld& hosted() { return static_cast<HostedWorld&>(world()); }
};

std::unique_ptr<World> MakeWorld(WorldOptions options) {
  return std::make_unique<HostedWorld>(std::move(options), testing::ClusterOptions(),
                                       Hosting::kSuccession);
}

// Node 3 as a client of the directory.
absl::StatusOr<std::unique_ptr<Directory>> ClientThatAsks(testing::Cluster& cluster, int host) {
  DirectoryOptions options;
  options.io = &cluster.io();
  options.clock = cluster.shared_clock();
  options.log = NullLog();
  options.member = cluster.name(3);
  options.client = true;
  options.seed = 1;
  auto made = MakeHostedDirectory(cluster.manager(3), {cluster.name(host)}, options);
  if (!made.ok()) return made.status();
  return std::move(made->directory);
}

TEST_P(DirectorySuccessionTest, KeeperDies_HoldersKeepTheirNames_AndOthersGetNewOnes) {
  Make();
  const Held held = Register(0, "r/k/a"), shared = Register(1, "r/k/s", Holding::kShared);
  ASSERT_TRUE(held.ok() && shared.ok());
  Watcher watcher = Watch(2, Under("r"));
  EXPECT_EQ(NextText(watcher), "snapshot r/k/a r/k/s");
  hosted().KillNode(0);
  world().RunFor(seconds(10));
  const absl::StatusOr<Resolution> found = Resolve(2, Under("r"));
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_FALSE(found->stale);
  EXPECT_EQ(Text(found->entries), "r/k/a r/k/s");
  const Held next = Register(2, "r/k/b");
  ASSERT_TRUE(next.ok()) << next.status();
  EXPECT_GT(next->epoch(), std::max(held->epoch(), shared->epoch()));
  EXPECT_TRUE(held->token().valid() && shared->token().valid());
  EXPECT_EQ(HolderOf(Register(1, "r/k/a").status())->epoch, held->epoch());
  // The watch has gone on at the new keeper.
  EXPECT_EQ(NextText(watcher), "resynchronised r/k/a r/k/b r/k/s");
}

TEST_P(DirectorySuccessionTest, KeeperLeaves_AnotherTakesOverAtOnce) {
  Make();
  world().RunFor(seconds(5));  // until then the others' promises count only together with its own
  const Held held = Register(0, "r/k/a");
  ASSERT_TRUE(held.ok());
  testing::Probe<absl::Status> stopped("Stop"), left("Leave");
  hosted().ServersOwn().Stop(stopped.Handler());
  ASSERT_TRUE(world().RunUntil([&] { return stopped.done(); }, seconds(5)));
  hosted().server().Leave([done = left.Handler()]() mutable { done(absl::OkStatus()); });
  ASSERT_TRUE(world().RunUntil([&] { return left.done(); }, seconds(1)));
  hosted().KillNode(0);
  const TimePoint began = world().Now();
  const Held next = Register(1, "r/k/b");
  ASSERT_TRUE(next.ok()) << next.status();
  EXPECT_LT(world().Now() - began, seconds(2));
  EXPECT_TRUE(held->token().valid());
}

TEST_P(DirectorySuccessionTest, Minority_LosesItsNames_AndTheOthersGetThem) {
  Make();
  const Held cut_off = Register(0, "r/k/a");
  ASSERT_TRUE(cut_off.ok());
  // Node 1, which is member 0, with the keeper on one side; and nobody else.
  for (const int one : {0, 1}) {
    for (const int other : {2, 3}) hosted().cluster().Partition(one, other);
  }
  world().RunFor(lease() * 2);
  EXPECT_FALSE(cut_off->token().valid());
  for (const int other : {2, 3}) hosted().cluster().Heal(0, other);
  const Held next = RegisterOnceFree(1, "r/k/a", lease() * 3);
  ASSERT_TRUE(next.ok()) << next.status();
  EXPECT_GT(next->epoch(), cut_off->epoch());
}

TEST_P(DirectorySuccessionTest, Client_FollowsTheDirectoryFromAnyHost) {
  Make();
  const Held held = Register(1, "r/k/a");
  ASSERT_TRUE(held.ok());
  testing::Cluster& cluster = hosted().cluster();
  // Node 2 keeps nothing, and says who does.
  auto client = ClientThatAsks(cluster, 2);
  ASSERT_TRUE(client.ok());
  testing::Probe<absl::StatusOr<Resolution>> found("Resolve");
  (*client)->Resolve(Under("r"), seconds(5), found.Handler());
  ASSERT_TRUE(world().RunUntil([&] { return found.done(); }, seconds(10)));
  ASSERT_TRUE(found.value().ok()) << found.value().status();
  EXPECT_EQ(Text(found.value()->entries), "r/k/a");
  client->reset();
  cluster.Drain();
}

// The next keeper does not know it: it waits for a whole lease before it gives names to others.
TEST_P(DirectorySuccessionTest, MemberOutsideOfTheList_KeepsItsNameWhenTheKeeperDies) {
  CheckedCluster cluster({.nodes = 4});
  ASSERT_TRUE(cluster.StartAll());
  std::vector<HostedDirectory> hosted;
  for (int node = 0; node < 4; ++node) {
    DirectoryOptions options;
    options.io = &cluster.io();
    options.clock = cluster.shared_clock();
    options.log = NullLog();
    options.seed = 1;
    auto made = MakeHostedDirectory(cluster.manager(node),
                                    {cluster.name(0), cluster.name(1), cluster.name(2)}, options,
                                    Hosting::kSuccession);
    ASSERT_TRUE(made.ok()) << made.status();
    hosted.push_back(*std::move(made));
  }
  EXPECT_EQ(hosted[3].server, nullptr);
  const auto hold = [&](int node, const char* name) {
    testing::Probe<Held> held(name);
    hosted[node].directory->Register(N(name), Holding::kExclusive, {}, milliseconds(0),
                                     held.Handler());
    EXPECT_TRUE(cluster.RunUntil([&] { return held.done(); }, seconds(60)));
    return std::move(held.value());
  };
  Held held = hold(3, "r/k/a");
  ASSERT_TRUE(held.ok()) << held.status();
  // It can't tell the next keeper in time.
  cluster.Partition(3, 1);
  cluster.Partition(3, 2);
  hosted[0].directory.reset();
  hosted[0].server.reset();
  cluster.Drain();
  cluster.Kill(0);
  Held next = hold(1, "r/k/a");
  ASSERT_TRUE(next.ok()) << next.status();
  EXPECT_FALSE(held->token().valid());
  EXPECT_GT(next->epoch(), held->epoch());
  held = absl::NotFoundError("dropped");
  next = absl::NotFoundError("dropped");
  for (HostedDirectory& one : hosted) one.directory.reset();
  hosted.clear();
  cluster.Drain();
}

// While the list is being changed, host by host: all hosts elect one leader.
TEST_P(DirectorySuccessionTest, HostWithAnotherList_TakesPart_SaysSo_AndLeadsClientsOn) {
  CheckedCluster cluster({.nodes = 4});
  ASSERT_TRUE(cluster.StartAll());
  std::vector<HostedDirectory> hosted;
  for (int node = 0; node < 3; ++node) {
    std::vector<std::string> hosts = {cluster.name(0), cluster.name(1), cluster.name(2)};
    if (node == 0) hosts.push_back("http://node9:9000");
    DirectoryOptions options;
    options.io = &cluster.io();
    options.clock = cluster.shared_clock();
    options.log = std::shared_ptr<LogSink>(&cluster.log(node), [](LogSink*) {});
    options.seed = 1;
    auto made = MakeHostedDirectory(cluster.manager(node), hosts, options, Hosting::kSuccession);
    ASSERT_TRUE(made.ok()) << made.status();
    hosted.push_back(*std::move(made));
  }
  testing::Probe<absl::Status> ready("WaitReady");
  hosted[0].directory->WaitReady(seconds(20), ready.Handler());
  ASSERT_TRUE(cluster.RunUntil([&] { return ready.done(); }, seconds(30)));
  EXPECT_TRUE(ready.value().ok()) << ready.value();
  // Until node9 has been silent for the length of a vote.
  EXPECT_NE(cluster.LogText().find("a directory leader needs a majority of every list of voters: "
                                   "http://node1:9000 has http://node0:9000, http://node1:9000, "
                                   "http://node2:9000; http://node0:9000 has http://node0:9000, "
                                   "http://node1:9000, http://node2:9000, http://node9:9000"),
            std::string::npos)
      << cluster.LogText();
  for (int node = 1; node < 3; ++node) EXPECT_EQ(hosted[node].server->Stats().sessions, 0u);

  auto client = ClientThatAsks(cluster, 0);
  ASSERT_TRUE(client.ok());
  testing::Probe<absl::Status> led("WaitReady of the client");
  (*client)->WaitReady(seconds(10), led.Handler());
  ASSERT_TRUE(cluster.RunUntil([&] { return led.done(); }, seconds(20)));
  EXPECT_TRUE(led.value().ok()) << led.value();
  client->reset();
  for (HostedDirectory& one : hosted) one.directory.reset();
  hosted.clear();
  cluster.Drain();
}

TEST_P(DirectorySuccessionTest, AHolderWithALongerLeaseStopsBeforeItsNameIsFree) {
  Make({.adjust = [](int member, DirectoryOptions& options) {
    options.lease = seconds(member == 2 ? 15 : 3);
  }});
  const Held held = Register(2, "r/k/a");
  ASSERT_TRUE(held.ok()) << held.status();
  world().RunFor(seconds(30));
  ASSERT_TRUE(held->token().valid());
  for (const int other : {0, 1, 2}) hosted().cluster().Partition(3, other);
  world().RunFor(seconds(2));
  EXPECT_FALSE(held->token().valid());
  EXPECT_TRUE(absl::IsAlreadyExists(Register(0, "r/k/a").status()));
  world().RunFor(milliseconds(1'100));
  EXPECT_TRUE(Register(0, "r/k/a").ok());
}

TEST_P(DirectorySuccessionTest, RestartedVotersWaitOutTheLongerLeaseOfAHolderThatIsCutOff) {
  const auto configured = std::make_shared<seconds>(60);
  Make({.adjust = [configured](int, DirectoryOptions& options) { options.lease = *configured; }});
  const Held held = Register(2, "r/k/a");
  ASSERT_TRUE(held.ok()) << held.status();
  for (const int other : {0, 1, 2}) hosted().cluster().Partition(3, other);
  // Afterwards no process of the majority has voted for the leader that granted the name.
  *configured = seconds(3);
  for (const int node : {0, 1, 2}) {
    hosted().KillNode(node);
    hosted().StartNode(node);
    world().RunFor(seconds(3));
  }
  const Held next = Register(0, "r/k/a", Holding::kExclusive, {}, seconds(100));
  ASSERT_TRUE(next.ok()) << next.status();
  EXPECT_FALSE(held->token().valid());
}

TEST_P(DirectorySuccessionTest, CachesFillEachLeader_LookupsAndWatchesStillWork) {
  static constexpr size_t kLimit = RegistryLimits().max_watches;
  Make({.adjust = [](int, DirectoryOptions& options) { options.limits.max_watches = kLimit; }});
  const Held held = Register(0, "r/k/a");
  ASSERT_TRUE(held.ok());
  std::vector<Watcher> caches;
  while (caches.size() < kLimit) {
    caches.push_back(At(2).WatchForCache(Under("chat/" + std::to_string(caches.size()))).value());
  }
  world().RunFor(seconds(1));
  ASSERT_EQ(hosted().server().Stats().watches, kLimit);
  for (const bool failover : {false, true}) {
    if (failover) {
      hosted().KillNode(0);
      world().RunFor(seconds(10));
    }
    Watcher watcher = Watch(2, Under("r"));
    EXPECT_EQ(NextText(watcher), "snapshot r/k/a");
    const absl::StatusOr<Resolution> found = Resolve(2, Under("r/k"));
    ASSERT_TRUE(found.ok()) << found.status();
    EXPECT_FALSE(found->stale);
  }
}

INSTANTIATE_TEST_SUITE_P(Hosted, DirectorySuccessionTest, ::testing::Values(&MakeWorld));

// Three voters without a list of members.
class DirectoryHostsTest : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(cluster_.StartAll()); }
  void TearDown() override {
    directory_.reset();
    for (auto& server : servers_) server.reset();
    cluster_.Drain();
  }

  DirectoryServerOptions OptionsOf(int node) {
    DirectoryServerOptions options;
    options.io = &cluster_.io();
    options.clock = cluster_.shared_clock();
    options.log = std::shared_ptr<LogSink>(&cluster_.log(node), [](LogSink*) {});
    return options;
  }
  void Serve(int node) {
    Manager& manager = cluster_.manager(node);
    internal::ElectionSetup election{
        .self = manager.local(),
        .lists = {.voters = {cluster_.name(0), cluster_.name(1), cluster_.name(2)}},
        .links = internal::MemberLinks(internal::PeerAccess(manager)),
        .open = true};
    servers_[node] = DirectoryServer::Serve(manager, OptionsOf(node), std::move(election)).value();
  }
  bool HasLed(int node) { return cluster_.log(node).Count("this node is now the leader") > 0; }
  bool BecomesLeader(int node) {
    return cluster_.RunUntil([&] { return HasLed(node); }, seconds(20));
  }

  CheckedCluster cluster_{testing::ClusterOptions{.nodes = 3}};
  std::unique_ptr<DirectoryServer> servers_[3];
  std::unique_ptr<Directory> directory_;
};

TEST_F(DirectoryHostsTest, TheFirstHostLeadsAndAnotherTakesOver) {
  for (const int node : {0, 1, 2}) Serve(node);
  ASSERT_TRUE(BecomesLeader(0)) << cluster_.LogText();
  EXPECT_FALSE(HasLed(1) || HasLed(2));
  servers_[0].reset();
  EXPECT_TRUE(cluster_.RunUntil([&] { return HasLed(1) || HasLed(2); }, seconds(30)));
}

TEST_F(DirectoryHostsTest, WithoutAMemberListTheLeaderGrantsNoNameForALease) {
  const TimePoint began = cluster_.Now();
  for (const int node : {0, 1, 2}) Serve(node);
  ASSERT_TRUE(BecomesLeader(0)) << cluster_.LogText();
  const DirectoryOptions options{.io = &cluster_.io(),
                                 .member = cluster_.name(0),
                                 .clock = cluster_.shared_clock(),
                                 .log = NullLog(),
                                 .seed = 1};
  directory_ = MakeDirectory(options, servers_[0]->Backend(cluster_.io(), options.member)).value();
  testing::Probe<absl::StatusOr<Registration>> held("Register");
  directory_->Register(N("r/k/a"), Holding::kExclusive, {}, seconds(60), held.Handler());
  ASSERT_TRUE(cluster_.RunUntil([&] { return held.done(); }, seconds(90)));
  EXPECT_TRUE(held.value().ok()) << held.value().status();
  EXPECT_GE(cluster_.Now() - began, options.lease);
}

// Members with `--directory none` have no directory handlers.
TEST_F(DirectoryHostsTest, HostsWithoutAnElectionCountAsVotesForTheFirst) {
  Serve(0);
  EXPECT_TRUE(BecomesLeader(0)) << cluster_.LogText();
}

TEST_F(DirectoryHostsTest, AHostThatLeadsWithoutAnElectionGetsNoRival) {
  servers_[1] = DirectoryServer::Serve(cluster_.manager(1), OptionsOf(1)).value();
  Serve(0);
  EXPECT_FALSE(BecomesLeader(0));
  testing::Probe<absl::StatusOr<internal::Outcome>> outcome("Renew");
  internal::kDirectoryRenew.Call(cluster_.Peer(2, 0), {.incarnation = 1}, {}, outcome.Handler());
  ASSERT_TRUE(cluster_.RunUntil([&] { return outcome.done(); }, seconds(5)));
  ASSERT_TRUE(outcome.value().ok()) << outcome.value().status();
  EXPECT_EQ(outcome.value()->keeper, std::vector<std::string>{cluster_.name(1)});
}

}  // namespace
}  // namespace grid
