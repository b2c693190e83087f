#include "tests/load/link_workload.h"

#include <algorithm>
#include <chrono>
#include <cmath>

#include "absl/strings/str_format.h"
#include "tests/load/draw.h"

namespace grid::load_test {
namespace {

// A run copies every byte, so the rates and timeouts are drawn together: this is their product.
constexpr double kFewestBytesPerTimeout = 1.5e6, kMostBytesPerTimeout = 8e6;
// Sizes are large enough that a caller makes no more calls than this in each timeout.
constexpr double kMostCallsPerTimeout = 400;
constexpr double kLightLoad = 0.3;

Duration WholeMilliseconds(Duration time) {
  return std::chrono::ceil<std::chrono::milliseconds>(time);
}

}  // namespace

LinkWorkload::LinkWorkload(uint64_t from) : seed(from) {
  Draw draw(seed);
  timeout = WholeMilliseconds(Times(std::chrono::seconds(1), draw.LogUniform(0.04, 10)));
  const double bytes_per_timeout = draw.LogUniform(kFewestBytesPerTimeout, kMostBytesPerTimeout);
  bytes_per_second = bytes_per_timeout / Seconds(timeout);
  round_trip = Times(timeout, draw.LogUniform(0.001, 0.15));
  buffered = static_cast<size_t>(draw.LogUniform(64e3, 0.15 * bytes_per_timeout));
  reads = draw.OneIn(2);
  work = Times(timeout, draw.LogUniform(0.001, 0.15));
  load = draw.LogUniform(0.1, 10);
  burst = draw.OneIn(3) ? Times(timeout, draw.LogUniform(0.2, 3)) : Duration(0);
  settled = timeout;  // no message is dropped early before the second timeout
  load_ends = 16 * timeout;
  end = 26 * timeout;

  const size_t count = 1 + draw.Below(4);
  const double share = 1.0 / static_cast<double>(count);
  for (size_t i = 0; i < count; ++i) {
    const double least =
        std::max(load, kLightLoad) * share * bytes_per_timeout / kMostCallsPerTimeout;
    LinkCaller caller{
        .size = static_cast<size_t>(draw.LogUniform(least, bytes_per_timeout / 8)),
        .sizes_vary = draw.OneIn(2),
        .attaches = draw.OneIn(2),
        .timeout = i == 0 ? timeout : WholeMilliseconds(Times(timeout, draw.Uniform(0.5, 1))),
        .priority = draw.OneOf({Priority::kDefault, Priority::kDefault, Priority::kDefault,
                                Priority::kUrgent, Priority::kBulk}),
        .hopeless = i > 0 && draw.OneIn(10)};
    if (caller.hopeless)
      caller.timeout = WholeMilliseconds((round_trip + TimeFor(caller.size)) / 3);
    callers.push_back(caller);

    // The caller of hopeless calls adds little load, which no other caller could use anyway.
    const Duration gap = Times(TimeFor(caller.size), caller.hopeless ? 10 / share : 1 / share);
    for (Duration at{0};;) {
      const bool loaded = at < load_ends, bursts = loaded && burst > Duration(0);
      at += Times(gap, draw.Exponential() / (!loaded ? kLightLoad : bursts ? 4 * load : load));
      if (bursts && at % burst > burst / 4) at += burst * 3 / 4;
      if (at >= end) break;
      const double factor = caller.sizes_vary ? std::min(draw.LogNormal(), 3.0) / 0.86 : 1;
      calls.push_back({.at = at,
                       .work = Times(work, draw.Uniform(0.5, 1.5)),
                       .size = 4 + static_cast<size_t>(factor * static_cast<double>(caller.size)),
                       .caller = static_cast<uint8_t>(i)});
    }
  }
  std::stable_sort(calls.begin(), calls.end(),
                   [](const LinkCall& a, const LinkCall& b) { return a.at < b.at; });
}

Duration LinkWorkload::TimeFor(size_t bytes) const {
  return Times(std::chrono::seconds(1), static_cast<double>(bytes) / bytes_per_second);
}

std::string LinkWorkload::Describe() const {
  std::string text = absl::StrFormat(
      "%s at %.2g MB/s, round trip %.2g s, %d kB buffered, work %.2g s, load %.2f, bursts %.2g s",
      reads ? "reads" : "writes", bytes_per_second / 1e6, Seconds(round_trip), buffered / 1000,
      Seconds(work), load, Seconds(burst));
  for (const LinkCaller& caller : callers) {
    absl::StrAppendFormat(&text, "; %s%d kB%s in %.2g s, priority %d",
                          caller.sizes_vary ? "about " : "", caller.size / 1000,
                          caller.attaches ? " attached" : "", Seconds(caller.timeout),
                          static_cast<int>(caller.priority));
  }
  return text;
}

}  // namespace grid::load_test
