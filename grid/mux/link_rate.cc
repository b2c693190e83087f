#include "grid/mux/link_rate.h"

#include <algorithm>
#include <span>

namespace grid {

void LinkRate::OnSlowWrite(TimePoint now) {
  if (sampling_) {
    sample_.time = now - sample_began_;
    if (sample_.time < kShortestSample) return;
    if (sample_began_ - measured_at_ > kMaxAge) count_ = 0;
    samples_[count_++ % samples_.size()] = sample_;
    measured_at_ = now;
    if (count_ >= kFewestSamples) Estimate();
  }
  sampling_ = true;
  sample_ = {};
  sample_began_ = now;
}

// The mean without the slowest sample, in which the peer may have paused or a segment was lost.
void LinkRate::Estimate() {
  const auto pace = [](const Sample& sample) {
    return static_cast<double>(sample.time.count()) / static_cast<double>(sample.bytes + 1);
  };
  const std::span<const Sample> samples(samples_.data(), std::min(count_, samples_.size()));
  const Sample* slowest = samples.data();
  Sample sum;
  for (const Sample& sample : samples) {
    sum = {sum.bytes + sample.bytes, sum.time + sample.time};
    if (pace(sample) > pace(*slowest)) slowest = &sample;
  }
  nanoseconds_per_byte_ = pace({sum.bytes - slowest->bytes, sum.time - slowest->time});
}

std::optional<Duration> LinkRate::TimeFor(size_t bytes, TimePoint now, Duration max_age) const {
  if (count_ < kFewestSamples || now - measured_at_ > std::min<Duration>(max_age, kMaxAge))
    return std::nullopt;
  constexpr double kLongest = 1e17;  // years; a few of these can be added
  return Duration(static_cast<Duration::rep>(
      std::min(static_cast<double>(bytes) * nanoseconds_per_byte_, kLongest)));
}

}  // namespace grid
