// The block device of tools/examples, on three disks in memory whose flushes can fail.
#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <chrono>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "grid/base/log.h"
#include "grid/manager.h"
#include "tests/live/free_port.h"
#include "tools/examples/block_device/device.h"

namespace block_device {
namespace {

// The second region is short.
constexpr Range kFirstBlock{0, 4096}, kSecondRegion{kRegionBytes, 8192};
constexpr uint64_t kDeviceBytes = kSecondRegion.offset + kSecondRegion.size;

// A failed flush drops the unflushed writes, and only that flush sees the error, as on Linux.
class MemoryDisk {
 public:
  absl::Status Start() {
    absl::Status status =
        kRead.Register(manager_, [this](const Range& range) { return Read(range); });
    status.Update(
        kChange.Register(manager_, [this](const Change& change) { return Apply(change); }));
    const auto scan = [this](const Range& range, decltype(kScan)::HandlerStream& stream,
                             grid::RequestContext&) {
      ++scans;
      const Block block = Read(range);
      return stream.WriteBlocking(block);
    };
    status.Update(kScan.Register(manager_, scan));
    return status.ok() ? manager_.StartListening().status() : status;
  }
  char Stored(Range range) {
    const std::lock_guard lock(mutex_);
    return stored_[range.offset];
  }

  const std::string url = "http://127.0.0.1:" + std::to_string(grid::live::FreePort());
  std::atomic<bool> next_flush_fails = false, flushes_time_out = false, writes_fail = false;
  std::atomic<int> scans = 0;

 private:
  Block Read(Range range) {
    const std::lock_guard lock(mutex_);
    return Block{range,
                 grid::Buffer::CopyOf(grid::AsBytes(cached_).subspan(range.offset, range.size))};
  }
  absl::Status Apply(const Change& change) {
    const std::lock_guard lock(mutex_);
    const auto [kind, range] = change.value;
    if (kind == Operation::kWrite) {
      if (writes_fail) return absl::InternalError("pwrite");
      cached_.replace(range.offset, range.size, change.attachment.text());
    }
    if (kind == Operation::kClearFlushError) flush_error_.Clear();
    if (kind != Operation::kFlush) return absl::OkStatus();
    const absl::Status status = flush_error_.Run([this] {
      if (next_flush_fails.exchange(false)) {
        cached_ = stored_;
        return absl::InternalError("fdatasync");
      }
      stored_ = cached_;
      return absl::OkStatus();
    });
    return flushes_time_out ? absl::DeadlineExceededError("the response is lost") : status;
  }

  std::mutex mutex_;
  std::string stored_ = std::string(kDeviceBytes, 'o'), cached_ = stored_;
  FlushError flush_error_;
  grid::Manager manager_{grid::ManagerOptions{.local = url, .log = grid::NullLog()}};
};

class BlockDeviceTest : public ::testing::Test {
 protected:
  void SetUp() override {
    constexpr std::chrono::seconds kLongTimeout{60};
    std::vector<std::string> urls;
    for (MemoryDisk& disk : disks_) {
      ASSERT_EQ(disk.Start(), absl::OkStatus());
      urls.push_back(disk.url);
    }
    device_.emplace(manager_, *grid::PeerGroup::Of(manager_, urls), kDeviceBytes, grid::NullLog(),
                    kLongTimeout);
    ASSERT_EQ(manager_.Start(), absl::OkStatus());
    for (const std::string& url : urls) {
      ASSERT_EQ(manager_.Connection(url).WaitConnectedBlocking(kLongTimeout), absl::OkStatus());
    }
  }

  // Waits for the replica that was not in the quorum.
  void Settle() {
    const Change nothing{{Operation::kNoOp}};
    for (const MemoryDisk& disk : disks_) {
      EXPECT_TRUE(kChange.CallBlocking(manager_.Connection(disk.url), nothing).ok());
    }
  }
  void Write(Range range, char byte) {
    const std::vector<uint8_t> bytes(range.size, byte);
    EXPECT_EQ(device_->Write(range, bytes.data()), absl::OkStatus());
    Settle();
  }
  absl::Status Flush() {
    absl::Status status = device_->Flush();
    Settle();
    return status;
  }
  bool RebuildAll() {
    const std::atomic<bool> stopping = false;
    absl::Status status;
    for (size_t i = 0; i < kReplicas; ++i) status.Update(device_->Rebuild(i, stopping));
    return status.ok();
  }
  // The distinct first bytes of enough reads to reach each replica. '!' stands for a lost region.
  std::string Reads(Range range) {
    std::string seen;
    std::vector<uint8_t> bytes(range.size);
    for (int i = 0; i < 12; ++i) {
      const absl::Status status = device_->Read(range, bytes.data());
      EXPECT_TRUE(status.ok() || IsLost(status)) << status;
      const char byte = status.ok() ? static_cast<char>(bytes[0]) : '!';
      if (seen.find(byte) == std::string::npos) seen += byte;
    }
    return seen;
  }
  int Copies() const { return disks_[0].scans + disks_[1].scans + disks_[2].scans; }

