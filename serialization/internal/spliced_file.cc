#include "serialization/internal/spliced_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <limits>

#include "serialization/buffer_pool.h"

namespace grid::internal {
namespace {

// Ranges that wait must leave pipes for the copies of those that are being sent.
constexpr int kPipesForCopies = 10;

std::atomic<int> open_pipes{0};

}  // namespace

FilledPipe::~FilledPipe() {
  if (fd_ < 0) return;
  close(fd_);
  --open_pipes;
}

template <typename Fill>
std::optional<FilledPipe> FilledPipe::Make(int spare, Fill fill) {
  std::array<int, 2> ends{};
  if (++open_pipes > kMostPipes - spare || pipe2(ends.data(), O_CLOEXEC | O_NONBLOCK) != 0) {
    --open_pipes;
    return std::nullopt;
  }
  FilledPipe pipe(ends[0]);
  const ssize_t size = fcntl(ends[1], F_SETPIPE_SZ, int{kCapacity}) < 0 ? -1 : fill(ends[1]);
  close(ends[1]);
  if (size < 0) return std::nullopt;
  pipe.size_ = static_cast<size_t>(size);
  return pipe;
}

std::optional<FilledPipe> FilledPipe::OfFile(int fd, uint64_t offset, size_t size) {
  return Make(kPipesForCopies, [&](int pipe) -> ssize_t {
    auto at = static_cast<off64_t>(offset);
    size_t filled = 0;
    while (filled < size) {
      const ssize_t got = splice(fd, &at, pipe, nullptr, size - filled, SPLICE_F_NONBLOCK);
      if (got == 0 || (got < 0 && errno == EAGAIN && filled > 0)) break;  // the end, or it is full
      if (got < 0 && errno != EINTR) return -1;
      if (got > 0) filled += static_cast<size_t>(got);
    }
    return static_cast<ssize_t>(filled);
  });
}

std::optional<FilledPipe> FilledPipe::Copy() const {
  return Make(0, [&](int pipe) -> ssize_t {
    const ssize_t copied = tee(fd_, pipe, size_, SPLICE_F_NONBLOCK);
    return copied == static_cast<ssize_t>(size_) ? copied : -1;
  });
}

std::shared_ptr<const SplicedFile> SplicedFile::Of(int fd, uint64_t offset, size_t size) {
  constexpr auto kLargestOffset = uint64_t{std::numeric_limits<off64_t>::max()} - kMostBytes;
  if (size < kLeastBytes || size > kMostBytes || offset > kLargestOffset) return nullptr;
  auto file = std::make_shared<SplicedFile>();
  while (file->size_ < size) {
    std::optional<FilledPipe> pipe =
        FilledPipe::OfFile(fd, offset + file->size_, size - file->size_);
    if (!pipe.has_value()) return nullptr;
    if (pipe->size() == 0) break;
    file->size_ += pipe->size();
    file->pipes_.push_back(*std::move(pipe));
  }
  return file->size_ < kLeastBytes ? nullptr : file;
}

std::vector<FilledPipe> SplicedFile::Copy() const {
  const std::lock_guard lock(mutex_);
  std::vector<FilledPipe> copies;
  for (const FilledPipe& pipe : pipes_) {
    std::optional<FilledPipe> copy = pipe.Copy();
    if (!copy.has_value()) return {};
    copies.push_back(*std::move(copy));
  }
  return copies;
}

std::vector<FilledPipe> SplicedFile::Take() const {
  const std::lock_guard lock(mutex_);
  return std::exchange(pipes_, {});
}

BytesView SplicedFile::Read() const {
  const std::lock_guard lock(mutex_);
  if (pipes_.empty()) return bytes_;
  bytes_ = ProcessPool().Take(size_);
  size_t filled = 0;
  for (const FilledPipe& pipe : pipes_) {
    // Only a page that was cut off the file can end this early. Its bytes read as zeros then.
    const size_t end = filled + pipe.size();
    for (ssize_t got = 0; filled < end; filled += static_cast<size_t>(got)) {
      got = read(pipe.fd(), bytes_.data() + filled, end - filled);
      if (got <= 0) break;
    }
    std::fill(bytes_.data() + filled, bytes_.data() + end, 0);
    filled = end;
  }
  pipes_.clear();
  return bytes_;
}

}  // namespace grid::internal
