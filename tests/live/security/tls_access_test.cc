// What certificates prove, and the settings that must not end in plaintext.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <boost/asio/use_future.hpp>

#include "grid/jwt_authenticator.h"
#include "grid/node.h"
#include "grid/shared_listener.h"
#include "grid/testing/capture_log.h"
#include "tests/live/raw_socket.h"
#include "tests/live/test_certificates.h"
#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

constexpr MessageType<int, int> kCountCalls{"access.count"};
struct Vault : Actor {
  Vault() {
    On(kCountCalls, [this](int, ActorContext&) { return ++calls; });
  }
  int calls = 0;
};

class TlsAccessTest : public ::testing::Test {
 protected:
  TlsFiles Tls(const std::string& name, const std::string& hosts = "DNS:nowhere.test") {
    const CertificateFiles files = pki_.Issue(name, hosts);
    return {files.certificate, files.key, pki_.ca_file(), /*require_client_certificate=*/true};
  }
  TlsFiles ServerTls() { return Tls("server", "IP:127.0.0.1"); }
  // Waits until `server` has accepted `caller` or refused it for `reason`, and says which.
  static bool Accepts(Manager& server, Manager& caller, const std::string& reason) {
    EXPECT_TRUE(caller.AddPeer(server.local()).ok() && caller.Start().ok());
    const auto connected = [&] {
      return caller.Connection(server.local()).state() == ConnectionState::kConnected;
    };
    EXPECT_TRUE(WaitUntil([&] { return connected() || server.Stats().refused[reason] > 0; }));
    return connected();
  }

  TestCertificates pki_{"authority"};
  const Names names_{"https"};
  const std::shared_ptr<testing::CaptureLog> log_ =
      std::make_shared<testing::CaptureLog>(RealClock());
};

TEST_F(TlsAccessTest, AServerWithTlsSettingsNeverListensInPlaintext) {
  const std::string address = AddressOf(names_.node);
  TlsFiles only_certificate = ServerTls();
  only_certificate.require_client_certificate = false;
  const TlsFiles only_demand{.require_client_certificate = true};
  for (const auto& [name, tls] : {std::pair(address, only_certificate),
                                  {"http://" + address, only_certificate},
                                  {"http://" + address, only_demand},
                                  {names_.node, only_demand}}) {
    Manager manager({.local = name, .tls = tls, .log = log_});
    ASSERT_TRUE(manager.Start().ok()) << "a manager that only dials may have them";
    EXPECT_TRUE(absl::IsInvalidArgument(manager.Listen(address).status())) << name;
    EXPECT_TRUE(absl::IsInvalidArgument(SharedListener({}).AddRoute(manager))) << name;
  }
  EXPECT_FALSE(SharedListener({.tls = only_demand}).Start(address).ok());
  Manager mutual({.local = names_.node, .tls = ServerTls(), .log = log_});
  EXPECT_FALSE(SharedListener({.tls = only_certificate}).AddRoute(mutual).ok());

  EXPECT_THAT(
      std::string(
          Node({.local = "http://" + address, .manager = {.tls = ServerTls()}}).Start().message()),
      HasSubstr("would listen in plaintext"));
  EXPECT_EQ(Node({.local = address, .manager = {.tls = ServerTls()}}).name(), names_.node);
  EXPECT_THAT(std::string(Node({.local = address, .mutual_tls = "on"}).Start().message()),
              HasSubstr("needs NodeOptions::tls_cert"));
}

