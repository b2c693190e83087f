#include "grid/transport/websocket_transport.h"

#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <boost/asio/bind_allocator.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/ssl/error.hpp>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "grid/base/light_mutex.h"
#include "grid/base/text.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/loop_timer.h"
#include "grid/transport/frame_reader.h"
#include "grid/transport/frame_writer.h"
#include "grid/transport/socket_loan.h"
#include "grid/transport/socket_options.h"
#include "grid/transport/transport.h"
#include "handlers/recycling_allocator.h"
#include "serialization/bytes.h"
#include "serialization/internal/big_endian.h"

namespace grid::internal {
namespace {

// "close frame 1001: bye"
std::string DescribeClose(BytesView payload) {
  if (payload.size() < 2) return "close frame without a code";
  const int code = LoadBig<uint16_t>(payload.data());
  const std::string_view reason = AsText(payload.subspan(2));
  return absl::StrCat("close frame ", code, reason.empty() ? "" : ": ",
                      absl::Utf8SafeCEscape(Piece(reason)));
}

CloseCause CauseOfCloseFrame(BytesView payload) {
  const int code = payload.size() < 2 ? 0 : LoadBig<uint16_t>(payload.data());
  return code == static_cast<int>(CloseCode::kReplaced) ? CloseCause::kPeerReplaced
                                                        : CloseCause::kPeerClosed;
}

bool IsPeersEnd(const error_code& ec) {
  return ec == asio::error::eof || ec == asio::error::connection_reset ||
         ec == asio::error::broken_pipe || ec == asio::error::connection_aborted ||
         ec == asio::ssl::error::stream_truncated;
}

CloseCause CauseOf(const error_code& ec) {
  return IsPeersEnd(ec) ? CloseCause::kPeerClosed : CloseCause::kIoError;
}

}  // namespace

// PlacedMessage: a message whose tail is read straight into memory of the TransportHandler.
//
//   if (placed.Begin(handler, reader.incomplete())) reader.SkipIncomplete();
//   while (placed.missing() > 0) placed.Commit(Read(placed.Room(handler)));
//   placed.Deliver(handler);
//
// It keeps no pointer into that memory, but asks the handler each time: the call that the memory
// belongs to may end between two reads. Belongs to one transport.
//
// A null handler has no memory.
class PlacedMessage {
 public:
  // Smaller messages are cheaper to read several at a time, and to copy from the cache: placing
  // fragments of 64 KiB, each with a system call of its own, loses an eighth of the throughput.
  static constexpr size_t kLeastBytes = size_t{96} << 10;

  // True if the handler has placed the message; what has arrived of it has been copied then.
  bool Begin(TransportHandler* handler, FrameReader::Incomplete message) {
    if (handler == nullptr || message.size < kLeastBytes) return false;
    const MessagePlace place = handler->Place(message.begun, message.size);
    if (place.tail.empty()) return false;
    const BytesView head = message.begun.first(place.head_bytes);
    const BytesView arrived = message.begun.subspan(place.head_bytes);
    head_.assign(head.begin(), head.end());
    std::copy(arrived.begin(), arrived.end(), place.tail.begin());
    size_ = message.size;
    missing_ = size_ - message.begun.size();
    dropped_ = false;
    return true;
  }

  // 0: no message is being read.
  size_t missing() const { return missing_; }
  // Where the missing bytes go. Empty if the message is dropped: they have to be discarded.
  MutableBytes Room(TransportHandler* handler) {
    const MutableBytes tail = Tail(handler);
    return dropped_ ? tail : tail.last(missing_);
  }
  // `size` bytes were read. Returns how many of them belong to this message.
  size_t Commit(size_t size) {
    const size_t own = std::min(size, missing_);
    missing_ -= own;
    return own;
  }
  // Once nothing is missing.
  void Deliver(TransportHandler* handler) {
    const MutableBytes tail = Tail(handler);
    if (!dropped_) handler->OnPlacedMessage(head_, tail);
  }

 private:
  MutableBytes Tail(TransportHandler* handler) {
    const MutableBytes tail =
        dropped_ || handler == nullptr ? MutableBytes() : handler->Place(head_, size_).tail;
    dropped_ = tail.empty();
    return tail;
  }

