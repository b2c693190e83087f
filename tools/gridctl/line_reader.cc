#include "tools/gridctl/line_reader.h"

#include <errno.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <cstdint>

#include "absl/strings/str_cat.h"

namespace grid::tools {
namespace {

constexpr size_t kChunkBytes = size_t{64} << 10;

}  // namespace

LineReader::LineReader(int fd, size_t limit)
    : fd_(fd), limit_(limit), stop_fd_(eventfd(0, EFD_CLOEXEC)) {
  ended_ = stop_fd_ == fd_;  // the input was closed, so its number was free
}

LineReader::~LineReader() {
  if (stop_fd_ >= 0) close(stop_fd_);
}

void LineReader::Fill(int wait_ms) {
  pollfd fds[2] = {{.fd = fd_, .events = POLLIN, .revents = 0},
                   {.fd = stop_fd_, .events = POLLIN, .revents = 0}};
  int ready = 0;
  do {
    ready = poll(fds, 2, wait_ms);
  } while (ready < 0 && errno == EINTR);
  if (ready == 0) return;
  if (ready < 0 || (fds[1].revents & POLLIN) != 0) {
    ended_ = true;
    return;
  }
  char chunk[kChunkBytes];
  const ssize_t size = read(fd_, chunk, sizeof(chunk));
  if (size < 0 && errno == EINTR) return;
  ended_ = size <= 0;
  buffer_.assign(chunk, ended_ ? 0 : static_cast<size_t>(size));
  taken_ = 0;
}

bool LineReader::HasInput(std::chrono::milliseconds wait) {
  if (taken_ == buffer_.size() && !ended_) Fill(static_cast<int>(wait.count()));
  return !ended_;
}

absl::StatusOr<bool> LineReader::Next(std::string* line) {
  line->clear();
  while (!ended_) {
    const size_t end = std::min(buffer_.find('\n', taken_), buffer_.size());
    const size_t size = line->size() + end - taken_;
    if (size > limit_)
      return absl::InvalidArgumentError(absl::StrCat("it has more than ", limit_, " bytes"));
    // Grow by powers of two, or the last step could reserve twice the limit.
    line->reserve(std::bit_ceil(std::max(size, kChunkBytes)));
    line->append(buffer_, taken_, end - taken_);
    taken_ = std::min(end + 1, buffer_.size());
    if (end < buffer_.size()) return true;
    Fill(-1);
  }
  return !line->empty();
}

void LineReader::Stop() {
  const uint64_t one = 1;
  // Can't fail on an eventfd that nobody else writes to.
  [[maybe_unused]] const ssize_t written = write(stop_fd_, &one, sizeof(one));
}

}  // namespace grid::tools
