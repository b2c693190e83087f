// LinkWorkload: a connection with a rate and a round trip, and the calls that carry bytes over it. A
// seed draws it.
//
// A run has two phases: the drawn load, and then a light one.
#ifndef GRID_TESTS_LOAD_LINK_WORKLOAD_H_
#define GRID_TESTS_LOAD_LINK_WORKLOAD_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "grid/base/clock.h"
#include "handlers/priority.h"

namespace grid::load_test {

struct LinkCaller {
  size_t size;  // the mean
  bool sizes_vary;
  bool attaches;
  Duration timeout;
  Priority priority;
  bool hopeless;  // no call can meet its timeout
};

struct LinkCall {
  Duration at;  // from the start
  Duration work;
  size_t size;
  uint8_t caller;
};

struct LinkWorkload {
  explicit LinkWorkload(uint64_t from);

  Duration TimeFor(size_t bytes) const;
  std::string Describe() const;

  uint64_t seed;
  double bytes_per_second;
  Duration round_trip;
  size_t buffered;  // bytes that wait in the kernel and on the path, beyond those in flight
  bool reads;       // the bytes are in the responses
  Duration work;    // the mean time of the handler
  double load;      // of the link's rate
  Duration burst;   // calls come in the first quarter of each such period; 0: steadily
  std::vector<LinkCaller> callers;

  Duration timeout;  // the longest
  Duration settled, load_ends, end;
  std::vector<LinkCall> calls;  // in their order
};

}  // namespace grid::load_test

#endif  // GRID_TESTS_LOAD_LINK_WORKLOAD_H_
