// Polling by the manager's own I/O threads. PollTrial's own test has the decisions.
#include <gtest/gtest.h>

#include <chrono>

#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/io/loop_meter.h"
#include "grid/runtime/io/loop_runner.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/single_handler.h"
#include "tests/live/default_pair.h"
#include "tests/live/embedding_kit.h"

namespace grid::live {
namespace {

TEST(PollingThreads, BothEndsTryItByDefault_AndTheirMetersKnow) {
  constexpr SingleHandler<int, int> kMirror{HandlerId{1}};
  DefaultPair pair;
  ASSERT_TRUE(kMirror.Register(*pair.server, [](int number) { return number; }).ok());
  pair.Connect();
  const auto has_polled = [](Manager& manager) {
    return internal::CoreAccess::Of(manager)->context().loops->runner(0).meter().polled() >
           Duration(0);
  };
  EXPECT_TRUE(WaitFor([&] {
    pair.Load(kMirror, 1, /*lanes=*/1, /*calls=*/1'000);
    return has_polled(*pair.server) && has_polled(*pair.client);
  }));
}

TEST(PollingThreads, PollsUseCpuTimeButAreNotBusy) {
  LoopMeter polling, working;  // the period of the first ends first
  polling.AddThisThread();
  working.AddThisThread();
  polling.AddPolling(std::chrono::hours(24));
  ASSERT_TRUE(WaitFor([&] { return working.Read().busy > 0; }));
  const IoThreadStats stats = polling.Read();
  EXPECT_GT(stats.cpu_seconds, 0);
  EXPECT_EQ(stats.busy, 0);
}

}  // namespace
}  // namespace grid::live
