// Uploads to a quorum. Node 0 writes to nodes 0 to 2, each with a disk, and a second one on a subroute.
#include "grid/quorum_stream.h"

#include <gmock/gmock.h>

#include <array>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <functional>
#include <map>
#include <numeric>
#include <optional>
#include <string>
#include <vector>

#include "tests/scenario/calls/upload_kit.h"
#include "tests/scenario/leak_checks.h"
#include "tests/scenario/scenario.h"

namespace grid::quorum_stream_test {

using ::testing::AllOf;
using ::testing::HasSubstr;
using upload_kit::Chunk;
using upload_kit::Disk;
using upload_kit::Zeros;
using Fault = Disk::Fault;
using Writer = QuorumStream<Chunk, size_t>;

constexpr size_t kChunk = 4096;
constexpr int kFits = 16, kLarge = 60;  // chunks

class QuorumStreamTest : public ScenarioTest {
 protected:
  void Start(const Limits& limits = {}) {
    MakeAndStart({.nodes = 3,
                  .adjust =
                      [limits](int node, ManagerOptions& options) {
                        if (node == 0) options.limits = limits;
                      },
                  .setup =
                      [this](int node, Manager& manager) {
                        ASSERT_TRUE(disks_[node].Register(manager, upload_).ok());
                        ASSERT_TRUE(second_[node].Register(manager, upload_, "second").ok());
                      }});
    group_ = PeerGroup::Of(cluster().manager(0), {Name(0), Name(1), Name(2)}).value();
  }
  const std::string& Name(int node) { return cluster().name(node); }
  template <typename T>
  T Await(testing::Probe<T>& probe) {
    EXPECT_TRUE(cluster().RunUntil([&] { return probe.done(); }, minutes(2)));
    return std::move(probe.value());
  }
  auto Recorder() {
    results_.clear();
    return [this](const PeerResult<size_t>& result) {
      EXPECT_TRUE(results_.emplace(result.peer, result.response.status()).second);
    };
  }
  Writer Open(QuorumOptions quorum = {}, const OpenOptions& options = {}) {
    return group_->OpenQuorum(upload_, "a", quorum, Recorder(), options).value();
  }
  absl::Status Write(Writer& writer, int chunks, size_t bytes = kChunk) {
    for (int i = 0; i < chunks; ++i) {
      testing::Probe<absl::Status> written;
      writer.Write({i, Attachment(Zeros(bytes), nullptr)}, written.Handler());
      EXPECT_FALSE(written.done());
      if (absl::Status status = Await(written); !status.ok()) return status;
    }
    return absl::OkStatus();
  }
  Writer::Responses Finish(Writer& writer) {
    testing::Probe<Writer::Responses> finished;
    writer.Finish(finished.Handler());
    return Await(finished);
  }
  absl::Status Put(Writer writer, int chunks, size_t bytes = kChunk) {
    const absl::Status written = Write(writer, chunks, bytes);
    return written.ok() ? Finish(writer).status() : written;
  }
  absl::Status ResultOf(int node) {
    EXPECT_TRUE(cluster().RunUntil([&] { return results_.size() == 3; }, minutes(2)));
    return results_.at(Name(node));
  }
  static std::vector<int> Numbers(int chunks) {
    std::vector<int> numbers(chunks);
    std::iota(numbers.begin(), numbers.end(), 0);
    return numbers;
  }
  uint64_t OpenStreams() { return cluster().manager(0).Stats().total.outgoing_streams; }

