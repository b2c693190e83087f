#include "grid/base/invariant.h"

#include <cstdio>
#include <cstdlib>

namespace grid::internal {

#ifdef GRID_CHECK_INVARIANTS
constinit bool checks_invariants = true;
#else
constinit bool checks_invariants = false;
#endif

void FailInvariant(const char* condition, const char* file, int line) {
  std::fprintf(stderr, "grid: %s:%d: invariant failed: %s\n", file, line, condition);
  std::abort();
}

}  // namespace grid::internal