  std::vector<uint8_t> head_;
  size_t size_ = 0;
  size_t missing_ = 0;
  bool dropped_ = false;
};

// The life of a connection:
//
//          Close, a broken rule, the peer's close frame      close frames exchanged, error
//   kOpen ───────────────────────────────────────▶ kClosing ─────────or time-out────────▶ kClosed
//     │                                                                                     ▲
//     └────────────── read error, destruction ───────────────────────────────────────────────┘
//
// kClosing remembers what began it; the timer bounds it.
class TransportCore final : public std::enable_shared_from_this<TransportCore> {
 public:
  TransportCore(std::unique_ptr<Channel> channel, WebSocketRole role, asio::io_context& io,
                std::shared_ptr<Clock> clock, const TransportLimits& limits, int unsent_bytes)
      : io_(io),
        strand_(IoStrand::Of(io)),
        clock_(std::move(clock)),
        close_timeout_(limits.close_timeout),
        unsent_bytes_(unsent_bytes),
        owned_channel_(std::move(channel)),
        channel_(*owned_channel_),
        reader_(role == WebSocketRole::kServer, limits.max_message_bytes),
        receive_mark_(channel_.socket().native_handle()),
        writer_(role == WebSocketRole::kClient) {
    retransmissions_.Start(channel_.socket().native_handle(), limits.longest_outage, clock_->Now());
  }

  // Separate from the constructor, where there is no weak_from_this yet.
  void Init() {
    // Posted: destroying a transport from its own time-out must not destroy the timer that fires.
    timer_.emplace(io_, *clock_, [weak = weak_from_this(), &strand = strand_] {
      if (auto self = weak.lock()) strand.Post([self = std::move(self)] { self->OnTimeout(); });
    });
    shrink_timer_.emplace(io_, *clock_, [this] { OnShrinkTimer(); });
    // TLS reads ahead, so the bytes that a frame lacks may not be missing from the socket.
    if (channel_.tls() == nullptr) mark_timer_.emplace(io_, *clock_, [this] { OnMarkTimer(); });
    channel_.EndHandshake();
  }

  void Start(TransportHandler* handler) {
    handler_ = handler;
    Read();
  }

  void SetHandler(TransportHandler* handler) { handler_ = handler; }
  void SetMaxMessageBytes(size_t bytes) { reader_.set_max_message_bytes(bytes); }

  template <typename Message>
  bool Write(Message message) {
    const std::lock_guard lock(write_mutex_);
    if (phase_ != Phase::kOpen) return false;
    if (unsent_.NeedsUpdate(written_) && unsent_.Update(written_, clock_->Now()))
      ApplyUnsentBytes(channel_.descriptor(), unsent_bytes_, unsent_.bytes());
    writer_.SetMessage(message);
    Pump();
    return !writer_.has_message();
  }

  bool WriteDirectly(std::span<const MessageParts> messages, absl::FunctionRef<void()> unlock) {
    const std::lock_guard lock(write_mutex_);
    if (phase_ != Phase::kOpen) return false;
    writer_.masks() ? writer_.SetMessage(messages.front().head) : writer_.SetMessage(messages);
    unlock();
    if (write_pending_) return false;
    for (error_code ec; !ec && !writer_.empty();) Advance(TryWrite(ec));
    if (!writer_.has_message()) return true;
    // The I/O thread writes the rest, and meets any error again.
    write_pending_ = true;
    strand_.Post([self = shared_from_this()] { self->OnWritten({}, 0); });
    return false;
  }

  std::shared_ptr<LentInput> LendInput() {
    const std::lock_guard lock(write_mutex_);
    if (reading_ != Reading::kEnding || phase_ != Phase::kOpen || write_pending_ ||
        partial_bytes_ != 0 || !channel_.IsDrained()) {
      return nullptr;
    }
    loan_ = SocketLoan::Begin(channel_, reader_, PlacedMessage::kLeastBytes);
    if (loan_ != nullptr) reading_ = Reading::kLent;
    return loan_;
  }

  bool RecallInput() {
    if (loan_ == nullptr) return false;
    const SocketLoan::Rest rest = std::exchange(loan_, nullptr)->End();
    strand_.Post([self = shared_from_this(), rest] {
      if (self->phase_ == Phase::kClosed) return;
      if (rest.error) return self->OnReadFailed(rest.error);
      self->HandleFrames(ReceiveBuffer::kSmallBytes, /*delivered=*/false, rest.frame);
    });
    return rest.has_input;
  }

  void CopyUnwrittenTails() {
    const std::lock_guard lock(write_mutex_);
    writer_.CopyUnwrittenTails();
  }

