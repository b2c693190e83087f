// The secure setup of grid/docs/security.md: what a stranger, a client, an operator and a member may
// do with each of the library's own handlers, and with each admin route.
#include <sys/stat.h>

#include <atomic>
#include <boost/asio/use_future.hpp>
#include <map>
#include <set>

#include "absl/strings/str_split.h"
#include "grid/actor/internal/send/actor_protocol.h"
#include "grid/actor/internal/supervise/start_protocol.h"
#include "grid/actor/internal/topics/topic_protocol.h"
#include "grid/admin/operation.h"
#include "grid/directory/internal/hosted_protocol.h"
#include "grid/membership/internal/gossip_protocol.h"
#include "grid/node.h"
#include "grid/node/members/discovery_protocol.h"
#include "grid/node/reports/call_trace.h"
#include "grid/node/reports/cluster_service.h"
#include "grid/node/reports/connection_service.h"
#include "grid/node/reports/member_report.h"
#include "grid/node/reports/offered_handlers.h"
#include "tests/live/test_certificates.h"
#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

namespace in = grid::internal;
using ::testing::HasSubstr;
using ::testing::Not;

class SecureClusterTest : public ::testing::Test {
 protected:
  void SetUp() override {
    const Result made = RunProgram({kGridctl, "certificates", dir_.File("certs"), "--member",
                                    "127.0.0.1", "--client", "alice", "--operator", "ops"});
    ASSERT_EQ(made.status, 0) << made.err;
    WriteFile(dir_.File("admin"), "admins\n");
  }
  // The peer is listed but runs only where a test makes it; it does not vote.
  void StartServer() {
    node_ = StartNode(Arguments{"--local", names_.node, "--peer", names_.dialler, "--voter",
                                names_.node, "--mutual-tls", "on", "--access-rules",
                                File("access.rules"), "--kinds", "demo", "--allow-join", "*:1",
                                "--admin", AddressOf(names_.other), "--admin-token-file",
                                dir_.File("admin")} +
                      FlagsOf("member-127.0.0.1"));
    ASSERT_NE(node_, nullptr);
  }
  std::string File(const std::string& name) const { return dir_.File("certs/" + name); }
  Arguments FlagsOf(const std::string& holder) const {
    return {"--tls-ca",  File("ca.pem"),       "--tls-cert", File(holder + ".pem"),
            "--tls-key", File(holder + ".key")};
  }
  Result Gridctl(const std::string& holder, const Arguments& arguments) const {
    return RunProgram(Arguments{kGridctl} + arguments + Arguments{"--remote", names_.node} +
                      FlagsOf(holder));
  }
  // An empty `holder` has no certificate.
  std::unique_ptr<Manager> Dial(const std::string& name, bool client,
                                const std::string& holder) const {
    TlsFiles tls{.ca_file = File("ca.pem")};
    if (!holder.empty()) tls = {File(holder + ".pem"), File(holder + ".key"), File("ca.pem")};
    auto manager = std::make_unique<Manager>(
        ManagerOptions{.local = name, .client = client, .tls = tls, .log = NullLog()});
    EXPECT_TRUE(manager->AddPeer(names_.node).ok() && manager->Start().ok());
    return manager;
  }

  TempDir dir_;
  const Names names_{"https"};
  std::unique_ptr<Process> node_;
};

using Attempt = std::function<absl::Status(const Connection&)>;

template <typename Request, typename Response>
Attempt Calls(const SingleHandler<Request, Response>& handler, const Request& request) {
  return [=](const Connection& node) {
    const absl::StatusOr<Response> response = handler.CallBlocking(node, request);
    if constexpr (requires { response->code; }) {
      if (response.ok()) return absl::Status(absl::StatusCode{response->code}, response->text);
    }
    return response.status();
  };
}

// A stream that is allowed may stay silent until its timeout.
template <typename Handler, typename Request>
Attempt Opens(const Handler& handler, const Request& request) {
  return [=](const Connection& node) {
    auto stream = handler.Open(node, request, {.timeout = seconds(2)});
    return stream.ok() ? stream->ReadBlocking().status() : stream.status();
  };
}

Attempt Delivers(HandlerId handler, std::optional<Publication> publication) {
  return [=](const Connection& node) {
    const Target target{.name = *Name::Parse("demo/echo/absent"), .epoch = 1};
    const Buffer payload =
        in::EncodeDelivery({&target, 1}, {.type = "t", .publication = publication},
                           *BufferPool::Create())
            .value();
    if (handler == in::kActorDeliver) {
      const absl::StatusOr<Buffer> outcome = node.RequestBlocking(handler, payload.view());
      return outcome.ok() ? in::DecodeOutcome(outcome->view()).status() : outcome.status();
    }
    absl::StatusOr<Stream> stream = node.OpenStream(handler, payload.view(), {});
    const ReadResult first = stream.ok() ? stream->ReadBlocking() : stream.status();
    return first.ok() ? in::DecodeOutcome((*first)->view().subspan(in::kIndexBytes)).status()
                      : first.status();
  };
}

