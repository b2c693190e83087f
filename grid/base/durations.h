// Durations: how long things took, as a histogram whose buckets double.
//
//   stats.duration.Percentile(0.99)
#ifndef GRID_GRID_BASE_DURATIONS_H_
#define GRID_GRID_BASE_DURATIONS_H_

#include <algorithm>
#include <array>
#include <bit>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <numeric>

namespace grid {

struct Durations {
  // Bucket i has what took less than LimitOf(i): 1.024 µs, 2.048 µs, … 68.7 s. The last has the rest.
  static constexpr size_t kBuckets = 28;
  static constexpr std::chrono::nanoseconds LimitOf(size_t bucket) {
    return std::chrono::nanoseconds(int64_t{1024} << bucket);
  }
  static size_t BucketOf(std::chrono::nanoseconds took) {
    const auto units = static_cast<uint64_t>(std::max<int64_t>(took.count(), 0)) / 1024;
    return std::min<size_t>(static_cast<size_t>(std::bit_width(units)), kBuckets - 1);
  }

  void Add(const Durations& more) {
    for (size_t i = 0; i < kBuckets; ++i) counts[i] += more.counts[i];
    sum += more.sum;
  }

  uint64_t count() const { return std::accumulate(counts.begin(), counts.end(), uint64_t{0}); }
  // What a `part` of them did not exceed; 0 of none. `part`: 0 to 1. Interpolates within the stretch of
  // a bucket that agrees with `sum`: of calls that all take 150 ms the median is that, not 201 ms.
  std::chrono::nanoseconds Percentile(double part) const {
    const auto start = [](size_t i) {
      return static_cast<double>(i == 0 ? 0 : LimitOf(i - 1).count());
    };
    const auto width = [&](size_t i) { return start(i + 1) - start(i); };
    double starts = 0, widths = 0;
    for (size_t i = 0; i < kBuckets; ++i) {
      starts += static_cast<double>(counts[i]) * start(i);
      widths += static_cast<double>(counts[i]) * width(i);
    }
    // Where they lie in their buckets on average, 0 to 1.
    const double above = static_cast<double>(sum.count()) - starts;
    const double middle = above > 0 && above < widths ? above / widths : 0.5;
    const double spread = std::min(middle, 1 - middle);

    const double wanted = part * static_cast<double>(count());
    double below = 0;
    for (size_t i = 0; i < kBuckets; ++i) {
      const auto here = static_cast<double>(counts[i]);
      if (here == 0 || below + here < wanted) {
        below += here;
        continue;
      }
      const double place = middle - spread + 2 * spread * (wanted - below) / here;
      return std::chrono::nanoseconds(static_cast<int64_t>(start(i) + width(i) * place));
    }
    return {};
  }

  std::array<uint64_t, kBuckets> counts = {};
  std::chrono::nanoseconds sum{0};
};

}  // namespace grid

#endif  // GRID_GRID_BASE_DURATIONS_H_
