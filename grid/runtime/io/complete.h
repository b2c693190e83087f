// CompleteLater, FailLater, ReplyLater: call completion handlers after the initiating function.
// OnCancellation: connects the cancellation slot of such a handler.
#ifndef GRID_GRID_RUNTIME_IO_COMPLETE_H_
#define GRID_GRID_RUNTIME_IO_COMPLETE_H_

#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/io_context.hpp>
#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "grid/runtime/io/io_loop.h"
#include "handlers/completion.h"
#include "handlers/delivery.h"
#include "handlers/reply_handler.h"
#include "serialization/buffer.h"
#include "serialization/buffer_pool.h"

namespace grid {

// Calls `cancel` for any type of cancellation, if `slot` is connected.
template <typename Cancel>
void OnCancellation(asio::cancellation_slot slot, Cancel cancel) {
  if (!slot.is_connected()) return;
  slot.assign([cancel = std::move(cancel)](asio::cancellation_type type) {
    if ((type & asio::cancellation_type::all) != asio::cancellation_type::none) cancel();
  });
}

// For use inside an initiating function. The handler must not run there, because a coroutine is not
// ready to be resumed before it has been suspended. A handler without an executor of its own runs
// on the loop, or, when the loop has ended, on a system thread. A handler with one is posted
// there by the calling thread itself: a program that has stopped its callers has stopped all users
// of that executor. On the thread of a link, Link::Later does it with less work.
inline void CompleteLater(const LoopRef& home, ReadyCompletion ready) {
  home.PostCompletion([&](IoLoop* loop) {
    if (loop == nullptr || ready.HasExecutorBeside(loop->io())) return ready.Post();
    loop->Post([io = &loop->io(), ready = std::move(ready)]() mutable { ready.Run(io); });
  });
}

// The same for a request that has failed.
inline void FailLater(const LoopRef& home, ReplyHandler handler, absl::Status why) {
  home.PostCompletion([&](IoLoop* loop) {
    if (loop == nullptr) return handler.Fail(nullptr, std::move(why));
    loop->Post([io = &loop->io(), handler = std::move(handler), why = std::move(why)]() mutable {
      handler.Fail(io, std::move(why));
    });
  });
}

// The same for a request whose reply was kept. When the loop has ended, the request fails instead.
inline void ReplyLater(const LoopRef& home, std::shared_ptr<BufferPool> pool, ReplyHandler handler,
                       Buffer reply) {
  home.loops->PostTo(home.index, [&](IoLoop* loop) {
    if (loop == nullptr) {
      return handler.Fail(nullptr,
                          DisconnectedError("the manager has stopped", Delivery::kExecuted));
    }
    loop->Post(
        [io = &loop->io(), pool = std::move(pool), handler = std::move(handler),
         reply = std::move(reply)]() mutable { handler.Reply(*io, *pool, std::move(reply)); });
  });
}

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_IO_COMPLETE_H_