  std::array<MemoryDisk, kReplicas> disks_;
  std::optional<Device> device_;
  grid::Manager manager_{grid::ManagerOptions{.client = true, .log = grid::NullLog()}};
};

TEST_F(BlockDeviceTest, FailedFlushMakesOnlyUnflushedRegionsStale) {
  Write(kFirstBlock, 'a');
  EXPECT_TRUE(Flush().ok());
  Write(kSecondRegion, 'b');
  disks_[0].next_flush_fails = disks_[1].next_flush_fails = true;
  const absl::Status failed = Flush();
  EXPECT_FALSE(failed.ok() || IsLost(failed)) << failed;
  EXPECT_TRUE(Flush().ok());
  EXPECT_EQ(Reads(kSecondRegion), "b");
  EXPECT_TRUE(RebuildAll());
  EXPECT_EQ(Copies(), 2);
  for (MemoryDisk& disk : disks_) EXPECT_EQ(disk.Stored(kSecondRegion), 'b');
}

TEST_F(BlockDeviceTest, FlushTimeoutMakesNothingStale) {
  Write(kSecondRegion, 'a');
  disks_[0].flushes_time_out = true;
  EXPECT_TRUE(Flush().ok());
  disks_[0].flushes_time_out = false;
  EXPECT_TRUE(RebuildAll());
  EXPECT_EQ(Copies(), 0);
}

TEST_F(BlockDeviceTest, TimeoutDoesNotHideAFailedFlush) {
  Write(kSecondRegion, 'a');
  disks_[0].next_flush_fails = disks_[0].flushes_time_out = true;
  EXPECT_TRUE(Flush().ok());
  EXPECT_EQ(Reads(kSecondRegion), "a");
  disks_[0].flushes_time_out = false;
  EXPECT_FALSE(RebuildAll());
  EXPECT_TRUE(RebuildAll());
  EXPECT_EQ(disks_[0].Stored(kSecondRegion), 'a');
}

TEST_F(BlockDeviceTest, RebuildIsRepeatedIfItsFlushFails) {
  disks_[0].writes_fail = true;
  Write(kSecondRegion, 'a');
  EXPECT_TRUE(Flush().ok());
  disks_[0].writes_fail = false;
  disks_[0].next_flush_fails = true;
  EXPECT_FALSE(RebuildAll());
  EXPECT_EQ(Reads(kSecondRegion), "a");
  EXPECT_TRUE(RebuildAll());
  EXPECT_EQ(disks_[0].Stored(kSecondRegion), 'a');
}

TEST_F(BlockDeviceTest, FlushFailsIfOnlyStaleReplicasSucceed) {
  Write(kSecondRegion, 'a');
  disks_[0].next_flush_fails = disks_[1].next_flush_fails = true;
  disks_[2].flushes_time_out = true;
  EXPECT_FALSE(Flush().ok());
  EXPECT_FALSE(Flush().ok());
  disks_[2].flushes_time_out = false;
  EXPECT_TRUE(Flush().ok());
}

TEST_F(BlockDeviceTest, LostRegionFailsUntilAllOfItIsRewritten) {
  Write(kSecondRegion, 'a');
  for (MemoryDisk& disk : disks_) disk.next_flush_fails = true;
  EXPECT_FALSE(Flush().ok());
  EXPECT_TRUE(RebuildAll());
  EXPECT_TRUE(IsLost(Flush()));
  EXPECT_EQ(Reads(kFirstBlock), "o");
  Write({kRegionBytes, 4096}, 'b');
  EXPECT_EQ(Reads(kSecondRegion), "!");
  Write({kRegionBytes + 4096, 4096}, 'b');
  EXPECT_EQ(Reads(kSecondRegion), "b");
  EXPECT_TRUE(Flush().ok());
}

}  // namespace
}  // namespace block_device
