// ActorRuntime: what the actors and mailboxes of a system share.
//
// Handles and open ReplyTokens keep it alive, so it may outlive the system. Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_ACTOR_RUNTIME_H_
#define GRID_GRID_ACTOR_INTERNAL_ACTOR_RUNTIME_H_

#include <algorithm>
#include <atomic>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "grid/actor/actor_limits.h"
#include "grid/actor/actor_options.h"
#include "grid/actor/actor_stats.h"
#include "grid/actor/internal/host/failing_kinds.h"
#include "grid/actor/internal/host/hook_permits.h"
#include "grid/actor/internal/host/letter_ledger.h"
#include "grid/actor/internal/host/message_ends.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/base/log_limit.h"
#include "grid/base/totals.h"
#include "grid/directory/name.h"
#include "grid/loop/alarms.h"
#include "grid/loop/call_gate.h"

namespace grid {

class ActorSystem;

namespace internal {

inline void Count(std::atomic_ref<uint64_t> counter, uint64_t by = 1) {
  counter.fetch_add(by, std::memory_order_relaxed);
}

// How long a supervisor must wait before it starts an actor on this member again. The
// member keeps the count, because only it knows why an actor has ended. Any thread.
class RestartPauses {
 public:
  // `futile`: the actor has ended by itself, and has handled no message.
  void OnEnd(const Name& name, bool futile, TimePoint began, TimePoint now) {
    std::lock_guard lock(mutex_);
    if (next_sweep_ <= now) {
      next_sweep_ = now + kRemembered;
      std::erase_if(pauses_, [now](const auto& one) { return one.second.end + kRemembered < now; });
    }
    if (futile && now - began < kLongest) {
      Pause& pause = pauses_[name];
      pause = {now + pause.next, std::clamp<Duration>(2 * pause.next, kShortest, kLongest)};
    } else {
      pauses_.erase(name);
    }
  }
  Duration Left(const Name& name, TimePoint now) {
    std::lock_guard lock(mutex_);
    const auto found = pauses_.find(name);
    return found == pauses_.end() ? Duration(0) : std::max(found->second.end, now) - now;
  }

 private:
  static constexpr std::chrono::milliseconds kShortest{10}, kLongest{1'000}, kRemembered{5'000};
  struct Pause {
    TimePoint end;
    Duration next{0};
  };

  std::mutex mutex_;
  std::map<Name, Pause> pauses_ ABSL_GUARDED_BY(mutex_);
  TimePoint next_sweep_ ABSL_GUARDED_BY(mutex_);
};

// The text of the latest failure, for an error that otherwise only counts them. Any thread.
class LatestFailure {
 public:
  void Set(std::string text) {
    std::lock_guard lock(mutex_);
    text_ = std::move(text);
  }
  std::string Get() {
    std::lock_guard lock(mutex_);
    return text_;
  }

 private:
  std::mutex mutex_;
  std::string text_ ABSL_GUARDED_BY(mutex_);
};

struct ActorRuntime {
  ActorRuntime(boost::asio::io_context& control_io, boost::asio::io_context& threads_io,
               std::shared_ptr<Clock> its_clock, std::shared_ptr<LogSink> its_log,
               ActorSystem* its_system = nullptr)
      : control(control_io),
        threads(threads_io),
        clock(std::move(its_clock)),
        log(std::move(its_log)),
        system(its_system),
        alarms(std::make_shared<Alarms>(control_io, clock)) {}
  ~ActorRuntime() { alarms->Close(); }
  ActorRuntime(const ActorRuntime&) = delete;
  ActorRuntime& operator=(const ActorRuntime&) = delete;

  // A call that starts, stops or completes something holds a pass, so that its posts still run. The
  // system kills all actors and mailboxes before it closes the gate. A call that has no effect on a
  // killed one therefore need not check its pass.
  CallGate gate;
  // Owns `threads`, unless the program does. A sender may hold the last reference
  // to an actor's strand, which needs its io_context.
  std::shared_ptr<boost::asio::io_context> threads_owner;
  boost::asio::io_context& control;  // timers
  boost::asio::io_context& threads;  // actors run there; may be the same
  const std::shared_ptr<Clock> clock;
  const std::shared_ptr<LogSink> log;
  ActorSystem* const system;  // for ActorContext::system; may be null
  const std::shared_ptr<Alarms> alarms;
  // Replaces the way in which an actor stops itself; null: its cell stops. Set where the mailbox is
  // in another process, and has to end first.
  std::function<void(StopMode)> stop_self = nullptr;
  // In place of `system` in the process of an isolated actor, which connects at the first use.
  std::function<ActorSystem&()> lazy_system = nullptr;
  Totals<ActorStats> counters;
  LetterLedger letters;
  MessageEnds ends{letters, *clock};
  FailingKinds failing_kinds;
  RestartPauses restart_pauses;
  LatestFailure failed_stop_hook;
  FailureLogLimit log_limit;
  std::atomic<uint64_t> lost{0};  // messages that were dropped when no sender waited for them
  const std::shared_ptr<HookPermits> hook_permits = std::make_shared<HookPermits>(alarms);
  std::atomic<bool> member_stops{false};
  LogOnce skipped_types;
  // Set by the test kit before it destroys a member, so that actors end without OnStop.
  bool crashed = false;
  std::atomic<bool> cuts_backlogs{false};  // a stop needs the rest of its time for the stop hooks
};

}  // namespace internal
}  // namespace grid

#endif  // GRID_GRID_ACTOR_INTERNAL_ACTOR_RUNTIME_H_
