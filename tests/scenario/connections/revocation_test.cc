// What changed tokens and rules do to open connections and streams.
#include <gmock/gmock.h>

#include <array>
#include <string>

#include "grid/authenticator.h"
#include "grid/authorization.h"
#include "grid/jwt_authenticator.h"
#include "handlers/single_handler.h"
#include "tests/scenario/scenario.h"
#include "tests/unit/auth/temp_file.h"

namespace grid {
namespace {

// Node 0 dials node 1.
class RevocationTest : public ScenarioTest {
 protected:
  using Adjust = std::function<void(int, ManagerOptions&)>;

  void Start(bool client, const Adjust& adjust) {
    std::vector<std::string> names = testing::NamesForDialDirection(true);
    if (client) names[0] = "alice";
    MakeAndStart({.names = names,
                  .clients = client ? std::vector{0} : std::vector<int>(),
                  .adjust = adjust});
  }
  static std::shared_ptr<Authenticator> TokensIn(const testing::TempFile& file,
                                                 const ManagerOptions& options) {
    return *MakeFileAuthenticator({file.path(), options.clock, options.log, true});
  }
  Stream Open(int from, HandlerId handler = kStreamEcho) {
    return cluster().Peer(from, 1 - from).OpenStream(handler, {}, {.has_input = true}).value();
  }
  absl::Status Echo(Stream& stream) {
    testing::Probe<ReadResult> read;
    stream.Write(AsBytes("x"), [](const absl::Status&) {});
    stream.Read(read.Handler());
    EXPECT_TRUE(cluster().RunUntil([&] { return read.done(); }, seconds(5)));
    return read.value().status();
  }
  void CallBothWaysFor(seconds time) {
    for (const TimePoint end = cluster().Now() + time; cluster().Now() < end;) {
      for (const int from : {0, 1}) ASSERT_TRUE(cluster().Call(from, 1 - from, kEcho, {}).ok());
      cluster().RunFor(milliseconds(20));
    }
  }

