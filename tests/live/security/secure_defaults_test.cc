// What is protected without any option, and after an ordinary slip.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_replace.h"
#include "grid/authenticator.h"
#include "grid/base/host_url.h"
#include "grid/jwt_authenticator.h"
#include "grid/node.h"
#include "grid/shared_listener.h"
#include "tests/live/test_certificates.h"
#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;

class SecureDefaultsTest : public ::testing::Test {
 protected:
  std::string Saved(const std::string& name, const std::string& text) const {
    WriteFile(dir_.File(name), text);
    return dir_.File(name);
  }
  Arguments Token(const std::string& token) const { return {"--token-file", Saved(token, token)}; }
  TlsFiles MutualTls() {
    const CertificateFiles files = pki_.Issue("server", "IP:127.0.0.1");
    return {files.certificate, files.key, pki_.ca_file(), /*require_client_certificate=*/true};
  }
  Arguments Holder(const std::string& name, const std::string& hosts) {
    const CertificateFiles files = pki_.Issue(name, hosts);
    return {"--tls-ca", pki_.ca_file(), "--tls-cert", files.certificate, "--tls-key", files.key};
  }
  // The commands that the node does not deny to a caller, of those that administer it.
  static std::string Rights(const std::string& node, const Arguments& caller) {
    const Arguments at = Arguments{"--remote", node} + caller;
    const Arguments call = Arguments{kGridctl, "call", "78"} + at;
    EXPECT_EQ(RunProgram(call).status, 0);
    std::string rights;
    for (const Arguments& command : {Arguments{"log-level", "info"}, Arguments{"reload"},
                                     Arguments{"trace", "--count", "1"}}) {
      Process process(Arguments{kGridctl} + command + at);
      // Make calls until the trace shows one, or is refused.
      EXPECT_TRUE(command[0] != "trace" || WaitUntil([&] {
                    if (process.WaitForStderr("needs", seconds(1)) ||
                        process.out().find("78") != std::string::npos)
                      return true;
                    RunProgram(call);
                    return false;
                  }));
      if (process.Wait(kLimit) == 0) {
        rights += command[0] + " ";
      } else {
        EXPECT_THAT(process.err(), HasSubstr("needs the credentials of an operator"));
      }
    }
    return rights;
  }

  static constexpr char kAllRights[] = "log-level reload trace ";
  TempDir dir_;
  TestCertificates pki_{"authority"};
  const Names names_;
};

TEST_F(SecureDefaultsTest, ListeningBeyondLoopbackNeedsCredentials) {
  TlsFiles one_way = MutualTls();
  one_way.require_client_certificate = false;
  const std::string http = "http://127.0.0.1:1", https = "https://127.0.0.1:1";
  const std::pair<ManagerOptions, bool> servers[] = {
      {{.local = http}, false},
      {{.local = https, .tls = one_way}, false},
      {{.local = http, .authenticator = MakeStaticAuthenticator({""})}, false},
      {{.local = http, .authenticator = MakeStaticAuthenticator({"new", ""})}, false},
      {{.local = http, .token = "t", .client_authenticator = MakeStaticAuthenticator({})}, false},
      {{.local = http, .token = "t"}, true},
      {{.local = https, .tls = MutualTls()}, true},
      {{.local = http, .insecure = true}, true}};
  for (const auto& [options, allowed] : servers) {
    Manager manager(options);
    ASSERT_EQ(manager.Start(), absl::OkStatus());
    EXPECT_TRUE(manager.Listen("127.0.0.2:0").ok());
    EXPECT_TRUE(manager.Listen("unix:" + dir_.File("socket")).ok());
    const auto expected = allowed ? absl::StatusCode::kOk : absl::StatusCode::kInvalidArgument;
    for (const char* address : {":0", "0.0.0.0:0"})
      EXPECT_EQ(manager.Listen(address).status().code(), expected);

    SharedListener before({.tls = options.tls}), after({.tls = options.tls}),
        local({.tls = options.tls});
    ASSERT_TRUE(before.AddRoute(manager).ok() && after.Start(":0").ok() &&
                local.Start("127.0.0.1:0").ok());
    EXPECT_EQ(before.Start(":0").status().code(), expected);
    EXPECT_EQ(after.AddRoute(manager).code(), expected);
    EXPECT_EQ(local.AddRoute(manager), absl::OkStatus());
  }
}

TEST_F(SecureDefaultsTest, CheckFindsAnAdminPortThatNeedsAToken) {
  const auto warnings = [&](const Arguments& more) {
    return RunProgram(Arguments{kGridnode, "--check", "--local", names_.node} + more).err;
  };
  const auto names_the_flag = ::testing::HasSubstr("--admin-token-file");
  EXPECT_THAT(warnings(Token("t") + Arguments{"--admin", ":7421"}), names_the_flag);
  EXPECT_THAT(warnings(Token("t") + Arguments{"--admin", "127.0.0.1:7421"}),
              ::testing::Not(names_the_flag));
  EXPECT_THAT(warnings({"--admin", ":7421"}), names_the_flag);
  EXPECT_THAT(warnings({"--admin", "127.0.0.1:7421", "--admin-host", "a.test"}), names_the_flag);
  EXPECT_THAT(warnings({"--admin", ":7421", "--insecure"}), ::testing::Not(names_the_flag));
}

