// Device: reads, writes and rebuilds a disk on three replicas. A range must lie within one region.
//
// Its functions block, and may be called on many threads. Stop the manager before destroying it.
#ifndef GRID_TOOLS_EXAMPLES_BLOCK_DEVICE_DEVICE_H_
#define GRID_TOOLS_EXAMPLES_BLOCK_DEVICE_DEVICE_H_

#include <algorithm>
#include <atomic>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "grid/base/log.h"
#include "grid/manager.h"
#include "grid/peer_group.h"
#include "tools/examples/block_device/protocol.h"
#include "tools/examples/block_device/regions.h"

namespace block_device {

// A replica that needs longer for a write becomes stale.
inline constexpr std::chrono::seconds kTimeout{1};

// Whether a read or flush has failed because no replica has a region. A retry does not help then.
inline bool IsLost(const absl::Status& status) { return absl::IsFailedPrecondition(status); }

class Device {
 public:
  Device(grid::Manager& manager, const grid::PeerGroup& group, uint64_t size,
         std::shared_ptr<grid::LogSink> log = grid::DefaultLog(),
         std::chrono::seconds timeout = kTimeout)
      : manager_(manager),
        group_(group),
        hosts_(group.Peers()),
        size_(size),
        timeout_(timeout),
        regions_(size, std::move(log)) {}

  uint64_t size() const { return size_; }

  // [block-read]
  absl::Status Read(Range range, uint8_t* into) {
    const absl::StatusOr<grid::PeerGroup> current = CurrentView(range);
    if (!current.ok()) return current.status();
    const grid::RequestOptions options{.timeout = timeout_, .attachment_into = {into, range.size}};
    return kRead.CallBlocking(current->Hedged().SkippingErrors(), range, options).status();
  }
  // [block-read]

  absl::Status Write(Range range, const uint8_t* bytes) {
    // Stays far below max_output_bytes, at which a connection refuses requests.
    constexpr uint64_t kMaxWriteBytes = 8 << 20;
    std::unique_lock lock(bytes_mutex_);
    bytes_freed_.wait(lock, [&] { return write_bytes_ < kMaxWriteBytes; });
    write_bytes_ += range.size;
    lock.unlock();
    // A copy, because the caller reuses its buffer while the third replica still needs the bytes.
    absl::Status status = Modify(
        {{Operation::kWrite, range}, grid::Buffer::CopyOf(grid::BytesView(bytes, range.size))});
    lock.lock();
    write_bytes_ -= range.size;
    bytes_freed_.notify_all();
    return status;
  }
  absl::Status Trim(Range range) { return Modify({{Operation::kTrim, range}}); }
  absl::Status Flush() {
    const auto flush = FlushQuorum(hosts_, 2);
    if (flush.ok() && regions_.Complete(**flush)) return absl::OkStatus();
    if (regions_.AnyLost()) return LostError();
    return flush.ok() ? absl::UnavailableError("only stale replicas have flushed a region")
                      : flush.status();
  }

  // Copies the replica's stale regions from the others, and flushes it. Only one thread may call it.
  absl::Status Rebuild(size_t replica, const std::atomic<bool>& stopping) {
    const std::vector<size_t> stale = regions_.StaleAt(replica);
    if (stale.empty() && !regions_.NeedsFlush(replica)) return absl::OkStatus();
    const std::string& target = hosts_[replica];
    // No write is held until the replica has worked off its backlog.
    absl::Status status = Send(target, {{Operation::kNoOp}}, Deadline());
    for (const size_t region : stale) {
      if (!status.ok() || stopping) break;
      const grid::TimePoint deadline = Deadline();
      status = regions_.Hold(region, deadline)
                   ? Copy(region, target, deadline)
                   : absl::DeadlineExceededError("the region still has writes in flight");
      regions_.Release(Replicas().set(replica, status.ok()));
    }
    return status.ok() ? FlushAt(target) : status;
  }

  // Lets a replica that lags receive its last writes.
  void AwaitReplicas() {
    for (const std::string& host : hosts_) FlushAt(host).IgnoreError();
  }

 private:
  using Result = grid::PeerResult<grid::NoPayload>;

  // [block-write]
  absl::Status Modify(const Change& change) {
    const auto write = regions_.Begin(change.value.range);
    const auto on_result = [this, write](const Result& result) {
      regions_.OnResult(*write, IndexOf(result.peer), result.response.ok());
    };
    // Quorums start one at a time, so that all replicas get the changes in the same order.
    std::unique_lock lock(order_mutex_);
    regions_.OnSend(*write);
    auto acks = group_.Quorum(kChange, change, {.count = 2}, on_result, {.timeout = timeout_},
                              boost::asio::use_future);
    lock.unlock();
    absl::Status status = acks.get().status();
    if (regions_.Complete(*write) || !status.ok()) return status;
    return absl::UnavailableError("only stale replicas have acknowledged the write");
  }
  // [block-write]

