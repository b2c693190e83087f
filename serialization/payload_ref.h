// PayloadRef: refers to bytes to send, or to a Buffer that may be taken instead of copied.
//
// For parameters: like a BytesView it is valid during the call. The attachment of a Buffer comes
// along, whether the Buffer is taken or not.
//
//   void Send(PayloadRef payload) { queue.push_back(payload.Take(pool)); }
//   Send(AsBytes("copied"));
//   Send(std::move(buffer));  // taken, if Send keeps the bytes; buffer is nil then
#ifndef GRID_SERIALIZATION_PAYLOAD_REF_H_
#define GRID_SERIALIZATION_PAYLOAD_REF_H_

#include <cstddef>
#include <cstdint>
#include <limits>
#include <memory>
#include <utility>

#include "serialization/attachment.h"
#include "serialization/buffer.h"
#include "serialization/buffer_pool.h"
#include "serialization/bytes.h"

namespace grid {

class PayloadRef {
 public:
  PayloadRef() = default;                                                      // nil
  PayloadRef(BytesView bytes) : at_(bytes.data()), size_(bytes.size()) {}      // NOLINT
  PayloadRef(Buffer&& buffer) : at_(std::addressof(buffer)), size_(kOwned) {}  // NOLINT
  PayloadRef(const Buffer& buffer) : PayloadRef(buffer.view()) {               // NOLINT
    if (!buffer.has_attachment()) return;
    at_ = std::addressof(buffer);
    size_ = kShared;
  }

  // Nil once the Buffer was taken.
  BytesView view() const {
    return is_buffer() ? owner()->view() : BytesView(static_cast<const uint8_t*>(at_), size_);
  }
  size_t size() const { return is_buffer() ? owner()->size() : size_; }
  // The bytes of the attachment, which size() leaves out; 0: there is none.
  size_t attached_bytes() const {
    return is_buffer() && owner()->has_attachment() ? owner()->attachment().size() : 0;
  }
  // Whether Take needs no copy.
  bool is_owned() const { return size_ == kOwned; }
  // The bytes as a Buffer: the one that this refers to, or a copy from `pool`. At most once.
  Buffer Take(BufferPool& pool) const {
    if (is_owned()) return std::move(*owner());
    Buffer copy = pool.Copy(view());
    if (size_ == kShared) copy.Attach(owner()->attachment());
    return copy;
  }

 private:
  static constexpr size_t kOwned = std::numeric_limits<size_t>::max();
  static constexpr size_t kShared = kOwned - 1;  // a Buffer with an attachment, which stays

  bool is_buffer() const { return size_ >= kShared; }
  Buffer* owner() const { return static_cast<Buffer*>(const_cast<void*>(at_)); }

  // Two words, so that functions pass it in registers. With a third it would go through memory,
  // written in words and read at once by wider instructions, which then stall: a tenth of all the
  // work of a small request.
  const void* at_ = nullptr;  // the bytes, or the Buffer
  size_t size_ = 0;           // of the bytes
};
static_assert(sizeof(PayloadRef) == 2 * sizeof(void*));

}  // namespace grid

#endif  // GRID_SERIALIZATION_PAYLOAD_REF_H_
