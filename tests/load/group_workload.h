// GroupWorkload: the calls to a peer group, and the faults of its peers. A seed draws it.
//
// A run has three phases: all peers are healthy, some have faults, and all are healthy again.
#ifndef GRID_TESTS_LOAD_GROUP_WORKLOAD_H_
#define GRID_TESTS_LOAD_GROUP_WORKLOAD_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "grid/base/clock.h"
#include "grid/routing/routing.h"

namespace grid::load_test {

inline constexpr int kSubroutes = 2;

enum class Fault { kSlow, kHung, kFailsFast, kFailsOften, kCount };

struct PeerFault {
  int peer;
  Fault fault;
  int subroute;          // -1: all
  Duration flap_period;  // 0: the fault lasts; otherwise it is present in the first half of each
};

struct GroupCall {
  enum class Answer { kValue, kNotFound, kError };  // at every healthy peer

  Duration at;  // from the start
  Duration work;
  Answer answer;
  uint32_t key;
  uint8_t caller, subroute;
};

struct GroupWorkload {
  explicit GroupWorkload(uint64_t from);

  // The fault of a peer at a time; null if there is none.
  const PeerFault* FaultOf(int peer, int subroute, Duration at) const;
  std::string Describe() const;

  uint64_t seed;
  int peers;
  size_t slots;  // calls that a peer serves at a time, on each subroute
  Routing::Mode routing;
  bool hedged;
  bool stops_cancelled;  // peers stop the work of a cancelled call, instead of finishing it
  Duration usual;
  std::string service;
  double load;  // of the capacity of the peers that have no fault
  bool bursts;
  double error_share;              // calls that fail at every peer
  std::vector<Duration> timeouts;  // by caller
  bool last_is_hopeless = false;   // no call can meet that caller's timeout
  std::vector<PeerFault> faults;

  Duration timeout;  // the longest
  Duration faults_begin, faults_end, end;
  std::vector<GroupCall> calls;  // in their order
};

}  // namespace grid::load_test

#endif  // GRID_TESTS_LOAD_GROUP_WORKLOAD_H_
