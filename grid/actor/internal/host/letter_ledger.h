// LetterLedger: what the actors of a system do with their letters, by kind and message type.
//
//   LetterCounters& counters = ledger.Of("shop/cart", "cart.add");   // takes a lock: keep the result
//   counters.Begin(bytes, waited);
//   counters.End(took);
//
// Any thread. Counting takes no lock and allocates nothing.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_LETTER_LEDGER_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_LETTER_LEDGER_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <shared_mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/stats.h"
#include "serialization/buffer.h"

namespace grid::internal {

// A name without its last segment.
inline std::string_view KindOfName(std::string_view name) {
  return name.substr(0, name.rfind('/'));
}

class LetterCounters {
 public:
  LetterCounters(std::string_view kind, std::string_view type) : kind_(kind), type_(type) {}

  const std::string& kind() const { return kind_; }
  const std::string& type() const { return type_; }

  void Begin(size_t bytes, Duration waited);
  // `took` may be a little below 0 (TurnClock), and then counts as 0.
  void End(Duration took);
  // Before or after End, and not for every letter.
  void Answered(const absl::StatusOr<Buffer>& outcome);

  HandlerStats Sum() const;

 private:
  using Total = std::atomic<uint64_t>;
  struct Times {
    void Add(Duration time);
    void AddTo(Durations* sum) const;

    Total sum_ns = 0;
    std::array<Total, Durations::kBuckets> counts = {};
  };
  // Threads that run actors of one kind must not fight for one cache line.
  struct alignas(64) Stripe {
    Total request_bytes = 0, response_bytes = 0;
    Times waited, took;
  };

  Stripe& OwnStripe();

  std::array<Stripe, 8> stripes_;
  std::array<Total, 17> errors_ = {};  // by absl::StatusCode
  const std::string kind_, type_;
};

class LetterLedger {
 public:
  // Senders choose the types of actors that take any. Further pairs share the counters of "*", "*".
  static constexpr size_t kMost = 1'000;

  // The result lives as long as the ledger.
  LetterCounters& Of(std::string_view kind, std::string_view type);
  // By kind, then type.
  std::vector<HandlerStats> Sums() const;

 private:
  using Key = std::pair<std::string_view, std::string_view>;  // views of the counters' own texts

  mutable std::shared_mutex mutex_;
  std::map<Key, std::unique_ptr<LetterCounters>> counters_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_LETTER_LEDGER_H_
