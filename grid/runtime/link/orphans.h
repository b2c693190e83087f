// Orphans: the handlers that still run although their connection has ended, or a second after their
// call has. Other calls are never listed, and pay nothing for it. Nor are replies and streams that the
// program only keeps.
//
// An orphan is stuck from 5 s after its deadline. Without a deadline, it is stuck after 20 s here.
//
// A manager that stops ends all connections, so orphans
// are also the handlers that it has to wait for. It cancels the coroutines among them, and names the
// others in its log. Thread-safe.
#ifndef GRID_GRID_RUNTIME_LINK_ORPHANS_H_
#define GRID_GRID_RUNTIME_LINK_ORPHANS_H_

#include <boost/asio/awaitable.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "grid/base/log_limit.h"
#include "grid/loop/alarms.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/link/call_list.h"
#include "handlers/context.h"
#include "handlers/handler_table.h"

namespace grid {

// Cancels a handler's coroutine. For its I/O thread only.
using CoroutineSignal = std::shared_ptr<asio::cancellation_signal>;

CoroutineSignal NewCoroutineSignal();
// Runs `coroutine`, which must not throw, on `loop`, with the slot of `signal`.
void SpawnHandler(IoLoop& loop, asio::awaitable<void> coroutine, CoroutineSignal signal);

class Orphans final : public std::enable_shared_from_this<Orphans> {
 public:
  Orphans(std::shared_ptr<internal::Alarms> alarms, std::shared_ptr<LogSink> log)
      : alarms_(std::move(alarms)), log_(std::move(log)) {}

  // The handler is listed until the result is destroyed. `coroutine` is empty for a plain function.
  std::shared_ptr<void> Add(const HandlerEntry& entry, const RequestContext& context, LoopRef home,
                            std::weak_ptr<asio::cancellation_signal> coroutine);
  // Cancels the coroutines that are listed, and those that are added later.
  void CancelCoroutines();
  // `handler 9 on subroute "disk1" (3 calls), handler 10 (1 call)`; empty if none is listed.
  std::string Describe() const;
  // The same for any calls, counted by HandlerEntry::Describe.
  static std::string DescribeCalls(const std::map<std::string, size_t>& calls);
  void ListIn(CallList& list, TimePoint now) const;
  // All routes, the longest first.
  std::vector<StuckHandlers> Stuck(TimePoint now) const;

 private:
  struct Orphan {
    std::shared_ptr<const HandlerEntry> entry;
    LoopRef home;
    std::weak_ptr<asio::cancellation_signal> coroutine;
    std::string peer;
    TimePoint received, deadline;
    internal::Alarms::Id alarm = {TimePoint::max(), 0};  // when it is stuck
    bool reported = false;
  };

  static void Cancel(const Orphan& orphan);
  void Report(uint64_t number);
  void Remove(uint64_t number);

  const std::shared_ptr<internal::Alarms> alarms_;
  const std::shared_ptr<LogSink> log_;
  mutable std::mutex mutex_;
  uint64_t added_ ABSL_GUARDED_BY(mutex_) = 0;
  std::map<uint64_t, Orphan> orphans_ ABSL_GUARDED_BY(mutex_);
  std::map<const HandlerEntry*, size_t> reported_ ABSL_GUARDED_BY(mutex_);
  LogLimit log_limit_ ABSL_GUARDED_BY(mutex_){std::chrono::minutes(1), 1, 100};
  bool cancelling_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_ORPHANS_H_
