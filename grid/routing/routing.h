// Routing: which of the entries that match a Selector, or which peer of a PeerGroup, gets a
// message.
//
//   Routing::LocalFirst()        "one(local-first)"     one in this process if there is any
//   Routing::Random()            "one(random)"
//   Routing::RoundRobin()        "one(round-robin)"
//   Routing::LeastOutstanding()  "one(least-outstanding)"  the one with our fewest calls in flight
//   Routing::Hash("k")           "one(hash(k))"         the same one for each key (rendezvous.h)
//   Routing::All()               "all"
//   Routing::First(3)            "first(3)"             all; the first 3 responses count
//   Routing::OnePerNextSegment() "one-per-next-segment" one of each group below the path
//
// A pure value; ToString and Parse are exact inverses. Any thread.
#ifndef GRID_GRID_ROUTING_ROUTING_H_
#define GRID_GRID_ROUTING_ROUTING_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace grid {

class Routing {
 public:
  enum class Mode {
    kLocalFirst,
    kRandom,
    kRoundRobin,
    kLeastOutstanding,
    kHash,
    kAll,
    kOnePerNextSegment,
    kFirst,
  };
  static constexpr size_t kMaxKeyBytes = 4096;
  static constexpr uint32_t kMaxCount = 1'000'000;

  Routing() = default;  // LocalFirst
  static Routing LocalFirst() { return Routing(Mode::kLocalFirst); }
  static Routing Random() { return Routing(Mode::kRandom); }
  static Routing RoundRobin() { return Routing(Mode::kRoundRobin); }
  static Routing LeastOutstanding() { return Routing(Mode::kLeastOutstanding); }
  static Routing Hash(std::string key) { return Routing(Mode::kHash, std::move(key)); }
  static Routing All() { return Routing(Mode::kAll); }
  static Routing OnePerNextSegment() { return Routing(Mode::kOnePerNextSegment); }
  static Routing First(uint32_t count) { return Routing(Mode::kFirst, {}, count); }

  Mode mode() const { return mode_; }
  // True for the modes that choose exactly one target, as Call requires.
  bool one() const { return mode_ <= Mode::kHash; }
  const std::string& key() const { return key_; }  // of kHash; otherwise empty
  uint32_t count() const { return count_; }        // of kFirst; otherwise 0

  // kInvalidArgument for a key of more than kMaxKeyBytes, or a count outside 1 to kMaxCount.
  absl::Status Check() const;
  std::string ToString() const;
  // kInvalidArgument gives the byte offset of a syntax error, counted from 0, or the error of
  // Check.
  static absl::StatusOr<Routing> Parse(std::string_view text);

  friend bool operator==(const Routing&, const Routing&) = default;

 private:
  explicit Routing(Mode mode, std::string key = {}, uint32_t count = 0)
      : mode_(mode), key_(std::move(key)), count_(count) {}

  Mode mode_ = Mode::kLocalFirst;
  std::string key_;
  uint32_t count_ = 0;
};

}  // namespace grid

#endif  // GRID_GRID_ROUTING_ROUTING_H_
