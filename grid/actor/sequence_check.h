// SequenceCheck: uses the numbers of publications to detect missing, duplicate and late messages,
// and restarts of a publisher.
//
//   SequenceCheck check_;
//   On(kOrder, [this](const Order& order, ActorContext& context) -> absl::Status {
//     if (const auto& publication = context.sender().publication) {
//       const SequenceCheck::Result seen = check_.Check(*publication);
//       if (!seen.fresh()) return absl::OkStatus();        // a repetition
//       if (seen.missed > 0) Refetch();                     // that many are missing
//     }
//     ...
//   });
//
// Each subscriber needs its own SequenceCheck, and must pass it every publication that it gets. The
// check is of no use if subscribers share the publications (Routing::OnePerNextSegment), because
// every number that another subscriber gets looks like a gap. Publishers are identified by their
// ids, and the most recent ones are remembered.
//
// A state machine without a clock. Not thread-safe.
#ifndef GRID_GRID_ACTOR_SEQUENCE_CHECK_H_
#define GRID_GRID_ACTOR_SEQUENCE_CHECK_H_

#include <cstddef>
#include <cstdint>
#include <list>

#include "absl/container/flat_hash_map.h"
#include "grid/actor/publication.h"

namespace grid {

class SequenceCheck {
 public:
  enum class Verdict {
    kFirst,      // the publisher was not known; its earlier numbers are not missed
    kNext,       // the one after the last
    kGap,        // Result::missed numbers lie between it and the last
    kLate,       // one of the missing numbers
    kDuplicate,  // seen before, or assumed so because it is kWindow or more behind
    kRestart,    // the publisher has restarted, and Result::missed of its new numbers are missing.
                 // Its last numbers before the restart may be missing too.
    kOutdated,   // late, from before the last restart of its publisher
  };
  struct Result {
    Verdict verdict;
    uint64_t missed = 0;  // of kGap and kRestart
    // Whether it was not seen before, as far as can be told.
    bool fresh() const { return verdict != Verdict::kDuplicate; }
  };
  // A late publication can be distinguished from a duplicate only if it is less than this far
  // behind the last number of its publisher.
  static constexpr uint64_t kWindow = 64;

  // Totals, except the fields marked as gauges.
  struct Stats {
    uint64_t publishers = 0;  // gauge: remembered
    uint64_t seen = 0;
    uint64_t missed = 0;  // gauge: numbers that were skipped, and have not come late
    uint64_t late = 0, duplicates = 0, restarts = 0, outdated = 0;
    uint64_t forgotten = 0;  // publishers dropped by max_publishers; kFirst when they return
  };

  // Beyond `max_publishers`, at least 1, the publisher that was silent for longest is forgotten.
  explicit SequenceCheck(size_t max_publishers = 1'000)
      : max_publishers_(max_publishers > 0 ? max_publishers : 1) {}

  Result Check(const Publication& publication);
  const Stats& stats() const { return stats_; }

 private:
  struct Publisher {
    uint64_t id = 0;
    uint64_t incarnation = 0;
    uint64_t before = 0;  // the incarnation before this one; 0: none is known
    uint64_t last = 0;    // the highest number that has come
    uint64_t from = 0;    // those below it are not missed
    uint64_t seen = 0;    // of the kWindow numbers up to `last`; bit 0 is `last`
  };
  using Publishers = std::list<Publisher>;  // the one that has spoken last first

  Result Begin(Publisher& publisher, const Publication& publication, uint64_t from);
  Result Behind(Publisher& publisher, uint64_t sequence);

  const size_t max_publishers_;
  Publishers publishers_;
  absl::flat_hash_map<uint64_t, Publishers::iterator> by_id_;
  Stats stats_;
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_SEQUENCE_CHECK_H_
