#include "grid/transport/socket_loan.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <array>
#include <mutex>
#include <utility>

namespace grid::internal {

std::shared_ptr<SocketLoan> SocketLoan::Begin(Channel& channel, FrameReader& reader,
                                              size_t large_bytes) {
  const int end_event = eventfd(0, EFD_CLOEXEC);
  if (end_event < 0) return nullptr;
  return std::make_shared<SocketLoan>(channel, reader, large_bytes, end_event);
}

SocketLoan::SocketLoan(Channel& channel, FrameReader& reader, size_t large_bytes, int end_event)
    : channel_(channel),
      reader_(reader),
      large_bytes_(large_bytes),
      socket_(channel.descriptor()),
      end_event_(end_event) {
  channel_.Detach();
}

SocketLoan::~SocketLoan() { close(end_event_); }

bool SocketLoan::TryRead(absl::FunctionRef<bool(BytesView)> take) {
  const std::lock_guard lock(mutex_);
  // Stop first, so that an exception leaves the input to the I/O thread.
  if (!std::exchange(stopped_, true)) stopped_ = !ReadMessage(take);
  return !stopped_;
}

// False: something waits for the I/O thread.
bool SocketLoan::ReadMessage(absl::FunctionRef<bool(BytesView)> take) {
  using Kind = FrameReader::Kind;
  while (rest_.frame.kind == Kind::kNone) {
    if (reader_.incomplete().size >= large_bytes_) return false;
    error_code ec;
    const size_t size = channel_.TryRead(reader_.Room(), {}, ec);
    if (ec == asio::error::would_block) return true;
    rest_.error = ec;
    if (ec) return false;
    reader_.Commit(size);
    rest_.frame = reader_.Next();
  }
  if (rest_.frame.kind != Kind::kMessage || !take(rest_.frame.payload)) return false;
  rest_.frame = reader_.Next();
  return rest_.frame.kind == Kind::kNone && reader_.partial_bytes() == 0 && channel_.IsDrained();
}

// Waits for `end_event_` too, because the I/O thread may take the input back or close the socket meanwhile.
void SocketLoan::Await() const {
  std::array<pollfd, 2> events = {{{socket_, POLLIN, 0}, {end_event_, POLLIN, 0}}};
  poll(events.data(), events.size(), -1);
}

SocketLoan::Rest SocketLoan::End() {
  std::unique_lock lock(mutex_);
  rest_.has_input = std::exchange(stopped_, true) || channel_.IsReadable();
  lock.unlock();
  eventfd_write(end_event_, 1);
  if (const error_code error = channel_.Attach()) rest_.error = error;
  return rest_;
}

}  // namespace grid::internal
