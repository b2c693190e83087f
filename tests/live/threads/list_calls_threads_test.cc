// Manager::ListCalls while a handler blocks the only I/O thread.
#include <future>
#include <latch>

#include "tests/live/default_pair.h"

namespace grid::live {
namespace {

TEST(ListCallsThreads, AnIoThreadThatHangsIsCounted) {
  std::latch entered(1), released(1);
  DefaultPair pair({.io_threads = 1});
  const SingleFunction hang = [&](BytesView, RequestContext&) {
    entered.count_down();
    released.wait();
    return Buffer();
  };
  ASSERT_TRUE(
      pair.server->RegisterSingle({.id = HandlerId(1), .run_on = RunOn::kIoThread}, hang).ok());
  ASSERT_NO_FATAL_FAILURE(pair.Connect());
  auto reply = pair.peer.Request(HandlerId(1), BytesView(), {}, boost::asio::use_future);
  entered.wait();
  const auto listed = std::make_shared<std::promise<CallsInFlight>>();
  pair.server->ListCalls(10,
                         [listed](CallsInFlight calls) { listed->set_value(std::move(calls)); });
  EXPECT_EQ(listed->get_future().get().silent_io_threads, 1u);
  released.count_down();
  EXPECT_TRUE(reply.get().ok());
}

}  // namespace
}  // namespace grid::live
