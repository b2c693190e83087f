// Each way in which a connection arrives or is dialed has the same protection.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>
#include <boost/beast/http/empty_body.hpp>
#include <sstream>
#include <string>
#include <utility>

#include "grid/beast_accept.h"
#include "grid/jwt_authenticator.h"
#include "grid/membership/gossip_membership.h"
#include "grid/node.h"
#include "tests/live/etcd_process.h"
#include "tests/live/test_certificates.h"
#include "tests/live/tools_fixture.h"

namespace grid::live::ways_in_test {
namespace {

using boost::asio::ip::tcp;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;

class WaysInTest : public ::testing::Test {
 protected:
  std::string Saved(const std::string& name, const std::string& text) const {
    WriteFile(dir_.File(name), text);
    return dir_.File(name);
  }
  Arguments Token() const { return {"--token-file", Saved("token", "0123456789abcdef")}; }
  Arguments Certificate() const {
    return {"--tls-ca", pki_.ca_file(), "--tls-cert", files_.certificate, "--tls-key", files_.key};
  }
  Arguments MutualTls() const { return Certificate() + Arguments{"--mutual-tls", "on"}; }
  TlsFiles Tls(bool mutual) const {
    return {files_.certificate, files_.key, pki_.ca_file(), mutual};
  }
  static Result Check(const Arguments& flags) {
    return RunProgram(Arguments{kGridnode, "--check"} + flags);
  }

