// WakeBatch: when sleepers are scheduled, and on which thread.
#include "grid/loop/wake_batch.h"

#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>
#include <memory>
#include <string>

namespace grid::internal {
namespace {

// Notes "i" if it is scheduled inside the io_context, and "o" otherwise.
struct NotingSleeper final : WakeBatch::Sleeper {
  void Schedule(std::shared_ptr<Sleeper> /*self*/, bool inside) override {
    notes += inside ? "i" : "o";
  }
  std::string notes;
};

TEST(WakeBatchTest, OneWakeUpIsDirect_AndSeveralShareOnePost) {
  boost::asio::io_context threads;
  const auto sleeper = std::make_shared<NotingSleeper>();
  WakeBatch::Wake(threads, sleeper);
  EXPECT_EQ(sleeper->notes, "o");
  for (const int count : {1, 3}) {
    sleeper->notes.clear();
    WakeBatch::Begin();
    for (int i = 0; i < count; ++i) WakeBatch::Wake(threads, sleeper);
    EXPECT_EQ(sleeper->notes, "");
    WakeBatch::End();
    threads.restart();
    EXPECT_EQ(threads.poll(), count == 1 ? 0u : 1u);
    EXPECT_EQ(sleeper->notes, count == 1 ? "o" : "iii");
  }
}

TEST(WakeBatchTest, TheThreadsDoNotEnd_WhileABatchHasWorkForThem) {
  boost::asio::io_context threads, others;
  const auto sleeper = std::make_shared<NotingSleeper>();
  WakeBatch::Begin();
  WakeBatch::Wake(threads, sleeper);
  threads.poll();
  EXPECT_FALSE(threads.stopped());
  WakeBatch::Wake(others, sleeper);
  EXPECT_TRUE(threads.stopped());
  WakeBatch::End();
  EXPECT_EQ(sleeper->notes, "oo");
}

}  // namespace
}  // namespace grid::internal
