#include "serialization/buffer.h"

#include <algorithm>
#include <cstring>
#include <memory>

#include "serialization/attachment.h"
#include "serialization/buffer_pool.h"

namespace grid {

Buffer Buffer::Unpooled(size_t size) {
  return size == 0 ? Empty() : Buffer(internal::AllocateBlock(nullptr, size), size);
}

Buffer Buffer::CopyOf(BytesView bytes) {
  if (IsNil(bytes)) return Buffer();
  Buffer copy = Unpooled(bytes.size());
  if (!bytes.empty()) std::memcpy(copy.data(), bytes.data(), bytes.size());
  return copy;
}

internal::BufferBlock* Buffer::MoveToLargerBlock(size_t capacity) {
  internal::BufferBlock* const old = block_;
  const size_t front = headroom();
  // If the sum wraps around, `capacity` alone is too much as well.
  internal::BufferBlock* const larger = internal::AllocateBlock(
      old == nullptr ? nullptr : old->owner, std::max(capacity, front + capacity));
  if (old != nullptr) {
    std::memcpy(larger->bytes() + front, data(), size_);
    larger->attachment = std::exchange(old->attachment, nullptr);
    if (old->handed_over) internal::HandOverBlock(larger);
  }
  block_ = larger;
  front_ = front;
  return old;
}

void Buffer::Grow(size_t capacity) {
  // Take the whole size class for a small step, because a pool with a backlog rounds up only to pages.
  // Otherwise each step would copy the whole buffer.
  if (block_ != nullptr && block_->owner != nullptr && capacity < 2 * size_) {
    capacity = BufferPool::CapacityFor(headroom() + capacity) - headroom();
  }
  internal::BufferBlock* const old = MoveToLargerBlock(capacity);
  if (old != nullptr) internal::ReleaseBlock(old);
}

void Buffer::Append(BytesView bytes) {
  if (IsNil(bytes)) return;
  internal::BufferBlock* old = nullptr;
  if (bytes.size() > capacity() - size_) {
    old = MoveToLargerBlock(std::max(size_ + bytes.size(), 2 * capacity()));
  }
  // The old block goes only after the copy: `bytes` may lie in it.
  if (!bytes.empty()) std::memcpy(data() + size_, bytes.data(), bytes.size());
  if (old != nullptr) internal::ReleaseBlock(old);
  size_ += bytes.size();
  if (block_ == nullptr) front_ = kEmpty;
}

size_t internal::HandOver(const Buffer& buffer) {
  BufferBlock* const block = buffer.block_;
  if (block == nullptr) return 0;
  return HandOverBlock(block) + (block->attachment == nullptr ? 0 : block->attachment->HandOver());
}

Buffer internal::Share(const Buffer& buffer, BufferPool& pool) {
  if (buffer.has_attachment()) {
    Buffer copy = pool.Copy(buffer.view());
    copy.Attach(buffer.attachment());
    return copy;
  }
  if (buffer.block_ != nullptr) ++buffer.block_->shares;
  Buffer other(buffer.block_, buffer.size_);
  other.front_ = buffer.front_;
  return other;
}

const Attachment& Buffer::attachment() const {
  static const Attachment& none = *new Attachment;
  return has_attachment() ? *block_->attachment : none;
}

void Buffer::Attach(Attachment attachment) {
  // Destroyed last: its release callback finds this Buffer in order.
  const Attachment replaced = TakeAttachment();
  if (attachment.empty()) return;
  if (block_ == nullptr) Grow(1);
  block_->attachment = new Attachment(std::move(attachment));
}

Attachment Buffer::TakeAttachment() {
  if (!has_attachment()) return {};
  const std::unique_ptr<Attachment> taken(std::exchange(block_->attachment, nullptr));
  return std::move(*taken);
}

}  // namespace grid
