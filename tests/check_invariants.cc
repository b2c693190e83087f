// Turns GRID_INVARIANT on in each test program that links this source.
#include "grid/base/invariant.h"

namespace grid {
namespace {

[[gnu::constructor]] void CheckInvariants() { internal::checks_invariants = true; }

}  // namespace
}  // namespace grid
