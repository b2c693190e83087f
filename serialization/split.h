// Split: a fragment whose payload comes last, so that it can be written from where it is and read
// into its final place (grid/docs/internals/protocol.md, "Bulk").
//
//   | array: Op Split, Seq = checksum of the tail, Payload = the fragment without payload | tail |
//
// Pure functions, any thread.
#ifndef GRID_SERIALIZATION_SPLIT_H_
#define GRID_SERIALIZATION_SPLIT_H_

#include <cstddef>
#include <cstdint>

#include "serialization/buffer.h"
#include "serialization/bytes.h"
#include "serialization/message.h"

namespace grid {

// The array that goes in front of `fragment.payload`. Its own payload is encoded into `inner`. The
// tail has a checksum if `fragment` has kFlagCrc, unless it is `unchecked`.
Message SplitHeadOf(const Message& fragment, Buffer* inner, bool unchecked = false);

struct SplitHead {
  size_t size = 0;        // of the array
  uint32_t checksum = 0;  // of the tail
  Message fragment = {};  // without its payload
};

// Reads the head that `bytes` begin with; the tail may be incomplete. kNotAnArray if they begin with
// anything else, or with only a part of a head. Any other error is that of the fragment.
DecodeError ReadSplitHead(BytesView bytes, SplitHead* head);

// Makes `tail` the payload of the head's fragment. False if its checksum does not match.
bool JoinSplit(BytesView tail, SplitHead* head, bool unchecked = false);

}  // namespace grid

#endif  // GRID_SERIALIZATION_SPLIT_H_