  void Close(CloseCode code, std::string_view reason) {
    const std::lock_guard lock(write_mutex_);
    if (phase_ != Phase::kOpen) return;
    StartClosing(CloseCause::kLocalClose, reason);
    ends_without_frame_ = code == CloseCode::kNoFrame;
    if (!ends_without_frame_) writer_.SetClose(code, reason);
    Pump();
  }

  // The transport is gone: nothing may be called, and the message's bytes may not be looked at.
  void Abandon() {
    handler_ = nullptr;
    if (phase_ == Phase::kClosed) return;
    Shut();
  }

  Channel& channel() { return channel_; }
  FrameWriter& writer() { return writer_; }
  uint64_t progress() const {
    const std::lock_guard lock(write_mutex_);
    int unacknowledged = 0;
    ioctl(channel_.descriptor(), SIOCOUTQ, &unacknowledged);
    // Behind a lost segment only selective acknowledgements go on.
    return written_ - static_cast<uint64_t>(unacknowledged) + TcpInfo().tcpi_sacked;
  }
  tcp_info TcpInfo() const {
    tcp_info info{};
    socklen_t size = sizeof(info);
    getsockopt(channel_.descriptor(), IPPROTO_TCP, TCP_INFO, &info, &size);
    return info;
  }

 private:
  enum class Phase : uint8_t { kOpen, kClosing, kClosed };
  enum class Reading : uint8_t {
    kHere,
    kEnding,  // inside the OnReadEnd that follows all frames of a read
    kLent,    // until the event that follows the recall
  };
  static constexpr size_t kFramesPerRead = 256;
  // Behind a message that is large enough to be placed, only this much is read: the head of the next
  // one. That is likely to be placed too, and its bytes would have to be copied out of our buffer.
  static constexpr size_t kLookAhead = 512;
  // Between two large payloads come the small rest of one and the first fragment of the other, which
  // can't be placed. For so many messages, reads stay this short.
  static constexpr size_t kBetweenLarge = 3;
  static constexpr size_t kFirstFragmentRead = (size_t{64} << 10) + 2 * kLookAhead;
  // A receive buffer that has grown shrinks after a period without a large read.
  static constexpr std::chrono::seconds kShrinkPeriod{1};

  // --- Reading ---

  // What still arrives while we close is dropped.
  TransportHandler* Receiver() const { return phase_ == Phase::kOpen ? handler_ : nullptr; }

  void Read() {
    const FrameReader::Incomplete next = reader_.incomplete();
    if (placed_.Begin(Receiver(), next)) {
      receive_mark_.OnFrameBegin(clock_->Now());
      reader_.SkipIncomplete();
      return ReadPlaced();
    }
    if (next.size >= PlacedMessage::kLeastBytes || (next.size == 0 && since_large_ == 0)) {
      read_limit_ = next.size - next.begun.size() + kLookAhead;
    } else if (since_large_ < kBetweenLarge) {
      read_limit_ =
          next.size == 0 ? kFirstFragmentRead : next.size - next.begun.size() + kLookAhead;
    }
    MutableBytes room = reader_.Room();
    if (reader_.has_grown() && !std::exchange(shrink_armed_, true)) {
      shrink_timer_->Set(clock_->Now() + kShrinkPeriod);
    }
    room = room.first(std::min(room.size(), read_limit_));
    strand_.Begin(
        [self = shared_from_this()](const error_code& ec, size_t size) { self->OnRead(ec, size); },
        [&](auto handler) {
          // Use our recycling allocator, because Asio frees its own cache after each run of the io_context.
          channel_.Read(room, asio::bind_allocator(RecyclingAllocator<void>(), std::move(handler)));
        });
  }

  void OnRead(const error_code& ec, size_t size) {
    if (phase_ == Phase::kClosed) return;
    if (std::exchange(read_cancelled_, false) && ec == asio::error::operation_aborted) {
      reader_.Shrink();
      return Read();
    }
    if (ec) return OnReadFailed(ec);
    busy_ = busy_ || size >= ReceiveBuffer::kSmallBytes;
    reader_.Commit(size);
    HandleFrames(size, /*delivered=*/false);
  }

  // The pending read uses the buffer, and so is cancelled first. That would cancel a write too.
  void OnShrinkTimer() {
    const bool lent = reading_ == Reading::kLent;
    shrink_armed_ = lent || reader_.has_grown();
    if (!shrink_armed_) return;
    shrink_timer_->Set(clock_->Now() + kShrinkPeriod);
    const std::lock_guard lock(write_mutex_);
    if (std::exchange(busy_, false) || lent || write_pending_ || placed_.missing() > 0) return;
    read_cancelled_ = true;
    error_code ignored;
    channel_.socket().cancel(ignored);
  }

