#include "grid/discovery/internal/sources.h"

#include <gmock/gmock.h>

#include "tests/unit/discovery/recorded_server.h"

namespace grid::internal {
namespace {

using std::chrono::seconds;
using ::testing::HasSubstr;

class ConsulDiscoveryTest : public RecordedServerTest {
 protected:
  void BeginAsMember() {
    Start(MakeConsulDiscovery("grid", Api()),
          {.host = "::1", .port = 7420, .member = "http://[::1]:7420"});
  }
  void Instances(const std::string& asked, const std::string& index) {
    Respond("index=" + asked + "&", 200, Recorded("consul/instances.json"),
            {{"X-Consul-Index", index}});
  }
};

TEST_F(ConsulDiscoveryTest, RegistersAsPassingAndFindsTheInstances) {
  BeginAsMember();
  EXPECT_THAT(Open("register")->request.body, HasSubstr(R"("Status":"passing")"));
  Respond("register", 200, "");
  Instances("0", "11");
  // The second has no address of its own, and a check that is critical.
  EXPECT_EQ(Addresses(), "10.77.0.10:7420 127.0.0.1:7421");
  EXPECT_EQ(endpoints_.at(0).member, "http://grid-0.test:7420");
  EXPECT_EQ(endpoints_.at(1).member, "");
}

TEST_F(ConsulDiscoveryTest, RegistersAgainAtAnAgentThatHasForgottenIt) {
  BeginAsMember();
  Respond("register", 200, "");
  RunFor(seconds(3));
  Respond("check/pass/service:grid-__1-7420", 200, "");
  RunFor(seconds(3));
  SetToken("second");
  Respond("check/pass", 500, R"(Unknown check "service:grid-__1-7420")");
  EXPECT_EQ(Open("register")->request.authorization, "Bearer second");
}

TEST_F(ConsulDiscoveryTest, DeregistersWhenItLeaves) {
  BeginAsMember();
  Respond("register", 200, "");
  bool left = false;
  source_->Leave([&] { left = true; });
  testing::Drain(io_);
  Respond("deregister/grid-__1-7420", 200, "");
  EXPECT_TRUE(left);
  RunFor(seconds(60));
  EXPECT_EQ(Open("/"), nullptr);
}

TEST_F(ConsulDiscoveryTest, SurvivesAnIndexThatGoesBackwardsOrIsMissing) {
  Start(MakeConsulDiscovery("grid", Api()));
  for (const auto& [asked, index] :
       {std::pair("0", "100"), std::pair("100", "5"), std::pair("0", "0"), std::pair("1", ""),
        std::pair("1", "7"), std::pair("7", "7")}) {
    Instances(asked, index);
    EXPECT_EQ(Open("index="), nullptr) << "no query follows at once";
    RunFor(seconds(1));
  }
  EXPECT_GT(Open("wait=30s")->request.limit, seconds(30) * 17 / 16);
}

TEST_F(ConsulDiscoveryTest, NamesTheTokenWhenTheListIsEmpty) {
  Start(MakeConsulDiscovery("grid", Api()));
  Respond("index=0", 200, "[]\n", {{"X-Consul-Index", "11"}});
  EXPECT_THAT(error_, HasSubstr("service:read"));
  RunFor(seconds(1));
  Instances("0", "11");
  EXPECT_EQ(error_, "");
}

TEST_F(ConsulDiscoveryTest, KeepsReportingARefusedRegistration) {
  BeginAsMember();
  Respond("register", 403, "Permission denied");
  Instances("0", "11");
  EXPECT_EQ(error_, "this node can't register: HTTP 403: Permission denied");
  EXPECT_EQ(endpoints_.size(), 2u);
}

TEST_F(ConsulDiscoveryTest, AnInstanceOnADeadMachineMustTellItsName) {
  Start(MakeConsulDiscovery("grid", Api()));
  const auto instance = [](const std::string& address, const std::string& machine) {
    return R"({"Service": {"Port": 7420, "Meta": {"grid-member": "https://grid-0:7420"}, "Address": ")" +
           address + R"("}, "Checks": [{"Status": "passing"}, {"Status": ")" + machine + "\"}]}";
  };
  Respond("&stale", 200,
          "[" + instance("10.0.0.1", "passing") + "," + instance("10.0.0.1", "critical") + "," +
              instance("10.0.0.2", "critical") + "]");
  ASSERT_EQ(Addresses(), "10.0.0.1:7420 10.0.0.2:7420");
  EXPECT_EQ(endpoints_[0].member, "https://grid-0:7420");
  EXPECT_EQ(endpoints_[1].member, "");
  EXPECT_EQ(endpoints_[1].service_name, "grid-0");
}

TEST_F(ConsulDiscoveryTest, SendsATokenThatHasNoFile) {
  Start(
      MakeConsulDiscovery("grid", {.http = Api().http, .origin = Api().origin, .token = "secret"}));
  EXPECT_EQ(Open("health")->request.authorization, "Bearer secret");
}

}  // namespace
}  // namespace grid::internal
