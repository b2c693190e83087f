// The delaying proxy, and streams through it.
#include "grid/testing/tcp_proxy.h"

#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/use_future.hpp>
#include <boost/asio/write.hpp>
#include <chrono>
#include <cstdio>
#include <string>
#include <thread>

#include "grid/manager.h"
#include "tests/sanitized.h"

namespace grid {
namespace {

using boost::asio::ip::tcp;
using std::chrono::milliseconds;
using std::chrono::seconds;
using std::chrono::steady_clock;

constexpr HandlerId kSend{4};

class TcpProxyTest : public ::testing::Test {
 protected:
  tcp::socket ConnectTo(const testing::TcpProxy& proxy) {
    tcp::socket socket(io_);
    const std::string port = proxy.address().substr(proxy.address().find(':') + 1);
    socket.connect(
        {boost::asio::ip::address_v4::loopback(), static_cast<uint16_t>(std::stoi(port))});
    return socket;
  }
  std::string ReadText(tcp::socket& socket, size_t size) {
    std::string text(size, '\0');
    boost::system::error_code error;
    text.resize(boost::asio::read(socket, boost::asio::buffer(text), error));
    return text;
  }

  boost::asio::io_context io_;
  tcp::acceptor acceptor_{io_, tcp::endpoint(boost::asio::ip::address_v4::loopback(), 0)};
};

TEST_F(TcpProxyTest, PassesBytesOn_Later) {
  testing::TcpProxy proxy({.delay = milliseconds(30)});
  proxy.Forward(acceptor_.local_endpoint().port());
  tcp::socket client = ConnectTo(proxy);
  tcp::socket server = acceptor_.accept();
  const auto start = steady_clock::now();
  boost::asio::write(client, boost::asio::buffer("ping", 4));
  EXPECT_EQ(ReadText(server, 4), "ping");
  boost::asio::write(server, boost::asio::buffer("pong", 4));
  EXPECT_EQ(ReadText(client, 4), "pong");
  EXPECT_GE(steady_clock::now() - start, milliseconds(60));
}

TEST_F(TcpProxyTest, PassesTheEndOn_BehindTheBytes) {
  testing::TcpProxy proxy({.delay = milliseconds(5)});
  proxy.Forward(acceptor_.local_endpoint().port());
  tcp::socket client = ConnectTo(proxy);
  tcp::socket server = acceptor_.accept();
  boost::asio::write(client, boost::asio::buffer("last", 4));
  client.close();
  EXPECT_EQ(ReadText(server, 100), "last");
}

TEST_F(TcpProxyTest, KeepsToTheRate) {
  testing::TcpProxy proxy({.bytes_per_second = 10'000'000, .queue_bytes = 100'000});
  proxy.Forward(acceptor_.local_endpoint().port());
  tcp::socket client = ConnectTo(proxy);
  tcp::socket server = acceptor_.accept();
  const std::string sent(1'000'000, 'x');
  const auto start = steady_clock::now();
  std::thread writer([&] { boost::asio::write(client, boost::asio::buffer(sent)); });
  EXPECT_EQ(ReadText(server, sent.size()).size(), sent.size());
  EXPECT_GE(steady_clock::now() - start, milliseconds(95));
  writer.join();
}

// The rate that a stream reaches through a proxy of 50 ms there and back, after it has grown; its
// windows have 256 KiB at first, and so would pass 5 MB/s.
TEST_F(TcpProxyTest, StreamsGrowTheirWindows) {
  constexpr uint64_t kRate = kSanitized ? 10'000'000 : 40'000'000;
  const std::string payload(10'000, 'x');  // outlives the handler
  testing::TcpProxy proxy({.delay = milliseconds(25), .bytes_per_second = kRate});
  ManagerOptions options;
  options.log = NullLog();
  options.local = "http://" + proxy.address();
  Manager server(options);
  for (int port = 1; options.local == server.local() || !ShouldDial(options.local, server.local());
       ++port) {
    options.local = "http://127.0.0.2:" + std::to_string(port);
  }
  Manager client(options);
  ASSERT_TRUE(server
                  .RegisterStream({.id = kSend},
                                  StreamFunction([&payload](Stream& stream, RequestContext&) {
                                    absl::Status status;
                                    while (status.ok()) {
                                      status = stream.WriteBlocking(AsBytes(payload));
                                    }
                                    return status;
                                  }))
                  .ok());
  ASSERT_TRUE(server.AddPeer(client.local()).ok());
  ASSERT_TRUE(client.AddPeer(server.local()).ok());
  ASSERT_TRUE(server.Start().ok());
  const absl::StatusOr<uint16_t> port = server.Listen("127.0.0.1:0");
  ASSERT_TRUE(port.ok()) << port.status();
  proxy.Forward(*port);
  ASSERT_TRUE(client.Start().ok());
  const Connection peer = client.Connection(server.local());
  ASSERT_TRUE(peer.WaitConnected(seconds(10), boost::asio::use_future).get().ok());

  absl::StatusOr<Stream> stream = peer.OpenStream(kSend, {}, {});
  ASSERT_TRUE(stream.ok()) << stream.status();
  const auto read = [&](seconds duration) {
    const auto end = steady_clock::now() + duration;
    uint64_t bytes = 0;
    while (steady_clock::now() < end) {
      const ReadResult message = stream->ReadBlocking();
      if (!message.ok() || !message->has_value()) return uint64_t{0};
      bytes += (*message)->size();
    }
    return bytes / duration.count();
  };
  // Far above what 256 KiB pass; how near it comes to the whole rate is a matter of the machine.
  constexpr uint64_t kGrown = kSanitized ? 0 : kRate / 2;
  uint64_t rate = 0;
  read(seconds(1));
  for (int tries = 0; tries < 30 && rate <= kGrown; ++tries) rate = read(seconds(1));
  std::printf("%.1f MB/s of %.1f\n", static_cast<double>(rate) / 1e6,
              static_cast<double>(kRate) / 1e6);
  EXPECT_GT(rate, kGrown);
  stream->Cancel();
}

}  // namespace
}  // namespace grid
