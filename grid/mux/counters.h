// SessionCounters: what a session counts. Written by its I/O thread only, read by any thread.
#ifndef GRID_GRID_MUX_COUNTERS_H_
#define GRID_GRID_MUX_COUNTERS_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <string_view>

namespace grid {

// A counter with one writer: no locked instruction on the hot path.
class Counter {
 public:
  void Add(uint64_t n) {
    value_.store(value_.load(std::memory_order_relaxed) + n, std::memory_order_relaxed);
  }
  void Sub(uint64_t n) { Add(~n + 1); }
  void Set(uint64_t n) { value_.store(n, std::memory_order_relaxed); }
  uint64_t Get() const { return value_.load(std::memory_order_relaxed); }

 private:
  std::atomic<uint64_t> value_{0};
};

// Why something that arrived, or was to be sent, was dropped, refused or ignored.
enum class Drop : uint8_t {
  kLateResponse,       // an answer to a call that has ended (deadline, cancellation) or never was
  kLateStreamMessage,  // a message of a stream that has ended or never was
  kExpiredReply,       // a handler's answer after the deadline, or after the caller cancelled
  kUnknownOp,          // ignored, as version 1 does
  kUnknownFlags,       // bits ignored, as version 1 does
  kUnexpectedOp,       // an op that has no place here: Connect on an established connection
  kBadControlPayload,  // a payload of Ping, Pong or MuxConnectError that can't be decoded
  kDuplicateMux,       // a mux id that is in use already
  kUnknownHandler,     // answered with MuxConnectError
  kStatelessStream,    // answered with MuxConnectError
  kNilStreamMessage,   // stream message without payload and without EOF: skipped, takes no number
  kOutOfSequence,      // ended its stream
  kCreditExceeded,     // ended its stream
  kStreamPingTimeout,  // ended its stream
  kInflightLimitIn,    // refused: max_inflight, by the peer
  kInflightLimitOut,   // refused: max_inflight, by us
  kOutputLimit,        // refused: max_output_bytes
  kMessageTooBig,      // refused: max_message_bytes or max_payload_bytes, on sending
  kHandlerRefused,     // refused by the host: no room for another handler to run
  kBufferedLimit,      // max_buffered_bytes were held when a payload needed more: ended its mux
  kWindowLimit,        // a stream's window stayed smaller: max_window_bytes
  kDraining,           // refused: we drain
  kPeerDraining,       // refused: the peer drains
  kBadFragment,        // not the next of its message: ended its mux
  kLateFragment,       // of a payload that was refused or given up
  kPayloadTooBig,      // fragments or a compressed payload beyond the limit: ended its mux
  kReassemblyLimit,    // max_reassemblies, max_reassembly_bytes, max_buffered_bytes: ended its mux
  kBadMetadata,        // can't be read: a call was refused, or a response lacks metadata or details
  kMetadataNotSent,    // a call or response of ours went without some of its metadata or tracestate
  kHandlerNotSent,  // refused: an id above 255, by us, because the peer does not speak handlers16
  kBadCompression,  // a compressed payload that can't be decompressed: ended its mux
  kUnknownDictionary,  // compressed with a dictionary that we do not have: ended its mux
  kDeadOutput,      // a message whose call had ended, taken out of the output before it was written
  kIntercepted,     // an incoming call that an interceptor has refused
  kDetailsNotSent,  // an error of ours went without some of its details
  kAttachmentNotSent,  // refused by us: the peer does not speak bulk, or reads in pieces
  kLateOutput,         // a request or response that was not begun, because it would arrive too late
  kResponseLimit,      // a response that became an error: too much output waits
  kCount,
};
// "late-response", …
std::string_view DropName(Drop drop);

// Why a session ended its connection.
enum class SessionEnd : uint8_t {
  kMalformedMessage,  // not a message of the protocol
  kBadChecksum,
  kNestedMerged,
  kBadMerged,  // count and contents differ
  kPingTimeout,
  kOutputOverflow,  // the peer does not read
  kPeerDisconnect,  // the peer said that it is going away
  kTooManyResets,   // the peer breaks the protocol on too many of its streams
  kCount,
};
// "malformed-message", …
std::string_view SessionEndName(SessionEnd end);

struct SessionCounters {
  Counter bytes_in, bytes_out;
  Counter messages_in, messages_out;
  Counter merged_in, merged_out;
  Counter writes;
  Counter outgoing_requests, incoming_requests;  // gauges
  Counter outgoing_streams, incoming_streams;    // gauges
  Counter ordered_requests;                      // gauge: OrderedCalls::count
  Counter resets;                                // running calls that the peer gave up or broke
  Counter drained;                               // the peer's calls that ended while we drained
  Counter compressed_in, compressed_out;         // payloads
  Counter saved_bytes_in, saved_bytes_out;       // by compressing them
  Counter compression_skipped;                   // outgoing payloads that would not shrink enough
  Counter peer_draining;                         // gauge: 1 while the peer drains
  Counter output_bytes;                          // gauge
  Counter round_trip_ns;                         // of the last answered connection ping
  Counter last_pong_ns;                          // on the steady clock; 0: none yet
  std::array<Counter, static_cast<size_t>(Drop::kCount)> drops;
  // A relay writes and reads every message itself, so these take the place of its bytes and messages.
  bool relays = false;
  struct {
    Counter bytes, messages;
  } from_client, to_client;

  // Cold, so that compilers keep every path that drops something out of the way of those that do not.
  [[gnu::cold]] void Count(Drop drop) { drops[static_cast<size_t>(drop)].Add(1); }
  uint64_t Dropped(Drop drop) const { return drops[static_cast<size_t>(drop)].Get(); }
};

}  // namespace grid

#endif  // GRID_GRID_MUX_COUNTERS_H_
