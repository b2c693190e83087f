// DeliverHeader: what comes before the type and the body of a letter on the wire: a MessagePack
// array. Every call has one, so it is written and read without intermediate values.
//
//   | targets [[name, epoch], ...] | type_bytes | nil_body | acknowledge | call | deduplicate_ms |
//   | from | published | order [number, behind, lane, behind_large] | follows_actors | for_all | topic |
//
// `topic` is a string, or its length if the first target's name begins with it.
//
// Fields that a sender leaves out have their defaults; those that it adds are passed over. Pure
// functions.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_DELIVER_HEADER_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_DELIVER_HEADER_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "grid/actor/internal/send/encoded_message.h"
#include "grid/actor/publication.h"
#include "grid/actor/target.h"
#include "serialization/bytes.h"

namespace grid::internal {

// The texts lie in the bytes that were read.
struct DeliverHeader {
  struct To {
    std::string_view name = {};
    uint64_t epoch = 0;
  };
  absl::InlinedVector<To, 1> targets = {};
  uint32_t type_bytes = 0;
  bool nil_body = false;
  uint8_t acknowledge = 0;  // Acknowledgement
  uint64_t call = 0;        // see EncodedMessage::call
  uint64_t deduplicate_ms = 0;
  std::string_view from = {};                       // the actor that sends; empty: none
  absl::InlinedVector<uint64_t, 3> published = {};  // WirePublication
  DeliveryOrder order = {};
  bool follows_actors = false;  // the sender skips the kept subscription of an actor that moves
  bool for_all = false;         // as in Sender
  std::string_view topic = {};  // as in Sender
};

// A publication as it travels: publisher, incarnation, sequence; none: empty.
std::vector<uint64_t> WirePublication(const std::optional<Publication>& publication);
// kInvalidArgument for any other length, and for a 0.
absl::StatusOr<std::optional<Publication>> PublicationFrom(absl::Span<const uint64_t> wire);

// Writes the header at `out`, which has room for MostHeaderBytes, and returns its end.
size_t MostHeaderBytes(std::span<const Target> targets, const EncodedMessage& message);
uint8_t* WriteHeader(std::span<const Target> targets, const EncodedMessage& message, uint8_t* out);
// `header` must be in its default state. kInvalidArgument names the field that is wrong;
// `max_targets` at the most.
absl::Status ReadHeader(BytesView bytes, size_t max_targets, DeliverHeader& header);

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_DELIVER_HEADER_H_
