// Finds out whether the process is about to run out of file descriptors. Any thread.
#ifndef GRID_GRID_BASE_DESCRIPTORS_H_
#define GRID_GRID_BASE_DESCRIPTORS_H_

#include <sys/eventfd.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cstddef>

namespace grid::internal {

inline size_t DescriptorLimit() {
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  return limit.rlim_cur;
}

// Whether at most `reserve` descriptors are free. A reserve counts only up to half of the limit.
inline bool AreDescriptorsShort(size_t reserve) {
  const int lowest_free = eventfd(0, EFD_CLOEXEC);
  if (lowest_free < 0) return true;
  close(lowest_free);
  const size_t limit = DescriptorLimit();
  return static_cast<size_t>(lowest_free) >= limit - std::min(reserve, limit / 2);
}

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_DESCRIPTORS_H_
