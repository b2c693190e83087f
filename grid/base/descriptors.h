// Finds out whether the process is about to run out of file descriptors. Any thread.
#ifndef GRID_GRID_BASE_DESCRIPTORS_H_
#define GRID_GRID_BASE_DESCRIPTORS_H_

#include <poll.h>
#include <sys/resource.h>

#include <algorithm>
#include <array>
#include <cstddef>

namespace grid::internal {

// A listener leaves this many free, for the admin port and the node's own dials.
inline constexpr size_t kLastDescriptors = 8;

inline size_t DescriptorLimit() {
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  return limit.rlim_cur;
}

// Whether at most `reserve` descriptors are free. A reserve counts only up to half of the limit.
inline bool AreDescriptorsShort(size_t reserve) {
  size_t unchecked = DescriptorLimit(), unused = 0;
  reserve = std::min(reserve, unchecked / 2);
  // The kernel assigns the lowest free number, so a count from the top usually ends at once.
  while (unused <= reserve && unchecked > 0) {
    std::array<pollfd, 128> batch{};
    const size_t size = std::min(unchecked, batch.size());
    for (size_t i = 0; i < size; ++i) batch[i].fd = static_cast<int>(--unchecked);
    poll(batch.data(), size, 0);
    unused += static_cast<size_t>(std::ranges::count(batch, POLLNVAL, &pollfd::revents));
  }
  return unused <= reserve;
}

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_DESCRIPTORS_H_
