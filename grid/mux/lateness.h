// Lateness: decides which requests and responses are not sent because they would arrive too late.
//
// A measured rate is only a forecast: TCP starts slowly, and a dip ends. So Lateness is asked only about
// the messages of a StandingQueue that is overloaded.
//
// A message is hopeless if it would miss its deadline at the measured rate, even with the link to
// itself and without any latency. If only those were dropped, all others would leave at the last moment,
// and still be late. So while misses are frequent, a message must also have time for the round trip, and
// for the bytes of others that leave between its fragments. While more keep arriving, it must leave with
// a part of its spare time left. No threads, no clock.
#ifndef GRID_GRID_MUX_LATENESS_H_
#define GRID_GRID_MUX_LATENESS_H_

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "grid/base/clock.h"
#include "grid/mux/link_rate.h"

namespace grid {

// Misses: the evidence that the calls in a queue miss their deadlines. Without it, a queue gives each
// call the benefit of the doubt. No threads, no clock.
class Misses {
 public:
  void OnSuccess() { level_ -= level_ > 0 ? 1 : 0; }
  void OnMiss(Duration timeout, TimePoint now) {
    level_ = std::min(((now - last_) / 5 < timeout_ ? level_ : 0) + kPerMiss, kFull);
    timeout_ = timeout;
    last_ = now;
  }
  // Whether calls with about this timeout have often missed it lately.
  bool Threaten(Duration timeout, TimePoint now) const {
    return timeout / 2 <= timeout_ && Threaten(now);
  }
  bool Threaten(TimePoint now) const { return level_ >= kThreat && (now - last_) / 5 < timeout_; }

 private:
  // A leaky bucket, which fills while more than one call in 20 misses its deadline.
  static constexpr uint32_t kPerMiss = 20, kThreat = 50, kFull = 100;

  uint32_t level_ = 0;
  Duration timeout_{0};  // of the last call that missed it
  TimePoint last_ = {};
};

// Deadlines that are closer count as equal, so that calls with one timeout keep their order.
inline constexpr std::chrono::milliseconds kDeadlineTolerance{100};

// What has happened to one queue of requests and responses since it was last empty. Each queue has its
// own, because a stream can keep the connection busy without delaying a call.
class StandingQueue {
 public:
  void OnArrival(TimePoint now) { since_ = std::min(since_, now); }
  void OnExpired(Duration timeout) { longest_missed_ = std::max(longest_missed_, timeout); }
  // Whether the queue has stood for this timeout, and a message with a similar one has expired in it.
  bool IsOverloaded(Duration timeout, TimePoint now) const {
    return timeout / 2 < longest_missed_ && now - since_ >= timeout;
  }

 private:
  TimePoint since_ = TimePoint::max();
  Duration longest_missed_{0};
};

class Lateness {
 public:
  struct Candidate {
    size_t bytes = 0;
    TimePoint since = {};  // when it began to wait
    TimePoint deadline = TimePoint::max();
    double slowdown = 1;         // by other messages that share the link with it
    bool has_successor = false;  // the link has other work if this message is dropped
    double patience = kOfRequest;
  };
  // The part of its spare time that a message may wait on an overloaded link. A request has yet to be
  // handled.
  static constexpr double kOfRequest = 0.65, kOfResponse = 0.85;

  explicit Lateness(const LinkRate& rate) : rate_(rate) {}

  // The answer counts as evidence about the queue.
  bool IsLate(const Candidate& message, TimePoint now);
  // That of a ping behind the bytes in the socket.
  void OnRoundTrip(Duration time) { round_trip_ = time; }
  void OnArrival(TimePoint now) { last_arrival_ = now; }
  // A message has missed its deadline after it was begun.
  void OnExpired(Duration timeout, TimePoint now) { misses_.OnMiss(timeout, now); }
  void OnIdle() { misses_ = {}; }

 private:
  const LinkRate& rate_;
  Misses misses_;
  Duration round_trip_{0};
  TimePoint last_arrival_;
};

}  // namespace grid

#endif  // GRID_GRID_MUX_LATENESS_H_
