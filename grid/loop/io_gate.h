// IoGate: lets other threads post to an io_context that may be destroyed before they end.
//
//   const auto gate = std::make_shared<IoGate>(io);     // shared by all threads that post
//   gate->PostTo(weak, [](Asking& self) { self.OnAnswer(); });
//   gate->Close();     // by the owner of `io`, before `io` is destroyed
//
// Post and Close take the same lock: once Close has returned, no thread is posting, and none can
// begin to. Without the lock a thread may still be inside the io_context's post() when the posted
// function has run already, and has led to the io_context's destruction.
//
// Any thread.
#ifndef GRID_GRID_LOOP_IO_GATE_H_
#define GRID_GRID_LOOP_IO_GATE_H_

#include <boost/asio/io_context.hpp>
#include <memory>
#include <mutex>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/loop/io_strand.h"
#include "handlers/cancellation.h"
#include "handlers/completion.h"

namespace grid::internal {

class IoGate : public std::enable_shared_from_this<IoGate> {
 public:
  explicit IoGate(boost::asio::io_context& io) : strand_(&IoStrand::Of(io)) {}
  IoGate(const IoGate&) = delete;
  IoGate& operator=(const IoGate&) = delete;

  // Runs `function` on the thread of `io`, never inside this call. Once closed it returns false,
  // and leaves `function` as it was.
  template <typename Function>
  bool Post(Function&& function) {
    std::lock_guard lock(mutex_);
    if (strand_ == nullptr) return false;
    strand_->Post(std::forward<Function>(function));
    return true;
  }

  // The same for `function(T&)`, if the object still exists by then. So other threads don't keep
  // objects alive that belong to the thread of `io`.
  template <typename T, typename Function>
  bool PostTo(const std::weak_ptr<T>& weak, Function function) {
    return Post([weak, function = std::move(function)]() mutable {
      if (const std::shared_ptr<T> self = weak.lock()) function(*self);
    });
  }

  // Begins an operation on the thread of `io`, by `function(completion, cancellation)`. Once closed
  // the operation completes with StoppedError. `completion` may be null.
  template <typename Result, typename Function>
  void Begin(Completion<Result> completion, Function function) {
    const auto cancellation = std::make_shared<Cancellation>();
    if (completion && completion.cancellation_slot().is_connected()) {
      completion.cancellation_slot().assign(
          [gate = shared_from_this(), cancellation](asio::cancellation_type) {
            gate->Post([cancellation] { cancellation->Cancel(absl::CancelledError("cancelled")); });
          });
    }
    PostOrFail(std::move(completion), &StoppedError,
               [function = std::move(function), cancellation](Completion<Result>&& kept) mutable {
                 function(std::move(kept), *cancellation);
               });
  }
  // The same by `function(completion)` and with `error()`, but leaves the cancellation slot alone.
  template <typename Result, typename Function>
  void PostOrFail(Completion<Result> completion, absl::Status (*error)(), Function function) {
    // Shared, so that the completion still exists if Post refuses the function.
    const auto kept = std::make_shared<Completion<Result>>(std::move(completion));
    const bool posted =
        Post([function = std::move(function), kept]() mutable { function(std::move(*kept)); });
    if (!posted && *kept) kept->Post(error());
  }
  static absl::Status StoppedError() {
    return absl::CancelledError("the node or its component was stopped");
  }

  // Idempotent.
  void Close() {
    std::lock_guard lock(mutex_);
    strand_ = nullptr;
  }
  // True is final. False may change at any time, but for the thread that closes the gate.
  bool closed() const {
    std::lock_guard lock(mutex_);
    return strand_ == nullptr;
  }

 private:
  mutable std::mutex mutex_;
  IoStrand* strand_ ABSL_GUARDED_BY(mutex_);  // of `io`; null: closed
};

}  // namespace grid::internal

#endif  // GRID_GRID_LOOP_IO_GATE_H_
