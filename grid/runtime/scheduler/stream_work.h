// StreamWork: the functions that stream handlers have passed to RunOnWorker, and that have not finished.
//
// Such a function is never dropped, and its coroutine keeps the stream's last message for it, outside
// the memory budget. At a hung disk, each upload that its caller abandons would add one. So a route
// rejects new streams while its functions wait for threads without progress, and abandoned streams keep
// too many bytes. A route that still gets threads rejects nothing, because it may serve healthy disks too.
//
// The waits are observed instead of counting threads, whose number is unknown with a worker_executor.
//
// A state machine that takes the time as an argument. Thread-safe.
#ifndef GRID_GRID_RUNTIME_SCHEDULER_STREAM_WORK_H_
#define GRID_GRID_RUNTIME_SCHEDULER_STREAM_WORK_H_

#include <atomic>
#include <cstddef>
#include <memory>
#include <mutex>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "grid/base/clock.h"
#include "handlers/context.h"
#include "handlers/handler_table.h"

namespace grid {

class StreamWork {
 public:
  // The part of one stream. Its functions may outlive the stream.
  struct Share {
    HandlerTable::Shared route;
    std::atomic<size_t> last_message{0};  // the bytes that its handler has read last
    // Guarded by the mutex of the StreamWork.
    size_t unfinished = 0;     // functions
    size_t counted_bytes = 0;  // of its route
    bool abandoned = false;
  };
  enum class Event { kSubmitted, kStarted, kFinished, kRejected, kAbandoned };

  explicit StreamWork(size_t max_buffered_bytes) : most_bytes_(max_buffered_bytes / 2) {}

  // A function is submitted, and then either starts and finishes, or is rejected. A stream is
  // abandoned if it ends before its handler does.
  void Record(Share& stream, Event event, TimePoint now);
  // Without the lock. False: no route is stuck.
  bool AnyIsAbandoned() const { return abandoned_.load(std::memory_order_relaxed) > 0; }
  // Whether `route` must reject a new stream.
  bool IsStuck(const HandlerEntry& route, TimePoint now) const;

 private:
  struct Route {
    TimePoint progress;  // the last one, or the time since which functions have been waiting
    size_t unfinished = 0;
    size_t waiting = 0;  // of those, the functions that have not started
    size_t abandoned_bytes = 0;
  };

  const size_t most_bytes_;
  std::atomic<size_t> abandoned_{0};  // unfinished functions of all routes
  mutable std::mutex mutex_;
  absl::flat_hash_map<const HandlerEntry*, Route> routes_ ABSL_GUARDED_BY(mutex_);
};

// The context of a stream's handler.
class StreamContext final : public RequestContext {
 public:
  using RequestContext::RequestContext;

  void BeginStream(const HandlerTable::Shared& route) {
    set_of_stream();
    work_->route = route;
  }
  StreamWork::Share& work() const { return *work_; }
  // Null if `context` is that of a request.
  static std::shared_ptr<StreamWork::Share> WorkOf(const RequestContext& context) {
    return context.of_stream() ? static_cast<const StreamContext&>(context).work_ : nullptr;
  }

 private:
  const std::shared_ptr<StreamWork::Share> work_ = std::make_shared<StreamWork::Share>();
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_SCHEDULER_STREAM_WORK_H_
