// Waits for a condition in real time.
#ifndef GRID_TESTS_LIVE_WAIT_UNTIL_H_
#define GRID_TESTS_LIVE_WAIT_UNTIL_H_

#include <chrono>
#include <functional>
#include <thread>

namespace grid::live {

// Far more than anything takes; sanitizers on a busy machine included.
inline constexpr std::chrono::seconds kLimit{120};

inline bool WaitUntil(const std::function<bool()>& holds, std::chrono::seconds limit = kLimit,
                      std::chrono::milliseconds pause = std::chrono::milliseconds(20)) {
  for (const auto end = std::chrono::steady_clock::now() + limit; !holds();) {
    if (std::chrono::steady_clock::now() > end) return false;
    std::this_thread::sleep_for(pause);
  }
  return true;
}

}  // namespace grid::live

#endif  // GRID_TESTS_LIVE_WAIT_UNTIL_H_
