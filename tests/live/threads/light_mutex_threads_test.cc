// LightMutex between threads.
#include <gtest/gtest.h>

#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include "grid/base/light_mutex.h"

namespace grid::internal {
namespace {

// A thread that is never woken lets the test time out.
TEST(LightMutexThreads, OneThreadHasItAtATime_AndEveryWaiterGetsIt) {
  constexpr int kThreads = 6;
  constexpr int kRounds = 2'000;
  LightMutex mutex;
  int count = 0;
  std::vector<std::thread> threads(kThreads);
  for (std::thread& thread : threads) {
    thread = std::thread([&] {
      for (int round = 0; round < kRounds; ++round) {
        std::lock_guard lock(mutex);
        const int before = count;
        if (round % 64 == 0) std::this_thread::yield();  // so that the others go to sleep
        count = before + 1;
      }
    });
  }
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(count, kThreads * kRounds);
}

// The sanitizers report an unlock that touches the mutex afterwards.
TEST(LightMutexThreads, TheNextOwnerMayDestroyIt) {
  for (int round = 0; round < 200; ++round) {
    auto owned = std::make_unique<LightMutex>();
    LightMutex* const mutex = owned.get();
    mutex->lock();
    std::thread next([&owned] {
      owned->lock();
      owned->unlock();
      owned.reset();
    });
    std::this_thread::yield();
    mutex->unlock();
    next.join();
    EXPECT_EQ(owned, nullptr);
  }
}

}  // namespace
}  // namespace grid::internal
