#include "serialization/attachment.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <limits>
#include <new>
#include <utility>

#include "absl/strings/str_cat.h"
#include "serialization/buffer_pool.h"

namespace grid {
namespace {

class Releaser final : public internal::AttachmentOwner {
 public:
  explicit Releaser(absl::AnyInvocable<void()> release) : release_(std::move(release)) {}
  Releaser(const Releaser&) = delete;
  Releaser& operator=(const Releaser&) = delete;
  ~Releaser() override {
    try {
      release_();
    } catch (...) {  // NOLINT(bugprone-empty-catch): a destructor has no caller to report to
    }
  }

 private:
  absl::AnyInvocable<void()> release_;
};

struct BufferOwner final : internal::AttachmentOwner {
  explicit BufferOwner(Buffer&& taken) : bytes(std::move(taken)) {}
  size_t HandOver() const override { return internal::HandOver(bytes); }
  bool HasRelease() const override { return bytes.has_attachment(); }

  const Buffer bytes;
};

}  // namespace

Attachment::Attachment(Buffer&& bytes)
    : bytes_{bytes.data(), bytes.size(), false},
      owner_(std::make_shared<const BufferOwner>(std::move(bytes))) {}

Attachment::Attachment(BytesView bytes, absl::AnyInvocable<void()> release)
    : bytes_{bytes.data(), bytes.size(), false} {
  if (release != nullptr) owner_ = std::make_shared<const Releaser>(std::move(release));
}

Attachment Attachment::Unchecked() const {
  Attachment same = *this;
  same.bytes_.unchecked = true;
  return same;
}

Attachment Attachment::Slice(size_t offset, size_t size) const {
  const BytesView rest = view().subspan(std::min(offset, bytes_.size));
  Attachment part = *this;
  part.bytes_ = {rest.data(), std::min(size, rest.size()), bytes_.unchecked};
  return part;
}

absl::StatusOr<Attachment> Attachment::OfFileUnchecked(int fd, uint64_t offset, size_t size) {
  const absl::StatusOr<Attachment> read = OfFile(fd, offset, size);
  return read.ok() ? read->Unchecked() : read;
}

absl::StatusOr<Attachment> Attachment::OfFile(int fd, uint64_t offset, size_t size) {
  constexpr size_t kPage = BufferPool::kAlignment;
  constexpr auto kLargest = static_cast<uint64_t>(std::numeric_limits<off_t>::max()) - kPage;
  if (offset > kLargest || size > kLargest - offset) {
    return absl::InvalidArgumentError("the range ends behind the largest offset of a file");
  }
  Buffer bytes;
  try {
    bytes =
        internal::ProcessPool().TryTakeAligned((size + kPage - 1) / kPage * kPage);  // for O_DIRECT
  } catch (const std::bad_alloc&) {
    bytes = Buffer();
  }
  if (bytes.is_nil()) {
    return absl::ResourceExhaustedError(absl::StrCat("no memory for ", size, " bytes of a file"));
  }
  size_t filled = 0;
  while (filled < size) {
    const ssize_t got = ::pread(fd, bytes.data() + filled, bytes.size() - filled,
                                static_cast<off_t>(offset + filled));
    if (got == 0) break;
    if (got < 0 && errno == EINTR) continue;
    // With O_DIRECT, some file systems refuse to read on from the unaligned end of the file.
    if (got < 0 && errno == EINVAL && filled % kPage != 0) break;
    if (got < 0) {
      return absl::ErrnoToStatus(errno, absl::StrCat("can't read the file at ", offset + filled));
    }
    filled += static_cast<size_t>(got);
  }
  bytes.Resize(std::min(filled, size));
  return Attachment(std::move(bytes));
}

absl::Status internal::MoveAttachmentInto(MutableBytes memory, Buffer& message) {
  const BytesView bytes = message.attachment().view();
  if (memory.data() == nullptr || bytes.empty() || bytes.data() == memory.data()) {
    return absl::OkStatus();
  }
  if (bytes.size() > memory.size()) {
    return absl::OutOfRangeError(absl::StrCat(
        "an attachment of ", bytes.size(), " bytes exceeds attachment_into (", memory.size(), ")"));
  }
  std::memcpy(memory.data(), bytes.data(), bytes.size());
  message.Attach(Attachment(memory.first(bytes.size()), nullptr));
  return absl::OkStatus();
}

}  // namespace grid
