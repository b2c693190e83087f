// Protocol of gossip: what members tell each other, by the handlers 241 to 243.
//
// A fact is about one member: that it is there, whether it is suspect or down, a value of its
// SharedState. Of two versions of a fact the greater (incarnation, version) counts, whoever tells
// it and in whatever order they come. So members may repeat, lose and mix facts, and end up with
// the same ones.
//
// Messages are arrays, as they are sent many times a second: a new field goes to the end.
#ifndef GRID_GRID_MEMBERSHIP_INTERNAL_GOSSIP_PROTOCOL_H_
#define GRID_GRID_MEMBERSHIP_INTERNAL_GOSSIP_PROTOCOL_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "handlers/internal/reserved_ids.h"
#include "handlers/single_handler.h"

namespace grid::internal {

struct Fact {
  // In the order in which a receiver needs them.
  enum Kind : uint8_t {
    // The member is there, with its attributes: `value` is a MessagePack map. Told first by itself.
    kMember = 0,
    // Somebody has taken the member in (odd versions), or removed it (even ones). Holds for all its
    // incarnations, so the incarnation is 0.
    kListed = 1,
    // What is thought of the incarnation: `version` is its standing, see below.
    kStanding = 2,
    // The member's own value of `key`.
    kValue = 3,
  };

  std::string member = {};
  uint8_t kind = kMember;
  std::string key = {};
  uint64_t incarnation = 0;
  uint64_t version = 0;
  uint32_t age = 0;  // milliseconds since this version was made
  std::string value = {};
  MSGPACK_DEFINE_ARRAY(member, kind, key, incarnation, version, age, value);
};

// The standing of an incarnation only grows: from 0 others raise it to the next odd number when they
// suspect the member, which raises it to the next even one when it hears of that. kDown is final.
inline constexpr uint64_t kDownStanding = uint64_t{1} << 31;
constexpr bool IsSuspectStanding(uint64_t standing) {
  return standing < kDownStanding && standing % 2 == 1;
}

// At most what the fact takes in a message.
inline size_t SizeOf(const Fact& fact) {
  constexpr size_t kNumbersAndHeaders = 32;
  return kNumbersAndHeaders + fact.member.size() + fact.key.size() + fact.value.size();
}

// Which facts the sender knows: those that are new, and those about the members of one part of the
// ring on which all have their place (fact_table.h).
struct Digest {
  uint64_t from = 0, to = 0;  // both included; the ring goes on from its end to its beginning
  uint32_t news = 0;          // milliseconds: all facts that are younger are among them
  std::vector<uint32_t> marks = {};  // FactTable::MarkOf each
  MSGPACK_DEFINE_ARRAY(from, to, news, marks);
};

struct GossipMessage {
  uint64_t incarnation = 0;  // the sender's; 0: a client
  std::vector<Fact> facts = {};
  Digest digest = {};
  MSGPACK_DEFINE_ARRAY(incarnation, facts, digest);
};
struct GossipAnswer {
  std::vector<Fact> facts = {};
  MSGPACK_DEFINE_ARRAY(facts);
};

// "Can you reach this member?" The one that is asked tries it.
struct ReachQuestion {
  std::string member = {};
  MSGPACK_DEFINE_ARRAY(member);
};
// Of several the greatest counts.
enum class Opinion : uint8_t {
  kUnknown = 0,  // no answer, or that member is new to the one that was asked
  kLost = 1,     // there is no connection to it
  kSilent = 2,   // it did not answer
  kReachable = 3,
};
struct ReachAnswer {
  uint8_t opinion = 0;
  MSGPACK_DEFINE_ARRAY(opinion);
};

// Asks a member to take another one in, or to remove it.
struct ListMessage {
  std::string member = {};
  bool listed = true;
  MSGPACK_DEFINE_ARRAY(member, listed);
};

inline constexpr DecodeLimits kGossipLimits{
    .max_depth = 8, .max_length = 1 << 20, .max_elements = 1 << 16, .max_total = 16 << 20};
inline constexpr SingleHandler<GossipMessage, GossipAnswer> kGossip{reserved::kGossip,
                                                                    kGossipLimits};
inline constexpr SingleHandler<ReachQuestion, ReachAnswer> kGossipReach{reserved::kProbeMember,
                                                                        kGossipLimits};
inline constexpr SingleHandler<ListMessage, NoPayload> kGossipList{reserved::kListMember,
                                                                   kGossipLimits};

}  // namespace grid::internal

#endif  // GRID_GRID_MEMBERSHIP_INTERNAL_GOSSIP_PROTOCOL_H_
