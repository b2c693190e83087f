// The protocol of a topic stream, which carries the messages of one publisher to all its
// subscribers on one member (grid/docs/internals/cluster-internals.md, "Topics").
//
//   publisher --- TopicOpen, frame, frame, ... --> member
//   publisher <-- TopicAck, TopicAck, ... -------- member
//
//   frame    | header bytes (4) | TopicHeader | message | message | ...
//   message  | sequence (8) | type bytes (1) | body bytes (4; all ones: nil) | type | body |
//
// Numbers are big-endian. The publisher gives each subscriber a slot, a number that it never uses
// again. The first TopicAck is empty, and says that the member serves the stream. If the member ends
// the stream without an error, no message that it has not acknowledged was executed.
//
// Pure functions.
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_TOPIC_PROTOCOL_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_TOPIC_PROTOCOL_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/actor/internal/send/encoded_message.h"
#include "handlers/internal/reserved_ids.h"
#include "serialization/buffer.h"
#include "serialization/messagepack.h"

namespace grid::internal {

inline constexpr HandlerId kTopicStream = reserved::kTopicStream;
// Frames and acknowledgements that may be on their way unread; both ends must agree.
inline constexpr uint32_t kTopicCapacity = 64;
// A publisher stays within these, and a member refuses what goes beyond them.
inline constexpr size_t kMaxMessagesPerFrame = 1'000;     // also in flight to one slot
inline constexpr size_t kMaxDeliveriesInFlight = 32'768;  // of a frame: messages times slots

struct TopicOpen {
  uint64_t publisher = 0, incarnation = 0;  // as in Publication
  uint8_t acknowledge = 0;                  // Acknowledgement
  uint32_t timeout_ms = 0;                  // for each message, once it is a subscriber's next one
  std::string from = {};                    // the actor that publishes; empty: none
  bool follows_actors = true;               // always true
  bool for_all = false;                     // as in Sender
  std::string topic = {};                   // as in Sender
  bool takes_errors = false;                // the publisher reads SlotProgress::errors
  MSGPACK_DEFINE_ARRAY(publisher, incarnation, acknowledge, timeout_ms, from, follows_actors,
                       for_all, topic, takes_errors);
};

struct SlotTarget {
  uint64_t slot = 0;
  std::string name = {};
  uint64_t epoch = 0;
  MSGPACK_DEFINE_ARRAY(slot, name, epoch);
};
struct SlotNumber {
  uint64_t slot = 0, number = 0;
  MSGPACK_DEFINE_ARRAY(slot, number);
};
// How many further messages a slot has finished, and for which of them its handler has failed.
struct SlotProgress {
  uint64_t slot = 0, count = 0;
  std::map<uint64_t, Bytes> errors = {};  // outcomes, by position among these messages, from 0
  MSGPACK_DEFINE_ARRAY(slot, count, errors);

  absl::Status OutcomeOf(uint64_t position) const;
};
struct SlotFailure {
  uint64_t slot = 0;
  Bytes outcome = {};         // as in actor_protocol.h
  absl::Status refusal = {};  // by a client interceptor, in place of `outcome`; it does not travel
  MSGPACK_DEFINE_ARRAY(slot, outcome);
};

// What the publisher's client interceptors have made of one message of a frame, for one slot.
struct SlotMeta {
  uint64_t slot = 0;
  uint32_t message = 0;  // its position in the frame, from 0
  Bytes metadata = {};   // see MetadataView::bytes
  bool refused = false;  // it fails at the member, and its content may have been left out
  MSGPACK_DEFINE_ARRAY(slot, message, metadata, refused);
};

// The member applies the fields in this order, and ignores slots that it does not have.
struct TopicHeader {
  std::vector<SlotTarget> added = {};
  // Messages that the publisher no longer waits for, each by its position among all that the slot
  // has got, from 0. They are cancelled, and count as done.
  std::vector<SlotNumber> skipped = {};
  std::vector<uint64_t> removed = {};
  std::vector<uint64_t> to = {};    // the slots that get the messages of this frame
  std::vector<SlotMeta> meta = {};
  MSGPACK_DEFINE_ARRAY(added, skipped, removed, to, meta);

  bool empty() const { return added.empty() && skipped.empty() && removed.empty() && to.empty(); }
};

struct TopicAck {
  std::vector<SlotProgress> done = {};
  // The next message of each of these has failed. The slot is gone, and its later messages were
  // not executed, so the publisher can retry without breaking the order.
  std::vector<SlotFailure> failed = {};
  MSGPACK_DEFINE_ARRAY(done, failed);
};

struct TopicMessage {
  uint64_t sequence = 0;
  BytesView content = {};  // the type and the body, inside the frame
  uint8_t type_bytes = 0;
  bool nil_body = false;
};

// Begins a frame, with room for `more` bytes.
Buffer EncodeTopicHeader(const TopicHeader& header, size_t more);
// `message` has a publication and a valid type.
size_t TopicMessageBytes(const EncodedMessage& message);
void AppendTopicMessage(const EncodedMessage& message, Buffer& frame);
void AppendTopicMessage(const TopicMessage& message, Buffer& frame);
// kInvalidArgument says what is wrong.
absl::Status DecodeTopicFrame(BytesView frame, TopicHeader& header,
                              std::vector<TopicMessage>& messages);

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_TOPIC_PROTOCOL_H_
