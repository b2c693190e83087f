// Session: how much may be sent on a stream, and how much may come. In version 1 one message for
// each credit, with `credits` windows in messages and bytes.
#include <algorithm>
#include <utility>
#include <vector>

#include "grid/mux/session.h"

namespace grid {

// --- What we may send ---

void Session::OnUnblock(const Message& message, StreamMux* mux) {
  if (mux == nullptr) return counters_.Count(Drop::kLateStreamMessage);
  if (!CheckSequence(message, mux)) return;
  if (config_.extensions.credits == 0) return TakeCredits(mux, {.messages = 1});
  const Credits grant{inbound_.fields.grant_messages, inbound_.fields.grant_bytes};
  const bool requests = inbound_.fields.window_messages != 0;
  const bool caller = mux->side == StreamMux::Side::kCaller;
  if (requests && caller) {
    GrantLastCredit(mux, inbound_.fields.window_bytes);
  } else if (requests) {
    mux->awaits_receipt = true;
    SendReceiptIfDue(mux);
  } else if (caller && mux->sent_eof && grant.messages == 0 && grant.bytes == 0 &&
             std::exchange(mux->awaits_receipt, false)) {
    return mux->sink->OnReadReceipt();
  }
  TakeCredits(mux, grant);
}

void Session::RequestReadReceipt(StreamMux* mux) {
  if (ended_ || config_.extensions.credits == 0 || std::exchange(mux->awaits_receipt, true)) return;
  ExtensionFields request{.window_messages = 1};
  SendStreamOp(mux, Op::kUnblockSrvMux, 0, {}, {}, &request);
}

void Session::SendReceiptIfDue(StreamMux* mux) {
  if (!mux->awaits_receipt || !mux->received_eof || !mux->receive.all_read()) return;
  mux->awaits_receipt = false;
  if (!ended_ && !mux->over && !mux->finishing) SendStreamOp(mux, Op::kUnblockClMux, 0, {});
}

void Session::RequestLastCredit(StreamMux* mux, size_t bytes) {
  if (ended_ || mux->over || config_.extensions.credits == 0) return;
  if (std::exchange(mux->last_credit_requested, true)) return;
  ExtensionFields request{.window_messages = 1, .window_bytes = bytes};
  SendStreamOp(mux, Op::kUnblockClMux, 0, {}, {}, &request);
}

void Session::TakeCredits(StreamMux* mux, Credits credits) {
  mux->send.Grant(credits);
  if (!mux->send.open() && !(mux->sending.open && mux->send.open_for_more())) return;
  if (mux->finishing) return SendEnd(mux);
  if (!mux->wants_credit) return;
  mux->wants_credit = false;
  mux->sink->OnSendable();
}

// Whether streams must not add to a room, because memory is short. They get only a part of the backlog's
// limit, so that they alone never make calls wait.
bool Session::LacksMemory(Room room) const {
  const size_t bytes =
      room == Room::kOthers ? output_.other_bytes() : output_.large_bytes(Lane::kStream);
  return room != Room::kControl && 4 * bytes > MemoryShare::kLeastBacklog &&
         4 * bytes > share_.BacklogLimit();
}

// With `credits`: true if the stream has to wait. OnSendable follows then.
bool Session::WaitForOutput(StreamMux* mux, size_t payload) {
  const Room room = RoomFor(Lane::kStream, payload, mux->priority);
  if (OutputAllows(Lane::kStream, payload, mux->priority, config_.max_output_bytes / 2) &&
      !LacksMemory(room)) {
    return false;
  }
  mux->wants_credit = true;
  if (!std::exchange(mux->waits_for_output, true)) {
    output_waiters_[static_cast<size_t>(room)].push_back({mux->id, mux->side});
    has_output_waiters_ = true;
  }
  return true;
}

// Half of the level at which WaitForOutput waits, because the messages themselves lower the backlog's limit.
size_t Session::SureRoomForStreams() const {
  const size_t room = std::min(share_.BacklogLimit() / 8, config_.max_output_bytes / 4);
  return room - std::min(room, output_.other_bytes());
}

// Those that waited for room in the output, once half of what they may fill is free.
void Session::ResumeWaiters() {
  const auto is_free = [&](Room room) {
    if (LacksMemory(room)) return false;
    if (room == Room::kControl) return output_.control_bytes() <= kControlBytes / 2;
    if (room == Room::kOthers) return output_.other_bytes() <= config_.max_output_bytes / 4;
    return output_.counted_large(Lane::kStream) <= config_.max_output_bytes / 2;
  };
  std::vector<Waiter> waiters;
  has_output_waiters_ = false;
  for (size_t room = 0; room < output_waiters_.size(); ++room) {
    std::vector<Waiter>& in_room = output_waiters_[room];
    if (is_free(static_cast<Room>(room))) {
      waiters.insert(waiters.end(), in_room.begin(), in_room.end());
      in_room.clear();
    }
    has_output_waiters_ = has_output_waiters_ || !in_room.empty();
  }
  for (const Waiter& waiter : waiters) {
    // It may have ended, and waits no longer if credit has come.
    StreamMux* mux = FindAlive(waiter.id, waiter.side);
    if (mux == nullptr) continue;
    mux->waits_for_output = false;
    TakeCredits(mux, {});
  }
}

// --- What may come ---

void Session::Consumed(StreamMux* mux, uint32_t messages, size_t bytes, TimePoint now) {
  mux->receive.Consume(messages, bytes);
  held_.Release(mux->unread, bytes);
  SendReceiptIfDue(mux);
  if (ended_ || mux->over || mux->received_eof || mux->finishing) return;
  const Op op = mux->side == StreamMux::Side::kCaller ? Op::kUnblockSrvMux : Op::kUnblockClMux;
  if (config_.extensions.credits != 0) {
    now_ = now;
    if (mux->receive.GrantDue()) SendGrant(mux, op, 0, {});
    return;
  }
  for (uint32_t left = mux->receive.TakeGrant().messages; left > 0; --left) {
    SendStreamOp(mux, op, 0, {});
  }
}

void Session::AddWindow(const ReceiveWindow& window, ExtensionFields* fields) {
  const Credits size = window.size();
  fields->window_messages = size.messages;
  fields->window_bytes = size.bytes;
}

// With all the credit that is due in its block. The window changes its size, if it should.
void Session::SendGrant(StreamMux* mux, Op op, uint8_t flags, PayloadRef payload,
                        const Compressed& compressed) {
  share_.ResizeWindow(mux->receive, now_, keepalive_.round_trip());
  const Credits grant = mux->receive.TakeGrant();
  ExtensionFields fields{.grant_messages = grant.messages, .grant_bytes = grant.bytes};
  SendStreamOp(mux, op, flags, payload, compressed, &fields);
}

void Session::GrantLastCredit(StreamMux* mux, uint64_t bytes) {
  if (std::exchange(mux->last_credit_requested, true)) return counters_.Count(Drop::kUnexpectedOp);
  if (!share_.ExtendWindow(mux->receive, bytes)) return counters_.Count(Drop::kWindowLimit);
  const Credits grant = mux->receive.TakeGrant();
  ExtensionFields fields{.grant_messages = grant.messages, .grant_bytes = grant.bytes};
  SendStreamOp(mux, Op::kUnblockSrvMux, 0, {}, {}, &fields);
}

void Session::ReleaseWindow(StreamMux& mux) {
  if (std::exchange(mux.reads_pieces, false)) --piece_readers_;
  if (config_.extensions.credits != 0) share_.CloseWindow(mux.receive);
}

// Windows grow by the round trip: the first stream asks for it, before there is data in the way.
void Session::MeasureRoundTrip() {
  if (config_.extensions.credits != 0 && !keepalive_.has_pinged()) SendPing();
}

}  // namespace grid
