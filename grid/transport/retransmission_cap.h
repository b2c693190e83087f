// RetransmissionCap: limits the pause between TCP's retransmissions, where Linux allows that (6.15).
//
// The pause doubles with each loss, so a connection can stay silent after a partition for as long as the
// partition has lasted. But the kernel ends a connection after a number of pauses (tcp_retries2), so
// shorter ones end it sooner. Belongs to one socket.
#ifndef GRID_GRID_TRANSPORT_RETRANSMISSION_CAP_H_
#define GRID_GRID_TRANSPORT_RETRANSMISSION_CAP_H_

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <chrono>
#include <fstream>
#include <utility>

#include "grid/base/clock.h"

namespace grid::internal {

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

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_RETRANSMISSION_CAP_H_