  upload_kit::Upload upload_ =
      upload_kit::UploadWith({.bytes = 4 * kChunk, .max_bytes = kFits * kChunk});
  std::array<Disk, 3> disks_, second_;
  std::map<std::string, absl::Status> results_;
  std::optional<PeerGroup> group_;
};

TEST_F(QuorumStreamTest, CompletesWithTheFirstSuccesses_AndTheRestGoesOnWithoutTheHandle) {
  disks_[2].per_chunk = milliseconds(100);
  Start();
  std::optional<Writer> writer = Open();
  const TimePoint begun = cluster().Now();
  ASSERT_EQ(Write(*writer, kFits), absl::OkStatus());
  EXPECT_EQ(cluster().Now(), begun);
  const Writer::Responses acks = Finish(*writer);
  writer.reset();
  ASSERT_EQ(acks.value().size(), 2u);
  EXPECT_EQ((*acks)[1].peer, Name(1));
  EXPECT_EQ((*acks)[1].value, size_t{kFits});
  EXPECT_EQ(results_.size(), 2u);
  EXPECT_EQ(ResultOf(2), absl::OkStatus());
  for (Disk& disk : disks_) EXPECT_EQ(disk.files["a"], Numbers(kFits));
}

TEST_F(QuorumStreamTest, DefaultBacklogHolds16MiBWithoutACopy_AndAHungReplicaCosts2Seconds) {
  upload_ = upload_kit::UploadWith({});
  disks_[2].fault = Fault::kHangs;
  Start();
  Writer writer = Open();
  const TimePoint begun = cluster().Now();
  ASSERT_EQ(Write(writer, 16, 1 << 20), absl::OkStatus());
  EXPECT_EQ(cluster().Now(), begun);
  cluster().RunFor(seconds(1));
  EXPECT_LT(cluster().manager(0).Stats().buffer_bytes_in_use, 1u << 20);
  EXPECT_EQ(Put(std::move(writer), 6, 1 << 20), absl::OkStatus());
  EXPECT_GE(cluster().Now() - begun, seconds(3));
  EXPECT_LE(cluster().Now() - begun, milliseconds(3500));
  EXPECT_TRUE(absl::IsDeadlineExceeded(ResultOf(2)));
  EXPECT_THAT(ResultOf(2).message(), HasSubstr("straggler"));
  EXPECT_EQ(group_->Stats().dropped, 1u);
  cluster().RunFor(seconds(2));
  EXPECT_TRUE(disks_[2].files.empty());
}

TEST_F(QuorumStreamTest, OnlyOneUploadWaitsForAKnownStragglerWhileMemoryIsShort) {
  disks_[2] = {.fault = Fault::kHangs, .fault_after = 1};
  Start({.max_buffered_bytes = 2 * kFits * kChunk});
  const auto upload = [&] {
    const TimePoint begun = cluster().Now();
    EXPECT_EQ(Put(Open(), kLarge), absl::OkStatus());
    const Duration took = cluster().Now() - begun;
    EXPECT_FALSE(ResultOf(2).ok());
    return took;
  };
  EXPECT_GE(upload(), seconds(2));
  EXPECT_GE(upload(), seconds(2));

  Writer probe = group_->OpenQuorum(upload_, "probe", {}, [](const PeerResult<size_t>&) {}).value();
  int written = 0;
  const std::function<void(absl::Status)> write = [&](const absl::Status& status) {
    if (status.ok() && ++written < kLarge)
      probe.Write({0, Attachment(Zeros(kChunk), nullptr)}, write);
  };
  write(absl::OkStatus());
  cluster().RunFor(milliseconds(500));
  EXPECT_LE(upload(), milliseconds(400));
  EXPECT_LT(written, kLarge);
  EXPECT_TRUE(cluster().RunUntil([&] { return written == kLarge; }, seconds(2)));
}

TEST_F(QuorumStreamTest, HungUploadCostsTheNextOneNoCopy) {
  disks_[2] = {.fault = Fault::kHangs, .fault_after = 1};
  Start();
  ASSERT_EQ(Put(Open(), kFits + 6), absl::OkStatus());
  ASSERT_FALSE(ResultOf(2).ok());
  disks_[2].fault = Fault::kNone;
  disks_[2].per_chunk = milliseconds(300);
  ASSERT_EQ(Put(Open(), kFits + 6), absl::OkStatus());
  EXPECT_EQ(ResultOf(2), absl::OkStatus());
}

TEST_F(QuorumStreamTest, AttachmentIsInUseUntilTheLastTargetHasIt) {
  Start();
  cluster().Stall(0, 2);
  bool released = false;
  Writer writer = Open();
  testing::Probe<absl::Status> written;
  writer.Write({0, Attachment(Zeros(kChunk), [&] { released = true; })}, written.Handler());
  ASSERT_TRUE(Await(written).ok() && Finish(writer).ok());
  EXPECT_FALSE(released);
  cluster().Heal(0, 2);
  EXPECT_EQ(ResultOf(2), absl::OkStatus());
  EXPECT_TRUE(released);
}

// The program has one buffer, and so awaits the release of each write.
class OneBufferTest : public QuorumStreamTest {
 protected:
  // Returns the time that it has taken.
  Duration PutInTurn(bool reclaims) {
    Start();
    const TimePoint begun = cluster().Now();
    Writer writer = Open();
    for (int i = 0; i < kLarge; ++i) {
      testing::Probe<absl::Status> written;
      writer.Write({i, Attachment(Zeros(kChunk), [this] { ++released_; })}, written.Handler());
      if (reclaims) writer.Reclaim();
      EXPECT_EQ(Await(written), absl::OkStatus());
      if (!cluster().RunUntil([&] { return released_ > i; }, minutes(3))) return Duration::max();
    }
    EXPECT_TRUE(Finish(writer).ok());
    return cluster().Now() - begun;
  }

