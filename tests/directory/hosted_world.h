// HostedWorld: a hosted directory and three members of it, in memory.
#ifndef GRID_TESTS_DIRECTORY_HOSTED_WORLD_H_
#define GRID_TESTS_DIRECTORY_HOSTED_WORLD_H_

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "grid/directory/internal/election/election_rounds.h"
#include "grid/testing/cluster.h"
#include "tests/directory/hosted_by_hand.h"
#include "tests/directory/world.h"
#include "tests/scenario/leak_checks.h"

namespace grid {

// Node 0 serves, the members are nodes 1 to 3. With Hosting::kSuccession each of the four can keep
// the names, and node 0 is the first to.
class HostedWorld final : public World {
 public:
  explicit HostedWorld(WorldOptions options, testing::ClusterOptions cluster = {},
                       Hosting hosting = Hosting::kFirst)
      : options_(std::move(options)), hosting_(hosting), cluster_(WithNodes(std::move(cluster))) {
    // They are connected when the directory begins: otherwise another one may be quicker.
    EXPECT_TRUE(cluster_.StartAll());
    for (int node = 0; node < cluster_.size(); ++node) StartDirectory(node);
  }
  ~HostedWorld() override {
    for (auto& hosted : hosted_) Drop(hosted);
    ExpectStopFreesEverything(cluster_);
  }

  Directory& At(int member) override { return *hosted_[member + 1].directory; }
  std::string MemberName(int member) override { return cluster_.name(member + 1); }
  void Kill(int member) override { KillNode(member + 1); }
  void Start(int member) override { StartNode(member + 1); }
  void Cut(int member) override { cluster_.Partition(0, member + 1); }
  void Heal(int member) override { cluster_.Heal(0, member + 1); }
  bool OutlivesServer() override { return hosting_ == Hosting::kSuccession; }
  void KillServer() override { KillNode(0); }
  void StartServer() override { StartNode(0); }
  bool RunUntil(absl::FunctionRef<bool()> predicate, Duration limit) override {
    return cluster_.RunUntil(predicate, limit);
  }
  TimePoint Now() override { return cluster_.Now(); }
  milliseconds Lease() override { return options_.lease; }
  void ExpectNothingLeft() override {
    cluster_.network().HealAll();
    // Wait for the watches first, because the stream of one would pass for that of a copy.
    const auto serves_watch = [](const HostedDirectory& hosted) {
      return hosted.server != nullptr && hosted.server->Stats().watches > 0;
    };
    cluster_.RunUntil([&] { return std::ranges::none_of(hosted_, serves_watch); },
                      std::chrono::minutes(5));
    ExpectWorkEnds(cluster_, /*voters=*/OutlivesServer());
    for (int node = 0; node < cluster_.size(); ++node) {
      SCOPED_TRACE(cluster_.name(node));
      const HostedDirectory& hosted = hosted_[node];
      if (hosted.directory == nullptr) continue;
      EXPECT_EQ(hosted.directory->Stats().watches, 0u);
      EXPECT_EQ(hosted.directory->Stats().watches_interrupted, 0u);
      if (hosted.server == nullptr) continue;
      EXPECT_EQ(hosted.server->Stats().watches, 0u);
      EXPECT_LE(hosted.server->ServedWatches(), OutlivesServer() ? 3u : 0u) << "the voters' copies";
    }
  }

  testing::Cluster& cluster() { return cluster_; }
  DirectoryServer& server(int node = 0) { return *hosted_[node].server; }
  Directory& ServersOwn() { return *hosted_[0].directory; }

  void KillNode(int node) {
    Drop(hosted_[node]);
    cluster_.Kill(node);
  }
  void StartNode(int node) {
    ASSERT_TRUE(cluster_.Start(node).ok());
    StartDirectory(node);
  }

 private:
  void StartDirectory(int node) {
    DirectoryOptions options;
    options.io = &cluster_.io();
    options.lease = options_.lease;
    options.clock = cluster_.shared_clock();
    options.log = NullLog();
    options.seed = 1000 + ++starts_;
    options_.adjust(node - 1, options);
    std::vector<std::string> hosts;
    for (int host = 0; host < cluster_.size(); ++host) hosts.push_back(cluster_.name(host));
    auto hosted = MakeHostedDirectory(cluster_.manager(node), hosts, options, hosting_);
    ASSERT_TRUE(hosted.ok()) << hosted.status();
    hosted_[node].server = std::move(hosted->server);
    hosted_[node].directory = std::move(hosted->directory);
  }
  static testing::ClusterOptions WithNodes(testing::ClusterOptions options) {
    options.nodes = kMembers + 1;
    return options;
  }
  void Drop(HostedDirectory& hosted) {
    hosted.directory.reset();
    hosted.server.reset();
    cluster_.Drain();
  }

  const WorldOptions options_;
  const Hosting hosting_;
  testing::Cluster cluster_;
  HostedDirectory hosted_[kMembers + 1];
  uint64_t starts_ = 0;
};

}  // namespace grid

#endif  // GRID_TESTS_DIRECTORY_HOSTED_WORLD_H_
