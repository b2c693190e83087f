// StreamWork: the functions that stream handlers have passed to RunOnWorker, and that have not finished.
//
// Such a function is never dropped, and its coroutine keeps the stream's last message for it, outside
// the memory budget. At a hung disk, each upload that its caller abandons would add one. So a route
// rejects new streams while it finishes no function, and abandoned streams keep too many bytes.
//
// A route may serve healthy disks too. A function that finishes for an open stream shows that, and
// excuses the bytes so far. Only a new stream can submit such a function, so a stuck route admits probes.
// Each probe that hangs keeps one more message, and therefore doubles the pause before the next.
//
// A route is stuck once no function has finished for 100 ms. Its abandoned streams may then keep half of
// max_buffered_bytes, plus the probes and the streams that were already open. Its rejections are safe to
// retry. Only functions with the stream's context count. A hung disk that shares its route with busy,
// healthy ones can keep one more message for each thread.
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
  enum class Event { kSubmitted, kFinished, kRejected, kAbandoned };

  explicit StreamWork(size_t max_buffered_bytes) : most_bytes_(max_buffered_bytes / 2) {}

  // A function is submitted, and then either finishes or is rejected. A stream is
  // abandoned if it ends before its handler does.
  void Record(Share& stream, Event event, TimePoint now);
  // Without the lock. False: no route is stuck.
  bool AnyIsAbandoned() const { return abandoned_.load(std::memory_order_relaxed) > 0; }
  // Whether `route` takes a new stream.
  bool Admit(const HandlerEntry& route, TimePoint now);

 private:
  struct Probes {
    TimePoint last = TimePoint::min();
    size_t unfinished = 0;  // of the route, at that time
    Duration pause{0};
  };
  struct Route {
    TimePoint progress;  // the last finish, or the first submission
    size_t unfinished = 0;
    size_t abandoned_bytes = 0, excused_bytes = 0;  // the second are a part of the first
    Probes probes = {};
  };

  const size_t most_bytes_;
  std::atomic<size_t> abandoned_{0};  // unfinished functions of all routes
  std::mutex mutex_;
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