  std::array<testing::TempFile, 2> tokens_ = {testing::TempFile("old"), testing::TempFile("old")};
  testing::TempFile clients_{"clients"}, rules_{"allow * *"};
};

TEST_F(RevocationTest, ARotationByTheManualFailsNoCall_AndEndsNoStream) {
  for (const bool jwt : {false, true}) {
    cluster_.reset();
    for (testing::TempFile& file : tokens_) file.Replace("old");
    Start(false, [&](int node, ManagerOptions& options) {
      options.authenticator = jwt ? *MakeJwtAuthenticator({.secret_file = tokens_[node].path(),
                                                           .clock = options.clock,
                                                           .log = options.log})
                                  : TokensIn(tokens_[node], options);
    });
    std::array streams = {Open(0), Open(1)};
    for (const char* step : {"old\nnew", "new\nold", "new"}) {
      for (testing::TempFile& file : tokens_) {
        file.Replace(step);
        CallBothWaysFor(seconds(3));
      }
    }
    for (Stream& stream : streams) EXPECT_TRUE(Echo(stream).ok());
    EXPECT_EQ(Stats(1, 0).connects, 1u);
    EXPECT_EQ(cluster().log(1).Count("applied the new content of " + tokens_[1].path()), 3u);
  }
}

TEST_F(RevocationTest, RetiringTheLastTokenOfClientsEndsTheirConnections) {
  Start(true, [&](int node, ManagerOptions& options) {
    options.token = node == 0 ? "clients" : "members";
    if (node == 1) options.client_authenticator = TokensIn(clients_, options);
  });
  Stream stream = Open(0);
  // An editor empties the file for a moment.
  clients_.Replace("");
  cluster().RunUntil([&] { return cluster().manager(1).Stats().setting_warnings == 1; },
                     seconds(2));
  clients_.Replace("clients\nothers");
  cluster().RunFor(seconds(3));
  EXPECT_TRUE(Echo(stream).ok());

  clients_.Replace("# clients");
  cluster().RunFor(seconds(2));
  EXPECT_TRUE(cluster().manager(1).Connections().empty());
  EXPECT_FALSE(Echo(stream).ok());
  EXPECT_EQ(cluster().log(1).Count("token has been revoked", LogLevel::kWarning), 1u);
}

TEST_F(RevocationTest, AnExpiredJwtIsNoRevocation) {
  Start(false, [&](int node, ManagerOptions& options) {
    options.authenticator = *MakeJwtAuthenticator(
        {.secret_file = tokens_[node].path(), .lifetime = seconds(5), .clock = options.clock});
  });
  cluster().RunFor(seconds(10));
  tokens_[1].Replace("old\nnew");
  CallBothWaysFor(seconds(3));
  EXPECT_EQ(Stats(1, 0).connects, 1u);
}

TEST_F(RevocationTest, ANewRuleEndsOnlyTheStreamsThatItDenies_AndABrokenOneIsReported) {
  Start(true, [&](int node, ManagerOptions& options) {
    if (node == 0) return;
    options.server_interceptors = {
        *MakeFileAuthorizer({rules_.path(), options.clock, options.log})};
  });
  Stream denied = Open(0), other = Open(0, kStreamEcho16);
  rules_.Replace("allow * *\ndeny client");
  cluster().RunFor(seconds(2));
  EXPECT_TRUE(Echo(denied).ok());
  EXPECT_EQ(cluster().manager(1).Stats().settings_not_applied, 1u);
  EXPECT_THAT(cluster().manager(1).Stats().setting_problems,
              ::testing::ElementsAre(::testing::StartsWith(rules_.path() + ":2: ")));

  rules_.Replace("allow * *\ndeny client call 3");
  cluster().RunFor(seconds(2));
  EXPECT_TRUE(absl::IsPermissionDenied(Echo(denied)));
  EXPECT_TRUE(Echo(other).ok());
  EXPECT_EQ(cluster().manager(1).Stats().settings_not_applied, 0u);
}

TEST_F(RevocationTest, ATokenWithTwoRolesIsAWarning) {
  Start(false, [&](int node, ManagerOptions& options) {
    options.authenticator = TokensIn(tokens_[node], options);
    options.client_authenticator = TokensIn(clients_, options);
  });
  EXPECT_EQ(cluster().manager(1).Stats().setting_warnings, 0u);
  clients_.Replace("clients\nold");
  cluster().RunFor(seconds(2));
  EXPECT_EQ(cluster().log(1).Count("also a members' token", LogLevel::kWarning), 1u);
}

TEST_F(RevocationTest, RulesProtectAProgramsHandlerWithAReservedId) {
  Start(true, [&](int node, ManagerOptions& options) {
    const AccessRule rule{.caller = "client", .actions = {CallAction::kDiscover}};
    if (node == 1) options.server_interceptors = {*MakeAuthorizer({rule})};
  });
  for (int id = HandlerId::kFirstOwn; id <= HandlerId::kLastOwn; ++id) {
    const SingleHandler<int, int> handler(HandlerId{id});
    ASSERT_TRUE(handler.Register(cluster().manager(1), [](int n) { return n; }).ok());
    EXPECT_TRUE(absl::IsPermissionDenied(cluster().Call(0, 1, HandlerId{id}, {}).status())) << id;
  }
}

TEST_F(RevocationTest, AnOperatorConnectsWhenClientsHoldAllPlaces) {
  for (const char* token : {"clients", "operators"}) {
    cluster_.reset();
    Make({.nodes = 3, .clients = {0, 2}, .adjust = [&](int node, ManagerOptions& options) {
            options.token = node == 0 ? "clients" : node == 1 ? "members" : token;
            if (node != 1) return;
            options.limits.max_clients = 1;
            options.client_authenticator = MakeStaticAuthenticator({"clients"});
            options.operator_authenticator = MakeStaticAuthenticator({"operators"});
          }});
    for (const int node : {1, 0, 2}) {
      ASSERT_TRUE(cluster().Start(node).ok());
      cluster().RunFor(seconds(1));
    }
    EXPECT_EQ(cluster().manager(1).Connections().size(), token[0] == 'o' ? 2u : 1u);
  }
}

}  // namespace
}  // namespace grid
