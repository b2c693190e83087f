// grid::Admin in a program's own process, and what Serve reports to systemd.
#include "grid/admin.h"

#include <boost/asio/local/datagram_protocol.hpp>
#include <boost/json.hpp>
#include <future>

#include "grid/manager.h"
#include "grid/node.h"
#include "grid/testing/capture_log.h"
#include "handlers/internal/reserved_ids.h"
#include "handlers/single_handler.h"
#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

constexpr SingleHandler<int, int> kDouble{HandlerId{1001}, "math.double"};

class AdminThreads : public ::testing::Test {
 protected:
  static ManagerOptions Quiet(const std::string& name) {
    ManagerOptions options{.local = name};
    options.log = NullLog();
    return options;
  }
  void SetUp() override {
    ASSERT_EQ(kDouble.Register(manager_, [](const int& number) { return 2 * number; }),
              absl::OkStatus());
  }
  void Start(AdminOptions options) {
    auto admin = Admin::Start(manager_, std::move(options));
    ASSERT_EQ(admin.status(), absl::OkStatus());
    admin_ = *std::move(admin);
  }
  void Listen() { ASSERT_EQ(manager_.StartListening().status(), absl::OkStatus()); }
  Result Gridctl(const Arguments& arguments) {
    return RunProgram(Arguments{kGridctl} + arguments + Arguments{"--remote", names_.node});
  }
  AdminResponse Mounted(AdminRequest request) {
    const auto response = std::make_shared<std::promise<AdminResponse>>();
    admin_->Respond(std::move(request), [response](AdminResponse part) {
      response->set_value(std::move(part));
      return false;
    });
    return response->get_future().get();
  }

  TempDir dir_;
  Names names_;
  Manager manager_{Quiet(names_.node)};
  std::unique_ptr<Admin> admin_;
};

TEST_F(AdminThreads, AManagerGetsThePagesAndGridctl) {
  Start({.address = AddressOf(names_.other)});
  EXPECT_EQ(Body(Http(names_.other, "GET", "/healthz")), "ok\n");
  EXPECT_THAT(Http(names_.other, "GET", "/readyz"), StartsWith("HTTP/1.1 503"));
  Listen();
  EXPECT_EQ(Body(Http(names_.other, "GET", "/readyz")), "ready\n");
  EXPECT_EQ(Gridctl({"call", "math.double", "--typed", "--payload", "21"}).out, "42\n");
  EXPECT_THAT(Http(names_.other, "GET", "/metrics"), HasSubstr("math.double"));
  EXPECT_THAT(Http(names_.other, "GET", "/console"), HasSubstr("text/html"));
  EXPECT_THAT(Gridctl({"handlers"}).out, HasSubstr("1001 math.double"));
  EXPECT_THAT(Gridctl({"status"}).out, ::testing::ContainsRegex(names_.node + " +up "));
  EXPECT_THAT(Gridctl({"reload"}).err, HasSubstr("AdminOptions::reload is not set"));
  EXPECT_THAT(Gridctl({"log-level", "debug"}).err, HasSubstr("AdminOptions::log is not set"));

  Process trace({kGridctl, "trace", "--count", "1", "--remote", names_.node});
  EXPECT_TRUE(WaitUntil([&] {
    EXPECT_EQ(*kDouble.CallBlocking(manager_.Connection(names_.node), 1), 2);
    return trace.WaitForOutput("math.double", std::chrono::milliseconds(100));
  }));
}

// [admin-port]
// address: "127.0.0.1:9100". The port stays open as long as the Admin lives.
absl::StatusOr<std::unique_ptr<grid::Admin>> OpenAdminPort(grid::Manager& manager,
                                                           const std::string& address,
                                                           const std::atomic<bool>& mounted) {
  const auto ready = [&mounted] {  // an error makes /readyz respond with 503
    return mounted ? absl::OkStatus() : absl::UnavailableError("the disks are not mounted");
  };
  return grid::Admin::Start(manager, {.address = address, .ready = ready});
}
// [admin-port]

TEST_F(AdminThreads, TheManualsServerIsReadyOnceItsDisksAreMounted) {
  std::atomic<bool> mounted = false;
  const auto admin = OpenAdminPort(manager_, AddressOf(names_.other), mounted);
  ASSERT_EQ(admin.status(), absl::OkStatus());
  Listen();
  EXPECT_THAT(Http(names_.other, "GET", "/readyz"), HasSubstr("the disks are not mounted"));
  mounted = true;
  EXPECT_EQ(Body(Http(names_.other, "GET", "/readyz")), "ready\n");
}

