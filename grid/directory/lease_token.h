// LeaseToken: tells whether this process still holds a registration. The token expires
// DirectoryOptions::margin before another member can get the name, which leaves time to stop the
// work that depends on the name.
//
//   LeaseToken token = registration.token();
//   if (!token.valid()) return;                   // before every step that needs the name
//   token.OnLost([] { ... stop ... });
//
// valid() reads the clock, so it is correct even in a process, or on a machine, that was suspended
// for minutes and has just resumed. Once false, it stays false. Copies are the same token. Any
// thread.
#ifndef GRID_GRID_DIRECTORY_LEASE_TOKEN_H_
#define GRID_GRID_DIRECTORY_LEASE_TOKEN_H_

#include <atomic>
#include <chrono>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"

namespace grid {

class LeaseToken {
 public:
  // Never valid.
  LeaseToken() = default;

  bool valid() const { return state_ != nullptr && state_->Valid(); }
  // The same, if the caller has just read `now` from the directory's clock (Clock::Now).
  bool valid(TimePoint now) const {
    return state_ != nullptr && state_->Valid(now + state_->Suspended());
  }
  // The same, if the caller has just read `lease_now` from `clock` (Clock::LeaseNow). Reads no
  // clock, unless the directory has another one.
  bool valid(const Clock& clock, TimePoint lease_now) const {
    return state_ != nullptr && state_->clock_.get() == &clock ? state_->Valid(lease_now) : valid();
  }
  // When the token expires unless the lease is renewed; in the past once it is not valid.
  TimePoint until() const;
  // Why the token is not valid; OK while it is.
  absl::Status why() const;
  // Runs `callback` once when the token becomes invalid, on the directory's thread (do not block
  // there). If it is invalid already, runs `callback` at once, on this thread. Must not throw.
  // Pass a plain function: a coroutine would never run.
  void OnLost(absl::AnyInvocable<void()> callback) const;

  // For the directory; Extend and Lose on its thread only. Times are those of Clock::LeaseNow.
  class State {
   public:
    State(std::shared_ptr<Clock> clock, TimePoint until)
        : clock_(std::move(clock)), until_(until) {}

    bool Valid() { return Valid(clock_->LeaseNow()); }
    bool Valid(TimePoint now);
    // Extends the token. False if it has expired already; it can't be extended any more.
    bool Extend(TimePoint until);
    // From now on the token lasts as long as `session`, so that a renewal need not visit each token.
    // Null: it keeps the time that it has.
    void Follow(std::shared_ptr<State> session);
    TimePoint until() const;
    // How far Clock::LeaseNow is ahead of Clock::Now.
    Duration Suspended() const { return SuspendedBy(*clock_); }
    // Ends the token and runs the callbacks. `why` must not be OK. Further calls have no effect.
    void Lose(const absl::Status& why);

   private:
    friend class LeaseToken;
    static constexpr TimePoint kLost = TimePoint::min();

    const std::shared_ptr<Clock> clock_;
    std::atomic<TimePoint> until_;
    mutable std::mutex mutex_;
    absl::Status why_ ABSL_GUARDED_BY(mutex_);
    bool told_ ABSL_GUARDED_BY(mutex_) = false;
    std::vector<absl::AnyInvocable<void()>> callbacks_ ABSL_GUARDED_BY(mutex_);
    std::shared_ptr<State> session_ ABSL_GUARDED_BY(mutex_);  // null once the token is lost
  };
  // Rounded to milliseconds, so that it is the same each time.
  static Duration SuspendedBy(const Clock& clock) {
    return std::chrono::round<std::chrono::milliseconds>(clock.LeaseNow() - clock.Now());
  }
  explicit LeaseToken(std::shared_ptr<State> state) : state_(std::move(state)) {}
  // Of what valid() reads, for prefetching.
  const void* address() const { return state_.get(); }

 private:
  std::shared_ptr<State> state_;
};

}  // namespace grid

#endif  // GRID_GRID_DIRECTORY_LEASE_TOKEN_H_
