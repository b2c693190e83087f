#include "serialization/borrowed_bytes.h"

#include <functional>

namespace grid {

BorrowedBytes::BorrowedBytes(Buffer&& bytes)
    : bytes_(bytes.view()), owner_(std::make_shared<const Buffer>(std::move(bytes))) {}

BorrowedBytes BorrowedBytes::Owned() const {
  if (empty()) return {};
  return owner_ != nullptr ? *this : BorrowedBytes(Buffer::CopyOf(bytes_));
}

BorrowedBytes internal::PayloadLender::Borrow(BytesView bytes) {
  BorrowedBytes borrowed(bytes);
  PayloadLender* const lender = current_;
  // A codec of the program may decode from bytes of its own, such as those that it has unpacked.
  const std::less_equal<const uint8_t*> before;
  if (bytes.empty() || lender == nullptr || !before(lender->payload_.data(), bytes.data()) ||
      !before(bytes.data() + bytes.size(), lender->payload_.data() + lender->payload_.size())) {
    return borrowed.Owned();
  }
  if (lender->buffer_ != nullptr && lender->owner_ == nullptr) {
    lender->owner_ = std::make_shared<const Buffer>(std::move(*lender->buffer_));
  }
  borrowed.owner_ = lender->owner_;
  return borrowed;
}

}  // namespace grid
