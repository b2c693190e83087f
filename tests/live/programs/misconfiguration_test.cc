// Slips of operators with real programs: each succeeds as before or fails, and a message names the remedy.
#include <gmock/gmock.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "tests/live/etcd_process.h"
#include "tests/live/raw_socket.h"
#include "tests/live/test_certificates.h"
#include "tests/live/tools_fixture.h"

namespace grid::live::misconfiguration_test {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

// Sends the same HTTP response to each request.
class FixedResponder {
 public:
  FixedResponder(int status, const std::string& body)
      : response_(absl::StrCat("HTTP/1.1 ", status, " No\r\nConnection: close\r\nContent-Length: ",
                               body.size(), "\r\n\r\n", body)) {}
  ~FixedResponder() {
    stopped_ = true;
    RawSocket(server_.port()).Close();  // ends the wait for a connection
    thread_.join();
  }
  std::string address() const { return absl::StrCat("127.0.0.1:", server_.port()); }

 private:
  void Serve() {
    while (!stopped_) {
      RawSocket socket = server_.Accept();
      socket.ReadUntil("\r\n\r\n");
      socket.Send(response_);
      socket.ReadAll();  // a close with an unread body would reset the connection
    }
  }

  const std::string response_;
  RawServer server_;
  std::atomic<bool> stopped_{false};
  std::thread thread_{[this] { Serve(); }};
};

class MisconfigurationTest : public ::testing::Test {
 protected:
  struct Member {
    std::string name = absl::StrCat("http://127.0.0.1:", FreePort());
    std::string admin = absl::StrCat("127.0.0.1:", FreePort());
    std::unique_ptr<Process> process = nullptr;
  };

  MisconfigurationTest() {
    WriteFile(token_[1], "the right one");
    WriteFile(dir_.File("other"), "another one");
  }
  void Start(size_t index, const Arguments& flags, bool lists_all = true) {
    Arguments arguments =
        flags + Arguments{"--local", members_[index].name, "--admin", members_[index].admin};
    for (const Member& member : members_) {
      if (lists_all) arguments = arguments + Arguments{"--peer", member.name};
    }
    members_[index].process = StartNode(arguments);
  }
  Result Status(const Arguments& flags = {}) {
    return RunProgram(Arguments{kGridctl, "status", "--remote", members_[0].name} + token_ + flags);
  }
  bool StatusHas(const std::string& text) {
    return WaitUntil([&] { return ::testing::Value(Status().out, HasSubstr(text)); });
  }
  std::string Page(const std::string& path) { return Body(Http(members_[0].admin, "GET", path)); }
  bool PageHas(const std::string& path, const std::string& text) {
    return WaitUntil([&] { return ::testing::Value(Page(path), HasSubstr(text)); });
  }
  bool Logs(size_t index, const std::string& text) {
    return members_[index].process->WaitForStderr(text, kLimit);
  }

