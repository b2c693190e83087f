// StreamEnd: what arrives, and who reads it.
#include <mutex>
#include <utility>

#include "grid/base/if_alive.h"
#include "grid/runtime/link/stream_end.h"
#include "handlers/blocking_call.h"
#include "handlers/delivery.h"

namespace grid {
namespace {

// A handler counts as hung if it reads nothing of a failed stream for this long.
constexpr std::chrono::seconds kReaderHungAfter{1};
absl::Status ReadInPiecesError() {
  return absl::FailedPreconditionError("the stream is read with ReadPiece");
}

absl::Status OneReadError() { return absl::FailedPreconditionError("another Read is in progress"); }

}  // namespace

// --- The program's side ---

void StreamEnd::StartRead(ReadHandler handler) {
  if (!read_pieces_ || Inherited()) return StartRead(StreamReader(std::move(handler)));
  Later(FindLinkHere(), handler.With(ReadInPiecesError()));
}

void StreamEnd::StartReadPiece(PieceHandler handler) {
  StartRead(StreamReader(std::move(handler)));
}

void StreamEnd::StartRead(StreamReader reader) {
  if (Inherited()) return Later(nullptr, reader.With(InheritedError()));
  std::optional<StreamInbox::Taken> taken;
  Link* here;
  {
    std::lock_guard lock(mutex_);
    here = LinkHere();
    if (inbox_.has_reader()) {
      taken = StreamInbox::Taken{OneReadError()};
    } else {
      taken = inbox_.Take();
    }
    if (!taken.has_value()) {
      auto slot = reader.cancellation_slot();
      const uint64_t number = inbox_.Wait(std::move(reader));
      if (idle_ != nullptr) idle_->OnReadWaits();
      // Under the lock: until it is released nothing completes the reader, whose slot this is.
      if (slot.is_connected()) {
        slot.assign([weak = weak_from_this(), number](asio::cancellation_type) {
          if (auto self = weak.lock())
            self->EndRead(number, absl::CancelledError("Read was cancelled"));
        });
      }
      return;
    }
  }
  if (taken->must_settle) GiveCredits();
  Later(here, reader.With(HandedOver(std::move(taken->result))));
}

bool StreamEnd::MayReadAtOnce() {
  if (read_pieces_ || Inherited()) return false;
  std::lock_guard lock(mutex_);
  // Leave the I/O thread to Link::Later, which batches and limits its completions.
  return inbox_.unread() > 0 && link_ != nullptr && LinkHere() == nullptr &&
         read_slice_.Continues(*link_->context().clock);
}

std::optional<Buffer> StreamEnd::TryReadAtOnce() {
  std::unique_lock lock(mutex_);
  if (inbox_.unread() == 0) return std::nullopt;
  StreamInbox::Taken taken = *inbox_.Take();
  lock.unlock();
  if (taken.must_settle) GiveCredits();
  Buffer& message = (*taken.result)->bytes;
  HandOver(message);
  return std::move(message);
}

void StreamEnd::EndRead(uint64_t number, const absl::Status& why) {
  StreamReader reader;
  {
    std::lock_guard lock(mutex_);
    reader = inbox_.TakeReader(number);
    if (reader && idle_ != nullptr) idle_->OnReadCancelled();
  }
  if (reader) Later(nullptr, reader.With(why));
}

ReadResult StreamEnd::ReadBlocking() {
  if (read_pieces_) return ReadInPiecesError();
  return internal::MessageOf(ReadPieceBlocking());
}

PieceResult StreamEnd::ReadPieceBlocking() { return ReadBlocking(std::nullopt); }

PieceResult StreamEnd::ReadBlockingFor(bool piece, std::chrono::milliseconds timeout) {
  if (!piece && read_pieces_) return ReadInPiecesError();
  return ReadBlocking(timeout);
}

PieceResult StreamEnd::ReadBlocking(Timeout timeout) {
  if (absl::Status error = home_.loops->CheckMayBlock(); !error.ok()) return error;
  std::optional<StreamInbox::Taken> taken;
  {
    std::lock_guard lock(mutex_);
    if (inbox_.has_reader()) return OneReadError();
    taken = inbox_.Take();
  }
  if (taken.has_value()) {
    if (taken->must_settle) GiveCredits();
    return HandedOver(std::move(taken->result));
  }
  std::optional<internal::Alarms::Id> alarm;
  PieceResult result = BlockingCall<PieceResult>([&](auto handler) {
    StartReadPiece(PieceHandler(std::move(handler)));
    if (!timeout.has_value()) return;
    std::unique_lock lock(mutex_);
    const uint64_t number = inbox_.last_reader();
    lock.unlock();
    alarm = After(*timeout, internal::IfAlive(
                                this, &StreamEnd::EndRead, number,
                                absl::DeadlineExceededError("no message came before the timeout")));
  });
  if (alarm.has_value()) alarms_->Cancel(*alarm);
  return result;
}

PieceResult StreamEnd::HandedOver(PieceResult read) const {
  if (read.ok() && read->has_value()) HandOver((*read)->bytes);
  return read;
}

void StreamEnd::HandOver(const Buffer& message) const {
  if (of_library_) return;
  internal::HandOver(message);
  if (!is_handler()) return;
  context_->work().last_message.store(message.size() + PayloadRef(message).attached_bytes(),
                                      std::memory_order_relaxed);
}

// Reports to the session all that has been read by the time when the I/O thread comes to it.
void StreamEnd::GiveCredits() {
  Run([](StreamEnd& self, Session* session, StreamMux* mux) {
    Credits read;
    TimePoint now;
    {
      std::lock_guard lock(self.mutex_);
      read = self.inbox_.Settle();
      // Without a mux this may be any thread, and the link has gone down.
      if (mux == nullptr) return;
      if (self.link_ != nullptr) now = self.link_->Now();
      self.inbox_.SettleAfter(session->UntilGrant(*mux, read));
    }
    session->Consumed(mux, read.messages, read.bytes, now);
  });
}

// The check repeats while messages are unread, because memory may become short later.
void StreamEnd::DropUnreadIfHung(size_t before) {
  // Destroyed without the lock, because releasing an attachment runs the program's code.
  std::vector<PieceResult> dropped;
  std::unique_lock lock(mutex_);
  const size_t unread = inbox_.unread();
  if (unread == before && pool_->Available() < pool_->budget() / 2) {
    while (inbox_.unread() > 0) dropped.push_back(std::move(inbox_.Take()->result));
  }
  lock.unlock();
  if (!dropped.empty()) return GiveCredits();  // releases the peer's share
  if (unread > 0)
    After(kReaderHungAfter, internal::IfAlive(this, &StreamEnd::DropUnreadIfHung, unread));
}

// --- The session's side ---

void StreamEnd::ReportFirstMessage() {
  std::unique_lock lock(mutex_);
  reports_message_.store(false, std::memory_order_relaxed);
  const std::shared_ptr<StreamObserver> observer = observer_;
  lock.unlock();
  if (observer != nullptr) observer->OnFirstMessage();
}

void StreamEnd::Arrive(BytesView payload, bool last) {
  if (reports_message_.load(std::memory_order_relaxed)) ReportFirstMessage();
  StreamReader reader;
  Link* link;
  Buffer bytes;
  Credits read;
  bool fits;
  {
    std::lock_guard lock(mutex_);
    if (idle_ != nullptr) idle_->OnMessage();
    link = link_.get();
    bytes = link->session().TakePayload();
    if (bytes.is_nil() && inbox_.Join(payload, last)) return;
    std::optional overdraft = link->session().OverdraftFor(Op::kMuxClientMsg, 0);
    // The session has counted the payload as held already.
    if (is_handler())
      overdraft = link->session().AdmitBytes(entry_.get(), *overdraft, 0, payload.size());
    fits =
        !bytes.is_nil() || (overdraft.has_value() && pool_->TryCopy(payload, &bytes, *overdraft));
    if (fits) {
      reader = inbox_.TakeReader();
      if (!reader) return inbox_.Put({std::move(bytes), last});
      read = {last ? 1u : 0u, payload.size() + PayloadRef(bytes).attached_bytes()};
      inbox_.SettleAfter(link->session().UntilGrant(*mux_, read));
    }
  }
  if (!fits) {
    link->CountBufferedLimit();
    return link->session().Abort(
        mux_,
        WithDelivery(
            absl::ResourceExhaustedError(
                "max_buffered_bytes, or this caller's share of it, is held by unread messages"),
            Delivery::kMaybeExecuted));
  }
  link->session().Consumed(mux_, read.messages, read.bytes, link->Now());
  HandOver(bytes);
  reader.Complete(&link->loop().io(), std::optional<Piece>({std::move(bytes), last}));
}

void StreamEnd::OnEof() {
  StreamReader reader;
  {
    std::lock_guard lock(mutex_);
    inbox_.Close(absl::OkStatus());
    reader = inbox_.TakeReader();
  }
  if (reader) reader.Complete(&home_.loop().io(), PieceResult(std::nullopt));
}

}  // namespace grid
