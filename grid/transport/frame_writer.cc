#include "grid/transport/frame_writer.h"

#include <unistd.h>

#include <algorithm>
#include <random>
#include <utility>

#include "grid/base/invariant.h"
#include "serialization/internal/big_endian.h"

namespace grid::internal {
namespace {

// Cut to what a close frame takes, never inside a UTF-8 sequence.
std::string_view FitReason(std::string_view reason) {
  constexpr size_t kReasonBytes = kMaxControlPayload - 2;
  if (reason.size() <= kReasonBytes) return reason;
  size_t end = kReasonBytes;
  while (end > 0 && (static_cast<unsigned char>(reason[end]) & 0xC0) == 0x80) --end;
  return reason.substr(0, end);
}

}  // namespace

void FillWithEntropy(MutableBytes bytes) {
  if (getentropy(bytes.data(), bytes.size()) == 0) return;
  // A sandbox may refuse the system call.
  std::random_device device;
  for (uint8_t& byte : bytes) byte = static_cast<uint8_t>(device());
}

void FrameWriter::SetMessage(MutableBytes message) {
  GRID_INVARIANT(!has_message());
  messages_.push_back({message});
}

void FrameWriter::SetMessage(std::span<const MessageParts> messages) {
  GRID_INVARIANT(!has_message() && !masks_);
  messages_.assign(messages.begin(), messages.end());
}

void FrameWriter::CopyUnwrittenTails() {
  if (!copies_.empty()) return;
  if (writing_ != Writing::kMessage) {  // the message waits behind a pong
    for (MessageParts& message : messages_)
      message.tail = copies_.emplace_back(message.tail.begin(), message.tail.end());
    return;
  }
  std::vector<uint8_t>& rest = copies_.emplace_back(boost::asio::buffer_size(pending()));
  boost::asio::buffer_copy(boost::asio::buffer(rest), pending());
  pending_.assign(1, boost::asio::buffer(rest));
  first_pending_ = 0;
}

void FrameWriter::Abandon() {
  writing_ = Writing::kClosed;
  first_pending_ = pending_.size();
  messages_.clear();
  pong_.reset();
  close_.reset();
}

void FrameWriter::SetPong(BytesView payload) {
  pong_.emplace();
  pong_->size = std::min(payload.size(), kMaxControlPayload);
  std::copy_n(payload.data(), pong_->size, pong_->bytes.data());
}

void FrameWriter::SetClose(CloseCode code, std::string_view reason) {
  if (close_.has_value()) return;
  const std::string_view fitting = FitReason(reason);
  close_.emplace();
  std::ranges::copy(fitting, StoreBig<uint16_t>(std::to_underlying(code), close_->bytes.data()));
  close_->size = 2 + fitting.size();
}

void FrameWriter::SetClose(BytesView payload) {
  if (close_.has_value()) return;
  close_.emplace();
  close_->size = std::min(payload.size(), kMaxControlPayload);
  std::copy_n(payload.data(), close_->size, close_->bytes.data());
}

FrameWriter::Buffers FrameWriter::pending() {
  const auto begin_control = [this](Writing what, Opcode opcode, const ControlPayload& payload) {
    control_ = payload;
    const MessageParts frame{control_.view()};
    Begin(what, opcode, {&frame, 1});
  };
  if (writing_ == Writing::kNothing) {
    if (pong_.has_value()) {
      begin_control(Writing::kPong, Opcode::kPong, *pong_);
      pong_.reset();
    } else if (has_message()) {
      Begin(Writing::kMessage, Opcode::kBinary, messages_);
    } else if (close_.has_value()) {
      begin_control(Writing::kClose, Opcode::kClose, *close_);
    }
  }
  return Buffers(pending_).subspan(first_pending_);
}

void FrameWriter::Begin(Writing what, Opcode opcode, std::span<const MessageParts> frames) {
  writing_ = what;
  pending_.clear();
  first_pending_ = 0;
  if (headers_.size() < frames.size()) headers_.resize(frames.size());
  for (size_t i = 0; i < frames.size(); ++i) {
    const MessageParts& frame = frames[i];
    FrameHeader header{.opcode = opcode, .masked = to_server_, .length = frame.size()};
    if (masks_) {
      header.key = NextKey();
      ApplyMask(header.key, frame.head);
    }
    pending_.emplace_back(headers_[i].data(), WriteFrameHeader(header, headers_[i].data()));
    if (!frame.head.empty()) pending_.emplace_back(frame.head.data(), frame.head.size());
    if (!frame.tail.empty()) pending_.emplace_back(frame.tail.data(), frame.tail.size());
  }
}

void FrameWriter::Advance(size_t size) {
  for (; first_pending_ < pending_.size(); ++first_pending_) {
    boost::asio::const_buffer& buffer = pending_[first_pending_];
    if (size < buffer.size()) {
      buffer += size;
      return;
    }
    size -= buffer.size();
  }
  if (closed()) return;
  if (writing_ == Writing::kMessage) {
    messages_.clear();
    copies_.clear();
  }
  writing_ = writing_ == Writing::kClose ? Writing::kClosed : Writing::kNothing;
}

MaskingKey FrameWriter::NextKey() {
  // Section 5.3: not to be predicted. Many at once, as each call of the generator costs the same.
  if (keys_used_ == keys_.size()) {
    static_assert(sizeof(keys_) <= 256, "the limit of getentropy");
    FillWithEntropy({reinterpret_cast<uint8_t*>(keys_.data()), sizeof(keys_)});
    keys_used_ = 0;
  }
  return keys_[keys_used_++];
}

}  // namespace grid::internal