// The stream opens for every caller, and each message is checked by itself.
absl::Status PublishOverStream(const Connection& node) {
  Buffer open;
  EXPECT_TRUE(
      Encode(in::TopicOpen{.publisher = 1, .incarnation = 1, .timeout_ms = 5'000}, open).ok());
  absl::StatusOr<Stream> stream = node.OpenStream(
      in::kTopicStream, open.view(),
      {.has_input = true, .in_capacity = in::kTopicCapacity, .out_capacity = in::kTopicCapacity});
  if (!stream.ok()) return stream.status();
  Buffer frame = in::EncodeTopicHeader({.added = {{1, "demo/echo/absent", 1}}, .to = {1}}, 0);
  in::AppendTopicMessage({.type = "t", .publication = Publication{1, 1, 1}}, frame);
  if (absl::Status sent = stream->WriteBlocking(std::move(frame)); !sent.ok()) return sent;
  in::TopicAck ack;
  while (ack.failed.empty()) {
    const ReadResult read = stream->ReadBlocking();
    if (!read.ok()) return read.status();
    EXPECT_TRUE(Decode(read->value().view(), ack).ok());
  }
  return in::DecodeOutcome(BytesView(ack.failed[0].outcome)).status();
}

struct Row {
  int handler;
  const char* what;
  std::string allowed;  // for a client, an operator, a member: C, O, M
  Attempt attempt;
};

std::vector<Row> Rows() {
  const auto operate = [](const char* what, const char* argument) {
    return Calls(admin::kOperate, {.what = what, .argument = argument});
  };
  const std::string lock = "sys/patrol/x";
  return {
      {224, "renew a lease", "COM", Calls(in::kDirectoryRenew, {.incarnation = 1})},
      {225, "register", "OM", Calls(in::kDirectoryRegister, {.name = lock})},
      {226, "update", "OM", Calls(in::kDirectoryUpdate, {.name = lock})},
      {227, "release", "OM", Calls(in::kDirectoryDeregister, {.name = lock})},
      {228, "end the own lease", "COM", Calls(in::kDirectoryEnd, {.incarnation = 1})},
      {229, "watch names", "COM", Opens(in::kDirectoryWatch, in::WatchMessage{"under(demo)"})},
      {231, "send", "COM", Delivers(in::kActorDeliver, std::nullopt)},
      {232, "start", "OM", Calls(in::kActorStart, {.name = "demo/absent/1"})},
      {233, "stop", "OM", Calls(in::kActorStop, {.name = "demo/echo/absent"})},
      {234, "publish", "COM", Delivers(in::kActorDeliverMany, Publication{1, 1, 1})},
      {237, "re-register", "OM", Calls(in::kDirectoryReregister, {})},
      {238, "describe", "COM", Calls(in::kDescribe, {})},
      {238, "join", "OM", Calls(in::kDescribe, {.join = "https://127.0.0.1:1"})},
      {239, "publish", "COM", PublishOverStream},
      {240, "find the leader", "COM", Calls(in::kDirectoryVote, {})},
      {241, "read gossip", "COM", Calls(in::kGossip, {})},
      {242, "probe", "M", Calls(in::kGossipReach, {})},
      {243, "remove a member", "OM", Calls(in::kGossipList, {"https://127.0.0.1:1", false})},
      {244, "members", "OM", Calls(in::kClusterReport, {})},
      {245, "subscribe", "OM", Opens(in::kHearTopic, in::HearTopic{"demo/news"})},
      {246, "reports", "OM", Calls(in::kMemberReports, {})},
      {246, "calls in flight", "OM", Calls(in::kMemberReports, {.calls = 1})},
      {247, "trace", "OM", Opens(in::kTraceCalls, in::TraceQuestion{})},
      {248, "read the log level", "OM", operate("log-level", "")},
      {248, "set the log level", "OM", operate("log-level", "info")},
      {248, "stop", "OM", operate("stop", "demo/echo/absent")},
      {248, "remove a member", "OM", operate("remove", "https://127.0.0.1:1")},
      {248, "disconnect", "OM", operate("disconnect", "999")},
      {248, "calls in flight", "OM", operate("calls", "")},
      {249, "reload", "OM", Calls(admin::kReload, {})},
      {250, "list handlers", "OM", Calls(in::kOfferedHandlers, {})},
      {251, "list connections", "OM", Calls(in::kConnections, {})},
      {251, "disconnect", "OM", Calls(in::kConnections, {.close = 999})},
      {253, "confirm a mark", "COM", Calls(in::kDirectoryConfirm, {.follower = 1, .mark = 1})},
      // Last, since they change the node.
      {235, "drain", "OM", Calls(in::kMemberDrain, {})},
      {248, "drain", "OM", operate("drain", "")},
      {230, "flush", "OM", Calls(in::kDirectoryFlush, {})},
  };
}

TEST_F(SecureClusterTest, EachHandlerOfTheLibrary_ForEachRole) {
  StartServer();
  // Until the member has registered, its directory answers before it looks at the caller.
  ASSERT_TRUE(
      WaitUntil([&] { return Http(names_.other, "GET", "/readyz").starts_with("HTTP/1.1 200"); }));
  std::map<char, std::unique_ptr<Manager>> callers;
  callers['C'] = Dial("alice", true, "client-alice");
  callers['O'] = Dial("ops", true, "operator-ops");
  callers['M'] = Dial(names_.dialler, false, "member-127.0.0.1");
  for (const auto& [role, caller] : callers) {
    ASSERT_TRUE(
        caller->Connection(names_.node).WaitConnected(kLimit, boost::asio::use_future).get().ok());
  }
  std::set<int> tried;
  for (const Row& row : Rows()) {
    tried.insert(row.handler);
    for (const auto& [role, caller] : callers) {
      const absl::Status status = row.attempt(caller->Connection(names_.node));
      EXPECT_FALSE(IsDisconnected(status) || absl::IsUnimplemented(status)) << status;
      EXPECT_EQ(!absl::IsPermissionDenied(status), row.allowed.find(role) != std::string::npos)
          << row.handler << ", " << row.what << ", as " << role << ": " << status;
    }
  }
  std::set<int> offered;
  const auto handlers =
      in::kOfferedHandlers.CallBlocking(callers['O']->Connection(names_.node), {});
  for (const in::OfferedHandler& handler : handlers.value().handlers) {
    if (handler.handler >= HandlerId::kFirstOwn) offered.insert(handler.handler);
  }
  EXPECT_EQ(offered, tried) << "each handler needs a row";
  for (const char* logged : {"flush, requested by ops (operator, certificate CN=ops, 127.0.0.1:",
                             "drain, requested by alice (client, certificate CN=alice"}) {
    EXPECT_TRUE(node_->WaitForStderr(logged, kLimit)) << node_->err();
  }
}

TEST_F(SecureClusterTest, AStrangerGetsNoConnection_AndNoCertificateOfAClientMakesAMember) {
  StartServer();
  ASSERT_EQ(
      RunProgram({kGridctl, "certificates", dir_.File("certs/other"), "--operator", "ops"}).status,
      0);
  ASSERT_EQ(
      RunProgram({kGridctl, "certificates", dir_.File("certs"), "--client", "127.0.0.1"}).status,
      0);
  for (const auto& [name, holder] : {std::pair<std::string, std::string>("stranger", ""),
                                     {"stranger", "other/operator-ops"},
                                     {names_.dialler, "operator-ops"},
                                     {names_.dialler, "client-127.0.0.1"}}) {
    const auto caller = Dial(name, name == "stranger", holder);
    const Connection node = caller->Connection(names_.node);
    ASSERT_TRUE(WaitUntil([&] { return node.state() == ConnectionState::kConnectionError; }));
    EXPECT_EQ(node.Stats().connects, 0u) << holder;
  }
  EXPECT_TRUE(node_->WaitForStderr("\"CN=ops\" is not valid for the member", kLimit));
}

TEST_F(SecureClusterTest, EachAdminRoute_WithAndWithoutTheAdminToken) {
  StartServer();
  // The admin port has no TLS: there a client, a member and a stranger are the same.
  const std::map<std::string, bool> needs_token = {
      {"/healthz", false}, {"/readyz", false},  {"/metrics", false},      {"/status.json", true},
      {"/", false},        {"/console", false}, {"/cluster.json", true},  {"/names.json", true},
      {"/calls", true},    {"/operate", true},  {"/in-flight.json", true}};
  const std::string listed = Body(Http(names_.other, "GET", "/absent"));
  std::set<std::string> routes =
      absl::StrSplit(listed.substr(listed.find('/')), absl::ByAnyChar(" \n"), absl::SkipEmpty());
  for (const auto& [path, guarded] : needs_token) {
    EXPECT_EQ(routes.erase(path), 1u) << path;
    const auto forbidden = [&, path = path](const std::string& fields) {
      return Http(names_.other, path == "/operate" ? "POST" : "HEAD", path, fields)
          .starts_with("HTTP/1.1 403");
    };
    const std::string token = "Authorization: Bearer admins\r\n";
    EXPECT_EQ(forbidden("Host: localhost\r\n"), guarded) << path;
    EXPECT_EQ(forbidden("Host: localhost\r\nAuthorization: Bearer wrong\r\n"), guarded) << path;
    EXPECT_FALSE(forbidden("Host: localhost\r\n" + token)) << path;
    EXPECT_TRUE(forbidden("Host: rebound.test\r\n" + token)) << path;
    EXPECT_TRUE(forbidden("Host: localhost\r\nOrigin: http://other.test\r\n" + token)) << path;
  }
  EXPECT_THAT(routes, ::testing::IsEmpty()) << "each route needs a row";
}

TEST_F(SecureClusterTest, AnOperatorShutsOutAClient) {
  StartServer();
  ASSERT_TRUE(WaitUntil([&] {
    return Gridctl("operator-ops", {"start", "demo/echo/1"}).status == 0;
  }));
  EXPECT_EQ(Gridctl("client-alice", {"ask", "demo/echo/1", "7"}).out, "7\n");
  const auto alice = Dial("alice-1", true, "client-alice");
  const Connection node = alice->Connection(names_.node);
  const auto echo = [&] {
    return node.RequestBlocking(HandlerId{78}, BytesView(), {.wait_for_ready = true}).status();
  };
  ASSERT_TRUE(echo().ok());

  std::string number;
  for (const std::string& line : Lines(Gridctl("operator-ops", {"connections"}).out)) {
    if (line.find("alice-1") == std::string::npos) continue;
    EXPECT_THAT(line, ::testing::ContainsRegex("client +127.0.0.1:[0-9]+ +certificate +CN=alice$"));
    number = line.substr(0, line.find(' '));
  }
  WriteFile(File("access.rules"), ReadWholeFile(File("access.rules")) + "deny CN=alice *\n");
  EXPECT_TRUE(WaitUntil([&] { return absl::IsPermissionDenied(echo()); }));
  EXPECT_EQ(Gridctl("operator-ops", {"connections", "--close", number}).out,
            "connection " + number + " closed\n");
  EXPECT_TRUE(WaitUntil([&] { return node.Stats().connects == 2; }));
  EXPECT_TRUE(absl::IsPermissionDenied(echo()));
}

TEST_F(SecureClusterTest, TheManualsNodeAndInterceptor) {
  const std::string url = names_.node, certs = dir_.File("certs");
  // [secure-node]
  grid::NodeOptions options{.local = url,  // such as "https://127.0.0.1:7420"
                            .tls_cert = certs + "/member-127.0.0.1.pem",
                            .tls_key = certs + "/member-127.0.0.1.key",
                            .tls_ca = certs + "/ca.pem",
                            .mutual_tls = "on",
                            .access_rules = certs + "/access.rules"};
  // [secure-node]
  std::atomic<int> failures{0};
  // [interceptor]
  options.manager.server_interceptors.emplace_back([&](grid::InterceptedCall& call) {
    if (call.route().action != grid::CallAction::kCall) return absl::OkStatus();
    call.OnOutcome([&](const absl::Status& outcome) { failures += outcome.ok() ? 0 : 1; });
    if (!call.metadata().Find("tenant")) return absl::PermissionDeniedError("no tenant");
    return call.SetMetadata("user", call.peer().identity.subject);
  });
  // [interceptor]
  Node node(options);
  constexpr SingleHandler<int, std::string> kUser{HandlerId{9}};
  ASSERT_TRUE(kUser
                  .Register(node.manager(),
                            [](int, RequestContext& context) {
                              return std::string(*context.metadata().Find("user"));
                            })
                  .ok());
  ASSERT_TRUE(node.Start().ok());
  EXPECT_THAT(
      Gridctl("client-alice", {"call", "9", "--payload", "1", "--metadata", "tenant=blue"}).out,
      HasSubstr("CN=alice"));
  EXPECT_THAT(Gridctl("client-alice", {"call", "9", "--payload", "1"}).err, HasSubstr("no tenant"));
  EXPECT_EQ(failures, 1);
}

TEST_F(SecureClusterTest, ACertificateThatExpiresSoonIsReported_UntilItIsRenewed) {
  TestCertificates pki("authority");
  constexpr long kDay = 86'400;
  const auto install = [&](const std::string& holder, const std::string& names, Validity validity) {
    const CertificateFiles files = pki.Issue(holder, names, validity);
    WriteFile(File(holder + ".key"), ReadWholeFile(files.key));
    WriteFile(File(holder + ".pem"), ReadWholeFile(files.certificate));
  };
  WriteFile(File("ca.pem"), ReadWholeFile(pki.ca_file()));
  install("operator-ops", "URI:urn:grid:operator", {});
  install("member-127.0.0.1", "IP:127.0.0.1", {-30 * kDay, kDay / 2});
  StartServer();
  const std::string warning = "expires within 12 hours";
  const auto status = [&] { return Gridctl("operator-ops", {"status"}).out; };
  EXPECT_TRUE(node_->WaitForStderr(warning, kLimit));
  EXPECT_TRUE(WaitUntil([&] { return status().find(warning) != std::string::npos; }));
  EXPECT_THAT(Http(names_.other, "GET", "/cluster.json", "Authorization: Bearer admins\r\n"),
              HasSubstr(warning));
  install("member-127.0.0.1", "IP:127.0.0.1", {-300, kDay / 2});
  EXPECT_TRUE(WaitUntil([&] { return status().find("expires") == std::string::npos; }));
  EXPECT_THAT(status(), Not(HasSubstr("expired")));
}

TEST_F(SecureClusterTest, ARenewalKeepsTheKeysAndAllHosts) {
  const Arguments command = {kGridctl, "certificates", dir_.File("certs")};
  ASSERT_EQ(RunProgram(command + Arguments{"--member", "127.0.0.1,a.test"}).status, 0);
  const std::string key = ReadWholeFile(File("member-127.0.0.1.key"));
  WriteFile(File("rules"), "allow dns:a.test status\n");
  for (const Arguments& names : {Arguments(), Arguments{"--member", "127.0.0.1:7420"}}) {
    const std::string before = ReadWholeFile(File("member-127.0.0.1.pem"));
    const Result renewed = RunProgram(command + names);
    EXPECT_EQ(Lines(renewed.out).size(), names.empty() ? 3u : 1u) << renewed.err;
    EXPECT_NE(ReadWholeFile(File("member-127.0.0.1.pem")), before);
    EXPECT_EQ(ReadWholeFile(File("member-127.0.0.1.key")), key);
    EXPECT_EQ(
        RunProgram({kGridctl, "access", File("rules"), File("member-127.0.0.1.pem"), "status"}).out,
        "allowed by " + File("rules") + ":1: allow dns:a.test status\n");
  }
  for (const char* secret : {"ca.key", "member-127.0.0.1.key"}) {
    struct stat status = {};
    ASSERT_EQ(stat(File(secret).c_str(), &status), 0);
    EXPECT_EQ(status.st_mode & 077, 0u) << secret;
  }
  StartServer();
  EXPECT_EQ(Gridctl("client-alice", {"call", "78"}).status, 0);
}

TEST_F(SecureClusterTest, AReloadFailsForAFileThatIsNotInForce_AndADenialEndsASubscription) {
  const std::string rules = ReadWholeFile(File("access.rules")) + "allow client subscribe demo\n";
  WriteFile(File("access.rules"), rules);
  StartServer();
  const auto alice = Dial("alice-1", true, "client-alice");
  ASSERT_TRUE(WaitUntil([&] {
    return Gridctl("operator-ops", {"start", "demo/echo/1"}).status == 0;
  }));
  auto news = in::kHearTopic.Open(alice->Connection(names_.node), {.path = "demo/news"},
                                  {.timeout = kLimit, .wait_for_ready = true});
  ASSERT_TRUE(WaitUntil([&] {
    return !Gridctl("operator-ops", {"names", "demo/news"}).out.empty();
  }));

  WriteFile(File("access.rules"), rules + "deny CN=alice\n");
  const Result reload = Gridctl("operator-ops", {"reload"});
  EXPECT_EQ(reload.status, 1);
  const std::string why = "expected allow or deny";
  EXPECT_THAT(reload.err, HasSubstr(why));
  EXPECT_THAT(Gridctl("operator-ops", {"status"}).out, HasSubstr(why));
  EXPECT_THAT(Http(names_.other, "GET", "/metrics"), HasSubstr("settings_not_applied 1"));

  WriteFile(File("access.rules"), rules + "deny CN=alice subscribe demo/news\n");
  EXPECT_EQ(Gridctl("operator-ops", {"reload"}).status, 0);
  EXPECT_TRUE(absl::IsPermissionDenied(news->ReadBlocking().status()));
}

}  // namespace
}  // namespace grid::live
