// OrderedCalls: the ordered calls of one session that the peer may still run. A call to another process
// could overtake them, so a client does not move while there are any.
//
// A call counts while it is in flight. A call that has left, and has ended without a response, is
// *abandoned*: its handler may run for any time, and no response will come. Its line counts until the
// handler has responded to a later call of that line, even with an error, because the peer runs a line in
// order. A rejection proves nothing, because it does not wait for its line. One thread.
#ifndef GRID_GRID_MUX_ORDERED_CALLS_H_
#define GRID_GRID_MUX_ORDERED_CALLS_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/hash/hash.h"
#include "handlers/delivery.h"
#include "handlers/priority.h"
#include "serialization/subroute_id.h"

namespace grid {

class OrderedCalls {
 public:
  // Bounds the memory. An abandoned call of a further line counts until the session ends.
  static constexpr size_t kMaxLines = 65'536;

  // Never 0.
  static uint64_t LineOf(uint16_t handler, const SubrouteId* subroute, Priority priority) {
    return absl::HashOf(handler, subroute != nullptr ? *subroute : SubrouteId(), priority) | 1;
  }

  void OnBegin() { ++in_flight_; }
  // Later calls have greater ids. A success is kExecuted.
  void OnEnd(uint64_t line, uint64_t id, Delivery delivery) {
    --in_flight_;
    if (delivery == Delivery::kMaybeExecuted) Abandon(line, id);
    if (delivery != Delivery::kExecuted || abandoned_.empty()) return;
    const auto found = abandoned_.find(line);
    if (found != abandoned_.end() && found->second < id) abandoned_.erase(found);
  }
  // For a call of an earlier session with the same process.
  void AddAbandoned(uint64_t line) { Abandon(line, 0); }
  std::vector<uint64_t> AbandonedLines() const {
    std::vector<uint64_t> lines;
    for (const auto& [line, id] : abandoned_) lines.push_back(line);
    return lines;
  }
  // 0 if the peer runs none of the calls.
  size_t count() const { return in_flight_ + abandoned_.size(); }

 private:
  static constexpr uint64_t kOtherLines = 0;

  void Abandon(uint64_t line, uint64_t id) {
    const bool fits = abandoned_.size() < kMaxLines || abandoned_.contains(line);
    uint64_t& newest = abandoned_[fits ? line : kOtherLines];
    newest = std::max(newest, id);
  }

  size_t in_flight_ = 0;
  absl::flat_hash_map<uint64_t, uint64_t> abandoned_;  // by line: the id of the newest such call
};

}  // namespace grid

#endif  // GRID_GRID_MUX_ORDERED_CALLS_H_