  void ReadPlaced() {
    const auto read = [this](error_code& ec) {
      const MutableBytes room = placed_.Room(Receiver()), own = reader_.Room();
      const size_t size =
          room.empty()
              ? channel_.TryRead(own.first(std::min(own.size(), placed_.missing())), {}, ec)
              : channel_.TryRead(room, own.first(std::min(own.size(), kLookAhead)), ec);
      if (ec == asio::error::would_block && mark_timer_.has_value()) AwaitRestOfFrame();
      return size;
    };
    strand_.Begin([self = shared_from_this()](const error_code& ec,
                                              size_t size) { self->OnPlacedRead(ec, size); },
                  [&](auto handler) { channel_.ReadBy(read, std::move(handler)); });
  }

  void AwaitRestOfFrame() {
    const TimePoint now = clock_->Now();
    if (receive_mark_.Await(placed_.missing(), now) && !std::exchange(mark_armed_, true))
      mark_timer_->Set(now + ReceiveMark::kQuick);
  }

  void OnMarkTimer() {
    const TimePoint now = clock_->Now();
    mark_armed_ = receive_mark_.Check(now);
    if (mark_armed_) mark_timer_->Set(now + ReceiveMark::kQuick);
  }

  void OnPlacedRead(const error_code& ec, size_t size) {
    if (phase_ == Phase::kClosed) return;
    if (ec) return OnReadFailed(ec);
    const size_t own = placed_.Commit(size);
    if (placed_.missing() > 0) {
      if (Receiver() != nullptr) handler_->OnReadEnd();
      if (phase_ != Phase::kClosed) ReadPlaced();
      return;
    }
    receive_mark_.OnFrameEnd(clock_->Now());
    reader_.Commit(size - own);
    placed_.Deliver(Receiver());
    since_large_ = 0;
    if (phase_ != Phase::kClosed) HandleFrames(size - own, /*delivered=*/true);
  }

  // `size` bytes have been committed to the reader. `delivered`: this read has completed a message.
  // `frame` is handled first, because a borrower of the input has taken it from the reader already.
  void HandleFrames(size_t size, bool delivered, FrameReader::Frame frame = {}) {
    size_t frames = 0;
    if (frame.kind == FrameReader::Kind::kNone) frame = reader_.Next();
    for (; frame.kind != FrameReader::Kind::kNone; frame = reader_.Next(), ++frames) {
      delivered = delivered || frame.kind == FrameReader::Kind::kMessage;
      OnFrame(frame);
      if (phase_ == Phase::kClosed) return;  // by the callback, or as all has been said
    }
    // The other connections of this thread wait while one read is processed. So a peer that sends
    // many tiny messages is read in smaller portions.
    read_limit_ = frames > kFramesPerRead / 2 ? size * kFramesPerRead / frames + 1 : SIZE_MAX;
    const size_t before = std::exchange(partial_bytes_, reader_.partial_bytes());
    reading_ = Reading::kEnding;
    if (Receiver() != nullptr && (delivered || partial_bytes_ != before)) handler_->OnReadEnd();
    if (reading_ == Reading::kLent || phase_ == Phase::kClosed) return;
    reading_ = Reading::kHere;
    if (frames != 1 || Receiver() == nullptr || !handler_->PostponesRead()) return Read();
    strand_.Post([self = shared_from_this()] {
      if (self->phase_ != Phase::kClosed) self->Read();
    });
  }

  void OnFrame(const FrameReader::Frame& frame) {
    using Kind = FrameReader::Kind;
    if (frame.kind == Kind::kMessage) {
      since_large_ = frame.payload.size() >= PlacedMessage::kLeastBytes ? 0 : since_large_ + 1;
      if (Receiver() != nullptr) handler_->OnMessage(frame.payload);
      return;
    }
    const bool ends = frame.kind == Kind::kClose || frame.kind == Kind::kBad;
    if (phase_ == Phase::kClosing) {
      if (ends) Finish();
      return;
    }
    AnswerControl(frame);
    if (!ends) return;
    // The handler must learn in this callback that the read has ended. If the connection can end at
    // once, it starts no request whose response could not be sent.
    if (!write_pending_ && writer_.closed()) return Finish();
    if (handler_ != nullptr) handler_->OnReadEnd();
  }

