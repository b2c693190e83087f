// The identity and role that a connection gets from its token, and the list of connections.
#include "grid/authenticator.h"
#include "grid/jwt_authenticator.h"
#include "tests/scenario/scenario.h"

namespace grid {
namespace {

using enum CallerRole;
using enum IdentitySource;
using Adjust = std::function<void(ManagerOptions&)>;

Adjust Token(const char* token) {
  return [token](ManagerOptions& options) { options.token = token; };
}
void SeparateTokens(ManagerOptions& options) {
  options.token = "members";
  options.client_authenticator = MakeStaticAuthenticator({"clients"});
  options.operator_authenticator = MakeStaticAuthenticator({"operators"});
}

// Node 0 dials node 1.
class IdentityTest : public ScenarioTest {
 protected:
  // The identity that node 1 has of node 0; nothing if it has refused it.
  std::optional<CallerIdentity> Connect(bool client, const Adjust& caller, const Adjust& server) {
    std::vector<std::string> names = testing::NamesForDialDirection(true);
    if (client) names[0] = "alice";
    cluster_.reset();
    Make({.names = names,
          .clients = client ? std::vector{0} : std::vector<int>(),
          .adjust = [=](int node, ManagerOptions& options) {
            (node == 0 ? caller : server)(options);
          }});
    EXPECT_TRUE(cluster().Start(1).ok() && cluster().Start(0).ok());
    cluster().RunFor(seconds(1));
    const std::vector<Caller> connections = cluster().manager(1).Connections();
    return connections.empty() ? std::nullopt : std::optional(connections.at(0).identity);
  }
};

TEST_F(IdentityTest, WithoutAnAuthenticatorATokenProvesNothing) {
  EXPECT_EQ(Connect(true, Token("any"), Token("")), (CallerIdentity{kNone, kClient}));
  EXPECT_EQ(Connect(false, Token("any"), Token("")), (CallerIdentity{kNone, kMember}));
}

TEST_F(IdentityTest, OneTokenForAllMakesNoOperator) {
  EXPECT_EQ(Connect(true, Token("t"), Token("t")), (CallerIdentity{kSharedToken, kClient}));
  EXPECT_EQ(Connect(false, Token("t"), Token("t")), (CallerIdentity{kSharedToken, kMember}));
}

TEST_F(IdentityTest, OnlyTheMembersTokenMakesAMember) {
  EXPECT_EQ(Connect(false, Token("members"), SeparateTokens),
            (CallerIdentity{kSharedToken, kMember}));
  for (const char* token : {"clients", "operators", ""}) {
    EXPECT_EQ(Connect(false, Token(token), SeparateTokens), std::nullopt) << token;
  }
  EXPECT_EQ(Connect(true, Token("clients"), SeparateTokens),
            (CallerIdentity{kSharedToken, kClient}));
  for (const char* token : {"operators", "members"}) {
    EXPECT_EQ(Connect(true, Token(token), SeparateTokens),
              (CallerIdentity{kSharedToken, kOperator}));
  }
  EXPECT_EQ(Connect(true, Token("other"), SeparateTokens), std::nullopt);
}

TEST_F(IdentityTest, ATokenForClientsAloneWouldProtectNothing) {
  Make({.adjust = [](int, ManagerOptions& options) {
    options.client_authenticator = MakeStaticAuthenticator({"clients"});
  }});
  EXPECT_TRUE(absl::IsInvalidArgument(cluster().Start(0)));
}

TEST_F(IdentityTest, AJwtProvesItsSubject_AndOneFromAnotherClockIsLogged) {
  const auto jwt = [](ManagerOptions& options) {
    options.authenticator = *MakeJwtAuthenticator({.secrets = {"s"}, .clock = options.clock});
  };
  EXPECT_EQ(Connect(true, jwt, jwt), (CallerIdentity{kJwt, kClient, "alice"}));
  const auto with_client_tokens = [&](ManagerOptions& options) {
    jwt(options);
    options.client_authenticator = MakeStaticAuthenticator({"clients"});
  };
  EXPECT_EQ(Connect(true, jwt, with_client_tokens), (CallerIdentity{kJwt, kClient, "alice"}));

  const auto ahead = [](ManagerOptions& options) {
    const auto clock = std::make_shared<testing::VirtualClock>();
    clock->Advance(minutes(3));
    options.authenticator = *MakeJwtAuthenticator({.secrets = {"s"}, .clock = clock});
  };
  EXPECT_EQ(Connect(true, ahead, jwt), std::nullopt);
  cluster().RunFor(seconds(30));
  EXPECT_EQ(cluster().log(1).Count("ahead: the clocks differ", LogLevel::kWarning), 1u);
}

TEST_F(IdentityTest, AClientUnderAMembersNameIsKeptApart_AndTheMemberStays) {
  for (const bool member_dials : {true, false}) {
    std::vector<std::string> names = testing::NamesForDialDirection(member_dials);
    names.emplace_back("http://elsewhere:1");
    cluster_.reset();
    Make({.nodes = 3,
          .names = names,
          .add_peers = false,
          .clients = {2},
          .adjust = [=](int node, ManagerOptions& options) {
            if (node == 2) options.local = names[0];
          }});
    for (const auto& [from, to] : {std::pair(0, 1), {1, 0}, {2, 1}}) {
      ASSERT_TRUE(cluster().Start(from).ok());
      ASSERT_TRUE(cluster().manager(from).AddPeer(cluster().name(to)).ok());
      cluster().RunFor(seconds(3));
    }
    const Caller client = cluster().manager(1).Connections().at(1);
    EXPECT_EQ(client.host, names[0] + " (client)");
    EXPECT_EQ(client.identity.role, kClient);
    EXPECT_EQ(Stats(1, 0).connects, 1u);
    EXPECT_TRUE(cluster().Connected(0, 1));
  }
}

TEST_F(IdentityTest, AClosedConnectionComesBackUnderANewNumber) {
  ASSERT_TRUE(Connect(false, Token(""), Token("")).has_value());
  Manager& server = cluster().manager(1);
  const uint64_t first = server.Connections().at(0).connection;
  EXPECT_TRUE(server.Disconnect(first).ok());
  cluster().RunFor(seconds(5));
  EXPECT_EQ(Drops(1, 0, "close-by-operator"), 1u);
  EXPECT_GT(server.Connections().at(0).connection, first);
  EXPECT_TRUE(absl::IsNotFound(server.Disconnect(first)));
}

}  // namespace
}  // namespace grid
