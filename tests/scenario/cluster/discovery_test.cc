// Whole members that find each other through a Discovery.
#include "grid/discovery.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/node/reports/member_report.h"
#include "grid/testing/simulation.h"
#include "tests/scenario/checked_simulation.h"

namespace grid {
namespace {

using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

// The same source at every node.
class Inventory final : public Discovery {
 public:
  std::string name() const override { return "inventory"; }
  void Start(DiscoveryContext context) override { reports_.push_back(std::move(context.report)); }
  void Report(const absl::StatusOr<std::vector<Endpoint>>& endpoints) const {
    for (const auto& report : reports_) report(endpoints);
  }

 private:
  std::vector<decltype(DiscoveryContext::report)> reports_;
};

class DiscoveryScenarioTest : public ::testing::Test {
 protected:
  void Make(std::vector<int> running, std::vector<std::string> members = {"node0:9000"}) {
    NodeOptions options{.members = std::move(members)};
    options.voters = {"node0:9000"};
    options.discovery = {inventory_};
    cluster_.emplace(
        testing::SimulationOptions{.nodes = 6, .node = options, .members = std::move(running)});
    cluster_->RunFor(seconds(1));
  }
  void List(const std::vector<int>& machines, Duration time) {
    std::vector<Endpoint> endpoints;
    endpoints.reserve(machines.size());
    for (const int machine : machines) {
      endpoints.push_back({.host = absl::StrCat("node", machine),
                           .port = 9000,
                           .zone = absl::StrCat("z", machine)});
    }
    inventory_->Report(endpoints);
    cluster_->RunFor(time);
  }
  int64_t Up() {
    const auto view = cluster_->members(0).View();
    return std::count_if(view->members.begin(), view->members.end(),
                         [](const Member& one) { return one.state == MemberState::kUp; });
  }

  const std::shared_ptr<Inventory> inventory_ = std::make_shared<Inventory>();
  std::optional<CheckedSimulation> cluster_;
};

TEST_F(DiscoveryScenarioTest, PartialListsAddUp_AndAnIdleClusterOpensNoConnection) {
  Make({0, 1, 2, 3, 4, 5});
  const auto shuffle = [&] {
    for (int round = 0; round < 30; ++round) List({round % 6, (round + 1) % 6}, seconds(2));
  };
  shuffle();
  EXPECT_EQ(Up(), 6);
  const uint64_t dials = cluster_->cluster().network().stats().dials;
  shuffle();
  EXPECT_EQ(cluster_->cluster().network().stats().dials, dials);
  EXPECT_EQ(cluster_->members(0).View()->Find("http://node3:9000")->Attribute(Member::kZone), "z3");
}

TEST_F(DiscoveryScenarioTest, ASourceThatFailsRemovesNoMember_AndIsReported) {
  Make({0, 1, 2});
  List({0, 1, 2}, seconds(30));
  List({}, seconds(100));
  inventory_->Report(absl::UnavailableError("no route"));
  cluster_->RunFor(seconds(100));
  EXPECT_EQ(Up(), 3);
  EXPECT_TRUE(cluster_->parts(1).Ready().ok());
  EXPECT_THAT(cluster_->parts(1).ReportDirectory().discovery, ElementsAre("inventory: no route"));
  EXPECT_THAT(cluster_->parts(1).ReportDirectory().public_texts->discovery,
              ElementsAre("inventory: it is unavailable"));
}

TEST_F(DiscoveryScenarioTest, ANodeThatIsNotListedNamesTheCause) {
  Make({0, 1});
  List({0}, seconds(15));
  EXPECT_THAT(std::string(cluster_->parts(1).Ready().message()),
              HasSubstr("inventory does not list this node"));
  List({0, 1}, seconds(10));
  EXPECT_TRUE(cluster_->parts(1).Ready().ok());
}

TEST_F(DiscoveryScenarioTest, AnAddressThatGoesToANewMemberIsAskedAgain) {
  Make({0, 1}, {absl::StrCat("dns://", testing::Simulation::kDnsSeed)});
  cluster_->RunFor(seconds(30));
  // The member moves to another machine, and a new member gets its former one. DNS lists both.
  cluster_->Stop(1);
  cluster_->SetName(2, 1);
  cluster_->SetAddress(1, 2);
  cluster_->SetName(1, 3);
  cluster_->SetAddress(3, 1);
  for (const int machine : {1, 2}) cluster_->Start(machine);
  cluster_->RunFor(seconds(10));
  EXPECT_EQ(Up(), 3);
}

}  // namespace
}  // namespace grid
