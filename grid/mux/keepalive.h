// Keepalive: when a session pings, when it takes its peer for dead, and the round trip that the pings
// have measured. It takes the time as an argument. One thread.
#ifndef GRID_GRID_MUX_KEEPALIVE_H_
#define GRID_GRID_MUX_KEEPALIVE_H_

#include <algorithm>
#include <chrono>

#include "grid/base/clock.h"

namespace grid {

class Keepalive {
 public:
  Keepalive(Duration interval, TimePoint now)
      : interval_(interval), alive_at_(now), next_ping_(now + interval) {}

  // Any sign of life counts, because a pong may wait behind other bytes.
  void OnAlive(TimePoint at) { alive_at_ = std::max(alive_at_, at); }
  void OnPingSent(TimePoint now) {
    ping_sent_ = now;
    if (unanswered_++ == 0) awaited_since_ = now;
    awaits_pong_ = true;
    next_ping_ = now + interval_;
  }
  // For a pong that names an earlier ping, or none.
  void OnOtherPong() { unanswered_ = std::max(unanswered_ - 1, 0); }
  // For the pong of the last ping. Returns the time since that ping.
  Duration OnPong(TimePoint now) {
    unanswered_ = 0;
    awaits_pong_ = false;
    // Never zero, which a coarse clock could measure.
    round_trip_ = std::clamp<Duration>(now - ping_sent_, std::chrono::microseconds(1), round_trip_);
    return now - ping_sent_;
  }

  TimePoint alive_at() const { return alive_at_; }
  TimePoint dead_at() const { return alive_at_ + 2 * interval_; }
  TimePoint next_ping() const { return next_ping_; }
  TimePoint ping_sent() const { return ping_sent_; }
  bool has_pinged() const { return ping_sent_ != TimePoint(); }
  bool awaits_pong() const { return awaits_pong_; }
  // How long some ping has been without its pong.
  Duration PongDelay(TimePoint now) const {
    return unanswered_ > 0 ? now - awaited_since_ : Duration(0);
  }
  // The shortest so far; Duration::max() before the first pong.
  Duration round_trip() const { return round_trip_; }

 private:
  const Duration interval_;
  TimePoint alive_at_, next_ping_, ping_sent_, awaited_since_;
  bool awaits_pong_ = false;
  int unanswered_ = 0;  // pings
  Duration round_trip_ = Duration::max();
};

}  // namespace grid

#endif  // GRID_GRID_MUX_KEEPALIVE_H_
