// StreamEnd: what the program writes, and what waits for credit.
#include <mutex>
#include <utility>

#include "grid/base/if_alive.h"
#include "grid/runtime/link/stream_end.h"
#include "handlers/blocking_call.h"
#include "handlers/delivery.h"

namespace grid {
namespace {

// Version 1 can't carry a nil stream message (grid/docs/internals/protocol.md, "Version 1 peers").
PayloadRef NotNil(PayloadRef payload) {
  return IsNil(payload.view()) ? PayloadRef(EmptyBytes()) : payload;
}

}  // namespace

void StreamEnd::StartWrite(PayloadRef payload, WriteHandler handler) {
  StartWrite(payload, OutgoingMessage(), std::move(handler));
}

void StreamEnd::StartWritePiece(PayloadRef piece, bool last, WriteHandler handler) {
  StartWrite(piece, OutgoingMessage::Piece(last), std::move(handler));
}

void StreamEnd::StartWrite(PayloadRef payload, OutgoingMessage message, WriteHandler handler) {
  if (Inherited()) return Later(nullptr, handler.With(InheritedError()));
  absl::Status error;
  uint64_t number = 0;
  Link* here;
  std::shared_ptr<Link> link;
  {
    std::unique_lock lock(mutex_);
    SettleBeforeWrite(lock);
    here = LinkHere();
    if (here == nullptr && WriteAhead(lock, payload, message)) {
      return Later(nullptr, handler.With(absl::OkStatus()));
    }
    if (compression_.enabled) link = link_;
    error = SendError();
    if (error.ok() && write_pending_)
      error = absl::FailedPreconditionError("another Write is in progress");
    if (error.ok()) {
      write_pending_.store(true, std::memory_order_relaxed);
      number = ++write_number_;
      outbox_.Recall();
    }
  }
  if (!error.ok()) return Later(here, handler.With(std::move(error)));
  // Here, on the caller's thread: the slot is not ours to touch on any other.
  auto slot = handler.cancellation_slot();
  const auto make_cancellable = [&] {
    if (!slot.is_connected()) return;
    slot.assign([weak = weak_from_this(), number](asio::cancellation_type) {
      if (auto self = weak.lock()) self->CancelWrite(number);
    });
  };
  payload = NotNil(payload);
  OutgoingPayload packed;
  if (link != nullptr) {
    packed = message.Compress(link->compressor(), compression_, payload);
    payload = packed.Wire(payload);
  }
  if (here != nullptr) {
    // Straight into what is being sent; copied first only if it has to wait.
    SendOrBlock(here, &here->session(), mux_, payload, &message, std::move(handler));
    // Every coroutine handler has a slot, and most of its writes are done already.
    if (blocked_write_.has_value()) make_cancellable();
    return here->Changed();
  }
  make_cancellable();
  BlockedWrite write{payload.Take(*pool_), message, std::move(handler)};
  if (std::lock_guard lock(mutex_); link_ == nullptr && !released_) {
    write_before_open_ = std::move(write);
    return;
  }
  Run([write = std::move(write)](StreamEnd& self, Session* session, StreamMux* mux) mutable {
    self.SendKept(session, mux, std::move(write));
  });
}

void StreamEnd::SendKept(Session* session, StreamMux* mux, BlockedWrite write) {
  OutgoingPayload packed;
  // A write before Open had no link to compress it for.
  if (session != nullptr && compression_.enabled) {
    if (const std::shared_ptr<Link> link = CurrentLink()) {
      packed = write.message.Compress(link->compressor(), compression_, write.payload);
    }
  }
  SendOrBlock(FindLinkHere(), session, mux, packed.Wire(std::move(write.payload)), &write.message,
              std::move(write.handler));
}

void StreamEnd::SendOrBlock(Link* here, Session* session, StreamMux* mux, PayloadRef payload,
                            OutgoingMessage* message, WriteHandler handler) {
  std::optional<absl::Status> status;
  if (SendOutbox(session, mux)) status = Send(session, mux, payload, message);
  if (status.has_value()) {
    write_pending_.store(false, std::memory_order_release);
    if (mux != nullptr) LendCredit(*session, mux);
    return Later(here, handler.With(*std::move(status)));
  }
  blocked_write_ = {payload.Take(*pool_), *message, std::move(handler)};
}

bool StreamEnd::MayWriteAtOnce(PayloadRef payload) {
  if (!writes_ahead_.load(std::memory_order_relaxed) || payload.attached_bytes() != 0 ||
      Inherited())
    return false;
  std::lock_guard lock(mutex_);
  return outbox_.Fits(payload.size()) && link_ != nullptr && LinkHere() == nullptr &&
         write_slice_.Continues(*link_->context().clock);
}

bool StreamEnd::TryWriteAtOnce(PayloadRef payload) {
  std::unique_lock lock(mutex_);
  SettleBeforeWrite(lock);
  return WriteAhead(lock, payload, OutgoingMessage());
}

void StreamEnd::SettleBeforeWrite(std::unique_lock<internal::LightMutex>& lock) {
  if (!inbox_.ClaimSettling()) return;
  lock.unlock();
  GiveCredits();
  lock.lock();
}

bool StreamEnd::WriteAhead(std::unique_lock<internal::LightMutex>& lock, PayloadRef payload,
                           const OutgoingMessage& message) {
  if (compression_.enabled || message.in_pieces() || payload.attached_bytes() != 0) return false;
  writes_ahead_.store(true, std::memory_order_relaxed);
  const bool first = outbox_.empty();
  if (end_.has_value() || send_closed_) return false;
  if (payload.size() > StreamOutbox::kSmallMessageBytes &&
      !(outbox_.Fits(payload.size()) && link_ != nullptr && link_->TakeRoomAhead(payload.size()))) {
    return false;
  }
  if (!outbox_.Put(NotNil(payload).view(), *pool_)) return false;
  lock.unlock();
  if (!first) return true;
  Run([](StreamEnd& self, Session* session, StreamMux* mux) {
    if (mux != nullptr && self.SendOutbox(session, mux)) self.LendCredit(*session, mux);
  });
  return true;
}

bool StreamEnd::SendOutbox(Session* session, StreamMux* mux) {
  if (mux == nullptr || !writes_ahead_.load(std::memory_order_relaxed)) return true;
  const auto send = [&] {
    for (; !unsent_.empty(); unsent_.PopFront()) {
      // Any other failure means that the stream has ended.
      if (session->Send(mux, unsent_.Front()) == Session::SendResult::kNoCredit) return false;
    }
    return true;
  };
  if (!send()) return false;
  {
    std::lock_guard lock(mutex_);
    unsent_ = outbox_.Take();
  }
  return send();
}

// Only while nothing else is about to use the credit: `unsent_` is empty, and no write is pending.
void StreamEnd::LendCredit(Session& session, StreamMux* mux) {
  if (!writes_ahead_.load(std::memory_order_relaxed)) return;
  const std::optional<size_t> largest = session.LargestSureMessage(*mux);
  std::lock_guard lock(mutex_);
  if (largest.has_value() && !write_pending_) outbox_.Lend(mux->send, *largest);
}

// What became of the message; nothing yet while there is no credit for it.
// The payload is taken only if it was sent.
std::optional<absl::Status> StreamEnd::Send(Session* session, StreamMux* mux, PayloadRef payload,
                                            OutgoingMessage* message) {
  auto result = Session::SendResult::kClosed;
  if (mux != nullptr) result = message->Send(*session, mux, payload);
  if (result == Session::SendResult::kSent) return absl::OkStatus();
  if (result == Session::SendResult::kNoCredit) return std::nullopt;
  if (result == Session::SendResult::kClosed) return WhyClosed();
  return message->ErrorOf(result, *session, payload);
}

// Why nothing can be written; OK if it still can.
absl::Status StreamEnd::SendError() const {
  if (end_.has_value()) {
    return end_->ok() ? absl::FailedPreconditionError("the peer has ended the stream") : *end_;
  }
  if (send_closed_) {
    return absl::FailedPreconditionError("the stream takes no more input from this end");
  }
  return absl::OkStatus();
}

// The same where it can't, by what the session says.
absl::Status StreamEnd::WhyClosed() {
  std::lock_guard lock(mutex_);
  absl::Status error = SendError();
  return error.ok() ? DisconnectedError("the stream has ended", Delivery::kMaybeExecuted) : error;
}

// Loop thread, or no link.
void StreamEnd::FinishWrite(Link* here, WriteHandler handler, absl::Status status) {
  write_pending_.store(false, std::memory_order_release);
  Later(here, handler.With(std::move(status)));
}

void StreamEnd::FinishBlockedWrite(absl::Status status) {
  WriteHandler handler = std::move(blocked_write_->handler);
  blocked_write_.reset();
  FinishWrite(FindLinkHere(), std::move(handler), std::move(status));
}

// The stream has ended.
void StreamEnd::FailBlockedWrite() {
  if (blocked_write_.has_value()) FinishBlockedWrite(WhyClosed());
}

// Whether the write `number` waits for credit. Without a mux, the end of the stream completes it.
bool StreamEnd::IsBlocked(uint64_t number, StreamMux* mux) {
  if (mux == nullptr || !blocked_write_.has_value()) return false;
  std::lock_guard lock(mutex_);
  return write_number_ == number;
}

void StreamEnd::CancelWrite(uint64_t number) {
  std::unique_lock lock(mutex_);
  if (write_number_ != number || !write_pending_) return;
  // The connection may never come. Without that wait, Open is about to send the write.
  std::optional<BlockedWrite> unsent;
  if (waits_for_connection_) unsent.swap(write_before_open_);
  lock.unlock();
  if (unsent.has_value()) {
    WriteHandler handler = std::move(unsent->handler);
    unsent.reset();
    return FinishWrite(nullptr, std::move(handler), absl::CancelledError("Write was cancelled"));
  }
  // This runs behind the write, which has been sent by then, or waits for credit.
  Run([number](StreamEnd& self, Session* session, StreamMux* mux) {
    // If the peer has a part of it, it would take the message for another without the rest.
    if (!self.IsBlocked(number, mux) || self.blocked_write_->message.begun()) return;
    self.FinishBlockedWrite(absl::CancelledError("Write was cancelled"));
    self.AfterWrite(session, mux);
  });
}

// Unlike a cancelled write, this one must end in any case, if necessary together with the stream.
void StreamEnd::ExpireWrite(uint64_t number) {
  const absl::Status unsent =
      NotSent(absl::DeadlineExceededError("there was no connection before the timeout of a write"));
  bool unopened;
  {
    std::lock_guard lock(mutex_);
    if (write_number_ != number || !write_pending_) return;
    unopened = waits_for_connection_ && link_ == nullptr && !end_.has_value();
    if (unopened) SetEnd(unsent);  // as in Cancel
  }
  if (unopened) return Fail(unsent);
  Run([number](StreamEnd& self, Session* session, StreamMux* mux) {
    if (!self.IsBlocked(number, mux)) return;
    const bool begun = self.blocked_write_->message.begun();
    self.FinishBlockedWrite(
        absl::DeadlineExceededError("the peer gave no credit before the timeout"));
    begun ? self.Cancel() : self.AfterWrite(session, mux);
  });
}

void StreamEnd::OnSendable() {
  Session* session;
  {
    std::lock_guard lock(mutex_);
    session = &link_->session();
  }
  if (!SendOutbox(session, mux_)) return;
  if (blocked_write_.has_value()) {
    std::optional<absl::Status> status =
        Send(session, mux_, std::move(blocked_write_->payload), &blocked_write_->message);
    if (!status.has_value()) return RequestLastCredit(session, mux_);
    FinishBlockedWrite(*std::move(status));
  }
  LendCredit(*session, mux_);
  AfterWrite(session, mux_);
}

// What was asked for while a write waited.
void StreamEnd::AfterWrite(Session* session, StreamMux* mux) {
  if (mux == nullptr || !SendOutbox(session, mux)) return;
  if (std::exchange(close_after_write_, false)) HalfClose(*session, mux);
  if (!finish_after_write_.has_value()) return;
  FinishNow(session, mux, *finish_after_write_);
}

absl::Status StreamEnd::WriteBlocking(PayloadRef payload) {
  return WriteBlocking(payload, OutgoingMessage());
}

absl::Status StreamEnd::WritePieceBlocking(PayloadRef piece, bool last) {
  return WriteBlocking(piece, OutgoingMessage::Piece(last));
}

absl::Status StreamEnd::WriteBlockingFor(PayloadRef payload, std::optional<bool> last,
                                         std::chrono::milliseconds timeout) {
  return WriteBlocking(
      payload, last.has_value() ? OutgoingMessage::Piece(*last) : OutgoingMessage(), timeout);
}

absl::Status StreamEnd::WriteBlocking(PayloadRef payload, OutgoingMessage message,
                                      Timeout timeout) {
  if (absl::Status error = home_.loops->CheckMayBlock(); !error.ok()) return error;
  if (!message.in_pieces() && TryWriteAtOnce(payload)) return absl::OkStatus();
  std::optional<internal::Alarms::Id> alarm;
  absl::Status status = BlockingCall<absl::Status>([&](auto handler) {
    StartWrite(payload, message, WriteHandler(std::move(handler)));
    if (!timeout.has_value()) return;
    std::unique_lock lock(mutex_);
    const uint64_t number = write_number_;
    lock.unlock();
    alarm = After(*timeout, internal::IfAlive(this, &StreamEnd::ExpireWrite, number));
  });
  if (alarm.has_value()) alarms_->Cancel(*alarm);
  return status;
}

}  // namespace grid
