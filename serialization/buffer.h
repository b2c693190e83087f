// Buffer: a move-only handle to a block of bytes, which counts against its pool's memory budget.
// Destroying the Buffer releases the block and its share of the budget.
//
// A Buffer may be moved between threads, but not used by two at once. Views taken from it (view(),
// data()) are valid until it is destroyed, moved from or grown.
//
// Like BytesView it distinguishes nil (default-constructed: no payload) from empty.
//
//   Buffer b = Buffer::CopyOf("hello");      // from the heap, no pool
//   Buffer c = pool->Copy(AsBytes("hello")); // pooled
#ifndef GRID_SERIALIZATION_BUFFER_H_
#define GRID_SERIALIZATION_BUFFER_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <utility>

#include "serialization/bytes.h"

namespace grid {

class Attachment;
class Buffer;
class BufferPool;

namespace internal {

class PoolState;

// The header in front of the bytes of every block:
//
//   | owner or next (8) | capacity (8) | attachment (8) | the rest (8) | bytes ... capacity |
//
// Allocated and freed only in pool_state.cc.
struct alignas(16) BufferBlock {
  union {
    PoolState* owner;   // while a Buffer holds it; null when it belongs to no pool
    BufferBlock* next;  // while it is in a free list
  };
  size_t capacity;
  // Owned; null: none. Here and not in Buffer, which every small message moves several times.
  Attachment* attachment;
  std::atomic<uint32_t> shares{0};  // Buffers that hold it, beyond the first
  uint16_t gap;  // between the allocation and the header, where the bytes are aligned
  bool handed_over;

  uint8_t* bytes() { return reinterpret_cast<uint8_t*>(this + 1); }
};

// A block of at least `capacity` bytes from the pool `owner`; for null one of exactly `capacity`
// bytes from the system.
BufferBlock* AllocateBlock(PoolState* owner, size_t capacity);
// Gives a block back to its pool, or to the system.
void ReleaseBlock(BufferBlock* block);

// The Buffer and its attachment become the program's: they no longer count against their pool's
// budget, but still return to the pool. Returns the bytes by which the budget was relieved. No other
// thread may use the Buffer meanwhile.
size_t HandOver(const Buffer& buffer);
// The same for one block.
size_t HandOverBlock(BufferBlock* block);

// Another Buffer with the same block, to send the bytes several times. Afterwards both may only be read
// and destroyed, on any threads. A sender takes the attachment out of its block, so bytes that have an
// attachment are copied to a block of `pool`, and only the attachment is shared.
Buffer Share(const Buffer& buffer, BufferPool& pool);

}  // namespace internal

class Buffer {
 public:
  Buffer() = default;  // nil
  // The moved-from Buffer is nil.
  Buffer(Buffer&& other) noexcept
      : block_(std::exchange(other.block_, nullptr)),
        size_(std::exchange(other.size_, 0)),
        front_(std::exchange(other.front_, 0)) {}
  Buffer& operator=(Buffer&& other) noexcept {
    Buffer taken(std::move(other));
    std::swap(block_, taken.block_);
    std::swap(size_, taken.size_);
    std::swap(front_, taken.front_);
    return *this;
  }
  Buffer(const Buffer&) = delete;
  Buffer& operator=(const Buffer&) = delete;
  ~Buffer() {
    if (block_ != nullptr) internal::ReleaseBlock(block_);
  }

  // These create a Buffer outside any pool. CopyOf preserves the difference between nil and empty.
  static Buffer Unpooled(size_t size);
  static Buffer CopyOf(BytesView bytes);
  static Buffer CopyOf(std::string_view text) { return CopyOf(AsBytes(text)); }
  // Not nil, no bytes, no allocation.
  static Buffer Empty() {
    Buffer buffer;
    buffer.front_ = kEmpty;
    return buffer;
  }

  bool is_nil() const { return block_ == nullptr && front_ != kEmpty; }
  size_t size() const { return size_; }
  size_t capacity() const { return block_ == nullptr ? 0 : block_->capacity - front_; }
  // Null only when nil. Must not be dereferenced while capacity() is 0.
  uint8_t* data() { return const_cast<uint8_t*>(std::as_const(*this).data()); }
  const uint8_t* data() const {
    if (block_ != nullptr) return block_->bytes() + front_;
    return front_ == kEmpty ? EmptyBytes().data() : nullptr;
  }
  BytesView view() const { return {data(), size_}; }
  operator BytesView() const { return view(); }  // NOLINT(google-explicit-constructor)
  std::string_view text() const { return AsText(view()); }
  MutableBytes mutable_view() { return {data(), size_}; }

  // Sets the size; growing past the capacity moves the bytes to a larger block of the same pool (or
  // the heap, for a Buffer that has no block yet). Bytes beyond the old size are uninitialised. A
  // nil Buffer is no longer nil afterwards. Throws std::bad_alloc like operator new.
  void Resize(size_t size) {
    Reserve(size);
    size_ = size;
    if (block_ == nullptr) front_ = kEmpty;
  }
  // Makes capacity() at least `capacity`, keeping the contents and the size. A nil Buffer becomes
  // empty, unless `capacity` is 0.
  void Reserve(size_t capacity) {
    if (capacity > this->capacity()) Grow(capacity);
  }
  // Adds a copy of `bytes` at the end; amortised constant per byte. `bytes` may be part of this
  // Buffer. Appending nil changes nothing; appending empty makes a nil Buffer empty.
  void Append(BytesView bytes);

  // Removes the first `count` bytes, at most size(), without moving the others. Their space becomes
  // headroom, which is not part of capacity() and remains when the Buffer grows.
  void DropFront(size_t count) {
    front_ += count;
    size_ -= count;
  }
  size_t headroom() const { return block_ == nullptr ? 0 : front_; }
  // Adds `count` uninitialised bytes at the front, at most headroom().
  void GrowFront(size_t count) {
    front_ -= count;
    size_ += count;
  }

  // The attachment that travels with this Buffer (serialization/attachment.h); empty for none. It is
  // no part of size() and view(), so it is sent only where the Buffer itself is passed.
  const Attachment& attachment() const;
  bool has_attachment() const { return block_ != nullptr && block_->attachment != nullptr; }
  // Replaces the attachment. A Buffer with an attachment is not nil.
  void Attach(Attachment attachment);
  Attachment TakeAttachment();

 private:
  friend class BufferPool;
  friend size_t internal::HandOver(const Buffer& buffer);
  friend Buffer internal::Share(const Buffer& buffer, BufferPool& pool);
  static constexpr size_t kEmpty = 1;

  Buffer(internal::BufferBlock* block, size_t size) : block_(block), size_(size) {}

  void Grow(size_t capacity);
  // Moves the contents to a new block of at least `capacity` bytes from the same pool or the
  // system. Returns the old block (may be null), which the caller releases.
  internal::BufferBlock* MoveToLargerBlock(size_t capacity);

  internal::BufferBlock* block_ = nullptr;
  size_t size_ = 0;
  size_t front_ = 0;  // the headroom; without a block kEmpty, or 0 for nil
};

}  // namespace grid

#endif  // GRID_SERIALIZATION_BUFFER_H_
