#include "grid/runtime/link/stream_outbox.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace grid {
namespace {

using Length = uint32_t;

}  // namespace

void MessageRun::Add(BytesView message, BufferPool& pool) {
  const size_t at = bytes_.size(), size = sizeof(Length) + message.size();
  if (bytes_.is_nil()) bytes_ = pool.Take(std::max<size_t>(size, 4096));
  bytes_.Resize(at);
  const auto length = static_cast<Length>(message.size());
  bytes_.Append({reinterpret_cast<const uint8_t*>(&length), sizeof(length)});
  bytes_.Append(message);
}

BytesView MessageRun::Front() const {
  Length length = 0;
  std::memcpy(&length, bytes_.data(), sizeof(length));
  return bytes_.view().subspan(sizeof(length), length);
}

void MessageRun::PopFront() {
  bytes_.DropFront(sizeof(Length) + Front().size());
  if (empty()) bytes_ = Buffer();
}

void StreamOutbox::Lend(SendWindow window, size_t largest) {
  window.Use(used_);
  window_ = window;
  room_ = kMaxLoanBytes -
          std::min<size_t>(kMaxLoanBytes, used_.bytes + used_.messages * sizeof(Length));
  largest_ = std::min(largest, kMaxMessageBytes);
}

bool StreamOutbox::Put(BytesView message, BufferPool& pool) {
  const size_t size = sizeof(Length) + message.size();
  if (size > room_ || message.size() > largest_ || !window_.open()) return false;
  waiting_.Add(message, pool);
  window_.Use(message.size());
  room_ -= size;
  ++used_.messages;
  used_.bytes += message.size();
  return true;
}

MessageRun StreamOutbox::Take() {
  used_ = {};
  return std::exchange(waiting_, {});
}

}  // namespace grid