  int released_ = 0;
};

TEST_F(OneBufferTest, HungReplicaIsDroppedAfter2Seconds) {
  disks_[2].fault = Fault::kHangs;
  EXPECT_LT(PutInTurn(/*reclaims=*/true), milliseconds(2'300));
  EXPECT_THAT(ResultOf(2).ToString(), HasSubstr("straggler"));
  EXPECT_EQ(group_->Stats().dropped, 1u);
  EXPECT_EQ(group_->Stats().missed, 1u);
}

TEST_F(OneBufferTest, HungReplicaIsDroppedWithoutReclaimToo) {
  disks_[2].fault = Fault::kHangs;
  EXPECT_THAT(PutInTurn(/*reclaims=*/false),
              AllOf(::testing::Gt(seconds(60)), ::testing::Lt(seconds(123))));
}

TEST_F(OneBufferTest, SlowReplicaStays) {
  disks_[2].per_chunk = milliseconds(400);
  PutInTurn(/*reclaims=*/true);
  EXPECT_EQ(ResultOf(2), absl::OkStatus());
}

TEST_F(OneBufferTest, ReplicaWithOverHalfOfASlowPaceStays) {
  for (Disk& disk : disks_) disk.per_chunk = milliseconds(1'000);
  disks_[2].per_chunk = milliseconds(1'400);
  PutInTurn(/*reclaims=*/true);
  EXPECT_EQ(ResultOf(2), absl::OkStatus());
}

TEST_F(OneBufferTest, NeededReplicaStays) {
  disks_[1].fault = Fault::kFails;
  disks_[2].per_chunk = seconds(3);
  PutInTurn(/*reclaims=*/true);
  EXPECT_EQ(ResultOf(2), absl::OkStatus());
}

TEST_F(QuorumStreamTest, SlightlySlowerReplicaStays) {
  for (Disk& disk : disks_) disk.per_chunk = milliseconds(40);
  disks_[2].per_chunk = milliseconds(50);
  Start();
  EXPECT_EQ(Put(Open(), 400), absl::OkStatus());
  EXPECT_EQ(ResultOf(2), absl::OkStatus());
}

TEST_F(QuorumStreamTest, NeededReplicaIsAwaited_AndACancelledWriteSendsNothing) {
  Start();
  cluster().Stall(0, 2);
  Writer writer = Open({.count = 3});
  ASSERT_EQ(Write(writer, kFits + 1), absl::OkStatus());
  asio::cancellation_signal signal;
  testing::Probe<absl::Status> late;
  writer.Write({-1}, asio::bind_cancellation_slot(signal.slot(), late.Handler()));
  cluster().RunFor(seconds(5));
  EXPECT_THAT(Write(writer, 1).message(), HasSubstr("await it first"));
  EXPECT_THAT(Finish(writer).status().message(), HasSubstr("await it first"));
  signal.emit(asio::cancellation_type::terminal);
  const absl::Status cancelled = Await(late);
  EXPECT_TRUE(absl::IsCancelled(cancelled) && IsSafeToRetry(cancelled)) << cancelled;
  cluster().Heal(0, 2);
  EXPECT_EQ(Finish(writer).status(), absl::OkStatus());
  for (Disk& disk : disks_) EXPECT_EQ(disk.files["a"], Numbers(kFits + 1));
  EXPECT_THAT(Write(writer, 1).message(), HasSubstr("open another upload"));
}

TEST_F(QuorumStreamTest, TooFewTargetsCancelAll_AndTheErrorNamesEach) {
  disks_[1] = disks_[2] = {.fault = Fault::kFails, .fault_after = 3};
  Start();
  const absl::Status error = Put(Open(), kLarge);
  EXPECT_TRUE(absl::IsDataLoss(error)) << error;
  EXPECT_EQ(DeliveryOf(error), Delivery::kExecuted);
  EXPECT_THAT(error.message(),
              AllOf(HasSubstr(Name(0) + ": cancelled"), HasSubstr(Name(1) + ": bad sector"),
                    HasSubstr(Name(2) + ": bad sector")));
  EXPECT_EQ(results_.size(), 3u);
  cluster().RunFor(seconds(1));
  EXPECT_TRUE(disks_[0].files.empty());
}

TEST_F(QuorumStreamTest, TargetsThatAreKnownToBeDownLetNoOtherCommit) {
  Start();
  cluster().Kill(1);
  cluster().Kill(2);
  cluster().RunFor(milliseconds(10));
  Writer writer = Open();
  EXPECT_TRUE(absl::IsUnavailable(Finish(writer).status()));
  cluster().RunFor(seconds(1));
  EXPECT_TRUE(disks_[0].files.empty());
}

TEST_F(QuorumStreamTest, WrongHandlersFailWithTheRemedy) {
  Start();
  for (const auto& [fault, remedy] : {std::pair(Fault::kReturnsEarly, "must read to the end"),
                                      {Fault::kNoResult, "write one"},
                                      {Fault::kTwoResults, "only one"},
                                      {Fault::kTwoResults, "pipelined log"}}) {
    disks_[2].fault = fault;
    EXPECT_EQ(Put(Open(), kLarge), absl::OkStatus());
    EXPECT_THAT(ResultOf(2).message(), HasSubstr(remedy));
  }
}

TEST_F(QuorumStreamTest, DroppedHandleCancelsAll) {
  Start();
  {
    Writer writer = Open();
    ASSERT_EQ(Write(writer, 2), absl::OkStatus());
    cluster().RunFor(seconds(1));
  }
  cluster().RunFor(seconds(1));
  for (int node = 0; node < 3; ++node) {
    EXPECT_TRUE(absl::IsCancelled(ResultOf(node)));
    EXPECT_TRUE(disks_[node].files.empty());
  }
}

TEST_F(QuorumStreamTest, RestEndsAtTheDeadline_OrAfterTheTimeoutOfARequest_OrAtOnce) {
  disks_[2].fault = Fault::kHangs;
  Start();
  const auto seconds_of_rest = [&](QuorumOptions quorum, const OpenOptions& options) {
    const TimePoint begun = cluster().Now();
    EXPECT_EQ(Put(Open(quorum, options), 1), absl::OkStatus());
    EXPECT_EQ(DeliveryOf(ResultOf(2)), Delivery::kMaybeExecuted);
    return std::chrono::round<seconds>(cluster().Now() - begun).count();
  };
  EXPECT_EQ(seconds_of_rest({}, {}), 60);
  EXPECT_EQ(seconds_of_rest({}, {.timeout = seconds(90)}), 90);
  EXPECT_EQ(seconds_of_rest({.rest = QuorumOptions::Rest::kCancel}, {}), 0);
}

TEST_F(QuorumStreamTest, UploadsThatWaitForAHungDiskAreBounded_AndSpareTheOtherDisk) {
  disks_[2].fault = Fault::kHangs;
  Start({.max_buffered_bytes = 160 * kChunk});
  const auto put = [&](const PeerGroup& to, size_t bytes) {
    return Put(to.OpenQuorum(upload_, "a").value(), 1, bytes);
  };
  second_[2].per_chunk = seconds(10);
  ASSERT_EQ(put(group_->Subroute("second"), kChunk), absl::OkStatus());
  for (int i = 0; i < 50; ++i) ASSERT_EQ(put(*group_, kChunk - 1), absl::OkStatus());
  EXPECT_EQ(OpenStreams(), 1 + 160 / 4u);
  cluster().RunFor(seconds(2));
  ASSERT_EQ(put(*group_, kChunk - 1), absl::OkStatus());
  EXPECT_EQ(OpenStreams(), 1 + 160 / 16u);
  EXPECT_EQ(
      cluster().log(0).Count(Name(2) + " has failed a request that a quorum has accepted, and "
                                       "may lack data of handler 140 (upload): dropped"),
      1u);
  cluster().RunFor(seconds(10));
  EXPECT_EQ(second_[2].files.size(), 1u);
}

TEST_F(QuorumStreamTest, EmptyUploadsThatWaitForAHungDiskAreBoundedInNumber) {
  disks_[2].fault = Fault::kHangs;
  Start({.max_inflight = 400});
  for (int i = 0; i < 110; ++i)
    ASSERT_EQ(Put(group_->OpenQuorum(upload_, "a").value(), 1, 0), absl::OkStatus());
  EXPECT_EQ(OpenStreams(), 400 / 4u);
}

TEST_F(QuorumStreamTest, HealthyReplicaKeepsABurstOfUploads) {
  disks_[2].per_chunk = milliseconds(1500);
  Start();
  for (int i = 0; i < 300; ++i) {
    ASSERT_EQ(Put(group_->OpenQuorum(upload_, std::to_string(i)).value(), 1, 10), absl::OkStatus());
  }
  ASSERT_GT(OpenStreams(), 256u);
  cluster().RunFor(seconds(2));
  EXPECT_EQ(disks_[2].files.size(), 300u);
}

TEST_F(QuorumStreamTest, ReplicaThatCommitsLateGetsAllCopies_AndStandsInWithoutDelay) {
  disks_[2].per_chunk = milliseconds(10);
  disks_[2].commit = seconds(3);
  Start({.max_inflight = 16});
  for (int i = 0; i < 40; ++i) {
    ASSERT_EQ(Put(group_->OpenQuorum(upload_, std::to_string(i)).value(), 2), absl::OkStatus());
    cluster().RunFor(milliseconds(250));
  }
  ASSERT_GT(group_->Stats().dropped, 0u);
  disks_[1].fault = Fault::kHangs;
  const TimePoint begun = cluster().Now();
  EXPECT_EQ(Put(Open(), 2), absl::OkStatus());
  EXPECT_LT(cluster().Now() - begun, seconds(4));
  EXPECT_EQ(disks_[2].files.size(), 40 + 1u);
  disks_[1].fault = Fault::kNone;
  EXPECT_EQ(ResultOf(1), absl::OkStatus());
  EXPECT_EQ(disks_[1].files["a"], Numbers(2));
  ExpectWorkEnds(cluster());  // the handlers must end before their disks
}

TEST_F(QuorumStreamTest, ReplicaThatHasReadItsUploadsMayCommitThemLate) {
  upload_ = upload_kit::UploadWith({});
  disks_[2].commit = seconds(6);
  disks_[2].heeds_cancellation = true;
  Start({.max_buffered_bytes = 1000 * kChunk});
  size_t objects = 0;
  for (const auto& [chunks, bytes] : {std::pair{1, kChunk}, {8, kChunk}, {1, 10}}) {
    for (int i = 0; i < 400; ++i) {
      const std::string name = std::to_string(objects++);
      ASSERT_EQ(Put(group_->OpenQuorum(upload_, name).value(), chunks, bytes), absl::OkStatus());
      cluster().RunFor(milliseconds(10));
    }
    cluster().RunFor(seconds(40));
    EXPECT_EQ(disks_[2].files.size(), objects);
  }
}

TEST_F(QuorumStreamTest, UploadsThatAreReadAndNeverCommittedAreBounded) {
  disks_[2].commit = seconds(50);
  Start({.max_buffered_bytes = 160 * kChunk});
  const auto put_for = [&](seconds time) {
    for (int i = 0; i < time / milliseconds(20); ++i) {
      ASSERT_EQ(Put(group_->OpenQuorum(upload_, "a").value(), 1), absl::OkStatus());
      cluster().RunFor(milliseconds(20));
    }
  };
  put_for(seconds(5));
  EXPECT_LE(OpenStreams(), 160u);
  put_for(seconds(6));
  EXPECT_LE(OpenStreams(), 160 / 4u);
  cluster().RunFor(seconds(60));
}

TEST_F(QuorumStreamTest, WarningNamesAReplicaThatFailsWithAnyCode) {
  disks_[2].fault = Fault::kFails;
  Start();
  size_t warnings = 0;
  for (const absl::StatusCode code : {absl::StatusCode::kNotFound, absl::StatusCode::kCancelled}) {
    disks_[2].failure = absl::Status(code, "the bucket is missing");
    ASSERT_EQ(Put(group_->OpenQuorum(upload_, "a").value(), 1), absl::OkStatus());
    cluster().RunFor(minutes(2));
    EXPECT_EQ(cluster().log(0).Count("(upload): the bucket is missing"), ++warnings);
  }
}

TEST_F(QuorumStreamTest, ReplicaWithStuckStreamsStandsInAtOnce) {
  disks_[2].fault = Fault::kHangs;
  Start({.max_inflight = 16});
  const auto put = [&] { return Put(group_->OpenQuorum(upload_, "a").value(), 1); };
  for (int i = 0; i < 6; ++i) ASSERT_EQ(put(), absl::OkStatus());
  ASSERT_GT(group_->Stats().dropped, 0u);
  std::swap(disks_[1].fault, disks_[2].fault);
  const TimePoint begun = cluster().Now();
  EXPECT_EQ(Put(Open(), 1), absl::OkStatus());
  EXPECT_LT(cluster().Now() - begun, seconds(1));
  disks_[1].fault = Fault::kNone;
  EXPECT_EQ(ResultOf(1), absl::OkStatus());
  ExpectWorkEnds(cluster());
}

TEST_F(QuorumStreamTest, StatsShowTheBacklogs_AndCountASharedMessageOnce) {
  for (Disk& disk : disks_) disk.per_chunk = seconds(1);
  Start();
  const auto counted = [&] { return cluster().manager(0).Stats().upload_backlog_bytes; };
  Writer writer = Open();
  ASSERT_EQ(Write(writer, kFits), absl::OkStatus());
  EXPECT_GT(counted(), kFits / 2 * kChunk);
  EXPECT_LE(counted(), kFits * (kChunk + 1));
  writer.Cancel();
  EXPECT_EQ(counted(), 0u);
}

// Node 2 still writes its copy when the writer's manager ends.
class CutCopyTest : public QuorumStreamTest {
 protected:
  void PutBesideASlowDisk(QuorumOptions quorum = {}) {
    disks_[2].per_chunk = seconds(10);
    Start();
    ASSERT_EQ(Put(group_->OpenQuorum(upload_, "a", quorum).value(), 1), absl::OkStatus());
  }
  size_t Warnings() { return cluster().log(0).Count(Name(2) + " has failed a request"); }
};

TEST_F(CutCopyTest, DrainWarns_AndDoesNotWait) {
  PutBesideASlowDisk();
  const TimePoint begun = cluster().Now();
  cluster().StopGracefully(0, seconds(30));
  EXPECT_LT(cluster().Now() - begun, seconds(1));
  EXPECT_EQ(Warnings(), 1u);
}

TEST_F(CutCopyTest, StopWarns) {
  PutBesideASlowDisk();
  cluster().Stop(0);
  EXPECT_EQ(Warnings(), 1u);
}

TEST_F(CutCopyTest, RemovedPeerCausesNoWarning) {
  PutBesideASlowDisk();
  ASSERT_EQ(cluster().manager(0).RemovePeer(Name(2)), absl::OkStatus());
  cluster().Stop(0);
  EXPECT_EQ(Warnings(), 0u);
}

TEST_F(CutCopyTest, CancelledRestCausesNoWarning) {
  PutBesideASlowDisk({.rest = QuorumOptions::Rest::kCancel});
  cluster().Stop(0);
  EXPECT_EQ(Warnings(), 0u);
}

TEST_F(QuorumStreamTest, RefusalIsTheResultOfEachTarget) {
  Start();
  const absl::Status refusal = group_->OpenQuorum(upload_, "a", {.count = 4}, Recorder()).status();
  EXPECT_THAT(refusal.message(), HasSubstr("the group has 3 peers"));
  EXPECT_TRUE(results_.empty());
  EXPECT_EQ(ResultOf(1), refusal);
  const std::vector<PeerRequest<std::string>> twice = {{Name(1)}, {Name(1)}};
  EXPECT_THAT(group_->OpenQuorumEach(upload_, twice).status().message(), HasSubstr("occurs twice"));
}

TEST_F(QuorumStreamTest, EachTargetOfAViewGetsItsOwnMessages_FromABlockingThread) {
  Start();
  const PeerGroup view = group_->View({Name(0), Name(2)}).value();
  const std::vector<PeerRequest<std::string>> targets = {
      {Name(0), "", "x"}, {Name(2), "", "y"}, {Name(2), "second", "z"}};
  auto writer = view.OpenQuorumEach(upload_, targets, {.count = 3}).value();
  const std::vector<Chunk> shards = {{1}, {2}, {3}};
  EXPECT_THAT(writer.WriteBlocking(shards).message(), HasSubstr("use a completion or a coroutine"));
  const SingleFunction put = [&](BytesView, RequestContext&) -> RawReply {
    EXPECT_THAT(writer.WriteBlocking(std::span(shards).first(2)).message(),
                HasSubstr("one for each"));
    EXPECT_EQ(writer.WriteBlocking(shards, milliseconds(0)), absl::OkStatus());
    const auto acks = writer.FinishBlocking();
    for (const auto& ack : acks.value()) EXPECT_EQ(ack.subroute, targets[ack.index].subroute);
    return Buffer::CopyOf(std::to_string(acks->size()));
  };
  ASSERT_TRUE(cluster().manager(0).RegisterSingle({.id = HandlerId{141}}, put).ok());
  EXPECT_EQ(Text(cluster().Call(1, 0, HandlerId{141}, {})), "3");
  EXPECT_EQ(disks_[0].files["x"], std::vector{1});
  EXPECT_EQ(disks_[2].files["y"], std::vector{2});
  EXPECT_EQ(second_[2].files["z"], std::vector{3});
}

TEST_F(QuorumStreamTest, BlockingCallsTimeOut_AndTheParentCancels) {
  disks_[1].fault = disks_[2].fault = Fault::kHangs;
  Start();
  absl::Status timed_out, cancelled;
  const SingleFunction put = [&](BytesView, RequestContext& context) -> RawReply {
    const Chunk chunk{0, Attachment(Zeros(kChunk), nullptr)};
    Writer first = group_->OpenQuorum(upload_, "a").value();
    while (timed_out.ok()) timed_out = first.WriteBlocking(chunk, seconds(3));
    EXPECT_TRUE(absl::IsDeadlineExceeded(first.FinishBlocking(seconds(3)).status()));
    Writer second = group_->OpenQuorum(upload_, "b", {}, {.parent = context}).value();
    while (cancelled.ok()) cancelled = second.WriteBlocking(chunk);
    return Buffer();
  };
  ASSERT_TRUE(cluster().manager(0).RegisterSingle({.id = HandlerId{141}}, put).ok());
  asio::cancellation_signal signal;
  ReplyProbe reply;
  cluster().Peer(1, 0).Request(HandlerId{141}, BytesView(), {},
                               asio::bind_cancellation_slot(signal.slot(), reply.Handler()));
  cluster().RunFor(seconds(10));
  signal.emit(asio::cancellation_type::terminal);
  cluster().RunFor(seconds(2));
  EXPECT_TRUE(absl::IsDeadlineExceeded(timed_out) && IsSafeToRetry(timed_out)) << timed_out;
  EXPECT_TRUE(absl::IsCancelled(cancelled)) << cancelled;
}

TEST_F(QuorumStreamTest, HandleOutlivesItsManager) {
  Start();
  Writer writer = Open();
  ASSERT_EQ(Write(writer, 1), absl::OkStatus());
  cluster().Stop(0);
  EXPECT_EQ(results_.size(), 3u);
  EXPECT_FALSE(writer.FinishBlocking().ok());
}

}  // namespace grid::quorum_stream_test