  absl::StatusOr<std::shared_ptr<Regions::Flush>> FlushQuorum(const std::vector<std::string>& hosts,
                                                              size_t count) {
    const absl::StatusOr<grid::PeerGroup> replicas = group_.View(hosts);
    if (!replicas.ok()) return replicas.status();
    const Change change{{Operation::kFlush}};
    std::unique_lock lock(order_mutex_);
    const auto flush = regions_.BeginFlush();
    const auto on_result = [this, flush](const Result& result) { OnFlushed(*flush, result); };
    auto acks = replicas->Quorum(kChange, change, {.count = count}, on_result,
                                 {.timeout = timeout_}, boost::asio::use_future);
    lock.unlock();
    if (absl::Status status = acks.get().status(); !status.ok()) return status;
    return flush;
  }
  absl::Status FlushAt(const std::string& host) { return FlushQuorum({host}, 1).status(); }

  void OnFlushed(Regions::Flush& flush, const Result& result) {
    // No change may start between these two steps, or an error that concerns it could be cleared.
    const std::lock_guard lock(order_mutex_);
    regions_.OnResult(flush, IndexOf(result.peer), result.response.status());
    if (!absl::IsDataLoss(result.response.status())) return;
    // If this call fails, the next flush reports the error again.
    const Change clear{{Operation::kClearFlushError}};
    kChange.Call(manager_.Connection(result.peer), clear, {.timeout = timeout_},
                 [](const absl::StatusOr<grid::NoPayload>&) {});
  }

  absl::Status Copy(size_t region, const std::string& target, grid::TimePoint deadline) {
    const uint64_t offset = region * kRegionBytes;
    const Range range{offset, std::min(kRegionBytes, size_ - offset)};
    const std::vector<std::string> sources = CurrentHosts(range);
    if (sources.empty()) return LostError();
    const std::string& source = sources[copies_++ % sources.size()];
    // A write that has timed out may still be running at the source, or its disk may have dropped
    // one. A flush rules out both, unless a concurrent flush has got the error.
    if (!regions_.IsFlushed(region, IndexOf(source))) {
      if (absl::Status flushed = FlushAt(source); !flushed.ok()) return flushed;
    }
    if (!regions_.Readable(region)[IndexOf(source)])
      return absl::UnavailableError("the source has become stale");
    auto blocks = kScan.Open(manager_.Connection(source), range,
                             {.priority = grid::Priority::kBulk, .deadline = deadline});
    if (!blocks.ok()) return blocks.status();
    // These writes are ordered too, so a block that arrives late can't overwrite newer data.
    return blocks->ResultsBlocking([&](const Block& block) {
      return Send(target, {{Operation::kWrite, block.value}, block.attachment}, deadline);
    });
  }

  static absl::Status LostError() {
    return absl::FailedPreconditionError("a region is lost at all replicas: rewrite or trim it");
  }
  grid::TimePoint Deadline() const { return std::chrono::steady_clock::now() + timeout_; }
  absl::Status Send(const std::string& host, const Change& change, grid::TimePoint deadline) {
    return kChange.CallBlocking(manager_.Connection(host), change, {.deadline = deadline}).status();
  }
  size_t IndexOf(const std::string& host) const {
    return std::find(hosts_.begin(), hosts_.end(), host) - hosts_.begin();
  }
  std::vector<std::string> CurrentHosts(Range range) {
    const Replicas current = regions_.Readable(range.offset / kRegionBytes);
    std::vector<std::string> hosts;
    for (size_t i = 0; i < kReplicas; ++i) {
      if (current[i]) hosts.push_back(hosts_[i]);
    }
    return hosts;
  }
  absl::StatusOr<grid::PeerGroup> CurrentView(Range range) {
    const std::vector<std::string> hosts = CurrentHosts(range);
    if (!hosts.empty()) return group_.View(hosts);
    if (regions_.IsLost(range.offset / kRegionBytes)) return LostError();
    return absl::UnavailableError("the replicas that are not stale still have writes in flight");
  }

  grid::Manager& manager_;
  const grid::PeerGroup group_;
  const std::vector<std::string> hosts_;
  const uint64_t size_;
  const std::chrono::seconds timeout_;
  Regions regions_;
  size_t copies_ = 0;
  std::mutex order_mutex_;

  std::mutex bytes_mutex_;  // guards write_bytes_
  std::condition_variable bytes_freed_;
  uint64_t write_bytes_ = 0;  // of the writes that wait for their quorum
};

}  // namespace block_device

#endif  // GRID_TOOLS_EXAMPLES_BLOCK_DEVICE_DEVICE_H_
