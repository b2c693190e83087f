// ReceiveBuffer: received bytes that were not used yet, in one piece. Grows with the bytes that did
// arrive, never with what a frame header announces.
//
// Belongs to one transport.
//
//   MutableBytes room = buffer.Room();   // read into it
//   buffer.Commit(n);
//   Use(buffer.contents());              // may be changed in place
//   buffer.Consume(m);
#ifndef GRID_GRID_TRANSPORT_RECEIVE_BUFFER_H_
#define GRID_GRID_TRANSPORT_RECEIVE_BUFFER_H_

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <memory>
#include <new>

#include "serialization/bytes.h"

namespace grid::internal {

class ReceiveBuffer {
 public:
  static constexpr size_t kSmallBytes = size_t{16} << 10;
  // While reads fill the buffer it grows up to this, so that one system call brings several
  // messages; only a message that is larger makes it larger. Four fragments of 64 KiB fit with their
  // headers, so the fourth need not be moved after each read.
  static constexpr size_t kBusyBytes = size_t{258} << 10;
  // Align the bytes, because malloc's large blocks begin 16 bytes into a page. Some AMD processors copy
  // to there several times more slowly from the start of a page, as the kernel does for a lone message.
  static constexpr size_t kAlignment = 64;

  // Where the next bytes go; never empty. Invalidates contents(). Throws std::bad_alloc.
  MutableBytes Room() {
    if (begin_ == end_) begin_ = end_ = 0;
    if (begin_ > 0 && capacity_ - end_ < std::max(kSmallBytes, capacity_ / 2)) Compact();
    if (end_ == capacity_ || (filled_ && capacity_ < kBusyBytes)) {
      const size_t doubled = std::max(kSmallBytes, std::bit_floor(capacity_) * 2);
      Reallocate(doubled == std::bit_floor(kBusyBytes) ? kBusyBytes : doubled);
    }
    return {bytes_ + end_, capacity_ - end_};
  }
  void Commit(size_t size) {
    filled_ = size == capacity_ - end_;
    end_ += size;
  }
  // Valid until Room or Free.
  MutableBytes contents() { return {bytes_ + begin_, end_ - begin_}; }
  void Consume(size_t size) { begin_ += size; }
  // Removes `size` bytes at `offset` of contents(), which it invalidates.
  void Erase(size_t offset, size_t size) {
    uint8_t* const at = bytes_ + begin_ + offset;
    end_ -= size;
    std::memmove(at, at + size, end_ - begin_ - offset);
  }
  // Returns to the small size if the contents fit. Invalidates contents() and the last Room.
  void Shrink() {
    if (capacity_ <= kSmallBytes || end_ - begin_ >= kSmallBytes) return;
    Compact();
    Reallocate(kSmallBytes);
    filled_ = false;
  }
  void Free() {
    block_.reset();
    bytes_ = nullptr;
    begin_ = end_ = capacity_ = 0;
  }
  size_t capacity() const { return capacity_; }

 private:
  struct Deleter {
    void operator()(uint8_t* bytes) const { std::free(bytes); }
  };

  void Compact() {
    std::memmove(bytes_, bytes_ + begin_, end_ - begin_);
    end_ -= begin_;
    begin_ = 0;
  }

  // realloc, because it moves large blocks by remapping their pages instead of copying them.
  void Reallocate(size_t capacity) {
    const ptrdiff_t offset = bytes_ - block_.get();
    auto* const block = static_cast<uint8_t*>(std::realloc(block_.get(), capacity + kAlignment));
    if (block == nullptr) throw std::bad_alloc();
    static_cast<void>(block_.release());
    block_.reset(block);
    bytes_ = block + -reinterpret_cast<uintptr_t>(block) % kAlignment;
    if (bytes_ != block + offset) std::memmove(bytes_, block + offset, end_);
    capacity_ = capacity;
  }

  std::unique_ptr<uint8_t, Deleter> block_;
  uint8_t* bytes_ = nullptr;  // in block_
  size_t begin_ = 0;
  size_t end_ = 0;
  size_t capacity_ = 0;
  bool filled_ = false;  // the last read took all the room there was
};

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_RECEIVE_BUFFER_H_
