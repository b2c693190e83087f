// Polling by the manager's own I/O threads. PollTrial's own test has the decisions.
#include <gtest/gtest.h>

#include <boost/asio/post.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <deque>
#include <filesystem>
#include <fstream>

#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/io/loop_meter.h"
#include "grid/runtime/io/loop_runner.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/internal/resources.h"
#include "handlers/single_handler.h"
#include "tests/live/default_pair.h"
#include "tests/live/embedding_kit.h"
#include "tests/sanitized.h"
#include "tests/temp_dir.h"

namespace grid::live {
namespace {

TEST(PollingThreads, BothEndsTryItByDefault_AndTheirMetersKnow) {
  if (kSanitized) GTEST_SKIP() << "the calls are further apart than PollTrial::kLongestGap";
  constexpr SingleHandler<int, int> kMirror{HandlerId{1}};
  DefaultPair pair;
  ASSERT_TRUE(kMirror.Register(*pair.server, [](int number) { return number; }).ok());
  pair.Connect();
  if (internal::Resources().QuotaCores() < 3) GTEST_SKIP() << "the CPU quota forbids polling";
  const auto has_polled = [](Manager& manager) {
    return internal::CoreAccess::Of(manager)->context().loops->runner(0).meter().polled() >
           Duration(0);
  };
  EXPECT_TRUE(WaitFor([&] {
    pair.Load(kMirror, 1, /*lanes=*/1, /*calls=*/1'000);
    return has_polled(*pair.server) && has_polled(*pair.client);
  }));
}

// Whether a busy loop polls beside `others` idle ones, in a cgroup with that quota.
bool PollsUnder(const char* cpu_max, int others) {
  const test::TempDir root;
  std::filesystem::create_directories(root.File("proc/self"));
  std::filesystem::create_directories(root.File("cg"));
  std::ofstream(root.File("proc/self/cgroup")) << "0::/\n";
  std::ofstream(root.File("proc/self/mountinfo")) << "30 20 0:26 / /cg rw - cgroup2 cgroup2 rw\n";
  std::ofstream(root.File("cg/cpu.max")) << cpu_max;
  const double quota = internal::Resources(root.File(""), {0, 1, 2, 3}).QuotaCores();

  std::deque<asio::io_context> ios(others + 1);
  std::deque<LoopRunner> runners;
  for (asio::io_context& io : ios)
    runners.emplace_back(io, std::chrono::microseconds(0), quota, [](std::string_view) {}).Start();
  // A trial begins within some thousands of reads.
  for (int i = 0; i < 100'000 && runners[0].meter().polled() == Duration(0); ++i)
    asio::post(ios[0], asio::use_future([&] { runners[0].CountRead(512); })).wait();
  return runners[0].meter().polled() > Duration(0);
}

TEST(PollingThreads, AQuotaMustLeaveACoreForEachIoThreadAndOneMore) {
  EXPECT_FALSE(PollsUnder("70000 100000", /*others=*/0));
  EXPECT_FALSE(PollsUnder("250000 100000", /*others=*/1));
  EXPECT_TRUE(WaitFor([] { return PollsUnder("300000 100000", /*others=*/1); }));
  EXPECT_TRUE(WaitFor([] { return PollsUnder("max 100000", /*others=*/1); }));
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