TEST_F(TlsAccessTest, ACallerWithTheWrongSchemeIsToldSo) {
  const std::string address = AddressOf(names_.node);
  for (const bool secure : {true, false}) {
    Manager server({.local = (secure ? "https://" : "http://") + address,
                    .tls = secure ? ServerTls() : TlsFiles(),
                    .log = log_});
    ASSERT_TRUE(server.Start().ok() && server.Listen(address).ok());
    const std::string dialed = (secure ? "http://" : "https://") + address;
    Manager caller({.local = "teller", .client = true, .log = log_});
    ASSERT_TRUE(caller.AddPeer(dialed).ok() && caller.Start().ok());
    ASSERT_TRUE(WaitUntil([&] { return !caller.Connection(dialed).Stats().error.empty(); }));
    EXPECT_THAT(caller.Connection(dialed).Stats().error,
                HasSubstr(secure ? "use https://" : "use http://"));
  }
}

TEST_F(TlsAccessTest, AMembersCertificateMustBeValidForItsHost) {
  for (const auto& [hosts, any, accepted] : {std::tuple("IP:127.0.0.1", false, true),
                                             {"IP:127.0.0.2", false, false},
                                             {"IP:127.0.0.2", true, true}}) {
    TlsFiles tls = ServerTls();
    tls.allow_any_member_certificate = any;
    Manager server({.local = names_.node, .tls = tls, .log = log_});
    ASSERT_TRUE(server.AddPeer(names_.dialler).ok() && server.StartListening().ok());
    Manager member({.local = names_.dialler, .tls = Tls("member", hosts), .log = log_});
    ASSERT_EQ(Accepts(server, member, "bad-certificate"), accepted) << hosts;
    if (!accepted) continue;
    EXPECT_EQ(server.Connections().at(0).identity,
              (CallerIdentity{IdentitySource::kCertificate, CallerRole::kMember,
                              "CN=member,O=Grid Test"}));
    EXPECT_EQ(member.Connections().at(0).identity.subject, "CN=server,O=Grid Test");
  }
}

TEST_F(TlsAccessTest, TheCertificateOfAProxyMakesNoOperator) {
  for (const bool proxy : {false, true}) {
    TlsFiles tls = ServerTls();
    tls.allow_any_member_certificate = proxy;
    Manager server({.local = names_.node, .tls = tls, .log = log_});
    ASSERT_TRUE(server.StartListening().ok());
    Manager client(
        {.local = "ops", .client = true, .tls = Tls("ops", "URI:urn:grid:operator"), .log = log_});
    ASSERT_TRUE(Accepts(server, client, "bad-certificate"));
    EXPECT_EQ(server.Connections().at(0).identity.role,
              proxy ? CallerRole::kClient : CallerRole::kOperator);
  }
}

TEST_F(TlsAccessTest, AClientCannotEvictOneWithAnotherCertificate) {
  Manager server({.local = names_.node, .tls = ServerTls(), .log = log_});
  ASSERT_TRUE(server.StartListening().ok());
  Manager alice({.local = "teller", .client = true, .tls = Tls("alice"), .log = log_});
  ASSERT_TRUE(Accepts(server, alice, "name-taken"));
  Manager bob({.local = "teller", .client = true, .tls = Tls("bob"), .log = log_});
  EXPECT_FALSE(Accepts(server, bob, "name-taken"));
  EXPECT_EQ(server.Connections().at(0).tls_subject, "CN=alice,O=Grid Test");
}

TEST_F(TlsAccessTest, BehindAProxy_ASharedTokenCannotEvictTheBearerOfAJwt) {
  const auto jwts = MakeJwtAuthenticator({.secrets = {std::string(32, 's')}}).value();
  ManagerOptions options{
      .local = names_.node, .authenticator = jwts, .tls = ServerTls(), .log = log_};
  options.tls.allow_any_member_certificate = true;
  options.client_authenticator = MakeStaticAuthenticator({"shared"});
  Manager server(options);
  ASSERT_TRUE(server.StartListening().ok());
  const TlsFiles proxy = Tls("proxy");
  Manager bearer(
      {.local = "teller", .client = true, .authenticator = jwts, .tls = proxy, .log = log_});
  ASSERT_TRUE(Accepts(server, bearer, "name-taken"));
  Manager other({.local = "teller", .client = true, .token = "shared", .tls = proxy, .log = log_});
  EXPECT_FALSE(Accepts(server, other, "name-taken"));
}

