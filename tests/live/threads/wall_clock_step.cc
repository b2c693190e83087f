// The library's timed waits outlast a step of the wall clock. This is a program of its own, because it
// replaces the C library's clock, and has its own copies of the waits of std::condition_variable.
#include <gtest/gtest.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <chrono>
#include <condition_variable>
#include <ctime>
#include <mutex>
#include <string>

#include "grid/manager.h"
#include "handlers/single_handler.h"
#include "tests/live/free_port.h"
#include "tests/live/wait_until.h"

// The wall clock reads an hour ahead of the kernel's. So each wait for one of its times is as if the clock
// had stepped back just after the reading.
extern "C" int clock_gettime(clockid_t clock, timespec* now) noexcept {
  const auto result = static_cast<int>(syscall(SYS_clock_gettime, clock, now));
  if (clock == CLOCK_REALTIME) now->tv_sec += 3600;
  return result;
}

namespace grid::live {
namespace {

TEST(WallClockStep, TheWorkerPoolStillGrows) {
  std::mutex mutex;
  std::condition_variable changed;
  constexpr int kCalls = 8;
  int running = 0;
  bool ended = false;
  Manager server({.local = "http://127.0.0.1:" + std::to_string(FreePort()), .worker_threads = 1});
  constexpr SingleHandler<int, int> kBlock{HandlerId{9}};
  ASSERT_EQ(kBlock.Register(server,
                            [&](const int&) {
                              std::unique_lock lock(mutex);
                              ++running;
                              while (!ended) changed.wait_for(lock, std::chrono::seconds(1));
                              return 0;
                            }),
            absl::OkStatus());
  ASSERT_EQ(server.StartListening().status(), absl::OkStatus());
  Manager client({.client = true});
  ASSERT_TRUE(client.AddPeer(server.local()).ok() && client.Start().ok());
  for (int i = 0; i < kCalls; ++i)
    kBlock.Call(client.Connection(server.local()), i, {.wait_for_ready = true},
                [](const absl::StatusOr<int>&) {});
  EXPECT_TRUE(WaitUntil([&] {
    const std::lock_guard lock(mutex);
    return running == kCalls;
  }));
  const std::lock_guard lock(mutex);
  ended = true;
  changed.notify_all();
}

}  // namespace
}  // namespace grid::live
