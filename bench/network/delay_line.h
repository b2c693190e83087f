// A delay line, which gives a route a latency on kernels without netem.
#ifndef GRID_BENCH_NETWORK_DELAY_LINE_H_
#define GRID_BENCH_NETWORK_DELAY_LINE_H_

#include <chrono>
#include <string>

#include "absl/status/status.h"

namespace grid::bench {

// Attaches to the tun device `name` and prints "ready". Each packet that is routed into the device
// then comes out of it after `delay`. Returns only if the device fails.
absl::Status RunDelayLine(const std::string& name, std::chrono::microseconds delay);

}  // namespace grid::bench

#endif  // GRID_BENCH_NETWORK_DELAY_LINE_H_
