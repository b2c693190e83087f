// Servers that are slow to complete a handshake, or short of descriptors, and connections that are reset.
#include <gmock/gmock.h>

#include <deque>

#include "grid/testing/tcp_proxy.h"
#include "tests/live/default_pair.h"
#include "tests/live/http/http_caller.h"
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

}  // namespace
}  // namespace grid::live
