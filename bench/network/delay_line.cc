#include "bench/network/delay_line.h"

#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <iostream>
#include <queue>
#include <vector>

namespace grid::bench {
namespace {

using SteadyClock = std::chrono::steady_clock;

struct Packet {
  SteadyClock::time_point due;
  std::string bytes;
};

bool Attach(int device, const std::string& name) {
  ifreq settings{};
  name.copy(settings.ifr_name, IFNAMSIZ - 1);
  // With offloading, several TCP segments pass as one packet, which saves most of the CPU time.
  settings.ifr_flags = IFF_TUN | IFF_NO_PI | IFF_VNET_HDR;
  return ioctl(device, TUNSETIFF, &settings) == 0 &&
         ioctl(device, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4) == 0;
}

bool WaitReadable(int device, std::chrono::nanoseconds limit) {
  const int64_t nanoseconds = std::clamp<int64_t>(limit.count(), 0, 999'999'999);
  const timespec timeout{.tv_sec = 0, .tv_nsec = nanoseconds};
  pollfd input{.fd = device, .events = POLLIN, .revents = 0};
  return ppoll(&input, 1, &timeout, nullptr) > 0;
}

absl::Status Forward(int device, std::chrono::microseconds delay) {
  std::vector<char> buffer(size_t{128} << 10);
  std::queue<Packet> packets;
  for (;;) {
    if (WaitReadable(device, packets.empty() ? std::chrono::seconds(1)
                                             : packets.front().due - SteadyClock::now())) {
      const ssize_t size = read(device, buffer.data(), buffer.size());
      if (size < 0) return absl::ErrnoToStatus(errno, "can't read from the tun device");
      packets.push({SteadyClock::now() + delay, std::string(buffer.data(), size)});
    }
    for (; !packets.empty() && packets.front().due <= SteadyClock::now(); packets.pop()) {
      const std::string& bytes = packets.front().bytes;
      if (write(device, bytes.data(), bytes.size()) < 0) {
        return absl::ErrnoToStatus(errno, "can't write to the tun device");
      }
    }
  }
}

}  // namespace

absl::Status RunDelayLine(const std::string& name, std::chrono::microseconds delay) {
  const int device = open("/dev/net/tun", O_RDWR | O_CLOEXEC);
  if (device < 0) return absl::ErrnoToStatus(errno, "can't open /dev/net/tun");
  absl::Status status;
  if (Attach(device, name)) {
    std::cout << "ready" << std::endl;
    status = Forward(device, delay);
  } else {
    status = absl::ErrnoToStatus(errno, "can't attach to the tun device " + name);
  }
  close(device);
  return status;
}

}  // namespace grid::bench