  void AnswerControl(const FrameReader::Frame& frame) {
    const std::lock_guard lock(write_mutex_);
    switch (frame.kind) {
      case FrameReader::Kind::kPing:
        writer_.SetPong(frame.payload);
        return Pump();
      case FrameReader::Kind::kClose:
        StartClosing(CauseOfCloseFrame(frame.payload), DescribeClose(frame.payload));
        ends_with_close_ = true;
        writer_.SetClose(frame.payload);
        return Pump();
      case FrameReader::Kind::kBad:
        StartClosing(frame.cause, frame.why);
        ends_with_close_ = true;
        writer_.SetClose(frame.code, frame.why);
        return Pump();
      case FrameReader::Kind::kMessage:
      case FrameReader::Kind::kPong:
      case FrameReader::Kind::kNone:
        return;
    }
  }

  void OnReadFailed(const error_code& ec) {
    if (phase_ == Phase::kOpen) {
      // Often only the consequence of a write that failed.
      const error_code& cause =
          ec == asio::error::operation_aborted && write_error_ ? write_error_ : ec;
      Note(CauseOf(cause), cause.message());
    }
    Finish();
  }

  // --- Writing ---

  size_t TryWrite(error_code& ec) {
    const FrameWriter::Buffers buffers = writer_.pending();
    return channel_.TryWrite(buffers, writer_.can_wait(), ec);
  }

  // Writes what there is until the kernel takes no more.
  void Pump() {
    if (write_pending_ || phase_ == Phase::kClosed) return;
    error_code ec;
    while (!writer_.empty()) {
      const size_t size = TryWrite(ec);
      if (ec == asio::error::would_block || ec == asio::error::try_again) return WriteLater();
      if (ec) return OnWriteFailed(ec);
      Advance(size);
    }
    if (writer_.closed() && ends_with_close_) FinishLater();
    if (ends_without_frame_) channel_.EndSending();  // the peer then closes its side
  }

  void WriteLater() {
    RecallInput();
    retransmissions_.Update(clock_->Now());
    write_pending_ = true;
    const auto write = [this](error_code& ec) {
      const std::lock_guard lock(write_mutex_);
      return TryWrite(ec);
    };
    strand_.Begin([self = shared_from_this()](const error_code& ec,
                                              size_t size) { self->OnWritten(ec, size); },
                  [&](auto handler) { channel_.WriteBy(write, std::move(handler)); });
  }

  void OnWritten(const error_code& ec, size_t size) {
    std::unique_lock lock(write_mutex_);
    write_pending_ = false;
    if (phase_ == Phase::kClosed) return;
    if (ec) return OnWriteFailed(ec);
    const bool had_message = writer_.has_message();
    Advance(size);
    Pump();
    const bool written = had_message && !writer_.has_message() && !write_error_;
    lock.unlock();
    // Called last: the handler may destroy the transport, or write the next message.
    if (written && handler_ != nullptr) handler_->OnWritten();
  }

  void Advance(size_t size) {
    writer_.Advance(size);
    written_ += size;
  }

  // The reader learns of it too, and often knows better why: a close frame may be waiting there.
  void OnWriteFailed(const error_code& ec) {
    if (!write_error_ && ec != asio::error::operation_aborted) write_error_ = ec;
    writer_.Abandon();
    Bound();
  }

  // --- Closing ---

  void StartClosing(CloseCause cause, std::string_view detail) {
    phase_ = Phase::kClosing;
    Note(cause, detail);
    Bound();
  }

  void Note(CloseCause cause, std::string_view detail) {
    cause_ = cause;
    detail_ = std::string(detail);
  }

  void Bound() {
    RecallInput();
    if (bounded_) return;
    bounded_ = true;
    timer_->Set(clock_->Now() + close_timeout_);
  }

  void OnTimeout() {
    if (phase_ == Phase::kClosed) return;
    if (phase_ == Phase::kOpen) Note(CauseOf(write_error_), write_error_.message());
    Finish();
  }

  // Not from inside Close or Write, which call nothing.
  void FinishLater() {
    strand_.Post([self = shared_from_this()] {
      if (self->phase_ != Phase::kClosed) self->Finish();
    });
  }

  void Shut() {
    if (loan_ != nullptr) std::exchange(loan_, nullptr)->End();
    const std::lock_guard lock(write_mutex_);
    phase_ = Phase::kClosed;
    writer_.Abandon();
    timer_->Clear();
    shrink_timer_->Clear();
    if (mark_timer_.has_value()) mark_timer_->Clear();
    retransmissions_.Stop();
    channel_.Close();
  }

