// QuorumRule: which sets of targets are a quorum. QuorumTally counts one such set.
#ifndef GRID_GRID_RUNTIME_GROUP_QUORUM_RULE_H_
#define GRID_GRID_RUNTIME_GROUP_QUORUM_RULE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace grid::internal {

struct QuorumRule {
  size_t needed = 0;
  // The targets from this index on are members that the cluster's list lacks. Only `most_unlisted` of
  // them count, so that a quorum also has a majority of the list.
  size_t first_unlisted = SIZE_MAX;
  size_t most_unlisted = 0;
};

class QuorumTally {
 public:
  explicit QuorumTally(const QuorumRule& rule) : rule_(rule) {}
  // Begins with the targets from 0 to `all` - 1.
  QuorumTally(const QuorumRule& rule, size_t all)
      : rule_(rule), listed_(std::min(all, rule.first_unlisted)), unlisted_(all - listed_) {}

  // Returns whether the target counts.
  bool Add(size_t target) {
    ++CounterOf(target);
    return target < rule_.first_unlisted || unlisted_ <= rule_.most_unlisted;
  }
  void Remove(size_t target) { --CounterOf(target); }
  bool IsQuorum() const {
    return listed_ + std::min(unlisted_, rule_.most_unlisted) >= rule_.needed;
  }

 private:
  size_t& CounterOf(size_t target) { return target < rule_.first_unlisted ? listed_ : unlisted_; }

  QuorumRule rule_;
  size_t listed_ = 0, unlisted_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_GROUP_QUORUM_RULE_H_
