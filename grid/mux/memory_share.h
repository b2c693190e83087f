// MemoryShare: one connection's part of the manager's free budget, for its receive windows and for the
// backlog of its output. Both shrink as the budget fills, so that senders wait before it is used up.
//
// Credit can't be withdrawn, and most of it is never used. So it is not charged to the budget, and only
// makes further windows smaller. A window has a base, which falls with the number of the manager's
// windows, and a growth, which it returns when others need it. An idle window returns nothing, so a
// stream whose reader keeps up may grow to a floor beyond the usual limits. Belongs to one session.
#ifndef GRID_GRID_MUX_MEMORY_SHARE_H_
#define GRID_GRID_MUX_MEMORY_SHARE_H_

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>

#include "grid/base/clock.h"
#include "grid/base/invariant.h"
#include "grid/mux/counters.h"
#include "grid/mux/flow_control.h"
#include "grid/mux/held_bytes.h"
#include "handlers/stream_window.h"
#include "serialization/buffer_pool.h"

namespace grid {

// The sums over all connections of a manager.
struct MemoryTotals {
  std::atomic<uint64_t> windows{0}, window_bytes{0}, growth_bytes{0}, backlog_bytes{0};
  RouteTotals routes;
};

class MemoryShare {
 public:
  // Every connection may have this backlog. Its socket takes about as much at once.
  static constexpr size_t kLeastBacklog = size_t{256} << 10;

  // Healthy routes are admitted beyond the budget, until the pool holds this much: half of its overdraft.
  // The other half remains for stream messages that had credit.
  static size_t AdmissionLimit(const BufferPool& pool) { return pool.budget() / 2 * 3; }
  // A route holds few bytes while this many times as much is left below that limit. Each further sick
  // route thus gets less.
  static constexpr size_t kRoomPerRouteByte = 8;

  // The references must outlive it.
  MemoryShare(const BufferPool& pool, MemoryTotals& totals, SessionCounters& counters,
              uint64_t max_window_bytes)
      : pool_(pool),
        totals_(totals),
        counters_(counters),
        max_window_bytes_(std::min<uint64_t>(max_window_bytes, kUnlimitedBytes)) {}

  // The bytes of responses and stream messages that wait to be written.
  void SetBacklog(size_t bytes) {
    // Handlers that were running at the limit take a backlog beyond half of the budget. That excess must
    // not use up the room for the backlogs of other connections.
    bytes = bytes <= kLeastBacklog ? 0 : std::min(bytes, pool_.budget() / 2);
    if (bytes != backlog_) internal::Recount(totals_.backlog_bytes, backlog_, bytes);
    backlog_ = bytes;
  }
  size_t BacklogLimit() const;

  void OpenWindow(ReceiveWindow& window, const StreamWindow& options, TimePoint now);
  // For a stream whose reader never pauses, so that its credit holds no memory. The window has the
  // size of a default one that is alone, and makes no other window smaller.
  void OpenUncountedWindow(ReceiveWindow& window, TimePoint now);
  // Before each grant.
  void ResizeWindow(ReceiveWindow& window, TimePoint now, Duration round_trip);
  // Makes room for one message of `bytes` beside the unread ones. False if memory is too short.
  bool ExtendWindow(ReceiveWindow& window, uint64_t bytes);
  // Does nothing for a window that is not open.
  void CloseWindow(ReceiveWindow& window);

 private:
  uint64_t Free() const;
  uint64_t GrowthLimit(const ReceiveWindow& window, uint64_t of_all) const;
  uint64_t UncountedLimit() const;
  uint64_t FloorOf(const ReceiveWindow& window, uint64_t of_connection) const;
  uint64_t WithinConnectionLimit(uint64_t more);
  void SetSize(ReceiveWindow& window, uint64_t bytes);

  const BufferPool& pool_;
  MemoryTotals& totals_;
  SessionCounters& counters_;
  const uint64_t max_window_bytes_;
  size_t backlog_ = 0;
  uint64_t window_bytes_ = 0;
  uint64_t grown_windows_ = 0;
  uint64_t learned_bytes_ = 0;  // the largest window that the rate of a stream has needed
};

}  // namespace grid

#endif  // GRID_GRID_MUX_MEMORY_SHARE_H_
