// Orphans: the handlers that still run although their connection has ended.
//
// A manager that stops ends all connections, so these are the handlers that it has to wait for. It
// cancels the coroutines among them, and names the others in its log. Calls that end while their
// connection lasts are never listed, and pay nothing for it. Thread-safe.
#ifndef GRID_GRID_RUNTIME_LINK_ORPHANS_H_
#define GRID_GRID_RUNTIME_LINK_ORPHANS_H_

#include <boost/asio/awaitable.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <list>
#include <memory>
#include <mutex>
#include <string>

#include "absl/base/thread_annotations.h"
#include "grid/runtime/io/io_loop.h"
#include "handlers/handler_table.h"

namespace grid {

// Cancels a handler's coroutine. For its I/O thread only.
using CoroutineSignal = std::shared_ptr<asio::cancellation_signal>;

CoroutineSignal NewCoroutineSignal();
// Runs `coroutine`, which must not throw, on `loop`, with the slot of `signal`.
void SpawnHandler(IoLoop& loop, asio::awaitable<void> coroutine, CoroutineSignal signal);

class Orphans final : public std::enable_shared_from_this<Orphans> {
 public:
  struct Orphan {
    const HandlerEntry* entry;
    LoopRef home;
    std::weak_ptr<asio::cancellation_signal> coroutine;  // empty for a plain function
  };

  // The handler is listed until the result is destroyed.
  std::shared_ptr<void> Add(Orphan orphan);
  // Cancels the coroutines that are listed, and those that are added later.
  void CancelCoroutines();
  // `handler 9 on subroute "disk1" (3 calls), handler 10 (1 call)`; empty if none is listed.
  std::string Describe() const;

 private:
  static void Cancel(const Orphan& orphan);

  mutable std::mutex mutex_;
  std::list<Orphan> orphans_ ABSL_GUARDED_BY(mutex_);
  bool cancelling_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_ORPHANS_H_
