#include "grid/loop/io_strand.h"

#include <gtest/gtest.h>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <memory>
#include <vector>

#include "grid/loop/loop_timer.h"

namespace grid {
namespace {

namespace asio = boost::asio;

TEST(IoStrandTest, EachIoContextHasOne) {
  asio::io_context one, other;
  EXPECT_EQ(&IoStrand::Of(one), &IoStrand::Of(one));
  EXPECT_NE(&IoStrand::Of(one), &IoStrand::Of(other));
}

TEST(IoStrandTest, WhatIsPostedRunsInItsOrder_AndNeverInsideThePost) {
  asio::io_context io;
  std::vector<int> ran;
  PostTo(io, [&] {
    PostTo(io, [&] { ran.push_back(3); });
    IoStrand::Of(io).Dispatch([&] { ran.push_back(1); });
    ran.push_back(2);
  });
  EXPECT_TRUE(ran.empty());
  io.run();
  EXPECT_EQ(ran, (std::vector<int>{1, 2, 3}));
}

TEST(IoStrandTest, OtherWorkOfTheIoContextIsNotPartOfIt) {
  asio::io_context io;
  IoStrand& strand = IoStrand::Of(io);
  bool posted = false, other = true;
  strand.Post([&] { posted = strand.RunningHere(); });
  asio::post(io, [&] { other = strand.RunningHere(); });
  io.run();
  EXPECT_TRUE(posted);
  EXPECT_FALSE(other);
  EXPECT_FALSE(strand.RunningHere());
}

TEST(IoStrandTest, WithOneThread_AllWorkOfTheIoContextIs) {
  asio::io_context io;
  IoStrand& strand = IoStrand::Of(io);
  strand.AssumeOneThread();
  bool other = false;
  asio::post(io, [&] { other = strand.RunningHere(); });
  io.run();
  EXPECT_TRUE(other);
}

TEST(IoStrandTest, CoroutinesAndTimersComeBackToIt) {
  asio::io_context io;
  IoStrand& strand = IoStrand::Of(io);
  int here = 0;
  const auto coroutine = [&]() -> asio::awaitable<void> {
    here += strand.RunningHere() ? 1 : 0;
    co_await asio::post(io, asio::use_awaitable);
    here += strand.RunningHere() ? 1 : 0;
  };
  asio::co_spawn(strand.executor(), coroutine, asio::detached);
  const std::shared_ptr<Clock> clock = RealClock();
  LoopTimer timer(io, *clock, [&] { here += strand.RunningHere() ? 1 : 0; });
  strand.RunNow([&] { timer.Set(clock->Now()); });
  asio::post(io, BindTo(io, [&] { here += strand.RunningHere() ? 1 : 0; }));
  io.run();
  EXPECT_EQ(here, 4);
}

TEST(IoStrandTest, RunNow_RunsInsideTheCall_AlsoOfWhatRunsThere) {
  asio::io_context io;
  IoStrand& strand = IoStrand::Of(io);
  int ran = 0;
  strand.RunNow([&] { ++ran; });
  EXPECT_EQ(ran, 1);
  strand.Post([&] {
    strand.RunNow([&] { ++ran; });
    EXPECT_EQ(ran, 2);
  });
  io.run();
  EXPECT_EQ(ran, 2);
}

// What is bound to it may still be waiting there.
TEST(IoStrandTest, TheIoContextTakesWhatHasNotRunWithIt) {
  const auto held = std::make_shared<int>(0);
  {
    asio::io_context io;
    PostTo(io, [held] {});
    PostTo(io, [held] {});
    asio::post(io, BindTo(io, [held] {}));
  }
  EXPECT_EQ(held.use_count(), 1);
}

}  // namespace
}  // namespace grid
