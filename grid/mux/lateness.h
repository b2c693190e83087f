// Lateness: decides which requests and responses are not sent because they would arrive too late.
//
// A message is hopeless if it would miss its deadline at the measured rate, even with the link to
// itself and without any latency. Dropping only those can't harm a healthy link. On an overloaded one,
// however, all others would then leave at the last moment, and still be late. So once messages miss
// their deadlines, a message must also have time for the round trip, and for the bytes of others that
// leave between its fragments. While more keep arriving, it must leave with a part of its spare time
// left. That ends as soon as the queue has been empty. No threads, no clock.
#ifndef GRID_GRID_MUX_LATENESS_H_
#define GRID_GRID_MUX_LATENESS_H_

#include <algorithm>
#include <cstddef>
#include <optional>

#include "grid/base/clock.h"
#include "grid/mux/link_rate.h"
#include "grid/mux/misses.h"

namespace grid {

class Lateness {
 public:
  struct Candidate {
    size_t bytes = 0;
    TimePoint since = {};  // when it began to wait
    TimePoint deadline = TimePoint::max();
    size_t ahead = 0;            // bytes that leave before it
    double slowdown = 1;         // by other messages that share the link with it
    bool has_successor = false;  // the link has other work if this message is dropped
    double patience = kOfRequest;
  };
  // The part of its spare time that a message may wait on an overloaded link. A request has yet to be
  // handled. A call is rejected earlier than its response would be dropped, so that few handlers run in
  // vain.
  static constexpr double kOfRequest = 0.65, kOfResponse = 0.85, kOfCall = 0.7;

  explicit Lateness(const LinkRate& rate) : rate_(rate) {}

  // The answer counts as evidence about the queue.
  bool IsLate(const Candidate& message, TimePoint now);
  // That of a ping behind the bytes in the socket.
  void OnRoundTrip(Duration time) { round_trip_ = time; }
  void OnArrival(TimePoint now) { last_arrival_ = std::max(last_arrival_, now); }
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