TEST_F(TlsAccessTest, AlternativeNamesArePartOfAnIdentity_AndProtectAClientsName) {
  Manager server({.local = names_.node, .tls = ServerTls(), .log = log_});
  ASSERT_TRUE(server.StartListening().ok());
  Manager first({.local = "app",
                 .client = true,
                 .tls = Tls("workload", "URI:spiffe://shop/a,DNS:A.shop.test,email:a@shop.test")});
  ASSERT_TRUE(Accepts(server, first, "name-taken"));
  EXPECT_THAT(
      server.Connections().at(0).identity.alternative_names,
      ::testing::ElementsAre("dns:a.shop.test", "email:a@shop.test", "uri:spiffe://shop/a"));
  TlsFiles tls = Tls("workload", "URI:spiffe://shop/b");  // the same subject
  Manager second({.local = "app", .client = true, .tls = tls, .log = NullLog()});
  EXPECT_FALSE(Accepts(server, second, "name-taken"));
}

TEST_F(TlsAccessTest, AnIssuingCaWorksWithoutItsRoot_WhoseOtherCertificatesStayOutside) {
  TestCertificates issuing("issuing", pki_);
  const auto of_issuing = [&](const char* name) {
    const CertificateFiles files = issuing.Issue(name, "IP:127.0.0.1");
    return TlsFiles{files.certificate, files.key, issuing.ca_file(), true};
  };
  Manager server({.local = names_.node, .tls = of_issuing("server"), .log = log_});
  ASSERT_TRUE(server.StartListening().ok());
  Manager inside({.client = true, .tls = of_issuing("alice")});
  EXPECT_TRUE(Accepts(server, inside, "tls"));
  TlsFiles of_root = Tls("mallory");
  of_root.ca_file = issuing.ca_file();
  Manager outside({.client = true, .tls = of_root, .log = NullLog()});
  EXPECT_FALSE(Accepts(server, outside, "tls"));
}

TEST_F(TlsAccessTest, ReplacingTheCaKeepsRenewedConnections_AndEndsTheOthers) {
  const TempDir folder;
  const std::string cas = folder.File("ca.pem");
  const auto install = [](const std::string& path, const std::string& text) {
    WriteFile(path + ".new", text);
    std::filesystem::rename(path + ".new", path);
  };
  install(cas, ReadWholeFile(pki_.ca_file()));
  TlsFiles of_server = ServerTls(), of_alice = Tls("alice"), of_bob = Tls("bob");
  of_server.ca_file = of_alice.ca_file = cas;
  Manager server({.local = names_.node, .tls = of_server, .log = log_});
  ASSERT_TRUE(server.StartListening().ok());
  Manager alice({.local = "alice", .client = true, .tls = of_alice, .log = log_});
  Manager bob({.local = "bob", .client = true, .tls = of_bob, .log = NullLog()});
  ASSERT_TRUE(Accepts(server, alice, "tls") && Accepts(server, bob, "tls"));

  TestCertificates next("next");
  install(cas, ReadWholeFile(pki_.ca_file()) + ReadWholeFile(next.ca_file()));
  // Wait for both ends, because each would apply two quick changes as one.
  const auto applied = [&](size_t changes) {
    return log_->Count("applied the new content of " + of_server.certificate_file) == changes &&
           log_->Count(" are renewed") == changes;
  };
  ASSERT_TRUE(WaitUntil([&] { return applied(1); }));
  for (const auto& [tls, files] : {std::pair(of_server, next.Issue("server", "IP:127.0.0.1")),
                                   {of_alice, next.Issue("alice", "DNS:nowhere.test")}}) {
    install(tls.key_file, ReadWholeFile(files.key));
    install(tls.certificate_file, ReadWholeFile(files.certificate));
  }
  ASSERT_TRUE(WaitUntil([&] { return applied(2); }));
  install(cas, ReadWholeFile(next.ca_file()));
  ASSERT_TRUE(WaitUntil(
      [&] { return server.Connections().size() == 1 && log_->Count(" are renewed") == 3; }));
  EXPECT_EQ(server.Connections().at(0).host, "alice");
  EXPECT_EQ(alice.Connection(names_.node).Stats().connects, 1u);
  EXPECT_EQ(log_->Count("closing the connection of"), 1u);
}

