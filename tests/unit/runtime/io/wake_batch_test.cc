// WakeBatch: when the functions of a batch run, and in which order.
#include "handlers/internal/wake_batch.h"

#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>
#include <memory>
#include <stdexcept>
#include <string>

namespace grid::internal {
namespace {

TEST(WakeBatchTest, KeepRunningHoldsTheThreadsUntilTheBatchIsSent) {
  boost::asio::io_context threads;
  int ran = 0;
  WakeBatch::Begin();
  for (int i = 0; i < 2; ++i) {
    WakeBatch::KeepRunning(threads);
    WakeBatch::Post(threads, [&] { ++ran; });
  }
  threads.poll();
  EXPECT_FALSE(threads.stopped());
  EXPECT_EQ(ran, 0);
  WakeBatch::End();
  threads.poll();
  EXPECT_EQ(ran, 2);
  EXPECT_TRUE(threads.stopped());
}

TEST(WakeBatchTest, FunctionsForEachIoContextRunInOrderFromOnePost) {
  boost::asio::io_context first, second;
  std::string ran;
  WakeBatch::Begin();
  for (const char name : {'a', 'X', 'b', 'Y', 'c'}) {
    WakeBatch::Post(name >= 'a' ? first : second, [&ran, name] { ran += name; });
  }
  WakeBatch::End();
  first.poll_one();
  EXPECT_EQ(ran, "abc");
  second.poll_one();
  EXPECT_EQ(ran, "abcXY");
}

TEST(WakeBatchTest, FunctionThatThrowsOrStopsTheIoContextLeavesTheOthersQueued) {
  for (int odd = 0; odd < 3; ++odd) {
    for (const bool throws : {false, true}) {
      boost::asio::io_context io;
      std::string ran;
      WakeBatch::Begin();
      for (int i = 0; i < 3; ++i) {
        WakeBatch::Post(io, [&, i] {
          ran += std::to_string(i);
          if (i == odd) throws ? throw std::runtime_error("odd") : io.stop();
        });
      }
      WakeBatch::End();
      if (throws) {
        EXPECT_THROW(io.run(), std::runtime_error);
      } else {
        io.run();
      }
      EXPECT_EQ(ran, std::string("012").substr(0, static_cast<size_t>(odd) + 1));
      io.restart();
      io.run();
      EXPECT_EQ(ran, "012");
    }
  }
}

// A nested run stands for another thread of the io_context.
TEST(WakeBatchTest, FunctionMayWaitForALaterOneOfItsBatch) {
  boost::asio::io_context io;
  std::string ran;
  WakeBatch::Begin();
  WakeBatch::Post(io, [&] {
    io.poll();
    ran += "a";
  });
  WakeBatch::Post(io, [&] { ran += "b"; });
  WakeBatch::End();
  io.run();
  EXPECT_EQ(ran, "ba");
}

TEST(WakeBatchTest, FunctionsThatNeverRunEndWithTheirIoContext) {
  const auto share = std::make_shared<int>();
  {
    boost::asio::io_context io;
    WakeBatch::Begin();
    for (int i = 0; i < 3; ++i) WakeBatch::Post(io, [share] {});
    WakeBatch::End();
  }
  EXPECT_EQ(share.use_count(), 1);
}

}  // namespace
}  // namespace grid::internal