TEST_F(SecureDefaultsTest, GridnodeAndItsCheckRefuseAnOpenPort) {
  const Arguments open = {"--local", names_.node, "--listen", ":" + PortOf(names_.node)};
  for (const Arguments& more : {Arguments(), Arguments{"--check"}, Arguments{"--insecure=false"}}) {
    const Result result = RunProgram(Arguments{kGridnode} + open + more);
    EXPECT_EQ(result.status, 2);
    EXPECT_THAT(result.err, OneLineWith("set --token-file or --mutual-tls, or --insecure"));
  }
  for (const Arguments& more :
       {Token("t"), Arguments{"--insecure"}, Arguments{"--config", Saved("c", "insecure: true")}}) {
    EXPECT_EQ(RunProgram(Arguments{kGridnode, "--check"} + open + more).status, 0);
    EXPECT_NE(StartNode(open + more), nullptr);
  }
  EXPECT_EQ(RunProgram({kGridnode, "--check", "--local", "[::ffff:127.0.0.1]:7420"}).status, 0);
}

TEST_F(SecureDefaultsTest, AnUnsetVariableSwitchesNoProtectionOff) {
  for (const Arguments& slip :
       {Arguments{"--token-file", ""}, Arguments{"--mutual-tls", ""},
        Arguments{"--access-rules", ""}, Arguments{"--config", ""},
        Arguments{"--config", Saved("a", "jwt-secret-file: ''")}, Arguments{"--insecure="},
        Arguments{"--config", Saved("b", "insecure: ''")}}) {
    const Result result =
        RunProgram(Arguments{kGridnode, "--check", "--local", names_.node} + slip);
    EXPECT_EQ(result.status, 2) << slip[0];
    EXPECT_THAT(result.err, OneLineWith("is empty"));
  }
  EXPECT_EQ(RunProgram({kGridnode, "--check", "--local", names_.node, "--zone", "--access-rules=r"})
                .status,
            2);
  EXPECT_THAT(RunProgram({kGridctl, "status", "--remote", names_.node, "--tls-ca", ""}).err,
              OneLineWith("--tls-ca: is empty"));
  // These two are meant as they are written.
  EXPECT_EQ(
      RunProgram({kGridnode, "--check", "--local", names_.node, "--zone=--access-rules=r"}).status,
      0);
  EXPECT_EQ(RunProgram({"/usr/bin/env", "XDG_CONFIG_HOME=" + dir_.File(""), kGridctl, "context",
                        "plain", "--remote", names_.node, "--tls-ca", ""})
                .status,
            0);
}

TEST_F(SecureDefaultsTest, MutualTlsNeedsItsOwnCa) {
  TlsFiles tls = MutualTls();
  tls.ca_file.clear();
  Manager manager({.local = "https://127.0.0.1:1", .tls = tls});
  EXPECT_THAT(manager.StartListening("127.0.0.1:0").status().ToString(), HasSubstr("ca_file"));
  EXPECT_THAT(SharedListener({.tls = tls}).Start("127.0.0.1:0").status().ToString(),
              HasSubstr("ca_file"));
}

TEST_F(SecureDefaultsTest, AClientWithACaSendsNoTokenInPlaintext) {
  ManagerOptions options{.client = true, .token = "t", .tls = {.ca_file = pki_.ca_file()}};
  Manager client(options);
  ASSERT_TRUE(client.AddPeer("a:1").ok());
  EXPECT_EQ(client.Connection("a:1").host(), "https://a:1");
  EXPECT_THAT(client.AddPeer("HTTP://b:1").ToString(), HasSubstr("plaintext"));
  EXPECT_TRUE(client.AddPeer("unix:/run/c").ok() &&
              client.AddPeer("http://d:1", "unix:/run/d").ok());
  options.insecure = true;
  EXPECT_TRUE(Manager(options).AddPeer("http://b:1").ok());
  EXPECT_TRUE(Manager({.client = true, .tls = options.tls}).AddPeer("http://b:1").ok());

  // A client of a cluster has further ways to dial a member.
  const auto node = StartNode(Arguments{"--local", names_.node} + Token("t"));
  for (const char* command : {"status", "names"}) {
    EXPECT_THAT(RunProgram(Arguments{kGridctl, command, "--remote", names_.node, "--tls-ca",
                                     pki_.ca_file()} +
                           Token("t"))
                    .err,
                HasSubstr("plaintext"));
  }
  Node guest({.members = {names_.node},
              .client = true,
              .start_timeout = seconds(1),
              .manager = {.token = "t", .tls = options.tls, .log = NullLog()}});
  EXPECT_THAT(guest.Start().ToString(), HasSubstr("plaintext"));
}