  TempDir dir_;
  const Arguments token_ = {"--token-file", dir_.File("token")};
  std::array<Member, 2> members_;
};

TEST_F(MisconfigurationTest, AMemberWithoutATokenIsNamed_ButNotOnThePublicPages) {
  Start(0, token_);
  Start(1, {});
  const std::string named = "need an auth token (no at " + members_[1].name;
  EXPECT_TRUE(Logs(0, named));
  EXPECT_TRUE(StatusHas(named));
  EXPECT_EQ(Status().status, 0);
  EXPECT_EQ(Status({"--check"}).status, 1);
  EXPECT_TRUE(PageHas("/cluster.json", "need an auth token (gridctl status names them)"));
  EXPECT_TRUE(PageHas("/readyz", "ready\n"));
  for (const char* path : {"/cluster.json", "/status.json", "/names.json"})
    EXPECT_THAT(Page(path), Not(::testing::ContainsRegex("no at |token=")));
}

TEST_F(MisconfigurationTest, AnIntendedDifferenceIsNoProblem) {
  Start(0, token_);
  Start(1, {"--may-differ", "token"});
  ASSERT_TRUE(WaitUntil([&] { return Page("/readyz") == "ready\n"; }));
  EXPECT_THAT(Status().out, Not(HasSubstr("differ")));
}

TEST_F(MisconfigurationTest, AMemberWithoutAccessRulesIsAWarning) {
  WriteFile(dir_.File("rules"), "allow * *\n");
  Start(0, token_ + Arguments{"--access-rules", dir_.File("rules")});
  Start(1, token_);
  EXPECT_TRUE(StatusHas("warning: members differ in whether they have access rules (no at " +
                        members_[1].name));
  EXPECT_TRUE(WaitUntil([&] { return Status({"--check"}).status == 0; })) << Status().out;
  EXPECT_TRUE(PageHas("/cluster.json", "access rules (gridctl status names them)"));
  EXPECT_TRUE(PageHas("/metrics", "\ngrid_settings_differing 1\n"));
}

TEST_F(MisconfigurationTest, AMemberWithoutADirectoryIsNamed) {
  Start(0, token_);
  Start(1, token_ + Arguments{"--directory", "none"});
  EXPECT_TRUE(StatusHas("none at " + members_[1].name));
}

TEST_F(MisconfigurationTest, ARefusedTokenIsInTheStatus_AndItsKindInTheConsole) {
  Start(0, token_);
  Start(1, {"--token-file", dir_.File("other")});
  EXPECT_TRUE(StatusHas("HTTP 403: wrong token"));
  EXPECT_THAT(Status().out, Not(HasSubstr("start it")));
  for (const char* path : {"/cluster.json", "/readyz"}) {
    EXPECT_TRUE(PageHas(path, "does not tell its voters: the auth token is refused"));
    EXPECT_THAT(Page(path), Not(HasSubstr("HTTP 403")));
  }
}

TEST_F(MisconfigurationTest, TheErrorsOfEverySourceAreInTheStatus_AndOnlyTheirKindsOnPublicPages) {
  const FixedResponder refuser(403, R"({"code":7,"message":"private words"})");
  const std::string at = refuser.address(), self = members_[0].name;
  WriteFile(token_[1], "one-word");  // also the token of the service account
  const TestCertificates authority("kubernetes");
  std::filesystem::copy_file(authority.ca_file(), dir_.File("ca.crt"));
  const std::string closed = absl::StrCat("https://127.0.0.1:", FreePort());
  struct Source {
    Arguments flags;
    std::string kind, details = "private words";
  };
  const std::vector<Source> sources = {
      {{"--peer", at, "--peer", members_[1].name}, "the auth token is refused"},
      {{"--join", at}, "can't join through http://" + at + ": the auth token is refused"},
      {{"--directory", "etcd://" + at}, "reports that etcd "},
      {{"--peer", "consul://" + at + "/grid", "--voter", self}, "grid: access is denied"},
      {{"--peer", "kubernetes://shop/grid", "--voter", self, "--kubernetes-server", closed,
        "--kubernetes-account", dir_.File("")},
       "shop/grid: it is unavailable",
       closed}};
  for (const auto& [flags, kind, details] : sources) {
    members_[0].process = nullptr;
    Start(0, token_ + flags, /*lists_all=*/false);
    ASSERT_TRUE(StatusHas(details)) << kind;
    EXPECT_TRUE(PageHas("/cluster.json", kind)) << Page("/cluster.json");
    for (const char* path : {"/readyz", "/cluster.json", "/status.json", "/names.json", "/metrics"})
      EXPECT_THAT(Page(path), Not(HasSubstr(details))) << path;
  }
}

TEST_F(MisconfigurationTest, EtcdsErrorIsInTheStatus_AndItsKindInReadyz_UntilItIsBack) {
  EtcdProcess etcd;
  etcd.Kill();
  Start(0, {"--directory", "etcd://" + etcd.address()}, /*lists_all=*/false);
  EXPECT_TRUE(StatusHas("etcd is unreachable: "));
  EXPECT_THAT(Status().out, HasSubstr(etcd.address()));
  EXPECT_EQ(Page("/readyz"), "not ready: joining; etcd is unreachable\n");
  EXPECT_TRUE(PageHas("/cluster.json", "etcd is unreachable"));
  EXPECT_THAT(Page("/cluster.json"), Not(HasSubstr(etcd.address())));
  etcd.Start();
  ASSERT_TRUE(WaitUntil([&] { return Page("/readyz") == "ready\n"; }));
  EXPECT_THAT(Status().out, Not(HasSubstr("etcd")));
}

TEST_F(MisconfigurationTest, AnEtcdWithTlsIsNamed_AndSoIsItsUnknownAuthority) {
  TestCertificates authority("etcd");
  const CertificateFiles files = authority.Issue("server", "IP:127.0.0.1");
  const EtcdProcess etcd({"--cert-file", files.certificate, "--key-file", files.key}, "https");
  Start(0, {"--directory", "etcd://" + etcd.address()}, /*lists_all=*/false);
  EXPECT_TRUE(StatusHas("use etcds://")) << Status().out;
  members_[0].process = nullptr;
  Start(0, {"--directory", "etcds://" + etcd.address()}, /*lists_all=*/false);
  EXPECT_TRUE(PageHas("/readyz", "etcd's certificate is not trusted")) << Status().out;
}

TEST_F(MisconfigurationTest, HealthFollowsTheAdminPort) {
  const Arguments health = {kGridctl, "health", members_[0].admin, "--timeout", "1m"};
  EXPECT_EQ(RunProgram(health).status, 1);
  Start(0, {"--join", members_[1].name}, /*lists_all=*/false);
  EXPECT_EQ(RunProgram(health).out, "ok\n");
  const Result ready = RunProgram(health + Arguments{"--ready"});
  EXPECT_EQ(ready.status, 1);
  EXPECT_THAT(ready.err, HasSubstr("not ready: "));
}

TEST_F(MisconfigurationTest, HealthTakesTheAddressThatAdminGot) {
  for (const char* host : {"", "0.0.0.0", "localhost"}) {
    members_[0].admin = absl::StrCat(host, ":", FreePort());
    const Arguments health = {kGridctl, "health", members_[0].admin, "--timeout", "1m"};
    EXPECT_EQ(RunProgram(health).status, 1) << host;
    Start(0, {}, /*lists_all=*/false);
    EXPECT_EQ(RunProgram(health).out, "ok\n") << host;
    members_[0].process = nullptr;
  }
}

TEST_F(MisconfigurationTest, AnotherEtcdOrPrefixIsNamed) {
  const EtcdProcess one, other;
  Start(0, {"--directory", "etcd://" + one.address()});
  Start(1, {"--directory", "etcd://" + other.address(), "--etcd-prefix", "shop/"});
  EXPECT_TRUE(Logs(0, "differ in the id of their etcd cluster"));
  EXPECT_TRUE(Logs(1, "etcd with the prefix shop/"));
  EXPECT_TRUE(StatusHas("etcd with the prefix shop/"));
}

TEST_F(MisconfigurationTest, ASecondClusterOnOnePrefixIsRefused) {
  const EtcdProcess etcd;
  const Arguments directory = {"--directory", "etcd://" + etcd.address()};
  Start(1, directory + Arguments{"--cluster", "prod"}, /*lists_all=*/false);
  ASSERT_TRUE(
      WaitUntil([&] { return Body(Http(members_[1].admin, "GET", "/readyz")) == "ready\n"; }));
  Start(0, directory + Arguments{"--cluster", "staging"}, /*lists_all=*/false);
  EXPECT_TRUE(Logs(0, "give each cluster its own --etcd-prefix"));
  EXPECT_TRUE(StatusHas("give each cluster its own --etcd-prefix"));
  EXPECT_TRUE(PageHas("/readyz", "not ready: joining; two clusters share a prefix in etcd\n"));
  EXPECT_THAT(RunProgram(Arguments{kGridctl, "members"} + directory).out,
              Not(HasSubstr(members_[0].name)));
}

TEST_F(MisconfigurationTest, AClientThatCannotDialTheLeaderSaysSo) {
  // The first of two members leads. It listens elsewhere than its name says, and dials the other one.
  std::ranges::sort(members_, {}, &Member::name);
  Start(1, {});
  Start(0, {"--listen", absl::StrCat("127.0.0.1:", FreePort())});
  ASSERT_TRUE(WaitUntil([&] { return Page("/readyz") == "ready\n"; }));
  EXPECT_THAT(RunProgram({kGridctl, "names", "--remote", members_[1].name, "--timeout", "3s"}).err,
              HasSubstr("can't reach the directory leader " + members_[0].name));
}

TEST_F(MisconfigurationTest, AHeaderOfTheProxyProtocolIsNamed_WithAndWithoutTls) {
  TestCertificates authority("grid");
  const CertificateFiles files = authority.Issue("server", "IP:127.0.0.1");
  const Arguments tls = {"--tls-cert", files.certificate, "--tls-key", files.key};
  for (const std::string& header : {std::string("PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n"),
                                    std::string("\r\n\r\n\0\r\nQUIT\n\x20\0\0\0", 16)}) {
    for (const bool secure : {false, true}) {
      const uint16_t port = FreePort();
      const std::string name = absl::StrCat(secure ? "https" : "http", "://127.0.0.1:", port);
      const auto node = StartNode(Arguments{"--local", name, "--directory", "none"} +
                                  (secure ? tls : Arguments()));
      RawSocket socket(port);
      socket.Send(header + UpgradeRequest());
      EXPECT_TRUE(node->WaitForStderr("PROXY protocol", kLimit)) << node->err();
    }
  }
}

TEST(LoopbackName, WarnsUnlessItIsLocalhostOrAnAddressIsGiven) {
  // Without root, no name can be added to /etc/hosts. The resolver reads this one as 127.0.0.1.
  const auto log_of = [](const std::string& host, const Arguments& more) {
    const auto node = StartNode(
        Arguments{"--local", absl::StrCat(host, ":", FreePort()), "--directory", "none"} + more);
    node->Signal(SIGTERM);
    EXPECT_EQ(node->Wait(kLimit), 0);
    return node->err();
  };
  EXPECT_THAT(log_of("127.1", {}), HasSubstr("resolves only to a loopback address"));
  EXPECT_THAT(log_of("127.1", {"--listen", absl::StrCat("127.0.0.1:", FreePort())}),
              Not(HasSubstr("loopback")));
  EXPECT_THAT(log_of("localhost", {}), Not(HasSubstr("loopback")));
  EXPECT_THAT(log_of("127.0.0.1", {}), Not(HasSubstr("loopback")));
}

struct Habit {
  Arguments command;
  int status;
  const char* hint;
  const char* input = "";
};

TEST_F(MisconfigurationTest, CheckPrintsTheNameOfTheLogLevel) {
  EXPECT_THAT(
      RunProgram({kGridnode, "--check", "--local", "127.0.0.1:1", "--log-level", "INFO"}).out,
      ::testing::ContainsRegex("--log-level +info"));
}

TEST_F(MisconfigurationTest, HabitsOfOtherToolsLeadToOurWords) {
  Start(0, token_, /*lists_all=*/false);
  WriteFile(dir_.File("nested.yaml"), "local: 127.0.0.1:1\ntls:\n  cert: a.pem\n");
  const Arguments check = {kGridnode, "--check", "--local", "127.0.0.1:1"};
  const auto ctl = [&](const Arguments& words) {
    return Arguments{kGridctl} + words + Arguments{"--remote", members_[0].name} + token_;
  };
  const std::vector<Habit> habits = {
      {{kGridnode, "node.yaml"}, 2, "use --config"},
      {{kGridnode, "-c", "node.yaml"}, 2, "use --config"},
      {{kGridnode, "--config", dir_.File("nested.yaml")}, 2, "tls-cert or tls-key"},
      {check + Arguments{"--token", "x"}, 2, "--token-file"},
      {check + Arguments{"--token-file", "no-such-token"}, 2, "/no-such-token: No such file"},
      {check + Arguments{"--peer", "a:1,b:1"}, 2, "repeat the flag"},
      {check + Arguments{"--peer", "${HOST}:1"}, 2, "variables are not expanded"},
      {check + Arguments{"--mutual-tls", "--tls-ca", "ca.pem"}, 2, "its own value is missing"},
      {check + Arguments{"--may-differ", "tokens"}, 2, "--may-differ tokens: not directory"},
      {check + Arguments{"--cluster", "--http-calls"}, 0, "its own value is missing"},
      {check + Arguments{"--cluster", "${CLUSTER}"}, 0, "variables are not expanded"},
      {check + Arguments{"--directory", ""}, 0, "--directory is empty"},
      {Arguments{"env", "GRIDNODE_TOKEN_FILE=x"} + check, 0, "is ignored; use --token-file"},
      {{kGridctl, "status", "--endpoints", "a:1"}, 2, "use --remote"},
      {{kGridctl, "get", "nodes"}, 2, "gridctl members"},
      {{kGridctl, "version"}, 2, "use --version"},
      {{kGridctl, "help", "call"}, 2, "use --help"},
      {{kGridctl, "undrain", "a:1"}, 2, "only a restart"},
      {{kGridctl, "status", "--remote", members_[0].name}, 1, "with --token-file"},
      {{kGridctl, "status", "--remote", members_[0].admin}, 1, "go to the port of --local"},
      {ctl({"member", "list"}), 2, "gridctl members"},
      {ctl({"status", "-o", "json"}), 2, "use --output"},
      {ctl({"call", "79", "-d", "{}"}), 2, "use --payload"},
      {ctl({"call", "79", R"({"a": "b=c"})"}), 2, "use --payload"},
      {ctl({"call", "78"}), 0, "use --payload-file -", "{}"},
      {ctl({"call", "78", "--payload", "@" + token_[1]}), 0, "--payload-file sends a file"},
      {ctl({"bench", "-c", "8"}), 2, "use --inflight"},
      {ctl({"drain", "n3"}), 1, "a member is written HOST:PORT"}};
  for (const Habit& habit : habits) {
    const Result result = RunProgram(habit.command, habit.input);
    EXPECT_EQ(result.status, habit.status) << habit.hint;
    EXPECT_THAT(result.err, HasSubstr(habit.hint));
  }
  EXPECT_THAT(Http(members_[0].name, "GET", "/metrics"), HasSubstr("the port of --admin"));
  EXPECT_THAT(RunProgram(check + Arguments{"--register", "a/b/c d"}).err,
              Not(HasSubstr("SegmentOf")));
}

TEST_F(MisconfigurationTest, SubAcceptsATopicOfOneSegment) {
  Start(0, {}, /*lists_all=*/false);
  Process sub({kGridctl, "sub", "orders.new", "--count", "1", "--remote", members_[0].name});
  ASSERT_TRUE(WaitUntil([&] {
    RunProgram({kGridctl, "pub", "orders.new", "7", "--remote", members_[0].name});
    return sub.WaitForOutput("7", std::chrono::milliseconds(100));
  })) << sub.err();
}

}  // namespace
}  // namespace grid::live::misconfiguration_test
