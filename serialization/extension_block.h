// ExtensionBlock: the part of a message between its array and its trailers when the Extended flag
// is set (grid/docs/internals/protocol.md, "Extensions"). A MessagePack map with small integer keys, of at
// most 255 bytes besides a tracestate, large metadata and error details.
//
// Pure functions and plain data, any thread; nothing is allocated.
//
//   ExtensionBlock block;
//   if (!block.Write({.delivery = 3})) ...           // more than fits
//   message.extension = block.view();
//
//   ExtensionFields fields;
//   if (!ReadExtension(message.extension, &fields)) ...  // malformed
#ifndef GRID_SERIALIZATION_EXTENSION_BLOCK_H_
#define GRID_SERIALIZATION_EXTENSION_BLOCK_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "serialization/bytes.h"
#include "serialization/error_details.h"
#include "serialization/metadata.h"
#include "serialization/trace_context.h"

namespace grid {

// Most bytes of a block without those three, and of the tracestate's entry.
inline constexpr size_t kMaxExtensionBytes = 255;
inline constexpr size_t kMaxTraceStateField = 1 + 3 + kMaxTraceStateBytes;
// Most bytes that large metadata and error details add to a block.
inline constexpr size_t kMaxLargeFieldBytes =
    2 * 4 + Metadata::kMaxBytes + internal::kMaxErrorDetailBytes;

// Fields with their default value are not written. After ReadExtension the views point into the
// block. The comments begin with the extension that uses the field.
struct ExtensionFields {
  // credits. On credit and stream messages: how many more messages, and bytes of payload, the other
  // end may send.
  uint32_t grant_messages = 0;  // key 1
  uint64_t grant_bytes = 0;     // key 2
  // credits. On ConnectMux and AckMux: how much the other end may send before the first grant.
  // On UnblockClMux: the credit that the handler requests for its last write.
  uint32_t window_messages = 0;  // key 3
  uint64_t window_bytes = 0;     // key 4
  // fragments. Bytes of the payload in earlier fragments; whether others follow.
  uint64_t offset = 0;  // key 5
  bool more = false;    // key 6
  // zstd. Bytes of the payload before compression; the dictionary that it needs, or 0.
  uint64_t original_bytes = 0;  // key 7
  uint32_t dictionary = 0;      // key 8
  // meta. A W3C traceparent; a map of strings to strings, as MessagePack.
  std::string_view traceparent = {};  // key 9
  BytesView metadata = {};            // key 10, as a bin
  // status. The absl::StatusCode and the Delivery of the error in the payload.
  uint8_t code = 0;      // key 11
  uint8_t delivery = 0;  // key 12
  // handlers16. The handler's id, when it does not fit the array's field, which is 0 then.
  uint16_t handler = 0;  // key 13
  // fragments. On Request and ConnectMux: the Priority of the answers.
  uint8_t priority = 0;  // key 14
  // fragments and credits. On ConnectMux and AckMux: the sender reads large messages in pieces.
  bool pieces = false;  // key 15
  // meta. A W3C tracestate, of at most kMaxTraceStateBytes.
  std::string_view tracestate = {};  // key 16
  // handlers16. On Request and ConnectMux: HandlerId::fingerprint.
  uint32_t fingerprint = 0;  // key 17
  // status. The payloads of the error (error_details.h).
  BytesView details = {};  // key 18, as a bin
  // bulk. On the first fragment: the bytes of the attachment, which come first, and of the payload.
  uint64_t attachment_bytes = 0;  // key 19
  uint64_t payload_bytes = 0;     // key 20
  // unchecked. On a Split: its tail has no checksum.
  bool unchecked = false;  // key 21
  // Any extension. On Request and ConnectMux: the microseconds that nested calls may use, plus 1, because
  // 0 is not written. Left out if the block is full.
  uint16_t nested_us = 0;  // key 22
  // goaway. On the notice of a drain: a client should not move to another process before the drain ends.
  bool stay = false;  // key 23
};

class ExtensionBlock {
 public:
  // False if the fields exceed the limits above, or if more than 15 are set; the block is empty then.
  bool Write(const ExtensionFields& fields);
  // Valid while the block is.
  BytesView view() const { return {bytes_.data(), size_}; }

 private:
  static constexpr size_t kMaxFixedPart = 128;  // every field but the views

  static constexpr unsigned kMaxFields = 15;  // the most that a map's shortest header can count

  std::array<uint8_t,
             kMaxExtensionBytes + kMaxTraceStateField + kMaxLargeFieldBytes + kMaxFixedPart>
      bytes_;
  size_t size_ = 0;
};

// Reads a block, and skips unknown keys. False if it is malformed; *fields is then unspecified.
bool ReadExtension(BytesView block, ExtensionFields* fields);

}  // namespace grid

#endif  // GRID_SERIALIZATION_EXTENSION_BLOCK_H_
