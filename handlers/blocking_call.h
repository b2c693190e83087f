// BlockingCall: starts an operation, and waits on this thread until it completes.
//
//   return BlockingCall<absl::Status>([&](auto handler) {
//     StartWrite(payload, WriteHandler(std::move(handler)));
//   });
#ifndef GRID_HANDLERS_BLOCKING_CALL_H_
#define GRID_HANDLERS_BLOCKING_CALL_H_

#include <atomic>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/system_executor.hpp>
#include <cstdint>
#include <future>
#include <memory>
#include <optional>
#include <utility>

#include "handlers/internal/futex.h"
#include "handlers/recycling_allocator.h"

namespace grid {

// Schedules threads that run in turns, as the test kit's handler threads do, and the two threads of an
// event loop. BlockingCall reports when such a thread starts to wait, and when its result has arrived.
class BlockingTurns {
 public:
  // Called on the thread that is about to wait. It may keep the thread until its next turn after
  // Wake, which may be called before Wait.
  virtual void Wait() = 0;
  // Called once for each Wait, on any thread.
  virtual void Wake() = 0;

  // The scheduler of the current thread; null if the thread takes no turns.
  static BlockingTurns*& Here() {
    thread_local BlockingTurns* here = nullptr;
    return here;
  }

 protected:
  ~BlockingTurns() = default;
};

namespace internal {

// An event that is set once, and for which the thread that has created it waits.
class BlockingEvent {
 public:
  void Set();
  void Wait();

 private:
  enum : uint32_t { kUnset, kAwaited, kSet };

  BlockingTurns* const turns_ = BlockingTurns::Here();
  const SleepingPlace place_ = SleepingPlace::Own();
  std::atomic<uint32_t> state_{kUnset};
};

template <typename Result>
struct BlockingResult {
  BlockingEvent arrived;
  std::optional<Result> value;
};

// The completion handler that sets `result`. It has the system executor, so that a busy I/O thread does
// not delay the wake-up.
template <typename Result>
auto SetterOf(std::shared_ptr<BlockingResult<Result>> result) {
  return boost::asio::bind_executor(boost::asio::system_executor(),
                                    [result = std::move(result)](Result got) {
                                      result->value.emplace(std::move(got));
                                      result->arrived.Set();
                                    });
}

}  // namespace internal

// `start` is given a completion handler for void(Result), which must be called once.
template <typename Result, typename Start>
Result BlockingCall(Start&& start) {
  using Shared = internal::BlockingResult<Result>;
  // Not on the stack, because `start` may throw after it has started the operation.
  const auto result = std::allocate_shared<Shared>(RecyclingAllocator<Shared>());
  start(internal::SetterOf<Result>(result));
  result->arrived.Wait();
  return *std::move(result->value);
}

}  // namespace grid

#endif  // GRID_HANDLERS_BLOCKING_CALL_H_
