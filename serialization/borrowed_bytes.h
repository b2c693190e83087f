// BorrowedBytes: bytes in a typed message that are not copied into the message, and where possible
// not out of the payload either. On the wire they are a bin, like grid::Bytes.
//
//   struct Write { std::string file; grid::BorrowedBytes data; MSGPACK_DEFINE_MAP(file, data); };
//
//   co_await kWrite.Call(peer, {.file = "a", .data = block});     // refers to `block`
//   write(fd, request.data.data(), request.data.size());          // refers to the payload
//
// Made from a view, it is valid as long as those bytes. In the request of a handler, or the opening
// payload of a stream, it is valid until the handler has finished; Owned() keeps it for longer. In any other
// decoded message it keeps its bytes alive by itself, and may keep the whole payload in memory. Copies share
// the bytes. A plain value; any thread.
#ifndef GRID_SERIALIZATION_BORROWED_BYTES_H_
#define GRID_SERIALIZATION_BORROWED_BYTES_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>

#include "serialization/buffer.h"
#include "serialization/bytes.h"

namespace grid {

namespace internal {
class PayloadLender;
}

class BorrowedBytes {
 public:
  BorrowedBytes() = default;                         // empty
  BorrowedBytes(BytesView bytes) : bytes_(bytes) {}  // NOLINT(google-explicit-constructor)
  // Takes the Buffer over.
  BorrowedBytes(Buffer&& bytes);  // NOLINT(google-explicit-constructor)

  const uint8_t* data() const { return bytes_.data(); }
  size_t size() const { return bytes_.size(); }
  bool empty() const { return bytes_.empty(); }
  BytesView view() const { return bytes_; }
  std::string_view text() const { return AsText(bytes_); }

  // The same bytes, kept alive by the result. Copies them unless this object keeps them alive.
  BorrowedBytes Owned() const;

  friend bool operator==(const BorrowedBytes& a, const BorrowedBytes& b) {
    return std::equal(a.bytes_.begin(), a.bytes_.end(), b.bytes_.begin(), b.bytes_.end());
  }

 private:
  friend class internal::PayloadLender;

  BytesView bytes_;
  std::shared_ptr<const Buffer> owner_;  // null: the bytes belong to other code
};

namespace internal {

// While it exists, BorrowedBytes that this thread decodes from the payload refer to it. Without a
// lender they are copies.
class PayloadLender {
 public:
  // For a payload that outlives the decoded value.
  explicit PayloadLender(BytesView payload) : payload_(payload) {}
  // For one that does not. If bytes are borrowed, the decoded value takes `*payload` over.
  explicit PayloadLender(Buffer* payload) : payload_(payload->view()), buffer_(payload) {}
  PayloadLender(const PayloadLender&) = delete;
  PayloadLender& operator=(const PayloadLender&) = delete;
  ~PayloadLender() { current_ = outer_; }

  static BorrowedBytes Borrow(BytesView bytes);

 private:
  static inline thread_local PayloadLender* current_ = nullptr;

  const BytesView payload_;
  Buffer* const buffer_ = nullptr;
  std::shared_ptr<const Buffer> owner_;  // has taken *buffer_ over
  PayloadLender* const outer_ = std::exchange(current_, this);
};

}  // namespace internal
}  // namespace grid

#endif  // GRID_SERIALIZATION_BORROWED_BYTES_H_