TEST_F(SecureDefaultsTest, AnExposedAdminPortShowsASecuredNodeOnlyWithTheAdminToken) {
  const Arguments admin = {"--admin-token-file", Saved("admin", "sesame")};
  for (const bool has_token : {true, false}) {
    const auto node = StartNode(Arguments{"--local", names_.node, "--admin",
                                          ":" + PortOf(names_.other), "--start-timeout", "1m"} +
                                Token("t") + (has_token ? admin : Arguments()));
    const auto get = [&](const char* path, const std::string& token) {
      return Http(names_.other, "HEAD", path, "Authorization: Bearer " + token + "\r\n");
    };
    for (const char* path : {"/status.json", "/cluster.json", "/names.json", "/calls"}) {
      for (const char* wrong : {"", "t"})
        EXPECT_THAT(get(path, wrong), StartsWith("HTTP/1.1 403")) << path;
      EXPECT_THAT(get(path, "sesame"), StartsWith(has_token ? "HTTP/1.1 200" : "HTTP/1.1 403"))
          << path;
    }
    for (const char* path : {"/healthz", "/readyz", "/metrics", "/console"})
      EXPECT_THAT(get(path, ""), StartsWith("HTTP/1.1 200")) << path;
  }
}

TEST_F(SecureDefaultsTest, AClientsTokenDoesNotAdminister) {
  const auto node = StartNode(Arguments{"--local", names_.node, "--client-token-file",
                                        Token("c")[1], "--operator-token-file", Token("o")[1]} +
                              Token("m"));
  EXPECT_EQ(Rights(names_.node, Token("c")), "");
  EXPECT_TRUE(node->WaitForStderr("trace, requested by", kLimit));
  EXPECT_EQ(Rights(names_.node, Token("o")), kAllRights);
  const auto shared = StartNode(Arguments{"--local", names_.other} + Token("m"));
  EXPECT_EQ(Rights(names_.other, Token("m")), kAllRights);
}

TEST_F(SecureDefaultsTest, AClientsCertificateDoesNotAdminister) {
  const std::string name = Names("https").node;
  const Arguments member = Holder("member", "IP:127.0.0.1");
  const auto node = StartNode(Arguments{"--local", name, "--mutual-tls", "on"} + member);
  EXPECT_EQ(Rights(name, Holder("ann", "DNS:ann.test")), "");
  EXPECT_EQ(Rights(name, member), kAllRights);
}

TEST_F(SecureDefaultsTest, AClientsJwtDoesNotAdminister) {
  const Arguments secret = {"--jwt-secret-file", Saved("secret", "secret")};
  const auto node = StartNode(Arguments{"--local", names_.node} + secret);
  const std::string jwt =
      MakeJwtAuthenticator({.secrets = {"secret"}}).value()->MakeToken("ann", "").value();
  EXPECT_EQ(Rights(names_.node, {"--local", "ann", "--token-file", Saved("jwt", jwt)}), "");
  EXPECT_EQ(Rights(names_.node, secret), kAllRights);
}

TEST_F(SecureDefaultsTest, NoMessageQuotesThePasswordOfAUrl) {
  for (const char* login : {"ann:hunter2@", "ann:hunter2,/#@hunter2@"}) {
    for (const Arguments& flags :
         {Arguments{"--peer", "http://%a:1"}, Arguments{"--peer", "%a:1"},
          Arguments{"--peer", "consul://%a:1/s"}, Arguments{"--peer", "dns://%a:1"},
          Arguments{"--join", "%a:1"}, Arguments{"--listen", "%a:1"}, Arguments{"--admin", "%a:1"},
          Arguments{"--directory", "etcd://%a:1,b:1"},
          Arguments{"--directory", "hosted:http://%a:1"}, Arguments{"--pear", "http://%a:1"},
          Arguments{"--peer=kubernetes://a/b", "--kubernetes-server=https://%a:1"}}) {
      const Result result = RunProgram({kGridnode, "--check", "--local", names_.node, flags[0],
                                        absl::StrReplaceAll(flags[1], {{"%", login}})});
      EXPECT_EQ(result.status, 2) << flags[1];
      EXPECT_THAT(result.out + result.err, Not(HasSubstr("hunter2")));
    }
  }
  EXPECT_EQ(WithoutUserInfo("consul://a:1/s?token=hunter2"), "consul://a:1/s?(hidden)");
  EXPECT_EQ(WithoutUserInfo("a/b=db:sql://ann:hunter2@c/d"), "a/b=db:sql://(hidden)@c/d");
  EXPECT_EQ(WithoutUserInfo("unix:/a, http://ann:hunter2@b"), "unix:/a, http://(hidden)@b");
  EXPECT_THAT(Manager({.client = true}).AddPeer("http://ann:hunter2@a").ToString(),
              Not(HasSubstr("hunter2")));
  for (const char* kept : {"unix:///run/a@1.sock", "hosted:unix:/a@1", "/etc/a:b@c", "gridctl@a:1",
                           "a/b=owner:ann@example.com"})
    EXPECT_EQ(WithoutUserInfo(kept), kept);
}

}  // namespace
}  // namespace grid::live
