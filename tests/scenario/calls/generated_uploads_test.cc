// Generated uploads to a quorum: each seed draws sizes, rates, latencies, windows, faults, cancellations
// and stops. A third of the seeds have healthy replicas that are all equally slow. A second test draws a
// sustained load of many uploads beside a slower replica.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/quorum_stream.h"
#include "grid/testing/random.h"
#include "grid/with_timeout.h"
#include "tests/scenario/calls/upload_kit.h"
#include "tests/scenario/leak_checks.h"
#include "tests/scenario/run_seeds.h"

namespace grid::generated_uploads_test {

using namespace std::chrono_literals;
using upload_kit::Chunk;
using upload_kit::Disk;

// Node 0 writes. Target i is a disk of node i % kNodes.
class UploadRun {
 public:
  explicit UploadRun(uint64_t seed) : seed_(seed), random_(seed) {}

  void Go() {
    Start();
    for (int i = 1 + static_cast<int>(random_.Below(3)); i > 0; --i) {
      Object& object = objects_.emplace_back();
      object.name = std::to_string(i);
      object.results.resize(disks_.size());
      object.lead.resize(disks_.size());
      cluster_->Spawn(Put(object));
    }
    for (uint64_t faults = healthy_ ? 0 : random_.Below(3); faults > 0; --faults) InjectFault();
    ASSERT_TRUE(cluster_->RunUntil([&] { return AllHaveEnded(); }, 1h));
    cluster_->network().HealAll();
    ExpectWorkEnds(*cluster_);
    for (const Object& object : objects_) Check(object);
    cluster_.reset();
    EXPECT_EQ(attached_, 0u);
  }
  const std::string& story() const { return story_; }

 private:
  static constexpr int kNodes = 4;
  struct Object {
    std::string name;
    size_t needed = 0, written = 0, bytes = 0;
    bool finishes = false;
    std::optional<absl::Status> outcome;
    std::vector<size_t> acknowledged;                // targets
    std::vector<std::vector<absl::Status>> results;  // of each target
    std::vector<size_t> lead;  // the most bytes that the writer was ahead of each
  };

  template <typename... Parts>
  void Note(const Parts&... parts) {
    absl::StrAppend(&story_, parts..., "\n");
  }
  Duration AnyTime(Duration most) {
    return random_.Between(Duration(0), most) / (1 << random_.Below(10));
  }
  int NumberFor(size_t chunk, size_t target) const {
    return static_cast<int>(10 * chunk + (each_ ? target : 0));
  }
  std::string SubrouteOf(size_t target) const { return each_ ? absl::StrCat("disk", target) : ""; }

