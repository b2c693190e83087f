// WakeBatch: collects the wake-ups of other threads that one I/O event causes, and sends them when
// the event ends.
//
// A thread that is woken for each message of a batch takes the CPU, handles that one message and
// sleeps again. If it is woken once, it finds all of them.
//
//   WakeBatch::Begin();
//   WakeBatch::Wake(threads, actor);   // many times
//   WakeBatch::Post(io, completion);   // many times
//   WakeBatch::End();                  // one post to `threads`, and one to `io`
//
// Each thread has a batch of its own. Batches don't nest: the first End sends everything.
#ifndef GRID_HANDLERS_INTERNAL_WAKE_BATCH_H_
#define GRID_HANDLERS_INTERNAL_WAKE_BATCH_H_

#include <boost/asio/io_context.hpp>
#include <memory>
#include <utility>

#include "handlers/internal/futex.h"
#include "handlers/recycling_new.h"

namespace grid::internal {

class WakeBatch {
 public:
  class Sleeper {
   public:
    virtual ~Sleeper() = default;
    // Queues its work at its io_context; `self` keeps it. With `inside`, the caller is a function of
    // that io_context, so asio::defer can be used.
    virtual void Schedule(std::shared_ptr<Sleeper> self, bool inside) = 0;
  };

  // A function that was given to Post, in a list.
  struct Posted {
    virtual ~Posted() = default;
    virtual void Run() = 0;
    Posted* next = nullptr;
  };

  static void Begin();
  static void End();
  static bool IsOpen();

  // Schedules `sleeper`, which runs on `threads`: at once, or when this thread's batch ends.
  static void Wake(boost::asio::io_context& threads, std::shared_ptr<Sleeper> sleeper);
  // The same for a thread in a blocking call.
  static void Wake(SleepingPlace place);
  // Only while IsOpen. Runs `function` on `io`, as asio::post does: functions start in their order,
  // several threads of `io` share them, and one that throws or stops `io` leaves the others queued.
  template <typename Function>
  static void Post(boost::asio::io_context& io, Function function) {
    Add(io, std::make_unique<PostedFunction<Function>>(std::move(function)));
  }

 private:
  template <typename Function>
  struct PostedFunction final : Posted, RecyclingNew<PostedFunction<Function>> {
    explicit PostedFunction(Function&& given) : function(std::move(given)) {}
    void Run() override { function(); }
    Function function;
  };

  static void Add(boost::asio::io_context& io, std::unique_ptr<Posted> posted);
};

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_WAKE_BATCH_H_