  TempDir dir_;
  TestCertificates pki_{"authority"};
  const CertificateFiles files_ = pki_.Issue("member", "IP:127.0.0.1");
  const Names plain_, secure_{"https"};
};

// --- Dials ---

TEST_F(WaysInTest, AMemberWithTlsFilesAddsNoHttpPeer) {
  const std::string& local = secure_.node;
  const std::pair<ManagerOptions, bool> members[] = {
      {{.local = local, .tls = Tls(/*mutual=*/true)}, false},
      {{.local = local, .token = "t", .tls = Tls(/*mutual=*/false)}, false},
      {{.local = plain_.node, .token = "t", .tls = {.ca_file = pki_.ca_file()}}, false},
      {{.local = local, .tls = Tls(/*mutual=*/false)}, true},
      {{.local = local, .token = "t", .tls = Tls(/*mutual=*/true), .insecure = true}, true}};
  for (const auto& [options, allowed] : members) {
    Manager manager(options);
    EXPECT_EQ(manager.AddPeer(plain_.other).ok(), allowed);
    EXPECT_EQ(manager.AddPeer(plain_.dialled, "127.0.0.2").ok(), allowed);
    EXPECT_EQ(manager.AddPeer(plain_.dialler, "unix:" + dir_.File("a")), absl::OkStatus());
    EXPECT_EQ(manager.AddPeer("unix:" + dir_.File("b")), absl::OkStatus());
  }
}

TEST_F(WaysInTest, CheckFindsAnHttpNameOfAMemberWithMutualTls) {
  for (const char* flag : {"--peer", "--join"}) {
    const Arguments flags = Arguments{"--local", secure_.node, flag, plain_.node} + MutualTls();
    EXPECT_EQ(Check(flags).status, 2) << flag;
    EXPECT_THAT(Check(flags).err, OneLineWith("--insecure")) << flag;
    EXPECT_THAT(Check(flags + Arguments{"--insecure"}).err, Not(HasSubstr("plaintext"))) << flag;
  }
}

TEST_F(WaysInTest, ANewListOfMembersWithAnHttpNameIsRefused) {
  Node node({.local = secure_.node,
             .directory = "none",
             .manager = {.tls = Tls(/*mutual=*/true), .log = NullLog()}});
  ASSERT_EQ(node.Start(), absl::OkStatus());
  EXPECT_THAT(node.SetMembers({secure_.node, plain_.node}).ToString(), HasSubstr("plaintext"));
  EXPECT_EQ(node.SetMembers({secure_.node, secure_.other}), absl::OkStatus());
}

TEST_F(WaysInTest, AnHttpNameFromEtcdIsNotDialed) {
  const EtcdProcess etcd;
  const Arguments directory = {"--directory", "etcd://" + AddressOf(etcd.url()), "--start-timeout",
                               "1m"};
  const auto member = StartNode(Arguments{"--local", secure_.node} + directory + MutualTls());
  const auto stranger = StartNode(Arguments{"--local", plain_.node} + directory);
  ASSERT_TRUE(member != nullptr && stranger != nullptr);
  EXPECT_TRUE(member->WaitForStderr(plain_.node + " would connect in plaintext", kLimit));
  const Result seen = RunProgram({kGridctl, "connections", "--remote", plain_.node});
  EXPECT_EQ(seen.status, 0) << seen.err;
  EXPECT_THAT(seen.out, Not(HasSubstr(secure_.node)));
}

TEST_F(WaysInTest, CheckWarnsOfAMemberThatWouldNotDialNamesLikeItsOwn) {
  const Arguments etcd = {"--local", plain_.node, "--directory", "etcd://127.0.0.1:1"};
  for (const Arguments& tls : {Arguments{"--tls-ca", pki_.ca_file()}, {"--peer", secure_.node}}) {
    EXPECT_THAT(Check(etcd + tls).err, HasSubstr("only with TLS; set --insecure"));
    EXPECT_EQ(Check(etcd + tls).status, 1);
    EXPECT_EQ(Check(etcd + tls + Arguments{"--insecure"}).status, 0);
    EXPECT_EQ(Check(Arguments{"--local", plain_.node} + tls).status, 0) << "it learns no name";
  }
}

TEST_F(WaysInTest, AServiceThatIsAddedAfterTheStartDoesNotMakeANodeUseTls) {
  const EtcdProcess etcd;
  NodeOptions options{.local = plain_.node, .directory = "etcd://" + etcd.address()};
  options.start_timeout = kLimit;
  Node node(options);
  ASSERT_EQ(node.Start(), absl::OkStatus());
  ASSERT_EQ(node.manager().AddPeer(secure_.other), absl::OkStatus());
  const auto other = StartNode({"--local", plain_.other, "--directory", options.directory});
  EXPECT_TRUE(WaitUntil([&] {
    return node.manager().Connection(plain_.other).state() == ConnectionState::kConnected;
  }));
}

TEST_F(WaysInTest, ASocketIsDialedIfItIsASeedOrTheNameToJoin) {
  const std::string socket = "unix://" + dir_.File("socket");
  const auto first = StartNode({"--local", socket, "--allow-join", "*", "--tls-ca", pki_.ca_file(),
                                "--token-file", Token()[1]});
  NodeOptions options{.local = secure_.node, .manager = {.tls = Tls(/*mutual=*/false)}};
  options.token_file = Token()[1];
  options.join = socket;
  options.start_timeout = kLimit;
  EXPECT_EQ(Node(options).Start(), absl::OkStatus());

  boost::asio::io_context io;
  Manager client({.client = true, .token = "0123456789abcdef", .tls = Tls(/*mutual=*/false)});
  const auto members = MakeGossipMembership(client, {.io = &io, .seeds = {socket}}).value();
  ASSERT_EQ(client.Start(), absl::OkStatus());
  EXPECT_TRUE(WaitUntil([&] {
    io.run_for(std::chrono::milliseconds(10));
    return client.Connection(socket).state() == ConnectionState::kConnected;
  }));
  client.Stop();
}

// --- A TLS proxy ---

TEST_F(WaysInTest, AnHttpsNameWithoutACertificateNeedsCredentials_UnlessItIsLoopback) {
  const std::pair<std::string, bool> names[] = {
      {"https://192.0.2.1", false},     {"https://shop.test", false},
      {"https://127.shop.test", false}, {"https://localhost.test", false},
      {"https://localhost", true},      {"https://127.0.0.2", true},
      {"https://[::1]", true},          {"http://192.0.2.1", true}};
  for (const auto& [name, is_local] : names) {
    for (const std::string& listen : {AddressOf(plain_.node), "unix:" + dir_.File("socket")}) {
      SCOPED_TRACE(name + " at " + listen);
      const auto listens = [&](ManagerOptions options) {
        options.local = name;
        options.log = NullLog();
        return Manager(std::move(options)).StartListening(listen).ok();
      };
      EXPECT_EQ(listens({}), is_local);
      EXPECT_TRUE(listens({.token = "t"}) && listens({.insecure = true}));
      const Arguments flags = {"--local", name, "--listen", listen};
      EXPECT_EQ(Check(flags).status, is_local ? 0 : 2);
      EXPECT_EQ(Check(flags).err.contains("set --token-file, or --insecure"), !is_local);
      EXPECT_EQ(Check(flags + Token()).status, 0);
    }
  }
}

// --- A program's own HTTP server ---

// A connection on loopback that claims to have arrived at an address of the network.
struct OuterSocket : tcp::socket {
  using tcp::socket::socket;
  tcp::endpoint local_endpoint(boost::system::error_code& error) const {
    return {boost::asio::ip::make_address("192.0.2.1"), tcp::socket::local_endpoint(error).port()};
  }
};

// Whether a manager with these options takes a plain connection on loopback from its program's server.
template <typename Socket>
bool Accepts(ManagerOptions options) {
  options.log = NullLog();
  Manager manager(options);
  EXPECT_EQ(manager.Start(), absl::OkStatus());
  boost::asio::io_context io;
  tcp::acceptor acceptor(io, {boost::asio::ip::address_v4::loopback(), 0});
  tcp::socket caller(io);
  caller.connect(acceptor.local_endpoint());
  Socket socket(io);
  acceptor.accept(socket);
  boost::beast::http::request<boost::beast::http::empty_body> request(boost::beast::http::verb::get,
                                                                      options.route, 11);
  request.set("Host", "127.0.0.1");
  request.set("Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ==");
  request.set("Connection", "upgrade");
  request.set("Upgrade", "websocket");
  const absl::Status accepted = Accept(manager, std::move(socket), request);
  EXPECT_TRUE(accepted.ok() || absl::IsFailedPrecondition(accepted)) << accepted;
  // NOLINTNEXTLINE(bugprone-use-after-move): the host keeps a stream that was refused.
  EXPECT_EQ(socket.is_open(), !accepted.ok());
  return accepted.ok();
}

TEST_F(WaysInTest, AcceptBeyondLoopbackNeedsCredentials) {
  const std::pair<ManagerOptions, bool> servers[] = {
      {{.local = plain_.node}, false},
      {{.local = secure_.node, .tls = Tls(/*mutual=*/false)}, false},
      {{.local = plain_.node, .token = "t"}, true},
      {{.local = secure_.node, .tls = Tls(/*mutual=*/true)}, true},
      {{.local = plain_.node, .insecure = true}, true}};
  for (const auto& [options, allowed] : servers) EXPECT_EQ(Accepts<OuterSocket>(options), allowed);
}

TEST_F(WaysInTest, AcceptBehindATlsProxyNeedsCredentials) {
  EXPECT_FALSE(Accepts<tcp::socket>({.local = "https://shop.test"}));
  EXPECT_TRUE(Accepts<tcp::socket>({.local = "https://shop.test", .token = "t"}));
  EXPECT_TRUE(Accepts<tcp::socket>({.local = "https://shop.test", .insecure = true}));
  EXPECT_TRUE(Accepts<tcp::socket>({.local = secure_.node}));
}

// --- The admin port ---

TEST_F(WaysInTest, AnExposedAdminPortNeedsItsToken) {
  const Arguments local = {"--admin", AddressOf(plain_.other)},
                  outer = {"--admin", ":" + PortOf(plain_.other)};
  const Arguments admin_token = {"--admin-token-file", Saved("admin", "sesame")},
                  insecure = {"--insecure"};
  const std::pair<Arguments, bool> nodes[] = {
      {local + Token(), true},
      {local + admin_token + Token(), false},
      {local + insecure + admin_token, false},
      {local + admin_token + Arguments{"--admin-host", "admin.test"}, false},
      {local + Arguments{"--allow-origin", "https://admin.test"}, false},
      {outer, false},
      {outer + insecure + admin_token, false},
      {outer + insecure + Token(), false},
      {outer + insecure, true}};
  for (const auto& [flags, open] : nodes) {
    SCOPED_TRACE(::testing::PrintToString(flags));
    const auto node = StartNode(Arguments{"--local", plain_.node, "--start-timeout", "1m"} + flags);
    for (const char* path : {"/status.json", "/cluster.json", "/names.json", "/calls"})
      EXPECT_THAT(Http(plain_.other, "HEAD", path),
                  StartsWith(open ? "HTTP/1.1 200" : "HTTP/1.1 403"));
    EXPECT_THAT(Http(plain_.other, "HEAD", "/metrics"), StartsWith("HTTP/1.1 200"));
  }
}

TEST_F(WaysInTest, ALoopbackAdminPortIsExposedToAForwardedRequest) {
  const auto node = StartNode({"--local", plain_.node, "--admin", AddressOf(plain_.other)});
  const auto get = [&](const char* path, const std::string& fields) {
    return Http(plain_.other, "HEAD", path, fields + "\r\n");
  };
  for (const char* local :
       {"Host: localhost:1", "Host: 127.0.0.2", "Host: [::1]:1", "Host: 0.0.0.0:1"})
    EXPECT_THAT(get("/status.json", local), StartsWith("HTTP/1.1 200")) << local;
  for (const char* forwarded : {"Host: 192.0.2.1:9100", "Host: [2001:db8::1]",
                                "Forwarded: for=192.0.2.1", "x-forwarded-for: 192.0.2.1",
                                "X-Forwarded-Proto: https", "X-Real-IP: 192.0.2.1", "Via: 1.1 a"}) {
    EXPECT_THAT(get("/status.json", forwarded), StartsWith("HTTP/1.1 403")) << forwarded;
    EXPECT_THAT(get("/metrics", forwarded), StartsWith("HTTP/1.1 200")) << forwarded;
  }
}

TEST_F(WaysInTest, AMappedLoopbackAddressChecksTheHost) {
  const auto node =
      StartNode({"--local", plain_.node, "--admin", "[::ffff:127.0.0.1]:" + PortOf(plain_.other)});
  EXPECT_THAT(Http(plain_.other, "GET", "/healthz", "Host: rebound.test\r\n"),
              StartsWith("HTTP/1.1 403"));
}

TEST_F(WaysInTest, AnEndlessPageHasNoChunksForHttp10) {
  const auto node = StartNode({"--local", plain_.node, "--admin", AddressOf(plain_.other)});
  tcp::iostream server("127.0.0.1", PortOf(plain_.other));
  server.expires_after(kLimit);
  server << "GET /calls HTTP/1.0\r\n\r\n" << std::flush;
  std::string head, line;
  while (std::getline(server, line) && line != "\r") head += line;
  EXPECT_THAT(head, ::testing::AllOf(HasSubstr(" 200 OK"), Not(HasSubstr("chunked"))));
  ASSERT_TRUE(std::getline(server, line));
  EXPECT_THAT(line, Not(::testing::MatchesRegex("[0-9a-f]+\r")));
}

// --- Access rules ---

TEST_F(WaysInTest, AJwtBesideACertificateMatchesOnlyDenyRules) {
  const std::string rules =
      "allow \"CN=member,O=Grid Test\" call 78\nallow jwt:ann call 79\ndeny jwt:mallory *\ndeny "
      "jwt:bot-* *\n";
  const auto node =
      StartNode(Arguments{"--local", secure_.node, "--jwt-secret-file", Saved("secret", "secret"),
                          "--access-rules", Saved("rules", rules), "--http-calls"} +
                MutualTls());
  NeedProgram("curl");
  const auto tokens = MakeJwtAuthenticator({.secrets = {"secret"}}).value();
  for (const std::string name : {"ann", "mallory", "bot-7"}) {
    SCOPED_TRACE(name);
    const std::string jwt = tokens->MakeToken(name, "").value();
    const auto call = [&](const char* handler) {
      return RunProgram(Arguments{kGridctl, "call", handler, "--raw", "--remote", secure_.node,
                                  "--local", name, "--token-file", Saved("jwt", jwt)} +
                        Certificate());
    };
    EXPECT_EQ(call("78").status == 0, name == "ann");
    EXPECT_THAT(call("79").err, HasSubstr("access rule"));
    const Result over_http = RunProgram(
        {"curl", "-sf", "--cacert", pki_.ca_file(), "--cert", files_.certificate, "--key",
         files_.key, "-H", "Authorization: Bearer " + jwt, "-H",
         "Content-Type: application/octet-stream", "-d", "x", secure_.node + "/call/78"});
    EXPECT_EQ(over_http.status == 0, name == "ann");
  }
}

// --- Settings ---

TEST_F(WaysInTest, ASecuritySettingWithTwoValuesIsRefused) {
  const std::string first = Saved("first", "0123456789abcdef"),
                    second = Saved("second", "fedcba9876543210");
  const std::string settings[][3] = {{"insecure", "true", "false"},
                                     {"token-file", first, second},
                                     {"admin_token_file", first, second},
                                     {"tls-ca", pki_.ca_file(), files_.certificate},
                                     {"allow-join", "['a:1']", "[]"},
                                     {"allow-join", "['*']", "['a:1']"},
                                     {"allow-origin", "https://a.test", ""},
                                     {"admin-host", "[a.test, b.test]", "a.test"},
                                     {"listen", "127.0.0.1:7420", "127.0.0.2:7420"},
                                     {"admin", "127.0.0.1:7421", "127.0.0.2:7421"}};
  for (const auto& [key, one, other] : settings) {
    for (const char* between : {"\n", "\n---\n"}) {
      const auto check = [&](const std::string& later) {
        return Check({"--local", plain_.node, "--config",
                      Saved("c", key + ": " + one + between + key + ": " + later)});
      };
      EXPECT_THAT(check(other).err, HasSubstr("is listed twice, with different values")) << key;
      EXPECT_EQ(check(other).status, 2) << key;
      EXPECT_THAT(check(one).err, Not(HasSubstr("different values"))) << key;
    }
  }
}

TEST_F(WaysInTest, ARepeatedListThatOnlyAddsValuesIsRead) {
  for (const char* config :
       {"allow-join: []\nallow-join: ['b:1']", "allow-join: ['a:1']\nallow-join: ['b:1', 'a:1']",
        "peer: ['b:1']\npeer: []"}) {
    const Result result =
        Check(Arguments{"--local", plain_.node, "--config", Saved("c", config)} + Token());
    EXPECT_LT(result.status, 2) << result.err;
    EXPECT_THAT(result.out, HasSubstr("b:1"));
  }
}

TEST_F(WaysInTest, CheckWarnsOfAShortJwtSecret_ButNotOfMinios) {
  const auto check = [&](const char* flag, const std::string& text) {
    return Check({"--local", plain_.node, flag, Saved("secret", text)});
  };
  const std::string enough(32, 'x'), less = enough.substr(1);
  EXPECT_EQ(check("--jwt-secret-file", enough).status, 0);
  EXPECT_EQ(check("--jwt-secret-file", enough + "\n" + less).status, 1);
  EXPECT_THAT(check("--jwt-secret-file", less).err,
              ::testing::AllOf(HasSubstr("fewer than 32 bytes"), Not(HasSubstr(less))));
  EXPECT_EQ(check("--minio-credentials", "MINIO_ROOT_USER=a\nMINIO_ROOT_PASSWORD=password").status,
            0);
}

TEST_F(WaysInTest, AnotherProgramsDocumentIsStillOnlyAWarning) {
  for (const char* other :
       {"admin: {email: a}", "listen: {port: 80}", "insecure_skip_verify: false"}) {
    const std::string config = Saved("c", "local: " + plain_.node + "\n---\n" + other);
    EXPECT_EQ(Check({"--config", config}).status, 1) << other;
  }
  EXPECT_EQ(
      Check({"--config", Saved("c", "local: " + plain_.node + "\n---\nnode: {insecure: false}")})
          .status,
      2);
}

TEST_F(WaysInTest, CheckShowsTheFlagsOfGridnode) {
  const Result result =
      Check({"--local", plain_.node, "--kinds", "demo", "--plugins", dir_.File("")});
  EXPECT_THAT(result.out, ::testing::AllOf(HasSubstr(dir_.File("")), Not(HasSubstr("(hidden)"))));
}

}  // namespace
}  // namespace grid::live::ways_in_test
