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
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/internal/send/deliver_header.h"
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