TEST_F(TlsAccessTest, TrustedCallers_SubjectsMatchOnlyCertificates_AndGuardStopping) {
  Node node({.local = names_.node, .manager = {.tls = ServerTls(), .log = log_}});
  node.Host(Kind{.path = *Path::Parse("bank/vault"),
                 .factory = KindFactory([] { return std::make_unique<Vault>(); }),
                 .activation = Activation::OnCall(),
                 .options = {.trusted_callers = {"CN=admin", "CN=alice, O=Grid Test", "teller"}}});
  ASSERT_TRUE(node.Start().ok());
  const auto count = [](const Node& caller) {
    return caller.To("bank/vault/1").Call(kCountCalls, 0, boost::asio::use_future).get();
  };
  const StopRequest kill{
      .name = *Name::Parse("bank/vault/1"), .member = node.name(), .mode = StopMode::kKill};
  for (const auto& [name, certificate, trusted] : {std::tuple("CN=admin", "bob", false),
                                                   {"anybody", "alice", true},
                                                   {"teller", "bob", true}}) {
    const int before = count(node).value().value;
    Node client({.local = name,
                 .members = {node.name()},
                 .client = true,
                 .manager = {.tls = Tls(certificate), .log = NullLog()}});
    ASSERT_TRUE(client.Start().ok());
    const auto expected = trusted ? absl::StatusCode::kOk : absl::StatusCode::kPermissionDenied;
    EXPECT_EQ(count(client).status().code(), expected) << name;
    EXPECT_EQ(client.starter().Stop(kill, boost::asio::use_future).get().status().code(), expected);
    if (!trusted) {
      EXPECT_EQ(count(node).value().value, before + 1) << "it lives on";
    }
    ASSERT_TRUE(WaitUntil([&] { return count(node).ok(); }));
  }
  EXPECT_EQ(log_->Count("stop bank/vault/1, requested by anybody (client, certificate CN=alice",
                        LogLevel::kInfo),
            1u);
  EXPECT_EQ(log_->Count("stop bank/vault/1, requested by CN=admin (client, certificate CN=bob",
                        LogLevel::kWarning),
            1u);
}

TEST_F(TlsAccessTest, WebPagesOfOtherSitesAreRefused) {
  const uint16_t port = FreePort();
  Manager server({.local = absl::StrCat("127.0.0.1:", port),
                  .log = log_,
                  .allowed_origins = {"https://app.test"}});
  ASSERT_TRUE(server.StartListening().ok());
  const auto status_for = [&](const std::string& origin, const std::string& host = "localhost") {
    std::string request = UpgradeRequest("Origin: " + origin + "\r\n");
    RawSocket socket(port);
    socket.Send(request.replace(request.find("localhost"), 9, host));
    return socket.ReadUntil("\r\n");
  };
  EXPECT_THAT(status_for("https://app.test"), StartsWith("HTTP/1.1 101"));
  EXPECT_THAT(status_for("http://localhost"), StartsWith("HTTP/1.1 101"));
  for (const char* origin : {"http://other.test", "http://localhost:8080", "null", ""}) {
    EXPECT_THAT(status_for(origin), StartsWith("HTTP/1.1 403")) << origin;
  }
  EXPECT_THAT(status_for("http://rebound.test", "rebound.test"), StartsWith("HTTP/1.1 403"));
  EXPECT_EQ(server.Stats().refused["http-bad-origin"], 5u);
}

}  // namespace
}  // namespace grid::live
