// WakeBatch: collects the wake-ups of other threads that one I/O event causes, and sends them when
// the event ends.
//
// A thread that is woken for each message of a batch takes the CPU, handles that one message and
// sleeps again. If it is woken once, it finds all of them.
//
//   WakeBatch::Begin();
//   WakeBatch::Post(io, completion);   // many times
//   WakeBatch::End();                  // one post to `io`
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
  // A function that was given to Post, in a list.
  struct Posted {
    virtual ~Posted() = default;
    virtual void Run() = 0;
    Posted* next = nullptr;
  };

  static void Begin();
  static void End();
  static bool IsOpen();

  // Wakes a thread in a blocking call: at once, or when this thread's batch ends.
  static void Wake(SleepingPlace place);
  // Only while IsOpen. Runs `function` on `io`, as asio::post does: functions start in their order,
  // several threads of `io` share them, and one that throws or stops `io` leaves the others queued.
  template <typename Function>
  static void Post(boost::asio::io_context& io, Function function) {
    Add(io, std::make_unique<PostedFunction<Function>>(std::move(function)));
  }
  // Only while IsOpen. Counts as outstanding work of `io` until the batch has been sent. So an owner
  // that joins the threads of `io` can't destroy it before that.
  static void KeepRunning(boost::asio::io_context& io);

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
