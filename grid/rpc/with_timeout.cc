#include "grid/with_timeout.h"

#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <exception>
#include <memory>

#include "absl/strings/cord.h"
#include "grid/base/if_alive.h"
#include "grid/loop/driven_clock.h"

namespace grid::internal {
namespace {

namespace asio = boost::asio;

// An operation and its timer. The caller resumes with the operation, and never waits for the timer's
// cancellation: that would take a round of the event loop, which flushes each write by itself.
class TimedOperation : public std::enable_shared_from_this<TimedOperation> {
 public:
  template <typename Handler>
  void Start(Duration timeout, asio::awaitable<absl::Status> operation, Handler handler) {
    const asio::any_io_executor executor = handler.get_executor();
    if (auto slot = handler.get_cancellation_slot(); slot.is_connected()) {
      slot.assign(IfAlive(this, &TimedOperation::Cancel, false));
    }
    auto set_timer = IfAlive(this, &TimedOperation::SetTimer, executor, timeout);
    asio::co_spawn(executor, Run(std::move(operation)),
                   Resume<Handler>{std::move(handler), signal_.slot()});
    // Set the timer later, because most operations have ended by then.
    asio::post(executor, std::move(set_timer));
  }

  // As CancelAfter, once the operation has ended.
  absl::Status Result() const {
    try {
      if (thrown_ != nullptr) std::rethrow_exception(thrown_);
      if (!expired_ || !absl::IsCancelled(status_)) return absl::OkStatus();
    } catch (const boost::system::system_error& error) {
      // A cancelled coroutine throws this at its next co_await.
      if (!expired_ || error.code() != asio::error::operation_aborted) throw;
    }
    absl::Status late = absl::DeadlineExceededError("the operation did not end before its timeout");
    // Keep the payloads, because they say whether a call may have run.
    status_.ForEachPayload(
        [&](absl::string_view url, const absl::Cord& payload) { late.SetPayload(url, payload); });
    return late;
  }

 private:
  // Has no executor of its own. With one, co_spawn would forward a cancellation in a later event, when
  // the operation may be gone.
  template <typename Handler>
  struct Resume {
    using cancellation_slot_type = asio::cancellation_slot;
    cancellation_slot_type get_cancellation_slot() const { return slot; }
    void operator()(const std::exception_ptr& /*none*/) { std::move(handler)(); }

    Handler handler;
    cancellation_slot_type slot;
  };

  // Hides a cancellation from co_spawn's own steps before and after the operation, because in Asio 1.81
  // they would throw out of the executor.
  asio::awaitable<void> Run(asio::awaitable<absl::Status> operation) {
    running_ = true;
    if (!!cancelled_) signal_.emit(cancelled_);
    try {
      status_ = co_await std::move(operation);
    } catch (...) {
      thrown_ = std::current_exception();
    }
    running_ = false;
    co_await asio::this_coro::throw_if_cancelled(false);
  }
  void Cancel(bool by_timeout, asio::cancellation_type type) {
    if (!(cancelled_ & asio::cancellation_type::terminal)) expired_ = by_timeout;
    // Emit the earlier cancellation types again, because Asio keeps only the last signal. A type that
    // the operation ignores would otherwise undo the timeout.
    cancelled_ |= type;
    if (running_) signal_.emit(cancelled_);
  }
  void SetTimer(const asio::any_io_executor& executor, Duration timeout) {
    timer_.emplace(executor, timeout);
    // On a virtual clock an alarm ends the wait.
    if (Clock* const clock = DrivenClock::Current()) {
      timer_->expires_at(TimePoint::max());
      alarm_ = clock->NewAlarm([this] { timer_->cancel(); });
      alarm_->Set(clock->Now() + std::min(timeout, TimePoint::max() - clock->Now()));
    }
    timer_->async_wait(
        [expire = IfAlive(this, &TimedOperation::Cancel, true)](const boost::system::error_code&) {
          expire(asio::cancellation_type::terminal);
        });
  }

  asio::cancellation_signal signal_;
  std::optional<asio::steady_timer> timer_;
  std::unique_ptr<Alarm> alarm_;
  asio::cancellation_type cancelled_ = asio::cancellation_type::none;
  bool running_ = false, expired_ = false;
  absl::Status status_;
  std::exception_ptr thrown_;
};

}  // namespace

asio::awaitable<absl::Status> CancelAfter(Duration timeout,
                                          asio::awaitable<absl::Status> operation) {
  const auto timed = std::make_shared<TimedOperation>();
  const auto start = [&](auto handler) {
    timed->Start(timeout, std::move(operation), std::move(handler));
  };
  co_await asio::async_initiate<const asio::use_awaitable_t<>&, void()>(start, asio::use_awaitable);
  co_return timed->Result();
}

}  // namespace grid::internal
