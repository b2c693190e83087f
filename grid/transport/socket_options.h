// The options of a TCP socket: those that are set once, and those that follow its traffic.
#ifndef GRID_GRID_TRANSPORT_SOCKET_OPTIONS_H_
#define GRID_GRID_TRANSPORT_SOCKET_OPTIONS_H_

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <bit>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/socket_base.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <fstream>
#include <utility>

#include "grid/base/clock.h"
#include "grid/transport/network.h"

namespace grid::internal {

// Before connecting, because TCP fixes its window scale then. On a listening socket, too: its
// connections inherit the options.
template <typename Socket>
void ApplyBeforeConnect(Socket& socket, const SocketOptions& options) {
  fcntl(socket.native_handle(), F_SETFD, FD_CLOEXEC);
  boost::system::error_code ignored;
  if (options.send_buffer_bytes > 0) {
    socket.set_option(asio::socket_base::send_buffer_size(options.send_buffer_bytes), ignored);
  }
  if (options.receive_buffer_bytes > 0) {
    socket.set_option(asio::socket_base::receive_buffer_size(options.receive_buffer_bytes),
                      ignored);
  }
  if (const std::string& name = options.congestion_control; !name.empty()) {
    setsockopt(socket.native_handle(), IPPROTO_TCP, TCP_CONGESTION, name.data(),
               static_cast<socklen_t>(name.size()));
  }
}

// `allowed` raises the automatic value, but not a program's own.
inline void ApplyUnsentBytes(int socket, int unsent_bytes, int allowed = 0) {
  if (unsent_bytes == SocketOptions::kAutomaticUnsentBytes)
    unsent_bytes = std::max(unsent_bytes - 1, allowed);
  if (unsent_bytes > 0)
    setsockopt(socket, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent_bytes, sizeof(unsent_bytes));
}

template <typename Socket>
void ApplyToConnection(Socket& socket, const SocketOptions& options) {
  using QuickAck = asio::detail::socket_option::boolean<IPPROTO_TCP, TCP_QUICKACK>;
  fcntl(socket.native_handle(), F_SETFD, FD_CLOEXEC);  // accepted ones have not had it
  boost::system::error_code ignored;
  socket.set_option(asio::ip::tcp::no_delay(options.no_delay), ignored);
  ApplyUnsentBytes(socket.native_handle(), options.unsent_bytes);
  if (options.quick_ack) socket.set_option(QuickAck(true), ignored);
}

// RetransmissionCap: limits the pause between TCP's retransmissions, where Linux allows that (6.15).
//
// The pause doubles with each loss, so a connection can stay silent after a partition for as long as the
// partition has lasted. But the kernel ends a connection after a number of pauses (tcp_retries2), so
// shorter ones end it sooner. Belongs to one socket.
class RetransmissionCap {
 public:
  static constexpr int kOption = 44;  // TCP_RTO_MAX_MS, which older headers lack
  static constexpr int kMostMs = 120'000;

  // The lowest cap with which the kernel's `retries` outlast `outage` by a tenth.
  static int LowestMs(Duration outage, int retries) {
    for (int cap = 1'000; cap < kMostMs; cap += cap / 20) {
      std::chrono::milliseconds sum{0};
      for (int i = 0, pause = 200; i < retries; ++i, pause = std::min(2 * pause, cap))
        sum += std::chrono::milliseconds(pause);
      if (sum / 11 >= outage / 10) return cap;
    }
    return kMostMs;
  }

  // `outage`: TransportLimits::longest_outage.
  void Start(int socket, Duration outage, TimePoint now) {
    socklen_t size = sizeof(system_ms_);
    if (outage.count() == 0 || getsockopt(socket, IPPROTO_TCP, kOption, &system_ms_, &size) != 0)
      return;
    int retries = 0;  // if it can't be read, there is no cap
    std::ifstream("/proc/sys/net/ipv4/tcp_retries2") >> retries;
    lowest_ms_ = LowestMs(outage, retries);
    socket_ = socket;
    Update(now);
  }

  // Keeps the cap well above the round trip, which grows while a slow link is full.
  void Update(TimePoint now) {
    if (socket_ < 0 || now < next_update_) return;
    next_update_ = now + std::chrono::milliseconds(500);
    tcp_info info{};
    socklen_t size = sizeof(info);
    getsockopt(socket_, IPPROTO_TCP, TCP_INFO, &info, &size);
    const auto for_round_trip = static_cast<int>((info.tcpi_rtt + info.tcpi_rttvar) / 1000 * 4);
    Set(std::min(std::max(lowest_ms_, for_round_trip), system_ms_));
  }

  // Before the socket is closed. The kernel drops a closed socket's bytes once a pause reaches the cap.
  void Stop() {
    if (socket_ >= 0) Set(system_ms_);
    socket_ = -1;
  }

 private:
  void Set(int cap) {
    if (std::exchange(cap_ms_, cap) != cap)
      setsockopt(socket_, IPPROTO_TCP, kOption, &cap, sizeof(cap));
  }

  int socket_ = -1;
  int system_ms_ = 0, lowest_ms_ = 0, cap_ms_ = 0;
  TimePoint next_update_;
};

// ReceiveMark: raises SO_RCVLOWAT while the rest of a large frame is awaited. On a fast link that saves
// most of the reader's wake-ups. Belongs to one transport.
//
// Bytes below the mark go unnoticed, but on a slow link each byte is a sign of life. So the mark is
// raised only just after a frame that has arrived quickly, and only until the present frame is overdue.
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

// UnsentAllowance: how many unsent bytes the kernel may hold for a connection that is fast.
//
// A sender that may queue more writes less often, but an urgent message can't overtake those bytes. So
// the allowance is at most a millisecond of the rate that the connection has just carried. It ends when
// that rate falls. No clock; belongs to one transport.
class UnsentAllowance {
 public:
  // `written`: all bytes that the kernel has taken. False: Update would change nothing.
  bool NeedsUpdate(uint64_t written) const { return bytes_ != 0 || written - written_ >= kSample; }
  // Before a write. Returns whether bytes() has changed.
  bool Update(uint64_t written, TimePoint now) {
    const auto elapsed = std::chrono::ceil<std::chrono::milliseconds>(now - since_).count();
    // An incomplete sample has this rate at best.
    uint64_t bytes = std::bit_floor(kSample / static_cast<uint64_t>(std::max<int64_t>(elapsed, 1)));
    const bool complete = written - written_ >= kSample;
    bytes = bytes < kLeast ? 0 : std::min(bytes, complete ? kMost : bytes_);
    if (complete) {
      written_ = written;
      since_ = now;
    }
    return std::exchange(bytes_, bytes) != bytes;
  }
  // 0: no more than usual.
  int bytes() const { return static_cast<int>(bytes_); }

 private:
  static constexpr uint64_t kLeast = uint64_t{256} << 10, kMost = uint64_t{1} << 20;
  // Much more than the kernel holds, so most of a sample has really been sent.
  static constexpr uint64_t kSample = 8 * kMost;

  uint64_t bytes_ = 0;
  // At the start of the present sample.
  uint64_t written_ = 0;
  TimePoint since_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_SOCKET_OPTIONS_H_
