// ReceiveMark: raises SO_RCVLOWAT while the rest of a large frame is awaited. On a fast link that saves
// most of the reader's wake-ups. Belongs to one transport.
//
// Bytes below the mark go unnoticed, but on a slow link each byte is a sign of life. So the mark is
// raised only just after a frame that has arrived quickly, and only until the present frame is overdue.
#ifndef GRID_GRID_TRANSPORT_RECEIVE_MARK_H_
#define GRID_GRID_TRANSPORT_RECEIVE_MARK_H_

#include <sys/socket.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <utility>

#include "grid/base/clock.h"

namespace grid::internal {

class ReceiveMark {
 public:
  // A frame that takes longer is overdue.
  static constexpr std::chrono::milliseconds kQuick{5};

  explicit ReceiveMark(int socket) : socket_(socket) {}

  void OnFrameBegin(TimePoint now) { began_ = now; }
  // The socket is empty. Returns true if Check is needed.
  bool Await(size_t missing, TimePoint now) {
    const bool fast = began_ < fast_until_ && now - began_ < kQuick;
    Set(fast ? static_cast<int>(std::min(missing, kMost)) : 1);
    return fast;
  }
  // Every kQuick, until it returns false. Lowering the mark wakes the reader if bytes have arrived.
  bool Check(TimePoint now) {
    if (now - began_ >= kQuick) Set(1);
    return mark_ != 1;
  }
  void OnFrameEnd(TimePoint now) {
    Set(1);
    if (now - began_ < kQuick) fast_until_ = now + kQuick;
  }

 private:
  // The kernel grows the receive buffer to fit the mark.
  static constexpr size_t kMost = size_t{512} << 10;

  void Set(int mark) {
    if (std::exchange(mark_, mark) != mark)
      setsockopt(socket_, SOL_SOCKET, SO_RCVLOWAT, &mark, sizeof(mark));
  }

  const int socket_;
  int mark_ = 1;
  TimePoint began_;
  TimePoint fast_until_ = TimePoint::min();
};

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_RECEIVE_MARK_H_
