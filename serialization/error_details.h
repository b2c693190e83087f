// Error details: the payloads of an absl::Status as they travel in an extension block
// (grid/docs/internals/protocol.md, "Status"): a MessagePack map of type URL to bytes.
//
// Payloads whose URL begins with "grid/" are the library's own notes about a failure, such as its
// delivery class. They are never sent, and never accepted from a peer. Pure functions, any thread.
#ifndef GRID_SERIALIZATION_ERROR_DETAILS_H_
#define GRID_SERIALIZATION_ERROR_DETAILS_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "serialization/bytes.h"

namespace grid::internal {

// Of one error: the payloads, and their bytes when encoded.
inline constexpr size_t kMaxErrorDetails = 15;
inline constexpr size_t kMaxErrorDetailBytes = 8 << 10;

struct EncodedDetails {
  std::vector<uint8_t> bytes = {};  // empty if there is nothing to send
  bool complete = true;             // false if a payload did not fit
};

// Encodes the payloads of `error` that fit into `room` bytes, the smallest first.
EncodedDetails EncodeDetails(const absl::Status& error, size_t room);

// Sets the payloads in `bytes` on `error`. False if the bytes are malformed or exceed the limits;
// `error` is unchanged then.
bool DecodeDetails(BytesView bytes, absl::Status& error);

}  // namespace grid::internal

#endif  // GRID_SERIALIZATION_ERROR_DETAILS_H_
