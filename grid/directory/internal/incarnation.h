// Incarnations: the numbers of a member's lives.
//
// A process takes its first incarnation from the wall clock, and adds 1 each time it has lost its
// session or was declared down. The clock is only a first guess: a process that learns of a greater
// incarnation of its member goes on above that one.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_INCARNATION_H_
#define GRID_GRID_DIRECTORY_INTERNAL_INCARNATION_H_

#include <chrono>
#include <cstdint>
#include <random>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "grid/base/clock.h"
#include "grid/directory/internal/directory_backend.h"

namespace grid::internal {

// The time of the start, in milliseconds, and 20 random bits.
inline uint64_t NewIncarnation(const Clock& clock, std::mt19937_64& random) {
  const auto now =
      std::chrono::duration_cast<std::chrono::milliseconds>(clock.WallNow().time_since_epoch());
  return static_cast<uint64_t>(now.count()) << 20 | (random() & 0xfffff);
}

// The first incarnation of a process that follows the process with `earlier`. The gap is so large
// that the earlier process does not catch up by adding 1.
inline uint64_t IncarnationAfter(uint64_t earlier) { return earlier + (uint64_t{1} << 20); }

// Whether `call` may end the live session of the incarnation `other`.
inline absl::Status CheckReplaces(const LeaseCall& call, uint64_t other) {
  if (other <= call.incarnation && other >= call.replaces) return absl::OkStatus();
  return absl::FailedPreconditionError(
      other > call.incarnation
          ? absl::StrCat("a newer incarnation of ", call.member, " has a session")
          : absl::StrCat("another process has the session of ", call.member));
}

// The response to a process that must wait for the lease of its predecessor.
inline absl::Status AwaitsPredecessorError(const std::string& member) {
  return absl::UnavailableError(
      absl::StrCat("an earlier process of ", member,
                   " may still run elsewhere; waiting for its lease to expire"));
}

// When the process started, by its own clock.
inline WallTime StartOf(uint64_t incarnation) {
  return WallTime(std::chrono::milliseconds(incarnation >> 20));
}

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_INCARNATION_H_
