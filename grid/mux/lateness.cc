#include "grid/mux/lateness.h"

namespace grid {

bool Lateness::IsLate(const Candidate& message, TimePoint now) {
  const Duration timeout = message.deadline - message.since;
  // Refusing everything would end the measurements, so an old rate must not be trusted for long.
  const std::optional<Duration> own = rate_.TimeFor(message.bytes, now, timeout);
  if (!own.has_value()) return now >= message.deadline;
  if (*own >= timeout) return true;  // no queue is to blame
  const Duration wait = now - message.since;
  // If others need the link, a message must at least have time for its way to the peer.
  bool late = wait + *own + (message.has_successor ? round_trip_ / 2 : Duration(0)) >= timeout;
  if (!late && message.has_successor && misses_.Threaten(timeout, now)) {
    // At the end of a burst, no newer message needs the link.
    const bool arriving = now - last_arrival_ < timeout / 6;
    late = wait > (arriving ? message.patience : kOfResponse) *
                      (timeout - round_trip_ - message.slowdown * *own);
  }
  if (!late) {
    misses_.OnSuccess();
  } else if (*own + round_trip_ < timeout) {
    misses_.OnMiss(timeout, now);
  }
  return late;
}

}  // namespace grid
