// FactTable: the facts that a member knows, and which of them another one lacks.
//
// Members tell each other what is missing, and little else. With each message goes a digest of what
// its sender knows: of all facts that are new in the cluster, and of a part of the others, which is
// another part each time. The answer has the facts of either kind that the sender lacks. So a new
// fact reaches everybody in a time that grows with the logarithm of the cluster, and each member
// gets it about once; and what got lost on the way is found some rounds later.
//
// Knows nothing of what facts mean. Without I/O, thread or clock.
#ifndef GRID_GRID_MEMBERSHIP_INTERNAL_FACT_TABLE_H_
#define GRID_GRID_MEMBERSHIP_INTERNAL_FACT_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "grid/base/clock.h"
#include "grid/membership/internal/gossip_protocol.h"

namespace grid::internal {

// Which fact it is, whatever its version.
struct FactId {
  FactId(std::string_view name, uint8_t fact_kind, std::string_view of = {})
      : place(PlaceOf(name)), member(name), kind(fact_kind), key(of) {}

  // Where a member is on the ring: by the hash of its name.
  static uint64_t PlaceOf(std::string_view member);

  uint64_t place;
  std::string member;
  uint8_t kind;
  std::string key;

  friend bool operator<(const FactId& a, const FactId& b) {
    return std::tie(a.place, a.member, a.kind, a.key) < std::tie(b.place, b.member, b.kind, b.key);
  }
};

// The facts of one message.
struct Parcel {
  uint64_t number = 0;  // of the message: no fact is in it twice
  std::vector<Fact> facts = {};
  size_t bytes = 0;

  void Add(Fact fact) {
    bytes += SizeOf(fact);
    facts.push_back(std::move(fact));
  }
};

class FactTable {
 public:
  // `start`: where on the ring the first digest begins.
  FactTable(uint64_t start, TimePoint now) : now_(now), digest_from_(start) {}

  void SetTime(TimePoint now);

  // Keeps the fact if it is newer than what is known; returns whether it is. `message`: the number
  // of the one that brought it; its answer leaves the fact out.
  bool Put(Fact fact, uint64_t message);
  // Removes what is known of a member, but for kListed.
  void Forget(const std::string& member);

  bool Has(const FactId& id) const { return facts_.contains(id); }
  size_t CountValues(const std::string& member) const;
  // The member's values of all keys; all members' values of one.
  std::vector<Fact> ValuesOf(const std::string& member) const;
  std::vector<Fact> ValuesAt(std::string_view key) const;
  std::set<std::string> Keys() const;
  size_t size() const { return facts_.size(); }

  // Adds one fact to a message, if it is there.
  void Add(const FactId& id, Parcel& parcel);
  // What we know, for others to add to.
  Digest NextDigest();
  // Adds what the sender of the digest lacks, the newest first, until the message has `full` bytes:
  // its last fact may be beyond that. Returns false if there was no room for all.
  bool AddMissing(const Digest& digest, size_t full, Parcel& parcel);

  // Tells the versions of facts apart in a digest.
  static uint32_t MarkOf(const Fact& fact);

 private:
  struct Known {
    uint64_t incarnation = 0;
    uint64_t version = 0;
    std::string value = {};
    TimePoint made = {};
    uint32_t mark = 0;
    uint64_t message = 0;  // the last that had it
  };
  using Facts = std::map<FactId, Known>;
  // Breaks ties by id, because the order of addresses differs between processes.
  struct ByTime {
    bool operator()(const auto& a, const auto& b) const {
      return a.first != b.first ? a.first < b.first : a.second->first < b.second->first;
    }
  };

  Fact FactOf(const Facts::value_type& fact) const;
  void Add(Facts::value_type& fact, Parcel& parcel);
  // Calls `visit` for the facts from `from` on, once round the ring, until it returns false.
  template <typename Function>
  void Round(uint64_t from, Function visit);

  Facts facts_;
  // Those that are new, by the time at which they were made.
  std::set<std::pair<TimePoint, Facts::value_type*>, ByTime> news_;
  TimePoint now_;
  uint64_t digest_from_;
  size_t part_ = 0;  // facts of the ring in a digest
};

}  // namespace grid::internal

#endif  // GRID_GRID_MEMBERSHIP_INTERNAL_FACT_TABLE_H_
