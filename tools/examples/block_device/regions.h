// Regions: which replicas have the data of each region. Thread-safe.
//
// A replica is current in a region if it has acknowledged all completed writes there. It lags while
// an acknowledgement is outstanding. After a failed write it is stale, until the region is rebuilt.
// Each region always has a current replica.
#ifndef GRID_TOOLS_EXAMPLES_BLOCK_DEVICE_REGIONS_H_
#define GRID_TOOLS_EXAMPLES_BLOCK_DEVICE_REGIONS_H_

#include <array>
#include <bitset>
#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

namespace block_device {

inline constexpr size_t kReplicas = 3;
using Replicas = std::bitset<kReplicas>;

class Regions {
 public:
  struct Write {
    size_t region = 0;
    Replicas ended = {}, acknowledged = {};
    bool completed = false;
  };

  explicit Regions(size_t count) : regions_(count) {}

  Replicas Current(size_t region) {
    const std::lock_guard lock(mutex_);
    return regions_[region].Current();
  }
  std::vector<size_t> StaleAt(size_t replica) {
    const std::lock_guard lock(mutex_);
    std::vector<size_t> stale;
    for (size_t i = 0; stale.size() < stale_counts_[replica]; ++i) {
      if (regions_[i].stale[replica]) stale.push_back(i);
    }
    return stale;
  }

  // Waits while the region is held. Complete must follow, and so must OnResult for each replica.
  std::shared_ptr<Write> Begin(size_t region) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] { return held_ != region; });
    ++regions_[region].writes;
    return std::make_shared<Write>(Write{.region = region});
  }

  void OnResult(Write& write, size_t replica, bool ok) {
    const std::lock_guard lock(mutex_);
    Region& region = regions_[write.region];
    if (!ok) {
      // The replica may now differ from the others. If it is the last current one, they must follow it.
      const Replicas failed = Replicas().set(replica);
      SetStale(region, region.Current() == failed ? ~failed : region.stale | failed);
    }
    write.ended[replica] = true;
    write.acknowledged[replica] = ok;
    if (write.completed) --region.lag[replica];
    if (write.completed && write.ended.all()) --region.writes;
    changed_.notify_all();
  }

  // Waits until a current replica has the write, so that reads find it. False if none has got it.
  bool Complete(Write& write) {
    std::unique_lock lock(mutex_);
    Region& region = regions_[write.region];
    const auto readable = [&] { return (write.acknowledged & region.Current()).any(); };
    changed_.wait(lock, [&] { return readable() || write.ended.all(); });
    write.completed = true;
    for (size_t i = 0; i < kReplicas; ++i) region.lag[i] += !write.ended[i];
    if (write.ended.all()) --region.writes;
    changed_.notify_all();
    return readable();
  }

  // Holds new writes of the region until Release. False if earlier writes outlast the deadline.
  bool Hold(size_t region, std::chrono::steady_clock::time_point deadline) {
    std::unique_lock lock(mutex_);
    held_ = region;
    return changed_.wait_until(lock, deadline, [&] { return regions_[region].writes == 0; });
  }
  void Release(Replicas rebuilt) {
    const std::lock_guard lock(mutex_);
    SetStale(regions_[*held_], regions_[*held_].stale & ~rebuilt);
    held_.reset();
    changed_.notify_all();
  }

 private:
  struct Region {
    Replicas Current() const {
      Replicas current;
      for (size_t i = 0; i < kReplicas; ++i) current[i] = !stale[i] && lag[i] == 0;
      return current;
    }

    Replicas stale;
    std::array<int, kReplicas> lag = {};  // completed writes that have no result at that replica
    int writes = 0;                       // that have not completed, or lack a result
  };

  void SetStale(Region& region, Replicas stale) {
    for (size_t i = 0; i < kReplicas; ++i) {
      if (stale[i] == region.stale[i]) continue;
      if (stale[i] && ++stale_counts_[i] == 1) std::fprintf(stderr, "replica %zu is stale\n", i);
      if (!stale[i] && --stale_counts_[i] == 0) std::fprintf(stderr, "replica %zu is rebuilt\n", i);
    }
    region.stale = stale;
  }

  std::mutex mutex_;  // guards all below, and each Write
  std::condition_variable changed_;
  std::vector<Region> regions_;
  std::array<size_t, kReplicas> stale_counts_ = {};
  std::optional<size_t> held_;
};

}  // namespace block_device

#endif  // GRID_TOOLS_EXAMPLES_BLOCK_DEVICE_REGIONS_H_
