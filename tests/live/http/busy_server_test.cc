// Servers that are slow to complete a handshake, or short of descriptors, and connections that are reset.
#include <absl/strings/str_cat.h>
#include <gmock/gmock.h>

#include <deque>

#include "grid/testing/tcp_proxy.h"
#include "tests/live/default_pair.h"
#include "tests/live/http/http_caller.h"
#include "tests/live/outside_program.h"
#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

TEST(BusyServer, AHandshakeMayOutlastTheDialTimeout) {
  DefaultPair pair({}, {.timeouts = {.dial = std::chrono::milliseconds(200)}});
  pair.Connect();
  testing::TcpProxy slow({.delay = std::chrono::milliseconds(200)});
  slow.Forward(static_cast<uint16_t>(std::stoi(PortOf(pair.server->local()))));
  ASSERT_TRUE(pair.client->RemovePeer(pair.server->local()).ok() &&
              pair.client->AddPeer(slow.address()).ok());
  EXPECT_EQ(pair.client->Connection(slow.address()).WaitConnected(kLimit, asio::use_future).get(),
            absl::OkStatus());
}

TEST(BusyServer, NoIdempotentCallFailsAtResetsUnderLoad) {
  static constexpr SingleHandler<int, int> kRead{HandlerId{1}.Idempotent()};
  DefaultPair pair;
  testing::TcpProxy relay({});
  std::atomic<int> served{0};
  ASSERT_TRUE(kRead.Register(*pair.server, [&](int key) { return ++served, key; }).ok());
  relay.Forward(pair.server->StartListening().value());
  ASSERT_TRUE(pair.client->AddPeer(relay.address()).ok() && pair.client->Start().ok());
  pair.peer = pair.client->Connection(relay.address());
  ASSERT_TRUE(pair.peer.WaitConnected(kLimit, asio::use_future).get().ok());
  // Each round has one reset, so that no call can meet two.
  while (pair.client->Stats().total.reconnects < 4) {
    served = 0;
    std::thread load([&] { pair.Load(kRead, 7, 64, 100); });
    while (served < 100) std::this_thread::yield();
    const uint64_t connects = pair.client->Stats().total.connects;
    relay.CloseConnections();
    load.join();
    ASSERT_TRUE(WaitUntil([&] { return pair.client->Stats().total.connects > connects; }));
  }
}

TEST(BusyServer, ClientsLeaveDescriptorsForMembersAndTheHealthCheck) {
  const Names names;
  NeedProgram("prlimit");
  Process node({"prlimit", "--nofile=64:200", kGridnode, "--local", names.node, "--peer",
                names.dialler, "--admin", AddressOf(names.other), "--http-calls", "--directory",
                "none"});
  ASSERT_TRUE(node.WaitForOutput("ready ", kLimit)) << node.err();
  const auto port = static_cast<uint16_t>(std::stoi(PortOf(names.node)));
  std::deque<HttpCaller> clients;
  HttpReply reply;
  do reply = clients.emplace_back(port).Post("/call/78", "x");
  while (reply.status == 200);
  EXPECT_THAT(reply.Error("message"), ::testing::HasSubstr("the limit on open files is 200"));
  EXPECT_GT(clients.size(), 100u);
  const Result member = RunProgram(
      {kGridctl, "call", "78", "--member", "--local", names.dialler, "--remote", names.node});
  EXPECT_EQ(member.status, 0) << member.err;

  for (int i = 0; i < 100; ++i) clients.emplace_back(port);  // these never begin their handshake
  ASSERT_TRUE(node.WaitForStderr("can't accept", kLimit));
  EXPECT_THAT(Http(names.other, "GET", "/healthz"), ::testing::HasSubstr("200 OK"));
}

TEST(BusyServer, TheFirstClientsNeedOnlyASmallReserveAndAMemberStillConnects) {
  const Names names;
  NeedProgram("prlimit");
  Process node({"prlimit", "--nofile=64", kGridnode, "--local", names.node, "--peer", names.dialler,
                "--http-calls", "--directory", "none"});
  ASSERT_TRUE(node.WaitForOutput("ready ", kLimit)) << node.err();
  const auto port = static_cast<uint16_t>(std::stoi(PortOf(names.node)));
  std::deque<HttpCaller> clients;
  while (clients.emplace_back(port).Post("/call/78", "x").status == 200) {
  }
  clients.pop_back();
  EXPECT_GE(clients.size(), 30u);
  const Result member = RunProgram(
      {kGridctl, "call", "78", "--member", "--local", names.dialler, "--remote", names.node});
  EXPECT_EQ(member.status, 0) << member.err;
}

TEST(BusyServer, ConnectedMembersNeedNoReserveOfDescriptors) {
  const Names names;
  constexpr size_t kMembers = 40, kFiles = 256;
  NeedProgram("prlimit");
  std::vector<std::string> command = {"prlimit",     absl::StrCat("--nofile=", kFiles),
                                      kGridnode,     "--local",
                                      names.node,    "--http-calls",
                                      "--directory", "none"};
  std::vector<std::unique_ptr<Manager>> members;
  for (size_t i = 0; i < kMembers; ++i) {
    members.push_back(std::make_unique<Manager>(
        ManagerOptions{.local = absl::StrCat("http://127.0.0.1:", FreePort()), .log = NullLog()}));
    ASSERT_TRUE(members.back()->AddPeer(names.node).ok());
    ASSERT_TRUE(members.back()->StartListening().ok());
    command.insert(command.end(), {"--peer", members.back()->local()});
  }
  Process node(command);
  ASSERT_TRUE(node.WaitForOutput("ready ", kLimit)) << node.err();
  for (const auto& member : members) {
    ASSERT_TRUE(member->Connection(names.node).WaitConnected(kLimit, asio::use_future).get().ok());
  }
  const auto port = static_cast<uint16_t>(std::stoi(PortOf(names.node)));
  std::deque<HttpCaller> clients;
  while (clients.emplace_back(port).Post("/call/78", "x").status == 200) {
  }
  // The reserve is 64, and the node itself needs fewer than 32.
  EXPECT_GT(clients.size(), kFiles - kMembers - 64 - 32);
}

}  // namespace
}  // namespace grid::live