  void Start() {
    Note(healthy_ ? "healthy" : "faulty", each_ ? ", each" : "", ", window ", window_,
         ", chunks up to ", largest_);
    disks_.resize(2 + random_.Below(each_ ? 5 : kNodes - 1));
    const Duration usual = AnyTime(4s);
    for (Disk& disk : disks_) {
      disk.per_chunk = healthy_ || random_.OneIn(2) ? usual : AnyTime(4s);
      if (!healthy_ && random_.OneIn(3)) {
        constexpr Disk::Fault kFaults[] = {Disk::Fault::kHangs, Disk::Fault::kFails,
                                           Disk::Fault::kReturnsEarly, Disk::Fault::kFailsToCommit};
        disk.fault = kFaults[random_.Below(std::size(kFaults))];
        disk.fault_after = random_.Below(20);
      }
      Note("disk: ", disk.per_chunk.count(), " ns, fault ", static_cast<int>(disk.fault), " after ",
           disk.fault_after);
    }
    const Duration latency = 10us + AnyTime(100ms);
    cluster_.emplace(testing::ClusterOptions{
        .nodes = kNodes,
        .seed = seed_,
        .network = {.min_latency = latency / 2,
                    .max_latency = latency,
                    .bytes_per_second =
                        random_.OneIn(2) ? 0 : uint64_t{200'000} << random_.Below(10)},
        .interleave = random_.OneIn(2),
        .setup = [this](int node, Manager& manager) {
          for (size_t i = node; i < disks_.size(); i += kNodes) {
            const StreamWindow window{.bytes = window_ >> random_.Below(4), .max_bytes = 0};
            EXPECT_TRUE(
                disks_[i].Register(manager, upload_kit::UploadWith(window), SubrouteOf(i)).ok());
          }
        }});
    ASSERT_TRUE(cluster_->StartAll());
  }

  void InjectFault() {
    cluster_->RunFor(AnyTime(10s));
    const int node = static_cast<int>(random_.Below(kNodes)), other = std::max(node, 1);
    const uint64_t fault = random_.Below(5);
    Note("fault ", fault, " at node ", node);
    if (fault == 0) return cluster_->Sever(0, other);
    if (fault == 1) return cluster_->Stall(0, other);
    if (fault == 2) return cluster_->network().HealAll();
    if (!cluster_->running(node)) return;
    if (node != 0) return fault == 3 ? cluster_->Kill(node) : cluster_->Stop(node);
    // A stopped manager completes on a background thread, so the writers must not use it again.
    stops_ = true;
    cluster_->Stop(0);
  }

  asio::awaitable<void> Put(Object& object) {
    QuorumOptions quorum{.count = random_.Below(disks_.size() + 1)};
    if (!healthy_ && random_.OneIn(5)) quorum.rest = QuorumOptions::Rest::kCancel;
    object.needed = quorum.count != 0 ? quorum.count : disks_.size() / 2 + 1;
    OpenOptions options;
    if (healthy_) options.timeout = 1h;
    if (!healthy_ && random_.OneIn(4))
      options.timeout = 1ms + std::chrono::ceil<std::chrono::milliseconds>(AnyTime(60s));
    std::vector<std::string> hosts;
    std::vector<PeerRequest<std::string>> targets;
    for (size_t i = 0; i < disks_.size(); ++i) {
      if (i < kNodes) hosts.push_back(cluster_->name(static_cast<int>(i)));
      targets.push_back({hosts[i % kNodes], SubrouteOf(i), object.name});
    }
    const PeerGroup group = PeerGroup::Of(cluster_->manager(0), hosts).value();
    const auto upload = upload_kit::UploadWith({.bytes = window_ / 8, .max_bytes = window_});
    const auto on_result = [this, &object](const auto& result) {
      object.results[TargetOf(result)].push_back(result.response.status());
    };
    auto writing =
        each_ ? Write(object,
                      group.OpenQuorumEach(upload, targets, quorum, on_result, options).value())
              : Write(object,
                      group.OpenQuorum(upload, object.name, quorum, on_result, options).value());
    const absl::Status outcome = co_await std::move(writing);
    object.outcome = outcome;
    Note("object ", object.name, ": ", object.written, " chunks, ", outcome.ToString());
  }

  template <bool kEach>
  asio::awaitable<absl::Status> Write(Object& object, QuorumStream<Chunk, size_t, kEach> upload) {
    const size_t chunks = random_.Below(50);
    const size_t cancels_at = !healthy_ && random_.OneIn(6) ? random_.Below(50) : SIZE_MAX;
    const Duration pause = random_.OneIn(3) ? AnyTime(3s) : 0s;
    const Duration timeout = random_.OneIn(3) ? 200ms + AnyTime(5s) : 1min;
    TimePoint progress = cluster_->Now();
    while (object.written < chunks) {
      if (pause > 0s) std::ignore = co_await Sleep(pause);
      if (stops_ || (object.written == cancels_at && random_.OneIn(2)))
        co_return absl::AbortedError("dropped");
      if (object.written == cancels_at) upload.Cancel();
      const size_t size = random_.Below(largest_ + 1);
      std::vector<Chunk> shards;
      for (size_t i = 0; i < (kEach ? disks_.size() : 1); ++i) {
        attached_ += size;
        shards.push_back(
            {NumberFor(object.written, i),
             Attachment(upload_kit::Zeros(size), [this, size] { attached_ -= size; })});
      }
      std::optional<asio::awaitable<absl::Status>> write;
      if constexpr (kEach) {
        write.emplace(upload.Write(shards));
      } else {
        write.emplace(upload.Write(shards[0]));
      }
      shards.clear();
      auto limited = WithTimeout(timeout, *std::move(write));
      const absl::Status written = co_await std::move(limited);
      const bool timed_out = absl::IsDeadlineExceeded(written) && IsSafeToRetry(written);
      if (timed_out && cluster_->Now() - progress < 30s) continue;
      if (!written.ok()) co_return written;
      progress = cluster_->Now();
      ++object.written;
      object.bytes += size;
      CheckMemory(object);
    }
    if (stops_) co_return absl::AbortedError("dropped");
    object.finishes = true;
    auto finish = WithTimeout(healthy_ ? 1h : 1ms + AnyTime(10min), upload.Finish());
    const auto acks = co_await std::move(finish);
    if (!acks.ok()) co_return acks.status();
    for (const auto& ack : *acks) {
      EXPECT_EQ(ack.value, chunks);
      EXPECT_EQ(object.results[TargetOf(ack)].size(), 1u) << "on_result precedes the completion";
      object.acknowledged.push_back(TargetOf(ack));
    }
    co_return absl::OkStatus();
  }

  template <typename Result>
  size_t TargetOf(const Result& result) const {
    if constexpr (requires { result.index; }) return result.index;
    for (int node = 0;; ++node) {
      if (cluster_->name(node) == result.peer) return node;
    }
  }

  // A backlog and a window, which each take one more message, and the message of the last write.
  size_t MostLead() const { return 2 * window_ + 3 * std::max<size_t>(largest_, 128); }
  void CheckMemory(Object& object) {
    for (size_t i = 0; i < disks_.size(); ++i)
      object.lead[i] = std::max(object.lead[i], object.bytes - disks_[i].read[object.name]);
    EXPECT_LE(attached_, objects_.size() * disks_.size() * (MostLead() + largest_));
  }

  bool AllHaveEnded() const {
    return std::all_of(objects_.begin(), objects_.end(), [](const Object& object) {
      return object.outcome.has_value() &&
             std::none_of(object.results.begin(), object.results.end(),
                          [](const auto& of) { return of.empty(); });
    });
  }

  void Check(const Object& object) {
    SCOPED_TRACE("object " + object.name);
    EXPECT_TRUE(object.outcome->ok() || !healthy_) << *object.outcome;
    EXPECT_EQ(object.acknowledged.size(), object.outcome->ok() ? object.needed : 0);
    for (size_t i = 0; i < disks_.size(); ++i) {
      SCOPED_TRACE(absl::StrCat("target ", i));
      ASSERT_EQ(object.results[i].size(), 1u);
      const absl::Status& result = object.results[i][0];
      const auto acks = std::count(object.acknowledged.begin(), object.acknowledged.end(), i);
      EXPECT_LE(acks, result.ok() ? 1 : 0) << result;
      EXPECT_TRUE(result.ok() || !healthy_) << result;
      const auto file = disks_[i].files.find(object.name);
      if (file == disks_[i].files.end()) {
        EXPECT_FALSE(result.ok());
        continue;
      }
      std::vector<int> whole;
      for (size_t chunk = 0; chunk < object.written; ++chunk) whole.push_back(NumberFor(chunk, i));
      EXPECT_TRUE(object.finishes);
      EXPECT_EQ(file->second, whole);
      EXPECT_LE(object.lead[i], MostLead());
      EXPECT_TRUE(result.ok() || !IsSafeToRetry(result)) << result;
      EXPECT_TRUE(object.outcome->ok() || !IsSafeToRetry(*object.outcome)) << *object.outcome;
    }
  }

  const uint64_t seed_;
  testing::Random random_;
  const bool healthy_ = random_.OneIn(3), each_ = random_.OneIn(2);
  const size_t window_ = size_t{2048} << random_.Below(5),
               largest_ = size_t{64} << random_.Below(10);
  std::string story_;
  std::vector<Disk> disks_;
  std::deque<Object> objects_;
  size_t attached_ = 0;  // bytes that have not been released
  bool stops_ = false;
  std::optional<CheckedCluster> cluster_;
};

TEST(GeneratedUploads, KeepTheirPromises) { RunSeeds<UploadRun>(20); }

// Writers on node 0 upload one object after another to two of three disks, of which the last is slower.
// A quarter of the seeds have more and larger objects in flight than the writer's budget holds.
class SustainedRun {
 public:
  explicit SustainedRun(uint64_t seed) : seed_(seed), random_(seed) {}

  void Go() {
    Start();
    for (; running_ < writers_; ++running_) cluster_->Spawn(WriteObjects());
    if (crowded_) {
      RunUntilBegun(writers_ + 2);
    } else {
      CheckShare();
      CheckRecovery();
    }
    ends_ = true;
    ASSERT_TRUE(cluster_->RunUntil([&] { return running_ == 0; }, 1h));
    ExpectWorkEnds(*cluster_);
    EXPECT_EQ(cluster_->manager(0).Stats().upload_backlog_bytes, 0u);
    for (size_t object = recovered_; object < begun_; ++object)
      EXPECT_TRUE(disks_[2].files.contains(std::to_string(object))) << "object " << object;
    for (const Disk& disk : disks_) {
      for (const auto& [name, file] : disk.files) EXPECT_EQ(file.size(), chunks_) << name;
    }
  }
  std::string story() const {
    return absl::StrCat(crowded_ ? "crowded" : "steady", each_ ? ", each" : "", ", ", writers_,
                        " writers, ", chunks_, " chunks of ", chunk_, ", window ", window_,
                        ", budget ", budget_, ", ", per_object_ / 1ms, " ms or ", slower_percent_,
                        " % more for an object");
  }

 private:
  size_t Draw(int64_t least, int64_t most) { return random_.Between(least, most); }

  void Start() {
    cluster_.emplace(testing::ClusterOptions{
        .nodes = 4,
        .seed = seed_,
        .network = {.min_latency = 50us, .max_latency = 200us},
        .interleave = random_.OneIn(2),
        .adjust =
            [this](int node, ManagerOptions& options) {
              if (node == 0) options.limits.max_buffered_bytes = budget_;
            },
        .setup =
            [this](int node, Manager& manager) {
              if (node == 0) return;
              const auto upload = upload_kit::UploadWith({.bytes = window_, .max_bytes = 0});
              EXPECT_TRUE(disks_[node - 1].Register(manager, upload).ok());
            }});
    for (Disk& disk : disks_) {
      disk.clock = &cluster_->clock();
      disk.per_chunk = per_object_ / chunks_;
    }
    disks_[2].per_chunk += disks_[2].per_chunk * slower_percent_ / 100;
    ASSERT_TRUE(cluster_->StartAll());
    const std::vector hosts = {cluster_->name(1), cluster_->name(2), cluster_->name(3)};
    group_ = PeerGroup::Of(cluster_->manager(0), hosts).value();
  }
  void RunUntilBegun(size_t objects) {
    ASSERT_TRUE(cluster_->RunUntil([&] { return begun_ >= objects; }, 1h));
  }

  void CheckShare() {
    ASSERT_TRUE(cluster_->RunUntil([&] { return group_->Stats().dropped > 0; }, 10min));
    // A replica still reads the first window of a cancelled stream, so small objects have no such bound.
    if (!large_) return;
    // Count once the streams of the first overflow have ended.
    const size_t settled = disks_[2].files.size() + 2 * trailing_;
    ASSERT_TRUE(cluster_->RunUntil([&] { return disks_[2].files.size() > settled; }, 1h));
    const size_t before = disks_[2].files.size();
    const size_t possible = 4 * trailing_;
    cluster_->RunFor(disks_[2].per_chunk * chunks_ * possible);
    EXPECT_GE(disks_[2].files.size() - before, possible / 2) << "of " << possible;
  }
  void CheckRecovery() {
    disks_[2].per_chunk = disks_[0].per_chunk / 4;
    cluster_->RunFor(std::max(disks_[2].free_at - cluster_->Now(), Duration(0)) +
                     per_object_ * trailing_);
    recovered_ = begun_;
    RunUntilBegun(begun_ + trailing_);
  }

  asio::awaitable<void> WriteObjects() {
    const auto upload = upload_kit::UploadWith({.bytes = window_});
    while (!ends_) {
      const std::string name = std::to_string(begun_++);
      std::vector<PeerRequest<std::string>> targets;
      for (const std::string& host : group_->Peers()) targets.push_back({host, "", name});
      auto writing = each_ ? Write(group_->OpenQuorumEach(upload, targets).value())
                           : Write(group_->OpenQuorum(upload, name).value());
      const absl::Status outcome = co_await std::move(writing);
      EXPECT_EQ(outcome, absl::OkStatus()) << "object " << name;
      ends_ |= !outcome.ok();
    }
    --running_;
  }

  template <bool kEach>
  asio::awaitable<absl::Status> Write(QuorumStream<Chunk, size_t, kEach> upload) {
    const auto attached = std::make_shared<size_t>(0);
    const auto entry = attached_.insert(attached_.end(), attached);
    absl::Status status;
    for (size_t n = 0; n < chunks_ && status.ok(); ++n) {
      std::vector<Chunk> shards;
      for (size_t i = 0; i < shards_; ++i) {
        *attached += chunk_;
        const auto release = [attached, size = chunk_] { *attached -= size; };
        shards.push_back(
            {static_cast<int>(n), Attachment(upload_kit::Zeros(chunk_), release).Unchecked()});
      }
      if constexpr (kEach) {
        status = co_await upload.Write(shards);
      } else {
        status = co_await upload.Write(shards[0]);
      }
      if (crowded_) CheckBound();
    }
    const auto acks = co_await upload.Finish();
    attached_.erase(entry);
    co_return acks.status();
  }

  // Beyond half of the budget, each backlog may hold 256 KiB and two messages. A window and the message
  // of a waiting write are attached too, but belong to no backlog.
  void CheckBound() {
    const size_t backlogs = writers_ * shards_, message = chunk_ + 8;
    const size_t bound = budget_ / 2 + backlogs * ((256 << 10) + 2 * message);
    size_t attached = 0;
    for (const auto& bytes : attached_) attached += *bytes;
    EXPECT_LE(attached, bound + backlogs * (window_ + 2 * message));
    EXPECT_LE(cluster_->manager(0).Stats().upload_backlog_bytes, bound);
  }

  const uint64_t seed_;
  testing::Random random_;
  const bool crowded_ = random_.OneIn(4), each_ = random_.OneIn(2);
  const size_t shards_ = each_ ? 3 : 1, writers_ = crowded_ ? Draw(4, 8) : Draw(1, 4);
  const bool large_ = !crowded_ && random_.OneIn(2);  // objects of 20 windows or more
  const size_t chunks_ = crowded_ || large_ ? Draw(20, 30) : Draw(2, 6);
  const size_t chunk_ = (crowded_ ? Draw(32, 64) : Draw(4, 8)) << 10;
  const size_t window_ = large_ ? chunk_ : chunk_ * Draw(1, crowded_ ? 2 : 8);
  const size_t trailing_ = Draw(8, 16);  // about so many whole objects may go on after their quorum
  const size_t budget_ = crowded_ ? Draw(1, 4) << 20 : 4 * trailing_ * chunks_ * chunk_;
  const size_t slower_percent_ = random_.OneIn(2) ? Draw(15, 50) : Draw(50, large_ ? 100 : 300);
  const Duration per_object_ = random_.Between(10ms, 200ms);
  std::array<Disk, 3> disks_;
  size_t running_ = 0, begun_ = 0;
  size_t recovered_ = SIZE_MAX;  // the first object since the slower disk has caught up
  bool ends_ = false;
  std::list<std::shared_ptr<size_t>> attached_;  // the bytes of each upload that awaits its quorum
  std::optional<CheckedCluster> cluster_;
  std::optional<PeerGroup> group_;
};

TEST(GeneratedUploads, HoldUnderSustainedLoad) { RunSeeds<SustainedRun>(12); }

}  // namespace grid::generated_uploads_test
