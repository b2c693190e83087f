// Regions: which replicas have the data of each region. Thread-safe.
//
// A replica is current in a region if it has acknowledged all completed writes there. It lags while
// an acknowledgement is outstanding. After a failed write it is stale, until the region is rebuilt.
// A failed flush makes it stale in all regions that it had not flushed. A region that is stale at
// every replica is lost, until all of it has been rewritten.
//
// Changes are numbered in the order in which they are sent. A flush covers the numbers before it.
#ifndef GRID_TOOLS_EXAMPLES_BLOCK_DEVICE_REGIONS_H_
#define GRID_TOOLS_EXAMPLES_BLOCK_DEVICE_REGIONS_H_

#include <algorithm>
#include <array>
#include <bitset>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "grid/base/log.h"
#include "tools/examples/block_device/protocol.h"

namespace block_device {

inline constexpr size_t kReplicas = 3;
using Replicas = std::bitset<kReplicas>;

class Regions {
 public:
  struct Write {
    size_t region = 0;
    Range range = {};
    uint64_t number = 0;
    Replicas ended = {}, acknowledged = {};
    bool completed = false;
  };
  struct Flush {
    uint64_t number = 0;  // of the last change that it covers
    Replicas ended = {};
  };

  Regions(uint64_t size, std::shared_ptr<grid::LogSink> log)
      : size_(size), log_(std::move(log)), regions_((size + kRegionBytes - 1) / kRegionBytes) {}

  // The current replicas. If there is a choice, it omits one whose flush may have failed unnoticed.
  Replicas Readable(size_t region) {
    const std::lock_guard lock(mutex_);
    const Replicas current = regions_[region].Current();
    Replicas certain = current;
    for (size_t i = 0; i < kReplicas; ++i) {
      if (replicas_[i].flushed < std::min(flushed_, regions_[region].changed[i])) certain.reset(i);
    }
    return certain.any() ? certain : current;
  }
  bool IsLost(size_t region) {
    const std::lock_guard lock(mutex_);
    return regions_[region].stale.all();
  }
  bool AnyLost() {
    const std::lock_guard lock(mutex_);
    return lost_ > 0;
  }
  bool IsFlushed(size_t region, size_t replica) {
    const std::lock_guard lock(mutex_);
    return regions_[region].changed[replica] <= replicas_[replica].flushed;
  }
  // Whether the replica has missed a flush of the device, or the one that ends its rebuild.
  bool NeedsFlush(size_t replica) {
    const std::lock_guard lock(mutex_);
    const Replica& state = replicas_[replica];
    return state.flushed < flushed_ || (state.reported_stale && state.stale_regions == 0);
  }
  // Omits lost regions, which can't be rebuilt.
  std::vector<size_t> StaleAt(size_t replica) {
    const std::lock_guard lock(mutex_);
    std::vector<size_t> stale;
    for (size_t i = 0; stale.size() + lost_ < replicas_[replica].stale_regions; ++i) {
      if (regions_[i].stale[replica] && !regions_[i].stale.all()) stale.push_back(i);
    }
    return stale;
  }

