// CountedCall: a call that is under way, and where its end is counted and told.
// QuickCall: takes the time of a request that may be answered at once.
#ifndef GRID_GRID_MUX_COUNTED_CALL_H_
#define GRID_GRID_MUX_COUNTED_CALL_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/mux/call_counters.h"
#include "grid/mux/call_watch.h"

namespace grid {

struct WatchedCall {
  CallWatch& watch;
  EndedCall call;
};

struct CountedCall {
  enum class Bytes : uint8_t { kOfRequest, kOfResponse };

  void AddBytes(Bytes which, size_t bytes) {
    if (counters == nullptr) return;
    const bool of_request = which == Bytes::kOfRequest;
    of_request ? counters->AddRequestBytes(bytes) : counters->AddResponseBytes(bytes);
    if (watched == nullptr) return;
    (of_request ? watched->call.request_bytes : watched->call.response_bytes) += bytes;
  }
  void Inspect(Bytes which, BytesView payload) {
    if (watched != nullptr)
      watched->watch.Inspect(watched->call, which == Bytes::kOfRequest, payload);
  }
  // Its handler has ended. `waited`: for a worker; 0: it needed none.
  void Handled(Duration waited, TimePoint now) {
    if (counters == nullptr) return;
    counters->AddInHandler(std::max(now - begun - waited, Duration::zero()));
    if (waited.count() == 0) return;
    counters->AddQueued(waited);
    if (watched != nullptr) watched->call.queued = waited;
  }
  // The call has failed for its caller, while its handler may run on. Its end adds no second error.
  void Fail(absl::StatusCode code) {
    if (counters != nullptr && !std::exchange(failed, true)) counters->AddError(code);
  }
  // Each of the first two counts once.
  void End(absl::StatusCode code, TimePoint now) {
    if (counters == nullptr) return;
    counters->AddDuration(now - begun);
    EndUntimed(code);
    Tell(now - begun);
  }
  // It was not carried out, and took no time.
  void Refuse(absl::StatusCode code) {
    EndUntimed(code);
    Tell({});
  }
  // The same, by a decision that is counted.
  void Refuse(absl::StatusCode code, Shed why) {
    if (counters != nullptr) counters->AddShed(why);
    Refuse(code);
  }
  // QuickCall adds the time.
  void EndUntimed(absl::StatusCode code) {
    if (counters == nullptr) return;
    std::exchange(counters, nullptr)->End(failed ? absl::StatusCode::kOk : code);
    if (watched != nullptr && code != absl::StatusCode::kOk) watched->call.code = code;
  }
  void Tell(Duration took) {
    if (watched == nullptr) return;
    watched->call.took = took;
    watched->watch.Report(watched->call);
    watched.reset();
  }

  CallCounters* counters = nullptr;  // null: nobody counts, or it has ended
  TimePoint begun = {};
  std::unique_ptr<WatchedCall> watched = {};  // null: nobody watched when it began
  bool failed = false;                        // Fail has counted its error
};

// Reading the clock twice takes as long as a quick handler does. So of quick calls every 16th is timed, and
// stands for those before it. A handler that has answered later is likely to do so again: its next
// call counts from when it was read, like all that are answered later, and needs no reading.
class QuickCall {
 public:
  // `call`: may be null. It has not ended.
  QuickCall(CountedCall* call, const Clock& clock)
      : call_(call),
        counters_(call == nullptr ? nullptr : call->counters),
        clock_(clock),
        timed_(counters_ != nullptr && (counters_->IsDue() || call->watched != nullptr)),
        begun_(timed_ ? Begun() : TimePoint()) {}

  void Answered() {
    if (counters_ == nullptr) return;
    if (!timed_) return counters_->AddUntimed();
    const Duration took = clock_.Now() - begun_;
    counters_->AddTimed(took, took < kQuick ? kUntimed : 0);
    call_->Tell(took);
  }
  void NotAnswered() {
    if (timed_) counters_->Defer();
  }

 private:
  static constexpr Duration kQuick = std::chrono::microseconds(2);
  static constexpr uint32_t kUntimed = 15;

  TimePoint Begun() const { return counters_->deferred() ? call_->begun : clock_.Now(); }

  CountedCall* const call_;
  CallCounters* const counters_;
  const Clock& clock_;
  const bool timed_;
  const TimePoint begun_;
};

}  // namespace grid

#endif  // GRID_GRID_MUX_COUNTED_CALL_H_
