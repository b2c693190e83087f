// RememberedCalls: the outcomes of calls that must not run twice (CallPolicy::deduplicate). The
// first of several deliveries of one call runs; the others wait for its outcome, or get it from
// memory.
//
// A call that was refused before anything ran is forgotten at once: the next delivery may run. Any
// other is remembered for its window, also when the actor is restarted, and never forgotten
// earlier: when there is no room, new calls are refused.
//
// The time is an argument. Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_REMEMBERED_CALLS_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_REMEMBERED_CALLS_H_

#include <atomic>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "grid/actor/letter.h"
#include "grid/base/clock.h"
#include "serialization/control_payloads.h"

namespace grid::internal {

struct CallKey {
  InstanceId caller{};    // the process; all zero for our own
  std::string host = {};  // of the process, which chooses `caller` itself
  uint64_t call = 0;
  std::string name = {};  // of the target

  friend auto operator<=>(const CallKey&, const CallKey&) = default;
};

class RememberedCalls : public std::enable_shared_from_this<RememberedCalls> {
 public:
  // Remembers up to `max_calls` outcomes, and `max_bytes` of their answers.
  RememberedCalls(std::shared_ptr<Clock> clock, size_t max_calls, size_t max_bytes)
      : clock_(std::move(clock)), max_calls_(max_calls), max_bytes_(max_bytes) {}

  // True: the letter is to be delivered. Its ReplyToken passes the outcome on, and remembers it for
  // `window`. False: the letter is answered with the remembered outcome, or will be with that of
  // the first delivery; or with kResourceExhausted, kRejected, when there is no room.
  bool Admit(CallKey key, Duration window, Letter& letter);

  size_t size() const;
  // Totals.
  uint64_t repeated() const { return repeated_; }  // answered like the first delivery
  uint64_t refused() const { return refused_; }    // there was no room

 private:
  struct Call {
    Duration window{0};
    std::optional<LetterOutcome> outcome = std::nullopt;  // none: it runs
    std::vector<ReplyToken> waiting = {};
    size_t bytes = 0;
  };

  void Record(const CallKey& key, const LetterOutcome& outcome);
  void Forget(TimePoint now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::shared_ptr<Clock> clock_;
  const size_t max_calls_;
  const size_t max_bytes_;
  mutable std::mutex mutex_;
  std::map<CallKey, Call> calls_ ABSL_GUARDED_BY(mutex_);
  // When an outcome's window ends.
  std::multimap<TimePoint, CallKey> ends_ ABSL_GUARDED_BY(mutex_);
  size_t bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  size_t waiting_ ABSL_GUARDED_BY(mutex_) = 0;
  std::atomic<uint64_t> repeated_{0};
  std::atomic<uint64_t> refused_{0};
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_REMEMBERED_CALLS_H_
