// ProcessId: tells the processes apart that run under one member's name, one after the other.
//
// A process that is cut off goes on using its names until its lease expires. Its successor therefore
// waits for that lease, unless it can prove that the process has ended.
#ifndef GRID_GRID_DIRECTORY_PROCESS_ID_H_
#define GRID_GRID_DIRECTORY_PROCESS_ID_H_

#include <cstdint>

namespace grid {

struct ProcessId {
  // Random. 0: unknown, as in old keys in etcd. A successor ends such a session at once.
  uint64_t id = 0;
  // Names a lock that the process holds for as long as it uses its names, and that two processes
  // can't hold at the same time. 0: it holds none.
  uint64_t lock = 0;

  // Whether this process may end the session of `earlier` without waiting.
  bool Succeeds(const ProcessId& earlier) const {
    return id == 0 || earlier.id == 0 || id == earlier.id || (lock != 0 && lock == earlier.lock);
  }
};

}  // namespace grid

#endif  // GRID_GRID_DIRECTORY_PROCESS_ID_H_
