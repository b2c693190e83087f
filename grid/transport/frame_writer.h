// FrameWriter: the sending half of RFC 6455: what is to be written next, frame by frame. Knows no
// socket. Control frames go between messages, a close frame behind everything, as the last.
//
// Belongs to one transport.
//
//   writer.SetMessage(message);
//   while (!writer.empty()) writer.Advance(Send(writer.pending()));
#ifndef GRID_GRID_TRANSPORT_FRAME_WRITER_H_
#define GRID_GRID_TRANSPORT_FRAME_WRITER_H_

#include <array>
#include <boost/asio/buffer.hpp>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "grid/transport/frame.h"
#include "grid/transport/transport.h"
#include "serialization/bytes.h"

namespace grid::internal {

// Fills `bytes` with unpredictable values, for the keys of handshakes and masks. Any thread, also
// while the process exits.
void FillWithEntropy(MutableBytes bytes);

// The payload of a ping, pong or close frame.
struct ControlPayload {
  std::array<uint8_t, kMaxControlPayload> bytes;
  size_t size = 0;
  MutableBytes view() { return {bytes.data(), size}; }
};

class FrameWriter {
 public:
  // For sendmsg: what is left of headers and payloads. None is empty.
  using Buffers = std::span<const boost::asio::const_buffer>;

  // `to_server`: payloads are masked, in place, with random keys.
  explicit FrameWriter(bool to_server) : to_server_(to_server), masks_(to_server) {}

  // From now on the key is 0.
  void StopMasking() { masks_ = false; }
  bool masks() const { return masks_; }

  // One binary message, whose bytes stay where they are until has_message() is false. One at a
  // time.
  void SetMessage(MutableBytes message);
  // The same for several messages in parts, which count as one here. Must not be called
  // while masks() is true.
  void SetMessage(std::span<const MessageParts> messages);
  bool has_message() const { return !messages_.empty(); }
  // Afterwards, the tails of the present message are not read any more.
  void CopyUnwrittenTails();
  // Drops all that waits, and does not use the bytes of the message any more. Nothing can be
  // written afterwards, as the frame that was begun stays incomplete.
  void Abandon();

  // Answers a ping with `payload`. Replaces a pong that has not been begun (section 5.5.3).
  void SetPong(BytesView payload);
  // Only the first close frame counts. No message may be set afterwards.
  void SetClose(CloseCode code, std::string_view reason);
  // The same, with the payload of the peer's close frame.
  void SetClose(BytesView payload);
  // Whether nothing follows: the close frame has been written, or Abandon was called.
  bool closed() const { return writing_ == Writing::kClosed; }

  // What is to be written now. Valid until Advance.
  Buffers pending();
  // MessageParts::can_wait of the last of these bytes.
  bool can_wait() const { return writing_ == Writing::kMessage && messages_.back().can_wait; }
  bool empty() { return pending().empty(); }
  // `size` bytes of that have been written.
  void Advance(size_t size);

 private:
  enum class Writing : uint8_t { kNothing, kMessage, kPong, kClose, kClosed };

  void Begin(Writing what, Opcode opcode, std::span<const MessageParts> frames);
  MaskingKey NextKey();

  const bool to_server_;
  bool masks_;
  Writing writing_ = Writing::kNothing;
  std::vector<MessageParts> messages_;  // until they have been written
  std::vector<std::array<uint8_t, kMaxFrameHeader>> headers_;
  std::vector<boost::asio::const_buffer> pending_;
  size_t first_pending_ = 0;
  std::vector<std::vector<uint8_t>> copies_;  // of CopyUnwrittenTails
  std::optional<ControlPayload> pong_;
  std::optional<ControlPayload> close_;
  ControlPayload control_;  // that is being written

  std::array<MaskingKey, 64> keys_;
  size_t keys_used_ = 64;
};

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_FRAME_WRITER_H_
