// ConnectionPin: while it exists, the calls that this thread starts use only one connection. Without that
// connection they fail, not sent. It is for handler ids that a caller has looked up at one process.
//
// The thread must not be an I/O thread, and the calls must not wait for a connection or be retried.
#ifndef GRID_GRID_RUNTIME_MANAGER_CONNECTION_PIN_H_
#define GRID_GRID_RUNTIME_MANAGER_CONNECTION_PIN_H_

#include <cstdint>

namespace grid::internal {

class ConnectionPin {
 public:
  // `connection` is a Caller::connection. With 0 every call fails.
  explicit ConnectionPin(uint64_t connection) { pinned_ = connection; }
  ConnectionPin(const ConnectionPin&) = delete;
  ConnectionPin& operator=(const ConnectionPin&) = delete;
  ~ConnectionPin() { pinned_ = kAny; }

  static bool Allows(uint64_t connection) { return pinned_ == kAny || pinned_ == connection; }

 private:
  static constexpr uint64_t kAny = UINT64_MAX;
  static inline thread_local uint64_t pinned_ = kAny;
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_CONNECTION_PIN_H_
