// LoadBalancer: the targets that a Selector matches, and which of them is next by a Routing.
//
//   LoadBalancer rotation(selector, Routing::RoundRobin(), self, seed);
//   rotation.Reset(entries, true);
//   std::shared_ptr<Candidate> next = rotation.Pick({});
//
// A target that could not be reached leaves the rotation (Leave). It is back once the directory
// reports something of it, or it can be reached again (Join). When all have left, all are in again:
// the only one is always tried. A target that is marked kDraining is left out, unless the selector
// asks for that attribute, or asks for names and matches no other target. A closed target takes no
// letters any more, and is always left out.
//
// Pure: no I/O, no clock. Its owner locks; the atomic members of a Candidate need no lock.
#ifndef GRID_GRID_ACTOR_INTERNAL_LOCATE_LOAD_BALANCER_H_
#define GRID_GRID_ACTOR_INTERNAL_LOCATE_LOAD_BALANCER_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "grid/actor/internal/locate/destination.h"
#include "grid/actor/target.h"
#include "grid/directory/entry.h"
#include "grid/directory/routing.h"
#include "grid/directory/selector.h"

namespace grid::internal {

class LetterBox;

struct Candidate : Destination {
  // `self`: our own member.
  Candidate(const Entry& entry, std::string_view self);

  const bool here;  // in our own process
  bool draining = false;
  bool closed = false;
  // Scores for Routing::Hash: of the name, and of the member.
  std::pair<uint64_t, uint64_t> score = {};
  std::atomic<uint32_t> outstanding{0};  // messages of ours without an outcome
  std::atomic<bool> left{false};         // not in the rotation
  // The box of a target in this process, once it was found. Guarded by the owner's lock, like the
  // rest; the LoadBalancer does not use it.
  std::weak_ptr<LetterBox> box = {};
};

using CandidatePtr = std::shared_ptr<Candidate>;

// splitmix64 (Steele, Lea and Flood, "Fast splittable pseudorandom number generators"): the number
// that belongs to `state`, which grows by kRandomStep each time.
inline constexpr uint64_t kRandomStep = 0x9e3779b97f4a7c15;
inline uint64_t RandomOf(uint64_t state) {
  state = (state ^ (state >> 30)) * 0xbf58476d1ce4e5b9;
  state = (state ^ (state >> 27)) * 0x94d049bb133111eb;
  return state ^ (state >> 31);
}

class LoadBalancer {
 public:
  // `self`: our own member.
  LoadBalancer(const Selector& selector, Routing routing, std::string self, uint64_t seed);

  // Replaces all targets. Known ones keep their count of outstanding messages; with `news`, those
  // that had left are in again.
  void Reset(const std::vector<Entry>& entries, bool news);
  // Adds or changes a target, which is in afterwards.
  void Put(const Entry& entry);
  void Remove(const Name& name, uint64_t epoch);
  void Leave(Candidate& candidate);
  void Join(Candidate& candidate);
  // Closes the target, for good.
  void Shut(Candidate& candidate);
  // Whether Pick finds a target.
  bool anybody() const;
  // There is a connection to `member`: its targets that have left are in again.
  void Reached(std::string_view member);

  // The next target, for a Routing that takes one; null when there is none. Those in `tried` come
  // last, except with kHash: a key belongs to the same target as long as that is in.
  //
  // kLocalFirst: in turn, those of our own member before the others. kRandom: each as likely.
  // kRoundRobin: in turn, by name. kLeastOutstanding: the fewest messages; equal ones in turn.
  // kHash: the name with the greatest rendezvous score for the key; of its holders, the member with
  // the greatest. So keys stay with a name when it moves to another member.
  CandidatePtr Pick(std::span<const CandidatePtr> tried);

  // The targets of a message to several, by name and epoch. kAll and kFirst: all, also those that
  // have left. kOnePerNextSegment: one of each group, in turn, and if possible one that is in. A
  // group: the names that are alike up to and with the segment that follows the selector's path;
  // for a selector of names, the holders of one name.
  std::vector<CandidatePtr> Select();
  // For kOnePerNextSegment: another target of the group that `tried` (not empty) belongs to, which
  // is not in `tried` and has not left. Null when there is none.
  CandidatePtr Another(std::span<const CandidatePtr> tried);

  // Null when it is not there.
  CandidatePtr Find(const Name& name, uint64_t epoch) const;
  // The holders of a name, the oldest first.
  std::vector<CandidatePtr> Holders(const Name& name) const;
  size_t size() const { return all_.size(); }

 private:
  using Key = std::pair<Name, uint64_t>;

  CandidatePtr Make(const Entry& entry) const;
  bool Meant(const Candidate& candidate) const {
    return !candidate.closed && (!candidate.draining || takes_draining_);
  }
  void Rebuild();
  CandidatePtr InTurn(size_t begin, size_t end, std::span<const CandidatePtr> tried);
  CandidatePtr FromOn(size_t start, size_t begin, size_t end, std::span<const CandidatePtr> tried);
  CandidatePtr Least(std::span<const CandidatePtr> tried);

  const Routing routing_;
  const std::string self_;
  const size_t group_segments_;  // segments of a name that make its group; 0: all of them
  const bool by_name_;
  const bool takes_draining_;
  uint64_t random_;
  uint64_t turn_ = 0;

  std::map<Key, CandidatePtr> all_;
  // Made from all_ when it is needed.
  bool stale_ = true;
  std::vector<CandidatePtr> meant_;  // all_ without those that drain
  std::vector<CandidatePtr> in_;     // meant_ without those that have left
  size_t local_ = 0;                 // kLocalFirst: how many there are at the front of in_
  std::map<std::string, std::vector<CandidatePtr>, std::less<>> groups_;  // kOnePerNextSegment
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_LOCATE_LOAD_BALANCER_H_
