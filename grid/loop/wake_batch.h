// WakeBatch: collects the wake-ups of other threads that one I/O event causes, and sends them when
// the event ends.
//
// A thread that is woken for each message of a batch takes the CPU, handles that one message and
// sleeps again. If it is woken once, it finds all of them.
//
//   WakeBatch::Begin();
//   WakeBatch::Wake(threads, actor);   // many times
//   WakeBatch::End();                  // one post to `threads`, which schedules all actors
//
// Each thread has a batch of its own. Batches don't nest: the first End sends everything.
#ifndef GRID_GRID_LOOP_WAKE_BATCH_H_
#define GRID_GRID_LOOP_WAKE_BATCH_H_

#include <boost/asio/io_context.hpp>
#include <memory>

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

  static void Begin();
  static void End();
  // Schedules `sleeper`, which runs on `threads`: at once, or when this thread's batch ends.
  static void Wake(boost::asio::io_context& threads, std::shared_ptr<Sleeper> sleeper);
};

}  // namespace grid::internal

#endif  // GRID_GRID_LOOP_WAKE_BATCH_H_
