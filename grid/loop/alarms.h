// Alarms: runs functions at set times, all of them with one LoopTimer.
//
//   Alarms::Id pause = alarms->At(now + 50ms, [weak] { ... });
//   alarms->Cancel(pause);
//
// Any thread; the functions run on the thread of `io`, under no lock.
#ifndef GRID_GRID_LOOP_ALARMS_H_
#define GRID_GRID_LOOP_ALARMS_H_

#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "grid/base/clock.h"

namespace grid::internal {

class Alarms final : public std::enable_shared_from_this<Alarms> {
 public:
  using Id = std::pair<TimePoint, uint64_t>;

  // `io` must outlive Close.
  Alarms(boost::asio::io_context& io, std::shared_ptr<Clock> clock)
      : io_(io), clock_(std::move(clock)) {}

  // Once closed, `fire` is dropped.
  Id At(TimePoint at, absl::AnyInvocable<void()> fire);
  Id After(Duration delay, absl::AnyInvocable<void()> fire) {
    return At(Now() + delay, std::move(fire));
  }
  TimePoint Now() const { return clock_->Now(); }
  // The function may be running still. No effect when it has run.
  void Cancel(const Id& id);
  // Drops all of them.
  void Close();

 private:
  class Timer;

  void Fire();

  boost::asio::io_context& io_;
  const std::shared_ptr<Clock> clock_;

  std::mutex mutex_;
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  uint64_t last_ ABSL_GUARDED_BY(mutex_) = 0;
  std::map<Id, absl::AnyInvocable<void()>> waiting_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<Timer> timer_ ABSL_GUARDED_BY(mutex_);        // null: never needed, or closed
  TimePoint asked_ ABSL_GUARDED_BY(mutex_) = TimePoint::max();  // when timer_ fires
};

}  // namespace grid::internal

#endif  // GRID_GRID_LOOP_ALARMS_H_
