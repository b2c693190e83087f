// SessionHost and StreamSink: the callbacks by which a session reports the outcomes of calls, and
// hands over requests and streams.
//
// All are called on the session's thread, from inside a call to the session. They may call the
// session again (start, answer, cancel), but must neither shut it down nor destroy it.
#ifndef GRID_GRID_MUX_SESSION_HOST_H_
#define GRID_GRID_MUX_SESSION_HOST_H_

#include <cstdint>
#include <string_view>

#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/mux/counted_call.h"
#include "grid/mux/counters.h"
#include "handlers/call_meta.h"
#include "handlers/handler_table.h"
#include "handlers/pending_call.h"
#include "handlers/priority.h"
#include "serialization/attachment.h"
#include "serialization/bytes.h"
#include "serialization/zstd_codec.h"

namespace grid {

struct ClientMux;
struct ServerMux;
struct StreamMux;

// Receives what happens on one stream, at either end.
class StreamSink {
 public:
  // One message. The peer gets its credit back by Session::Consumed.
  virtual void OnData(BytesView payload) = 0;
  // A piece of a message, on a stream that is read in pieces. The last one consumes the message.
  virtual void OnPiece(BytesView, bool /*last*/) {}
  // Handler's end: the caller sends nothing more.
  virtual void OnEof() = 0;
  // Send may succeed again after it returned kNoCredit.
  virtual void OnSendable() = 0;
  // Caller's end, after Session::RequestReadReceipt: the handler has read the whole input.
  virtual void OnReadReceipt() {}
  // The serving host has begun to drain: the stream goes on, but should end soon. It may be repeated.
  virtual void OnDraining() {}
  // The stream is over; no data follows. Caller's end: OK when the peer ended it without
  // error; the StreamMux is gone. Handler's end: never OK; the StreamMux stays valid until
  // Session::Finish.
  virtual void OnEnd(const absl::Status& status) = 0;
  // Handler's end: a second after OnEnd, Session::Finish has not been called.
  virtual void OnOutlived() {}

 protected:
  ~StreamSink() = default;
};

inline const CallMeta kNoMeta;

struct InboundRequest {
  uint64_t mux_id = 0;
  uint32_t seq = 0;
  uint16_t excess_us = 0;  // as in RequestContext
  TimePoint deadline;
  BytesView payload;                       // valid during the call
  Priority priority = Priority::kDefault;  // of the answer
  // The payload still is compressed, and has passed ZstdCodec::Check: only for a handler that runs
  // on a worker, which decompresses it there.
  Compressed compressed = {};
  CallMeta meta = {};  // its views are valid during the call
  // Valid during the call; null: nobody counts. Of what is answered inside OnRequest the host counts the
  // time (QuickCall).
  CountedCall* counted = nullptr;
  const HandlerEntry* entry = nullptr;
};

struct InboundStream {
  StreamMux* mux = nullptr;   // valid until Session::Finish or Reject
  TimePoint deadline;         // TimePoint::max() for none
  BytesView initial;          // valid during the call
  bool input_closed = false;  // the caller sends nothing
  CallMeta meta = {};         // its views are valid during the call
  uint16_t excess_us = 0;     // as in RequestContext
};

// A request that is being served; made by the host, which derives from it.
struct RunningRequest {
  Duration queued{0};        // it waited for a worker; to be set before the answer
  ServerMux* mux = nullptr;  // the session's
};

// The handlers that take no new calls.
enum class DrainScope : uint8_t { kNone, kProgram, kAll };

class SessionHost {
 public:
  // The outcome of a call that Session::StartCall has begun: one of these two is called, once,
  // unless Session::CancelCall returns the call. The session has forgotten the call by then.
  virtual void OnReply(PendingCall* call, BytesView payload) = 0;  // nil and empty differ
  virtual void OnCallFailed(PendingCall* call, const absl::Status& status) = 0;
  // Comes first if the response has metadata. It must not call the session.
  virtual void OnResponseMetadata(PendingCall* /*call*/, MetadataView /*metadata*/) {}

  // Memory for an attachment of `size` bytes; too little: it comes from the pool. `call` is null unless
  // the message is a response. It must not call the session.
  virtual AttachmentMemory MemoryFor(PendingCall* /*call*/, size_t /*size*/) { return {}; }

  enum class Admit { kAnswered, kPending, kRefused };

  // Runs the handler of a request. kAnswered: Session::Answer was called already. kPending: it will
  // be, later; *running then identifies the request in OnRequestCancelled. kRefused: no memory to run
  // it; the session tells the caller.
  virtual Admit OnRequest(const HandlerEntry& entry, const InboundRequest& request,
                          RunningRequest** running) = 0;
  // The caller no longer waits. Session::Answer must be called all the same; the answer is dropped.
  virtual void OnRequestCancelled(RunningRequest* running, const absl::Status& why) = 0;
  // A second after that, the request still has no answer.
  virtual void OnRequestOutlived(RunningRequest*) {}

  // We have begun to drain: the request goes on. It may be repeated.
  virtual void OnRequestDraining(RunningRequest*) {}
  // The peer has begun to drain. At most once for each scope. `stay`: ExtensionFields::stay.
  virtual void OnPeerDraining(DrainScope, bool /*stay*/) {}

  // Runs the handler of a stream, which must end in Session::Finish. Null: no memory to run it.
  virtual StreamSink* OnStream(const HandlerEntry& entry, const InboundStream& stream) = 0;

  // The connection can't go on. The session ignores all further input. The host must close the
  // transport and call Session::Shutdown, but later: this callback may come from the middle of any
  // function of the session, and must not call the session.
  virtual void OnSessionEnd(SessionEnd why, std::string_view detail) = 0;

 protected:
  ~SessionHost() = default;
};

}  // namespace grid

#endif  // GRID_GRID_MUX_SESSION_HOST_H_
