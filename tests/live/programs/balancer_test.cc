// Servers with mutual TLS restart behind the haproxy configuration of deploying.md.
#include <gmock/gmock.h>

#include <array>
#include <atomic>
#include <cstdlib>
#include <deque>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_replace.h"
#include "tests/live/outside_program.h"
#include "tests/live/test_certificates.h"
#include "tests/live/tools_fixture.h"

namespace grid::live::balancer_test {
namespace {

constexpr HandlerId kEchoCall{78}, kEchoStream{4};

Stream OpenEcho(const Connection& to) {
  return to.OpenStream(kEchoStream, {}, {.has_input = true, .wait_for_ready = true}).value();
}

absl::Status Echo(Stream& stream) {
  absl::Status status = stream.WriteBlocking(AsBytes("x"));
  status.Update(stream.ReadBlocking().status());
  return status;
}

// A client that calls all the time.
class BusyClient {
 public:
  BusyClient(const TlsFiles& tls, const std::string& host)
      : host_(host), manager_({.client = true, .tls = tls, .log = NullLog()}) {
    EXPECT_TRUE(manager_.AddPeer(host).ok());
    EXPECT_TRUE(manager_.Start().ok());
    thread_ = std::thread([this] {
      for (; !stops_; ++calls_) {
        const RequestOptions options{
            .timeout = kLimit, .wait_for_ready = true, .retry = {.attempts = 3}};
        EXPECT_EQ(peer().RequestBlocking(kEchoCall, AsBytes("x"), options).status(),
                  absl::OkStatus());
        std::this_thread::sleep_for(std::chrono::milliseconds(2));
      }
    });
  }
  ~BusyClient() {
    stops_ = true;
    thread_.join();
  }

  Manager& manager() { return manager_; }
  Connection peer() const { return manager_.Connection(host_); }
  bool CompletesFurtherCalls() const {
    return WaitUntil([this, enough = calls_ + 20] { return calls_ >= enough; });
  }

 private:
  const std::string host_;
  Manager manager_;
  std::atomic<bool> stops_{false};
  std::atomic<int> calls_{0};
  std::thread thread_;
};

class BehindHaproxyTest : public ::testing::Test {
 protected:
  struct Server {
    std::string name = absl::StrCat("https://127.0.0.1:", FreePort());
    std::string admin = absl::StrCat("127.0.0.1:", FreePort());
    std::unique_ptr<Process> process = nullptr;
  };

  void SetUp() override {
    NeedProgram("/usr/sbin/haproxy");
    const std::string page = ReadWholeFile(SourcePath("grid/docs/deploying.md")),
                      fence = "```haproxy\n";
    const size_t begin = page.find(fence) + fence.size();
    std::vector<std::pair<std::string, std::string>> addresses = {
        {"10.0.0.9:7420", AddressOf(front_)}};
    for (size_t i = 0; i < servers_.size(); ++i) {
      addresses.emplace_back(
          absl::StrCat("10.0.0.", i + 1, ":7420 addr 10.0.0.", i + 1, " port 9100"),
          absl::StrCat(AddressOf(servers_[i].name), " addr 127.0.0.1 port ",
                       PortOf(servers_[i].admin)));
    }
    const std::string config =
        absl::StrReplaceAll(page.substr(begin, page.find("```", begin) - begin), addresses);
    ASSERT_THAT(config, ::testing::Not(::testing::HasSubstr("10.0.0.")));
    WriteFile(dir_.File("haproxy.cfg"), absl::StrCat("global\n  maxconn 100\n  stats socket ipv4@",
                                                     control_, " level admin\n", config));
    haproxy_.emplace(Arguments{"/usr/sbin/haproxy", "-q", "-db", "-f", dir_.File("haproxy.cfg")});
    ASSERT_TRUE(WaitUntil([&] { return !Command("show info").empty(); })) << haproxy_->err();
  }

  std::string Command(const std::string& line) const {
    boost::asio::ip::tcp::iostream socket("127.0.0.1", PortOf(control_));
    socket << line << "\n" << std::flush;
    std::stringstream response;
    if (socket) response << socket.rdbuf();
    return response.str();
  }
  static std::string BackendOf(size_t server) { return std::string("grid/") + "abc"[server]; }
  // 2 is haproxy's number of the state "running".
  bool IsInBalancer(size_t server) const {
    return ::testing::Value(Command("show servers state grid"),
                            ::testing::HasSubstr(BackendOf(server).substr(5) + " 127.0.0.1 2 "));
  }

  void Start(size_t index, const Arguments& more, const std::string& program = kGridnode) {
    Server& server = servers_[index];
    server.process = std::make_unique<Process>(
        Arguments{program, "--local", server.name, "--admin", server.admin, "--directory", "none",
                  "--mutual-tls", "on", "--tls-ca", ca_.ca_file(), "--tls-cert", files_.certificate,
                  "--tls-key", files_.key, "--drain-timeout", "600s"} +
        more);
    ASSERT_TRUE(server.process->WaitForOutput("ready ", kLimit)) << server.process->err();
    ASSERT_TRUE(WaitUntil([&] { return IsInBalancer(index); }));
  }

