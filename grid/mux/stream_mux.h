// StreamMux: the state of one stream at one end; plain data that Session works on.
//
// Numbers and credits, per direction (grid/docs/internals/protocol.md, "Streams"):
//
//   caller                                     handler
//   ConnectMux 0                 ----------->  next expected: 1
//   next expected: 1             <-----------  AckMux 0        (+ in_capacity credits)
//   MuxClientMsg 1 (-1 credit)   ----------->
//                                <-----------  UnblockClMux 1  (+1 credit: one was read)
//                                <-----------  MuxServerMsg 2  (-1 of out_capacity)
//   UnblockSrvMux 2 (+1: read)   ----------->
//
// With the extension `credits`, ConnectMux and AckMux state the first credit, in messages and
// bytes, and each later grant is for many messages (flow_control.h).
#ifndef GRID_GRID_MUX_STREAM_MUX_H_
#define GRID_GRID_MUX_STREAM_MUX_H_

#include <cstdint>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/mux/counted_call.h"
#include "grid/mux/flow_control.h"
#include "grid/mux/held_bytes.h"
#include "grid/mux/session_host.h"
#include "grid/mux/timer_wheel.h"
#include "handlers/priority.h"

namespace grid {

// A message in pieces that has begun, and how far it has come.
struct OpenMessage {
  bool open = false;
  uint32_t seq = 0;
  uint64_t offset = 0;
};

struct StreamMux {
  enum class Side : uint8_t { kCaller, kHandler };

  void CountSent(size_t bytes) { counted.AddBytes(BytesFrom(side == Side::kCaller), bytes); }
  void CountReceived(size_t bytes) { counted.AddBytes(BytesFrom(side != Side::kCaller), bytes); }
  static CountedCall::Bytes BytesFrom(bool caller) {
    return caller ? CountedCall::Bytes::kOfRequest : CountedCall::Bytes::kOfResponse;
  }

  uint64_t id = 0;
  CountedCall counted;
  StreamSink* sink = nullptr;
  ClientMux* slot = nullptr;               // caller's end: its place in the MuxTable
  absl::AnyInvocable<void()> on_fragment;  // optional; a message has grown, but is still incomplete

  TimerNode deadline_timer;
  TimerNode ping_timer;
  TimePoint deadline = TimePoint::max();
  TimePoint last_heard;
  TimePoint next_ping;  // caller's end

  uint32_t next_send = 0;     // number of the next message that we send
  uint32_t next_receive = 0;  // number that the peer's next message must have
  uint32_t in_capacity = 0;   // caller's end: credits that AckMux brings, unless it names them
  HeldBytes::Part unread;     // handler's end: received and not consumed
  uint16_t excess_us = 0;     // handler's end: as in RequestContext
  SendWindow send;
  ReceiveWindow receive;
  OpenMessage sending;    // where the peer reads in pieces
  OpenMessage receiving;  // where we do

  Side side = Side::kCaller;
  Priority priority = Priority::kDefault;  // of what we send
  bool acked = false;                      // caller's end: AckMux has come
  bool of_library = false;                 // caller's end: HandlerId::of_library
  bool sent_eof = false;                   // caller's end: nothing more to send
  bool received_eof = false;               // handler's end: the caller sends nothing more
  bool wants_credit = false;               // Send returned kNoCredit: OnSendable is due
  bool last_credit_requested = false;      // by the handler's end
  bool awaits_receipt = false;             // the caller has requested a read receipt
  bool waits_for_output = false;           // it is among the session's output_waiters_
  bool reads_pieces = false;               // large messages are given to the sink as they come
  bool peer_reads_pieces = false;          // so does the other end
  bool over = false;                       // handler's end: dead on the wire, waiting for Finish
  bool finishing = false;      // handler's end: Finish was called, the end waits for a credit
  absl::Status finish_status;  // handler's end: with which status
};

}  // namespace grid

#endif  // GRID_GRID_MUX_STREAM_MUX_H_
