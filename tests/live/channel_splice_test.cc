// Channel::TrySplice on a socket whose peer has gone.
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include "grid/transport/channel.h"

namespace grid::internal {
namespace {

TEST(ChannelSplice, BrokenSocketIsAnErrorAndLeavesNoSignal) {
  const auto before = signal(SIGPIPE, SIG_DFL);
  int sockets[2], pipe_ends[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, sockets), 0);
  ASSERT_EQ(pipe(pipe_ends), 0);
  ASSERT_EQ(write(pipe_ends[1], "bytes", 5), 5);
  close(sockets[1]);
  asio::io_context io;
  Channel channel(Channel::Socket(io.get_executor(), asio::ip::tcp::v4(), sockets[0]), nullptr);
  error_code ec;
  EXPECT_EQ(channel.TrySplice({pipe_ends[0], 5}, /*more=*/false, ec), 0u);
  EXPECT_EQ(ec, asio::error::broken_pipe);
  sigset_t blocked;
  pthread_sigmask(SIG_BLOCK, nullptr, &blocked);
  EXPECT_FALSE(sigismember(&blocked, SIGPIPE));
  for (const int fd : pipe_ends) close(fd);
  signal(SIGPIPE, before);
}

}  // namespace
}  // namespace grid::internal