  // Each drain lasts until the test ends the streams, so a call that awaited its end would never complete.
  void RestartInTurn(const std::string& program, const Arguments& flags, bool removes_first) {
    for (size_t i = 0; i < servers_.size(); ++i) ASSERT_NO_FATAL_FAILURE(Start(i, flags, program));
    std::deque<BusyClient> clients;
    for (int i = 0; i < 6; ++i) clients.emplace_back(tls_, front_);
    for (size_t i = 0; i < servers_.size(); ++i) {
      Manager direct({.client = true, .tls = tls_, .log = NullLog()});
      ASSERT_TRUE(direct.AddPeer(servers_[i].name).ok() && direct.Start().ok());
      std::vector<Stream> streams;
      streams.push_back(OpenEcho(direct.Connection(servers_[i].name)));
      for (BusyClient& client : clients) streams.push_back(OpenEcho(client.peer()));
      for (Stream& stream : streams) ASSERT_EQ(Echo(stream), absl::OkStatus());

      if (removes_first) Command("disable server " + BackendOf(i));
      servers_[i].process->Signal(SIGTERM);
      ASSERT_TRUE(WaitUntil([&] { return direct.Stats().total.peer_draining == 1; }));
      for (BusyClient& client : clients) ASSERT_TRUE(client.CompletesFurtherCalls());
      for (Stream& stream : streams) EXPECT_EQ(Echo(stream), absl::OkStatus());
      streams.clear();
      ASSERT_EQ(servers_[i].process->Wait(kLimit), 0) << servers_[i].process->err();
      if (removes_first) Command("enable server " + BackendOf(i));
      ASSERT_NO_FATAL_FAILURE(Start(i, flags));
    }
    uint64_t moves = 0;
    for (BusyClient& client : clients) moves += client.manager().Stats().total.reconnects;
    EXPECT_GE(moves, clients.size());
  }

  TempDir dir_;
  TestCertificates ca_{"ca"};
  CertificateFiles files_ = ca_.Issue("server", "IP:127.0.0.1");
  const CertificateFiles own_ = ca_.Issue("client", "DNS:client");
  TlsFiles tls_{
      .certificate_file = own_.certificate, .key_file = own_.key, .ca_file = ca_.ca_file()};
  const std::string front_ = absl::StrCat("https://127.0.0.1:", FreePort());
  const std::string control_ = absl::StrCat("127.0.0.1:", FreePort());
  std::array<Server, 3> servers_;
  std::optional<Process> haproxy_;
};

TEST_F(BehindHaproxyTest, ServersWithADrainDelayRestartWithoutFailedCallsOrEndedStreams) {
  RestartInTurn(kGridnode, {"--drain-delay", "3s"}, /*removes_first=*/false);
}

TEST_F(BehindHaproxyTest, ServersThatAreRemovedFirstRestartWithoutFailedCallsOrEndedStreams) {
  const char* const old = std::getenv("GRID_OLD_NODE");
  RestartInTurn(old != nullptr ? old : kGridnode, {}, /*removes_first=*/true);
}

TEST_F(BehindHaproxyTest, DuringTheDelayAServerIsNotReadyButServes_AndASecondSignalEndsIt) {
  ASSERT_NO_FATAL_FAILURE(Start(0, {"--drain-delay", "600s"}));
  const BusyClient client(tls_, front_);
  ASSERT_TRUE(client.CompletesFurtherCalls());
  servers_[0].process->Signal(SIGTERM);
  ASSERT_TRUE(WaitUntil([&] { return !IsInBalancer(0); }));
  EXPECT_EQ(Body(Http(servers_[0].admin, "GET", "/readyz")), "not ready: leaving\n");
  EXPECT_TRUE(client.CompletesFurtherCalls());
  ASSERT_NO_FATAL_FAILURE(Start(1, {"--drain-delay", "600s"}));
  servers_[1].process->Signal(SIGTERM);
  ASSERT_TRUE(WaitUntil([&] { return !IsInBalancer(1); }));
  servers_[1].process->Signal(SIGTERM);
  EXPECT_EQ(servers_[1].process->Wait(kLimit), 1);
}

TEST_F(BehindHaproxyTest, RemovingItsCaClosesTheConnectionToADrainingServer) {
  TestCertificates old_ca("old");
  const CertificateFiles current = std::exchange(files_, old_ca.Issue("server", "IP:127.0.0.1"));
  ASSERT_NO_FATAL_FAILURE(Start(0, {}));
  tls_.ca_file = dir_.File("both.pem");
  WriteFile(tls_.ca_file, ReadWholeFile(ca_.ca_file()) + ReadWholeFile(old_ca.ca_file()));
  BusyClient client(tls_, front_);
  Stream stream = OpenEcho(client.peer());
  ASSERT_EQ(Echo(stream), absl::OkStatus());
  files_ = current;
  ASSERT_NO_FATAL_FAILURE(Start(1, {}));
  servers_[0].process->Signal(SIGTERM);
  ASSERT_TRUE(WaitUntil([&] { return client.manager().Connections().size() == 2; }));

  std::filesystem::copy_file(ca_.ca_file(), dir_.File("new.pem"));
  std::filesystem::rename(dir_.File("new.pem"), tls_.ca_file);
  ASSERT_TRUE(WaitUntil([&] { return client.manager().Connections().size() == 1; }));
  EXPECT_THAT(Echo(stream).ToString(), ::testing::HasSubstr("has been removed"));
  EXPECT_TRUE(client.CompletesFurtherCalls());
}

}  // namespace
}  // namespace grid::live::balancer_test
