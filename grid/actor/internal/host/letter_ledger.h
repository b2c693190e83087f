// LetterLedger: what the actors of a system do with their letters, by kind and message type.
//
//   LetterCounters& counters = ledger.Of("shop/cart", "cart.add");   // takes a lock: keep the result
//   counters.Begin(bytes, waited);
//   counters.End(took);
//
// Any thread. Counting allocates nothing.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_LETTER_LEDGER_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_LETTER_LEDGER_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <shared_mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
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
  LetterCounters(std::string_view kind, std::string_view type);
  ~LetterCounters();

  const std::string& kind() const { return kind_; }
  const std::string& type() const { return type_; }

  void Begin(size_t bytes, Duration waited);
  // In place of Begin and End, for a message without a handler.
  void Add(size_t bytes);
  // `took` may be a little below 0 (TurnClock), and then counts as 0.
  void End(Duration took);
  // Before or after End, and not for every letter.
  void Answered(const absl::StatusOr<Buffer>& outcome);

  HandlerStats Sum() const;

 private:
  // Threads that run actors of one kind must not fight for one cache line, so each has a stripe. Its
  // lock is for the threads beyond their number.
  struct Stripe;
  static constexpr size_t kStripes = 8;

  Stripe& OwnStripe();

  const std::unique_ptr<Stripe[]> stripes_;
  const std::string kind_, type_;
};

class LetterLedger {
 public:
  // Senders choose the types of actors that take any. Further pairs share the counters of "*", "*".
  static constexpr size_t kMost = 1'000;

  // Each topic is a kind, so only the most recent kinds without a holder keep their counters.
  static constexpr size_t kMaxEndedKinds = 100;

  void Hold(std::string_view kind);
  void Release(std::string_view kind);
  // The result lives at least as long as `kind` is held.
  LetterCounters& Of(std::string_view kind, std::string_view type, size_t most = kMost);
  // Calls `count` with the counters of a message to the actor `name`, whose kind need not be held. Any
  // sender can invent such messages, so they add pairs only up to half of kMost.
  void Count(std::string_view name, std::string_view type,
             absl::FunctionRef<void(LetterCounters&)> count);
  // By kind, then type.
  std::vector<HandlerStats> Sums() const;

 private:
  using Key = std::pair<std::string_view, std::string_view>;  // views of the counters' own texts

  mutable std::shared_mutex mutex_;
  std::map<Key, std::unique_ptr<LetterCounters>> counters_;
  std::map<std::string, size_t, std::less<>> holders_;  // by kind
  std::vector<std::string> ended_;                      // the oldest first
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_LETTER_LEDGER_H_
