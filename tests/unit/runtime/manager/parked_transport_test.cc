// ParkedTransport: the messages that arrive between a handshake and its Link.
#include <gmock/gmock.h>

#include <string>

#include "grid/runtime/manager/peer.h"

namespace grid::internal {
namespace {

TEST(ParkedTransport, KeepsMessagesInOrder) {
  ParkedTransport parked;
  for (const char* message : {"first", "", "third"}) parked.OnMessage(AsBytes(message));
  EXPECT_FALSE(parked.closed());
  EXPECT_THAT(parked.messages(), ::testing::ElementsAre("first", "", "third"));
}

TEST(ParkedTransport, CountsAsClosedBeyondOneMebibyteOfMessagesOfAnySize) {
  for (const size_t size : {0U, 1000U, 2'000'000U}) {
    ParkedTransport parked;
    const std::string message(size, 'x');
    for (int i = 0; i < 100'000 && !parked.closed(); ++i) parked.OnMessage(AsBytes(message));
    EXPECT_TRUE(parked.closed()) << size;
    EXPECT_LE(parked.messages().size() * size, size_t{1} << 20);
  }
}

}  // namespace
}  // namespace grid::internal