  void Finish() {
    Shut();
    // The handler may destroy the transport, not this object, which the completion handler that
    // called holds.
    if (TransportHandler* handler = std::exchange(handler_, nullptr); handler != nullptr) {
      handler->OnClosed(cause_, detail_);
    }
  }

  asio::io_context& io_;
  IoStrand& strand_;
  const std::shared_ptr<Clock> clock_;
  const Duration close_timeout_;
  const int unsent_bytes_;  // of the SocketOptions
  const std::unique_ptr<Channel> owned_channel_;
  Channel& channel_;
  std::optional<LoopTimer> timer_;
  TransportHandler* handler_ = nullptr;
  RetransmissionCap retransmissions_;

  FrameReader reader_;
  size_t partial_bytes_ = 0;  // of the reader, after the last read
  PlacedMessage placed_;
  ReceiveMark receive_mark_;
  std::optional<LoopTimer> mark_timer_;  // nothing: the mark stays at 1
  bool mark_armed_ = false;
  std::optional<LoopTimer> shrink_timer_;
  bool shrink_armed_ = false;
  bool busy_ = false;  // a read of this period was large
  bool read_cancelled_ = false;
  Reading reading_ = Reading::kHere;
  std::shared_ptr<SocketLoan> loan_;  // until the recall; it has `reader_` meanwhile
  // For WriteDirectly. Guards the next three members, the closing of the socket, and changes of phase_.
  mutable LightMutex write_mutex_;
  FrameWriter writer_;
  bool write_pending_ = false;
  uint64_t written_ = 0;  // bytes that the kernel has taken
  error_code write_error_;
  UnsentAllowance unsent_;

  Phase phase_ = Phase::kOpen;
  bool bounded_ = false;
  bool ends_with_close_ = false;                // our close frame is the last word
  bool ends_without_frame_ = false;             // CloseCode::kNoFrame
  CloseCause cause_ = CloseCause::kLocalClose;  // from kClosing on
  std::string detail_;
  size_t read_limit_ = SIZE_MAX;        // bytes of the next read
  size_t since_large_ = kBetweenLarge;  // messages since one that was large enough to be placed
};

WebSocketTransport::WebSocketTransport(std::unique_ptr<Channel> channel, WebSocketRole role,
                                       asio::io_context& io, std::shared_ptr<Clock> clock,
                                       const TransportLimits& limits, const SocketOptions& sockets)
    : remote_(channel->DescribeRemoteEnd()) {
  core_ = std::make_shared<TransportCore>(std::move(channel), role, io, std::move(clock), limits,
                                          sockets.unsent_bytes);
  core_->Init();
}

WebSocketTransport::~WebSocketTransport() { core_->Abandon(); }

void WebSocketTransport::Start(TransportHandler* handler) { core_->Start(handler); }
void WebSocketTransport::SetHandler(TransportHandler* handler) { core_->SetHandler(handler); }
void WebSocketTransport::SetMaxMessageBytes(size_t bytes) { core_->SetMaxMessageBytes(bytes); }
bool WebSocketTransport::Write(MutableBytes message) { return core_->Write(message); }
bool WebSocketTransport::WriteGathered(std::span<const MessageParts> messages) {
  return core_->Write(messages);
}
bool WebSocketTransport::WriteDirectly(std::span<const MessageParts> messages,
                                       absl::FunctionRef<void()> unlock) {
  return core_->WriteDirectly(messages, unlock);
}
std::shared_ptr<LentInput> WebSocketTransport::LendInput() { return core_->LendInput(); }
bool WebSocketTransport::RecallInput() { return core_->RecallInput(); }
bool WebSocketTransport::HasUnreadInput() const { return core_->channel().IsReadable(); }
bool WebSocketTransport::CanGather() const { return !core_->writer().masks(); }
bool WebSocketTransport::CopyUnwrittenTails() {
  core_->CopyUnwrittenTails();
  return true;
}
void WebSocketTransport::StopMasking() { core_->writer().StopMasking(); }
void WebSocketTransport::Close(CloseCode code, std::string_view reason) {
  core_->Close(code, reason);
}
uint64_t WebSocketTransport::write_progress() const { return core_->progress(); }
std::chrono::microseconds WebSocketTransport::round_trip() const {
  return std::chrono::microseconds(core_->TcpInfo().tcpi_rtt);
}

}  // namespace grid::internal
