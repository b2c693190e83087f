// EncodedMessage: the message of a Call, Send or Gather, from its caller to its targets.
// RawResult: an answer before it is decoded. And how the typed operations start those without types.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_ENCODED_MESSAGE_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_ENCODED_MESSAGE_H_

#include <boost/asio/detached.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/internal/send/delivery_order.h"
#include "grid/actor/publication.h"
#include "grid/actor/target.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/directory/call_policy.h"
#include "grid/directory/name.h"
#include "handlers/call_meta.h"
#include "handlers/completion.h"
#include "handlers/context.h"
#include "handlers/parent_call.h"
#include "handlers/typed.h"
#include "serialization/buffer.h"
#include "serialization/buffer_pool.h"

namespace grid::internal {

class GatherOperation;
class RecipientsCore;

// The client for which this member makes a call (forwarding.h).
struct ForwardedClient {
  std::shared_ptr<const Caller> caller;
  Metadata metadata;         // a start for the call carries it, too
  std::string message_type;  // EncodedMessage::type refers to it
};

// What Recipients::With adds to its messages: the trace and metadata, and the rest of a ParentCall.
struct MessageContext : KeptCallMeta {
  explicit MessageContext(Inheritance from)
      : KeptCallMeta(from.meta),
        deadline(from.deadline),
        priority(from.priority),
        cancellation(std::move(from.cancellation)) {}

  const TimePoint deadline;
  const Priority priority;
  const std::shared_ptr<Cancellation> cancellation;         // may be null
  std::unique_ptr<const ForwardedClient> client = nullptr;  // null: it is our own message
};

struct EncodedMessage {
  std::string_view type = {};  // lives for ever
  ScratchBuffer body = {};
  std::shared_ptr<const EncodedMessage> same = {};  // not null: its body is sent, not ours
  absl::Status encoded = {};                        // an error: `body` is not to be sent
  bool answered = false;                            // the sender needs the answer's bytes
  std::shared_ptr<const MessageContext> meta = {};  // null: none
  std::optional<Publication> publication = {};      // if it is published
  bool for_all = false;                             // as in Sender
  std::string_view topic = {};                      // as in Sender; the publisher's handle owns it

  // The rest is set by the RecipientsCore, when the operation begins.

  // As CallPolicy's. kAccepted: the outcome is OK once the target's member has it.
  Acknowledgement acknowledge = Acknowledgement::kProcessed;
  bool follows_actors = false;  // a target has kFollowsActor
  TimePoint deadline = {};      // on the system's clock
  const Name* from = nullptr;   // the actor that sends, if one does
  // For how long the callee's member remembers the outcome, under `call`. If the same process
  // repeats the call to the same name, it gets that outcome. 0: nothing is remembered.
  std::chrono::milliseconds deduplicate{0};
  uint64_t call = 0;
  DeliveryOrder order = {};  // of the attempt in flight

  Priority priority() const { return meta != nullptr ? meta->priority : Priority::kDefault; }
  // The client for which it is sent; null if it is our own.
  const ForwardedClient* client() const { return meta != nullptr ? meta->client.get() : nullptr; }
  BytesView bytes() const { return same != nullptr ? same->body.view() : body.view(); }
};

struct RawResult {
  absl::StatusOr<Buffer> answer;
  std::shared_ptr<const Target> target = {};  // of a Call, only with an answer
  // With a `pool`, the bytes of an answer to a Call are still where they arrived (Completion).
  BytesView borrowed = {};
  BufferPool* pool = nullptr;

  // Must not be called if `answer` is an error.
  BytesView bytes() const { return pool != nullptr ? borrowed : answer->view(); }
  void Unborrow() {
    if (pool != nullptr) answer = std::exchange(pool, nullptr)->Copy(borrowed);
  }
};

struct RawResults {
  absl::Status status;  // why no target was asked, or why it ended early
  std::vector<RawResult> results = {};
  size_t cancelled = 0;
  bool enough = false;             // as many have succeeded as Routing::First asks for
  std::vector<Name> missing = {};  // as in GatherResults
};

// For an answer of `from` that can't be decoded: "reply: ...", kInvalidArgument, executed.
absl::Status UndecodableError(const absl::Status& decoded, const Target& from);

using CallCompletion = Completion<RawResult>;
using SendCompletion = Completion<absl::Status>;
using NextCompletion = Completion<absl::StatusOr<std::optional<RawResult>>>;
using ResultsCompletion = Completion<RawResults>;

template <typename Token>
inline constexpr bool kIsDetached = std::is_same_v<std::decay_t<Token>, asio::detached_t>;

// The callback that replaces asio::detached: it logs a failure, at a limited rate.
struct FailureLogger {
  void operator()(const absl::Status& status) const {
    if (!status.ok()) Log("a detached message", status);
  }
  // For the report of a publication.
  template <typename Report>
  void operator()(const absl::StatusOr<Report>& report) const {
    (*this)(report.ok() ? report->status() : report.status());
  }
  void Log(const char* subject, const absl::Status& why) const;

  std::shared_ptr<RecipientsCore> to;  // may be null
  std::string_view type;
  std::shared_ptr<LogSink> log = nullptr;  // null: that of the actor system
};

// Each of these: `core` may be null, which is kFailedPrecondition, not sent.

// Sends to one target.
void StartCall(const std::shared_ptr<RecipientsCore>& core, EncodedMessage&& message,
               CallCompletion completion);
// Sends to one or several targets, by the routing, without their answers.
void StartSend(const std::shared_ptr<RecipientsCore>& core, EncodedMessage&& message,
               SendCompletion completion);
// Sends to several targets. StartNext reads each result; DropGather gives up the rest.
std::shared_ptr<GatherOperation> StartGather(const std::shared_ptr<RecipientsCore>& core,
                                             EncodedMessage&& message);
void StartGatherAll(const std::shared_ptr<RecipientsCore>& core, EncodedMessage&& message,
                    ResultsCompletion completion);
void StartNext(const std::shared_ptr<GatherOperation>& gather, NextCompletion completion);
void DropGather(const std::shared_ptr<GatherOperation>& gather);

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_ENCODED_MESSAGE_H_
