#include "grid/runtime/link/stream_outbox.h"

#include <gmock/gmock.h>

#include <string>
#include <vector>

namespace grid {
namespace {

class StreamOutboxTest : public ::testing::Test {
 protected:
  void Lend(Credits credits, size_t largest = SIZE_MAX) {
    SendWindow window;
    window.Grant(credits);
    outbox_.Lend(window, largest);
  }
  bool Put(const std::string& message) { return outbox_.Put(AsBytes(message), *pool_); }
  std::vector<std::string> Taken() {
    std::vector<std::string> messages;
    for (MessageRun run = outbox_.Take(); !run.empty(); run.PopFront())
      messages.emplace_back(AsText(run.Front()));
    return messages;
  }

  const std::shared_ptr<BufferPool> pool_ = BufferPool::Create();
  StreamOutbox outbox_;
};

TEST_F(StreamOutboxTest, TakesMessagesWithinTheCredit_AndKeepsTheirOrder) {
  EXPECT_FALSE(Put("no loan yet"));
  Lend({.messages = 3, .bytes = 100});
  EXPECT_TRUE(Put("a") && Put(""));
  Lend({.messages = 3, .bytes = 100});  // the session has not sent these two yet
  EXPECT_TRUE(Put("c"));
  EXPECT_FALSE(Put("d"));
  EXPECT_THAT(Taken(), ::testing::ElementsAre("a", "", "c"));

  Lend({.messages = 9, .bytes = 2});
  EXPECT_TRUE(Put("longer than the window"));
  EXPECT_FALSE(Put("e"));
}

TEST_F(StreamOutboxTest, ALoanIsBounded_AndCanBeRecalled) {
  Lend({.messages = UINT32_MAX, .bytes = 1 << 30}, 1000);
  EXPECT_FALSE(Put(std::string(1001, 'x')));
  while (Put(std::string(1000, 'x'))) continue;
  EXPECT_EQ(Taken(), std::vector<std::string>(65, std::string(1000, 'x')));
  Lend({.messages = 9, .bytes = 100});
  outbox_.Recall();
  EXPECT_FALSE(Put(""));
}

TEST_F(StreamOutboxTest, TakesABlockOf32KiBWithItsHeader) {
  Lend({.messages = UINT32_MAX, .bytes = 1 << 30});
  EXPECT_TRUE(Put(std::string((32 << 10) + 100, 'x')));
}

// No limit of the link or the pool covers a loan, so thousands of streams to a frozen peer each keep one.
TEST_F(StreamOutboxTest, ALoanHoldsLittleMemory_AndNoLargeBlocks) {
  for (size_t size = 256; size <= 64 << 10; size *= 2) {
    Lend({.messages = UINT32_MAX, .bytes = 1 << 30});
    while (Put(std::string(size, 'x'))) continue;
    EXPECT_LE(Taken().size() * size, size <= 32 << 10 ? size_t{64} << 10 : 0) << size;
  }
}

TEST_F(StreamOutboxTest, RecallKeepsAcceptedMessages) {
  Lend({.messages = 9, .bytes = 100});
  ASSERT_TRUE(Put("accepted"));
  outbox_.Recall();
  EXPECT_FALSE(Put("refused"));
  EXPECT_THAT(Taken(), ::testing::ElementsAre("accepted"));
}

TEST_F(StreamOutboxTest, LastMessageOfARunFreesItsBuffer) {
  Lend({.messages = 9, .bytes = 100});
  ASSERT_TRUE(Put("only"));
  MessageRun run = outbox_.Take();
  EXPECT_GT(pool_->Stats().bytes_in_use, 0u);
  run.PopFront();
  EXPECT_EQ(pool_->Stats().bytes_in_use, 0u);
}

}  // namespace
}  // namespace grid
