// BlockingCall: starts an operation, and waits on this thread until it completes.
//
//   return BlockingCall<absl::Status>([&](auto handler) {
//     StartWrite(payload, WriteHandler(std::move(handler)));
//   });
#ifndef GRID_HANDLERS_BLOCKING_CALL_H_
#define GRID_HANDLERS_BLOCKING_CALL_H_

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/system_executor.hpp>
#include <future>
#include <memory>
#include <utility>

#include "handlers/recycling_allocator.h"

namespace grid {

// Schedules threads that run in turns, as the test kit's handler threads do. BlockingCall reports
// when such a thread starts to wait, and when its result has arrived.
class BlockingTurns {
 public:
  // Called on the waiting thread. Returns at the next turn of this thread after Wake, which may be
  // called before Wait.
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

// `start` is given a completion handler for void(Result), which must be called once.
template <typename Result, typename Start>
Result BlockingCall(Start&& start) {
  BlockingTurns* const turns = BlockingTurns::Here();
  const RecyclingAllocator<std::promise<Result>> allocator;
  auto completed =
      std::allocate_shared<std::promise<Result>>(allocator, std::allocator_arg, allocator);
  std::future<Result> result = completed->get_future();
  // On the system executor, so that a busy I/O thread does not delay the wake-up.
  start(boost::asio::bind_executor(boost::asio::system_executor(), [completed, turns](Result got) {
    completed->set_value(std::move(got));
    if (turns != nullptr) turns->Wake();
  }));
  if (turns != nullptr) turns->Wait();
  return result.get();
}

}  // namespace grid

#endif  // GRID_HANDLERS_BLOCKING_CALL_H_