TEST_F(AdminThreads, AHandlerOfTheLibraryCannotBeUnregistered) {
  Start({});
  Listen();
  const HandlerId list{internal::reserved::kListHandlers.value()};
  EXPECT_EQ(manager_.Unregister(list).code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(Gridctl({"call", "math.double", "--typed", "--payload", "21"}).out, "42\n");
}

// One handler has had a call on each of four subroutes.
class AdminSubroutes : public AdminThreads {
 protected:
  void SetUp() override {
    Listen();
    const auto twice = [](const int& number) { return 2 * number; };
    for (const char* group : {"a", "b", "c", "d"}) {
      ASSERT_EQ(kDouble.Register(manager_, twice, {.subroute = group}), absl::OkStatus());
      ASSERT_TRUE(kDouble.CallBlocking(manager_.Connection(names_.node).Subroute(group), 1).ok());
    }
  }
  bool Shows(const std::string& subroute, int calls) {
    const std::string series =
        absl::StrCat("rpc_server_calls_total[^ ]*subroute=\"[", subroute, "]\"[^ ]* ", calls, "\n");
    return ::testing::Value(Mounted({.target = "/metrics"}).body, ::testing::ContainsRegex(series));
  }
};

TEST_F(AdminSubroutes, HaveTheirOwnSeriesByDefault) {
  Start({});
  for (const char* group : {"a", "b", "c", "d"}) EXPECT_TRUE(Shows(group, 1)) << group;
  EXPECT_FALSE(Shows("*", 4));
}

TEST_F(AdminSubroutes, AreSummedBeyondTheLimit_IncludingUnregisteredOnes) {
  Start({.max_metric_subroutes = 2});
  EXPECT_TRUE(Shows("*", 4));
  EXPECT_FALSE(Shows("a", 1));
  ASSERT_EQ(manager_.Unregister(kDouble.id(), "a"), absl::OkStatus());
  ASSERT_TRUE(WaitUntil([&] { return !manager_.Stats().unregistered.empty(); }));
  EXPECT_TRUE(Shows("*", 4));
}

TEST_F(AdminThreads, BenchAndTraceAcceptHandlerNames) {
  Start({});
  Listen();
  Process trace(
      {kGridctl, "trace", "--handler", "math.double", "--count", "1", "--remote", names_.node});
  EXPECT_TRUE(WaitUntil([&] {
    const Result bench = Gridctl({"bench", "--handler", "math.double", "--payload", "21",
                                  "--warm-up", "10ms", "--duration", "200ms", "--output", "table"});
    EXPECT_EQ(bench.status, 0) << bench.err;
    EXPECT_THAT(bench.out, HasSubstr("by handler 1001 math.double,"));
    return trace.WaitForOutput("math.double", std::chrono::milliseconds(100));
  }));
  EXPECT_THAT(Gridctl({"bench", "--help"}).out, HasSubstr("JSON for a typed handler"));
  for (const char* command : {"bench", "trace"}) {
    EXPECT_THAT(Gridctl({command, "--handler", "math.half"}).err,
                HasSubstr("has no handler named math.half"));
  }
}

TEST_F(AdminThreads, ReloadAndLogLevelReachTheProgram_UntilTheAdminIsGone) {
  const auto log = std::make_shared<LeveledLog>(NullLog(), LogLevel::kInfo);
  std::atomic<int> reloads{0};
  Start({.log = log, .reload = [&](const std::string&) -> absl::StatusOr<std::vector<std::string>> {
           if (++reloads == 2) throw std::runtime_error("no such file");
           return std::vector<std::string>{"all is new"};
         }});
  Listen();
  EXPECT_THAT(Gridctl({"reload"}).out, HasSubstr("all is new"));
  EXPECT_EQ(Gridctl({"reload"}).status, 1);
  EXPECT_EQ(Gridctl({"log-level", "error"}).status, 0);
  EXPECT_EQ(log->level(), LogLevel::kError);
  admin_.reset();
  EXPECT_EQ(Gridctl({"reload"}).status, 1);
  EXPECT_EQ(reloads, 2);
}

TEST_F(AdminThreads, TheProgramAddsItsOwnConditionToReadiness) {
  Start({.ready = [calls = 0]() mutable {
    if (++calls == 2) throw std::runtime_error("no such disk");
    return calls == 1 ? absl::UnavailableError("no quorum") : absl::OkStatus();
  }});
  EXPECT_EQ(Mounted({.target = "/readyz"}).body, "not ready: not running\n");
  Listen();
  const AdminResponse refused = Mounted({.target = "/readyz"});
  EXPECT_EQ(refused.status, 503);
  EXPECT_EQ(refused.body, "not ready: no quorum\n");
  EXPECT_EQ(Mounted({.target = "/readyz"}).body, "not ready: no such disk\n");
  EXPECT_EQ(Mounted({.target = "/readyz"}).body, "ready\n");
}

TEST_F(AdminThreads, StatusAndConsoleShowTheProgram_UntilTheAdminIsGone) {
  AdminOptions options{.program = "store", .version = "1.2"};
  options.ready = [] { return absl::UnavailableError("no disk" + std::string(5000, '!')); };
  options.metrics = [](MetricsSink& sink) {
    static constexpr MetricFamily kWrites{"writes", MetricKind::kCounter, "Writes"};
    std::map<std::string, uint64_t> counts;
    for (int disk = 0; disk < 40; ++disk) counts[std::to_string(disk)] = 7;
    ExportCounts(kWrites, "disk", counts, sink);
  };
  Start(std::move(options));
  Listen();
  for (const std::string& text :
       {Gridctl({"status", "--json"}).out, Mounted({.target = "/cluster.json"}).body}) {
    EXPECT_THAT(text, HasSubstr("is not ready: no disk"));
    const boost::json::value status = boost::json::parse(text);
    EXPECT_LT(status.at("problems").at(0).as_string().size(), 300u);
    const boost::json::value& member = status.at("members").at(0);
    EXPECT_EQ(member.at("program"), "store");
    EXPECT_EQ(member.at("program_version"), "1.2");
    EXPECT_EQ(member.at("metrics").at("writes_total{disk=\"0\"}"), "7");
    EXPECT_EQ(member.at("more_metrics"), 8);
  }
  admin_.reset();
  const Result after = Gridctl({"status"});
  EXPECT_EQ(after.status, 0);
  EXPECT_THAT(after.out, ::testing::Not(HasSubstr("store")));
}

TEST_F(AdminThreads, ThePagesCanBeMounted_WithTheSameChecks) {
  Listen();
  Start({.hosts = {"storage.example.test"}});
  const AdminResponse health =
      Mounted({.target = "/healthz", .headers = {{"host", "storage.example.test"}}});
  EXPECT_EQ(health.body, "ok\n");
  EXPECT_THAT(health.headers, ::testing::Contains(::testing::Pair("Cache-Control", "no-store")));
  EXPECT_THAT(Mounted({}).body, HasSubstr("<html"));
  EXPECT_EQ(Mounted({.target = "/healthz", .headers = {{"Host", "foreign.test"}}}).status, 403);
  EXPECT_EQ(Mounted({.method = "POST", .target = "/operate", .body = "{}"}).status, 403);
  EXPECT_EQ(
      Mounted({.method = "POST", .target = "/operate", .body = std::string(5000, ' ')}).status,
      413);
  EXPECT_EQ(Mounted({.method = "BREW", .target = "/healthz"}).status, 405);
}

TEST_F(AdminThreads, AnActionOfTheConsole_IsInTheAuditLog_WithoutALogOfTheAdmin) {
  const auto audit = std::make_shared<testing::CaptureLog>(RealClock());
  ManagerOptions options = Quiet(names_.other);
  options.audit_log = audit;
  Manager manager(std::move(options));
  const std::string token = "0123456789abcdef0123456789abcdef";
  WriteFile(dir_.File("token"), token);
  admin_ = Admin::Start(manager, {.token_file = dir_.File("token")}).value();
  const boost::json::object action{
      {"member", names_.other}, {"what", "disconnect"}, {"argument", "7"}};
  Mounted({.method = "POST",
           .target = "/operate",
           .headers = {{"Authorization", "Bearer " + token}},
           .body = boost::json::serialize(action),
           .from = "10.0.0.9"});
  admin_.reset();
  EXPECT_EQ(audit->Count("disconnect 7 at " + names_.other +
                         ", requested by the console at 10.0.0.9: failed"),
            1u);
}

TEST_F(AdminThreads, PagesWithoutEnd_EndWithTheAdmin_WhileTheManagerRunsOn) {
  Listen();
  ASSERT_EQ(manager_.AddPeer(names_.dialled), absl::OkStatus());  // which never answers
  Start({.address = AddressOf(names_.other)});
  boost::asio::ip::tcp::iostream reader("127.0.0.1", PortOf(names_.other));
  reader << "GET /calls HTTP/1.1\r\nHost: localhost\r\n\r\n" << std::flush;
  std::string line;
  ASSERT_TRUE(std::getline(reader, line));
  std::atomic<bool> seen{false}, ended{false};
  admin_->Respond({.target = "/calls"}, [&](const AdminResponse& part) {
    if (part.body.find("math.double") != std::string::npos) seen = true;
    ended = !part.more;
    return true;
  });
  ASSERT_TRUE(WaitUntil(
      [&] { return kDouble.CallBlocking(manager_.Connection(names_.node), 1).ok() && seen; }));
  admin_.reset();
  EXPECT_TRUE(ended);
  EXPECT_EQ(*kDouble.CallBlocking(manager_.Connection(names_.node), 2), 4);
}

TEST_F(AdminThreads, ExportsSpans_AlsoThoseOfTheLastMoment) {
  Start({.otlp = dir_.File("spans")});
  Listen();
  ASSERT_EQ(Gridctl({"call", "1001", "--typed", "--payload", "1"}).status, 0);
  manager_.Stop();
  admin_.reset();
  EXPECT_THAT(ReadWholeFile(dir_.File("spans")), HasSubstr("math.double"));
}

TEST_F(AdminThreads, ACollectorThatIsDown_DoesNotHoldUpTheEnd) {
  Start({.otlp = names_.other, .log = std::make_shared<LeveledLog>(NullLog(), LogLevel::kInfo)});
  Listen();
  ASSERT_EQ(*kDouble.CallBlocking(manager_.Connection(names_.node), 1), 2);
  const auto begin = std::chrono::steady_clock::now();
  admin_.reset();
  EXPECT_LT(std::chrono::steady_clock::now() - begin, kLimit) << "retries last for five minutes";
}

TEST_F(AdminThreads, ErrorsNameTheOption_AndAllowAnotherAttempt) {
  Listen();
  const absl::Status taken = Admin::Start(manager_, {.address = AddressOf(names_.node)}).status();
  EXPECT_EQ(taken.code(), absl::StatusCode::kUnavailable);
  EXPECT_THAT(std::string(taken.message()), StartsWith("AdminOptions::address: "));
  EXPECT_THAT(Admin::Start(manager_, {.token_file = dir_.File("none")}).status().ToString(),
              HasSubstr("AdminOptions::token_file: "));
  for (const char* url : {"http://bob:secret@127.0.0.1:4318", "grpc://127.0.0.1:4317"}) {
    EXPECT_EQ(Admin::Start(manager_, {.otlp = url}).status().message(),
              "AdminOptions::otlp: expected a file, or http(s)://HOST:PORT[/PATH] without a user "
              "or password");
  }
  Start({});
  EXPECT_THAT(Admin::Start(manager_).status().ToString(), HasSubstr("has an Admin already"));
}

TEST_F(AdminThreads, ANodeIsWatchedFromBeforeItsStart) {
  Node node({.local = names_.dialler, .manager = Quiet("")});
  const auto admin = Admin::Start(node, {.address = AddressOf(names_.other)});
  ASSERT_EQ(admin.status(), absl::OkStatus());
  EXPECT_EQ(Body(Http(names_.other, "GET", "/readyz")), "not ready: starting\n");
  auto started = std::async(std::launch::async, [&] { return node.Start(); });
  EXPECT_TRUE(WaitUntil([&] {
    EXPECT_THAT(Http(names_.other, "GET", "/metrics"), StartsWith("HTTP/1.1 200"));
    return boost::json::parse(Body(Http(names_.other, "GET", "/cluster.json"))).at("directory") ==
           true;
  }));
  EXPECT_EQ(started.get(), absl::OkStatus());
}

TEST(ServeUnderSystemd, ReportsEachPhase) {
  const TempDir dir;
  const Names names;
  boost::asio::io_context io;
  boost::asio::local::datagram_protocol::socket systemd(io, dir.File("notify"));
  const auto next = [&] {
    std::string state(100, '\0');
    EXPECT_TRUE(WaitUntil([&] { return systemd.available() > 0; }));
    state.resize(systemd.available() > 0 ? systemd.receive(boost::asio::buffer(state)) : 0);
    return state;
  };
  Process node({"env", "NOTIFY_SOCKET=" + dir.File("notify"), kGridnode, "--local", names.node});
  ASSERT_EQ(next(), "READY=1");
  EXPECT_EQ(RunProgram({kGridctl, "call", "78", "--payload", "x", "--remote", names.node}).out,
            "x\n");
  node.Signal(SIGHUP);
  EXPECT_EQ(next(), "RELOADING=1");
  EXPECT_EQ(next(), "READY=1");
  node.Signal(SIGTERM);
  EXPECT_EQ(next(), "STOPPING=1");
  EXPECT_EQ(node.Wait(kLimit), 0);
}

}  // namespace
}  // namespace grid::live
