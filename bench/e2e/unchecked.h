// Unchecked attachments for programs that are also built with a release that lacks them.
#ifndef GRID_BENCH_E2E_UNCHECKED_H_
#define GRID_BENCH_E2E_UNCHECKED_H_

#include <cstddef>
#include <cstdint>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "serialization/attachment.h"

namespace grid::bench {

// Returns `attachment`, marked to travel without a checksum if `unchecked` is set. It is a template
// so that a missing member is no error of compilation.
template <typename Bytes = Attachment>
absl::StatusOr<Bytes> UncheckedIf(bool unchecked, Bytes attachment) {
  if (!unchecked) return attachment;
  if constexpr (requires { attachment.Unchecked(); }) {
    return attachment.Unchecked();
  } else {
    return absl::UnimplementedError(
        "--unchecked needs Attachment::Unchecked, which this version of the library lacks");
  }
}

// The same for a range of a file.
template <typename Bytes = Attachment>
absl::StatusOr<Bytes> RangeOfFile(bool unchecked, int fd, uint64_t offset, size_t size) {
  if constexpr (requires { Bytes::OfFileUnchecked(fd, offset, size); }) {
    if (unchecked) return Bytes::OfFileUnchecked(fd, offset, size);
  }
  return unchecked ? UncheckedIf(true, Bytes()) : Bytes::OfFile(fd, offset, size);
}

}  // namespace grid::bench

#endif  // GRID_BENCH_E2E_UNCHECKED_H_
