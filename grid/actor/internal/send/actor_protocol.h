// The protocol of actor systems: the handlers that each system hosts, and their messages. Ids 231
// and 234 of the library's own; 232 and 233 are those of kinds (start_protocol.h).
//
//   231  one letter to one target           | header bytes (4, big-endian) | header | type | body |
//   234  one letter to several targets of   the same; a stream: the answer of each target as it
//        one member                         comes, in front of it its index (4, big-endian)
//
// The header is a DeliverHeader. The body reaches the actor as it was sent, in the
// block that it came in; of several targets each gets a copy. The first byte of an answer says what
// follows: the answer's bytes, nothing (nil), or an error (ErrorMessage). So delivery classes and
// details arrive whatever extensions the connection has. An error of the call itself means that the
// member was not reached, or, of 234, that it could not read the header.
//
// Pure functions.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_ACTOR_PROTOCOL_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_ACTOR_PROTOCOL_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "grid/actor/internal/send/encoded_message.h"
#include "grid/actor/letter.h"
#include "grid/actor/publication.h"
#include "grid/actor/target.h"
#include "handlers/handler_id.h"
#include "handlers/internal/reserved_ids.h"
#include "handlers/reply_handler.h"
#include "serialization/buffer.h"
#include "serialization/buffer_pool.h"
#include "serialization/bytes.h"

namespace grid::internal {

inline constexpr HandlerId kActorDeliver = reserved::kDeliver;
inline constexpr HandlerId kActorDeliverMany = reserved::kDeliverMany;
// Answers that may be on their way unread; both ends must agree.
inline constexpr uint32_t kDeliverManyCapacity = 64;

// What comes before the type and the body of a letter on the wire: a MessagePack
// array. Every call has one, so it is written and read without intermediate values.
//
//   | targets [[name, epoch], ...] | type_bytes | nil_body | acknowledge | call | deduplicate_ms |
//   | from | published | order [number, behind, lane, behind_large] | follows_actors | for_all | topic |
//
// `topic` is a string, or its length if the first target's name begins with it.
//
// Fields that a sender leaves out have their defaults; those that it adds are passed over.
//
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

// A received delivery, checked. It refers to the payload.
struct ArrivedDelivery {
  DeliverHeader header;
  size_t type_offset = 0;  // in the payload
  std::optional<Name> from;
  std::optional<Publication> publication;
};

// kInvalidArgument names what can't be encoded: a type's name that is empty or too long.
absl::StatusOr<Buffer> EncodeDelivery(std::span<const Target> targets,
                                      const EncodedMessage& message, BufferPool& pool);
// The same bytes without a copy of the body: the rest is written into its headroom, and is valid
// until the next call. Nil where that is not possible: EncodeDelivery is needed.
BytesView EncodeDeliveryInPlace(const Target& target, EncodedMessage& message);
// kInvalidArgument names the field that is wrong; `max_targets` at the most.
absl::StatusOr<ArrivedDelivery> DecodeDelivery(BytesView payload, size_t max_targets);

// Appends the outcome to `out`.
void EncodeOutcome(const LetterOutcome& outcome, Buffer& out);
// The same for an answer with kOutcomeHeadroom, in its own memory.
Buffer EncodeInPlace(Buffer answer);
inline constexpr size_t kOutcomeHeadroom = 1;
// The answer in an outcome, if it has one that is not nil.
std::optional<BytesView> AnswerIn(BytesView outcome);
// The code of the error in an outcome. kOk for any other bytes, and for an error that only sends the
// caller back to the directory.
absl::StatusCode ErrorCodeIn(BytesView outcome);
// Errors are marked as remote. Bytes that are no outcome: kInvalidArgument, kMaybeExecuted.
// The answer is copied into a block of `pool`, if there is one.
LetterOutcome DecodeOutcome(BytesView bytes, BufferPool* pool = nullptr);
// The same; the answer stays in the memory of `bytes`.
LetterOutcome DecodeOutcome(Buffer bytes);
// Decodes the reply to kActorDeliver, and completes `sink` with it.
ReplyHandler ReplyHandlerFor(std::unique_ptr<OutcomeSink> sink);

// The 4 bytes in front of each answer of kActorDeliverMany.
void EncodeIndex(uint32_t index, Buffer& out);
// nullopt: there are fewer than 4 bytes.
std::optional<uint32_t> DecodeIndex(BytesView bytes);
inline constexpr size_t kIndexBytes = 4;

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_ACTOR_PROTOCOL_H_