  // Waits while the region is held. OnSend and Complete must follow, and OnResult for each replica.
  std::shared_ptr<Write> Begin(Range range) {
    const size_t region = range.offset / kRegionBytes;
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] { return held_ != region; });
    ++regions_[region].writes;
    return std::make_shared<Write>(Write{.region = region, .range = range});
  }

  void OnSend(Write& write) {
    const std::lock_guard lock(mutex_);
    write.number = ++changes_;
    regions_[write.region].changed.fill(write.number);
  }

  void OnResult(Write& write, size_t replica, bool ok) {
    const std::lock_guard lock(mutex_);
    Region& region = regions_[write.region];
    TrackRewrite(write, replica, ok);
    if (!ok) {
      // The replica may now differ from the others. If it is the last current one, they must follow it.
      const Replicas failed = Replicas().set(replica);
      SetStale(write.region, region.Current() == failed ? ~failed : region.stale | failed);
    }
    write.ended[replica] = true;
    write.acknowledged[replica] = ok;
    if (write.completed) --region.lag[replica];
    if (write.completed && write.ended.all()) --region.writes;
    changed_.notify_all();
  }

  // Waits until a current replica has the write, so that reads find it. False if none has got it,
  // unless the region is lost: its rewrite may take many writes.
  bool Complete(Write& write) {
    std::unique_lock lock(mutex_);
    Region& region = regions_[write.region];
    const auto readable = [&] { return (write.acknowledged & region.Current()).any(); };
    changed_.wait(lock, [&] { return readable() || write.ended.all(); });
    write.completed = true;
    for (size_t i = 0; i < kReplicas; ++i) region.lag[i] += !write.ended[i];
    if (write.ended.all()) --region.writes;
    changed_.notify_all();
    return readable() || region.stale.all();
  }

  std::shared_ptr<Flush> BeginFlush() {
    const std::lock_guard lock(mutex_);
    return std::make_shared<Flush>(Flush{.number = changes_});
  }

  // Only kDataLoss means that the disk has failed. After a timeout, a later flush finds that out.
  void OnResult(Flush& flush, size_t replica, const absl::Status& status) {
    const std::lock_guard lock(mutex_);
    Replica& state = replicas_[replica];
    if (status.ok()) {
      state.flushed = std::max(state.flushed, flush.number);
      if (state.stale_regions == 0 && std::exchange(state.reported_stale, false))
        Report(replica, "is rebuilt");
    } else if (absl::IsDataLoss(status)) {
      if (!state.reported_stale)
        Report(replica, "failed a flush: " + std::string(status.message()));
      DropUnflushed(replica);
    }
    flush.ended[replica] = true;
    changed_.notify_all();
  }

  // For a flush of all replicas that has its quorum. Waits until each region is flushed at a
  // replica that is not stale there, and returns false if that does not happen.
  bool Complete(const Flush& flush) {
    std::unique_lock lock(mutex_);
    flushed_ = std::max(flushed_, flush.number);
    while (!IsDurable(flush.number)) {
      const Replicas ended = flush.ended;
      if (ended.all()) return false;
      changed_.wait(lock, [&] { return flush.ended != ended; });
    }
    return true;
  }

  // Holds new writes of the region until Release. False if earlier writes outlast the deadline.
  bool Hold(size_t region, std::chrono::steady_clock::time_point deadline) {
    std::unique_lock lock(mutex_);
    held_ = region;
    failed_while_held_.reset();
    return changed_.wait_until(lock, deadline, [&] { return regions_[region].writes == 0; });
  }
  void Release(Replicas rebuilt) {
    const std::lock_guard lock(mutex_);
    Region& region = regions_[*held_];
    rebuilt &= ~failed_while_held_;
    for (size_t i = 0; i < kReplicas; ++i) {
      if (rebuilt[i]) region.changed[i] = ++changes_;
    }
    SetStale(*held_, region.stale & ~rebuilt);
    held_.reset();
    changed_.notify_all();
  }

 private:
  static constexpr uint64_t kSectorBytes = 512;
  using Sectors = std::bitset<kRegionBytes / kSectorBytes>;

  struct Region {
    Replicas Current() const {
      Replicas current;
      for (size_t i = 0; i < kReplicas; ++i) current[i] = !stale[i] && lag[i] == 0;
      return current;
    }

    Replicas stale;
    std::array<int, kReplicas> lag = {};  // completed writes that have no result at that replica
    int writes = 0;                       // that have not completed, or lack a result
    std::array<uint64_t, kReplicas> changed = {};  // the number of the last write or copy
  };

  struct Replica {
    uint64_t flushed = 0;  // the last change that a successful flush has covered
    uint64_t dropped = 0;  // the last change that a failed flush may have dropped
    size_t stale_regions = 0;
    bool reported_stale = false;
    std::map<size_t, Sectors> rewritten;  // by region, since it was lost
  };

  bool IsDurable(uint64_t number) const {
    for (const Replica& state : replicas_) {
      if (state.flushed >= number && state.stale_regions == 0) return true;
    }
    return std::all_of(regions_.begin(), regions_.end(), [&](const Region& region) {
      for (size_t i = 0; i < kReplicas; ++i) {
        if (!region.stale[i] && replicas_[i].flushed >= std::min(number, region.changed[i]))
          return true;
      }
      return false;
    });
  }

  void DropUnflushed(size_t replica) {
    Replica& state = replicas_[replica];
    state.dropped = changes_;
    failed_while_held_.set(replica);
    for (size_t i = 0; i < regions_.size(); ++i) {
      if (regions_[i].changed[replica] <= state.flushed) continue;
      if (state.rewritten.contains(i)) state.rewritten[i].reset();
      SetStale(i, regions_[i].stale | Replicas().set(replica));
    }
  }

  // A replica has a lost region again once it has acknowledged a write of each sector.
  void TrackRewrite(const Write& write, size_t replica, bool ok) {
    Replica& state = replicas_[replica];
    const auto found = state.rewritten.find(write.region);
    if (found == state.rewritten.end()) return;
    Sectors& sectors = found->second;
    const uint64_t begin = write.range.offset % kRegionBytes;
    // The last region may be short.
    const uint64_t end =
        write.range.offset + write.range.size == size_ ? kRegionBytes : begin + write.range.size;
    for (uint64_t i = begin / kSectorBytes; i * kSectorBytes < end; ++i) {
      if (!ok || write.number <= state.dropped) {
        sectors.reset(i);
      } else if (begin <= i * kSectorBytes && (i + 1) * kSectorBytes <= end) {
        sectors.set(i);
      }
    }
    if (sectors.all())
      SetStale(write.region, regions_[write.region].stale & ~Replicas().set(replica));
  }

  void SetStale(size_t region, Replicas stale) {
    const Replicas before = std::exchange(regions_[region].stale, stale);
    if (stale == before) return;
    for (size_t i = 0; i < kReplicas; ++i) {
      Replica& state = replicas_[i];
      if (stale[i] && !before[i]) {
        ++state.stale_regions;
        if (!std::exchange(state.reported_stale, true)) Report(i, "is stale");
      } else if (!stale[i] && before[i]) {
        --state.stale_regions;
        state.rewritten.erase(region);
      }
    }
    if (before.all()) --lost_;
    if (!stale.all()) return;
    ++lost_;
    for (Replica& state : replicas_) state.rewritten.try_emplace(region);
    log_->Log(grid::LogLevel::kError, "the region at offset " +
                                          std::to_string(region * kRegionBytes) +
                                          " is lost: rewrite or trim all of it");
  }

  void Report(size_t replica, const std::string& event) {
    log_->Log(grid::LogLevel::kWarning, "replica " + std::to_string(replica) + " " + event);
  }

  const uint64_t size_;
  const std::shared_ptr<grid::LogSink> log_;

  std::mutex mutex_;  // guards all below, and each Write and Flush
  std::condition_variable changed_;
  std::vector<Region> regions_;
  std::array<Replica, kReplicas> replicas_;
  uint64_t changes_ = 0;
  uint64_t flushed_ = 0;  // the last change that a quorum has flushed
  size_t lost_ = 0;       // regions
  std::optional<size_t> held_;
  Replicas failed_while_held_;  // their failed flush may have dropped a part of the copy
};

}  // namespace block_device

#endif  // GRID_TOOLS_EXAMPLES_BLOCK_DEVICE_REGIONS_H_
