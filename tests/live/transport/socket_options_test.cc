// What SocketOptions put on a socket.
#include "grid/transport/socket_options.h"

#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>

#include "tests/live/default_pair.h"

namespace grid::internal {
namespace {

int OptionOf(int fd, int option) {
  int value = -1;
  socklen_t size = sizeof(value);
  EXPECT_EQ(getsockopt(fd, IPPROTO_TCP, option, &value, &size), 0);
  return value;
}

TEST(SocketOptions, OfAConnection) {
  asio::io_context io;
  asio::ip::tcp::socket socket(io, asio::ip::tcp::v4());
  const int before = OptionOf(socket.native_handle(), TCP_NOTSENT_LOWAT);
  ApplyToConnection(socket, {.no_delay = false, .unsent_bytes = 0});
  EXPECT_EQ(OptionOf(socket.native_handle(), TCP_NODELAY), 0);
  EXPECT_EQ(OptionOf(socket.native_handle(), TCP_NOTSENT_LOWAT), before);
  ApplyToConnection(socket, SocketOptions());
  EXPECT_NE(OptionOf(socket.native_handle(), TCP_NODELAY), 0);
  EXPECT_EQ(OptionOf(socket.native_handle(), TCP_NOTSENT_LOWAT), 128 << 10);
}

TEST(SocketOptions, OnlyTheDefaultOfUnsentBytesFollowsTheLink) {
  asio::io_context io;
  asio::ip::tcp::socket socket(io, asio::ip::tcp::v4());
  const auto after = [&](int unsent_bytes, int allowed) {
    ApplyUnsentBytes(socket.native_handle(), unsent_bytes, allowed);
    return OptionOf(socket.native_handle(), TCP_NOTSENT_LOWAT);
  };
  EXPECT_EQ(after(SocketOptions().unsent_bytes, 1 << 20), 1 << 20);
  EXPECT_EQ(after(SocketOptions().unsent_bytes, 0), 128 << 10);
  EXPECT_EQ(after(128 << 10, 1 << 20), 128 << 10);
}

TEST(RetransmissionCapTest, KeepsTheKernelFromEndingAConnectionBeforeOurTimeouts) {
  using std::chrono::seconds;
  // 0.2 + 0.4 + 0.8 + 1.6 s, and then the cap for the other retries, must make 22 s.
  EXPECT_NEAR(RetransmissionCap::LowestMs(seconds(20), 15), 1770, 43);
  EXPECT_NEAR(RetransmissionCap::LowestMs(seconds(20), 8), 5400, 133);
  EXPECT_EQ(RetransmissionCap::LowestMs(seconds(20), 5), RetransmissionCap::kMostMs);
  EXPECT_EQ(RetransmissionCap::LowestMs(seconds(3600), 15), RetransmissionCap::kMostMs);
  EXPECT_EQ(RetransmissionCap::LowestMs(seconds(1), 15), 1000);
}

TEST(RetransmissionCapTest, IsSetAtBothEndsUntilTheyClose) {
  const auto cap_of = [](int socket) {
    int cap = 0;
    socklen_t size = sizeof(cap);
    getsockopt(socket, IPPROTO_TCP, RetransmissionCap::kOption, &cap, &size);
    return cap;
  };
  asio::io_context io;
  const int usual = cap_of(asio::ip::tcp::socket(io, asio::ip::tcp::v4()).native_handle());
  if (usual == 0) GTEST_SKIP() << "the kernel has no TCP_RTO_MAX_MS";
  std::vector<int> capped;
  {
    live::DefaultPair pair;
    pair.Connect();
    for (int socket = 0; socket < 1024; ++socket) {
      if (const int cap = cap_of(socket); cap > 0 && cap < usual) capped.push_back(socket);
    }
    for (int& socket : capped) socket = dup(socket);
  }
  EXPECT_EQ(capped.size(), 2u);
  for (const int socket : capped) {
    EXPECT_EQ(cap_of(socket), usual);
    close(socket);
  }
}

}  // namespace
}  // namespace grid::internal
