// The usual soft limit of 1024 open files is too low for the benchmarks with many connections.
#ifndef GRID_BENCH_COMMON_FILE_LIMIT_H_
#define GRID_BENCH_COMMON_FILE_LIMIT_H_

#include <sys/resource.h>

namespace grid::bench {

inline void RaiseFileLimit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = limit.rlim_max;
  setrlimit(RLIMIT_NOFILE, &limit);
}

}  // namespace grid::bench

#endif  // GRID_BENCH_COMMON_FILE_LIMIT_H_
