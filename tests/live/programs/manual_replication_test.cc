// The examples of grid/docs/replication.md. A block "cpp NAME" there equals the lines between the
// two markers of that name here.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "grid/manager.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/live/default_pair.h"
#include "tests/live/tools_fixture.h"

namespace grid::manual_replication {
namespace {

using namespace std::chrono_literals;
namespace asio = boost::asio;

// [pipelined-log]
struct LogEntry {
  uint64_t index = 0;
  std::string data;
  MSGPACK_DEFINE_MAP(index, data);
};
constexpr grid::SingleHandler<LogEntry, grid::NoPayload> kAppend{grid::HandlerId{1}.Ordered()};

using Ack = std::future<absl::StatusOr<grid::NoPayload>>;

// The leader sends each entry without waiting for the response to the previous one.
std::vector<Ack> Replicate(const grid::Subroute& follower, const std::vector<LogEntry>& entries) {
  std::vector<Ack> acks;
  acks.reserve(entries.size());
  for (const LogEntry& entry : entries) {
    acks.push_back(kAppend.Call(follower, entry, {}, asio::use_future));
  }
  return acks;
}
// [pipelined-log]

using AppendReply = decltype(kAppend)::Reply;

class FollowerLog {
 public:
  void Push(LogEntry entry, AppendReply reply) {
    std::unique_lock lock(mutex_);
    if (entry.index != next_index_) {
      lock.unlock();
      return reply(absl::FailedPreconditionError("not the next entry"));
    }
    ++next_index_;
    entries_.push_back(std::move(entry));
    replies_.push_back(std::move(reply));
  }

  // The disk's thread calls this repeatedly. One sync covers all entries that have arrived.
  void Commit(const std::function<void(const std::vector<LogEntry>&)>& write_and_sync) {
    std::unique_lock lock(mutex_);
    const std::vector<LogEntry> entries = std::exchange(entries_, {});
    std::vector<AppendReply> replies = std::exchange(replies_, {});
    lock.unlock();
    if (!entries.empty()) write_and_sync(entries);
    for (AppendReply& reply : replies) reply(absl::OkStatus());
  }

 private:
  std::mutex mutex_;
  uint64_t next_index_ = 1;
  std::vector<LogEntry> entries_;
  std::vector<AppendReply> replies_;
};

// The leader calls over peer.Subroute(group).
absl::Status OpenGroup(grid::Manager& manager, const std::string& group, FollowerLog& log) {
  const auto push = [&log](LogEntry entry, grid::RequestContext&, AppendReply reply) {
    log.Push(std::move(entry), std::move(reply));
  };
  return kAppend.RegisterStarter(manager, push, {.subroute = group});
}

// The group's log must live, and keep committing, until `closed` is true.
absl::Status CloseGroup(grid::Manager& manager, const std::string& group,
                        std::atomic<bool>& closed) {
  return manager.Unregister(kAppend.id(), group, [&closed] { closed = true; });
}

// The leader sends its term, and gets that of the follower.
constexpr grid::SingleHandler<uint64_t, uint64_t> kHeartbeat{grid::HandlerId{2}};
// The snapshot's last index opens the stream, and its chunks follow.
constexpr grid::StreamHandler<uint64_t, std::string, grid::NoPayload> kSnapshot{grid::HandlerId{3}};

absl::StatusOr<uint64_t> SendHeartbeat(const grid::Connection& follower, uint64_t term,
                                       std::chrono::milliseconds timeout) {
  return kHeartbeat.CallBlocking(follower, term,
                                 {.timeout = timeout, .priority = grid::Priority::kUrgent});
}

absl::Status SendSnapshot(const grid::Connection& follower, uint64_t last_index,
                          const std::vector<std::string>& chunks) {
  auto stream = kSnapshot.Open(follower, last_index, {.priority = grid::Priority::kBulk});
  if (!stream.ok()) return stream.status();
  for (const std::string& chunk : chunks) {
    if (absl::Status written = stream->WriteBlocking(chunk); !written.ok()) return written;
  }
  stream->CloseSend();
  return stream->ReadBlocking().status();  // the result of the follower's handler
}

struct Block {
  uint64_t number = 0;
  std::string data;
  MSGPACK_DEFINE_MAP(number, data);
};
constexpr grid::SingleHandler<Block, grid::NoPayload> kWrite{grid::HandlerId{4}.Ordered()};

// Many threads may call this at once, for different blocks.
// The writers survive a reconnect, and a restart of the server. They end when their own manager stops, or
// the peer is removed.
absl::Status WriteBlock(const grid::Connection& disk, const Block& block,
                        std::chrono::milliseconds timeout) {
  const grid::RequestOptions options{.wait_for_ready = true,
                                     .deadline = std::chrono::steady_clock::now() + timeout};
  while (true) {
    absl::Status status = kWrite.CallBlocking(disk, block, options).status();
    if (!absl::IsUnavailable(status) || grid::DeliveryOf(status) == grid::Delivery::kExecuted)
      return status;
    if (disk.state() == grid::ConnectionState::kShutdown) return status;
    if (std::chrono::steady_clock::now() >= options.deadline) return status;
    std::this_thread::sleep_for(10ms);
  }
}

// [block-then-respond]
// `write` may block. The strand runs the group's writes one at a time, in the order of the line.
absl::Status OpenBlockingGroup(grid::Manager& manager, const std::string& group,
                               asio::thread_pool& pool,
                               const std::function<void(LogEntry, AppendReply)>& write) {
  const auto start = [write, strand = asio::make_strand(pool)](
                         LogEntry entry, grid::RequestContext&, AppendReply reply) {
    asio::post(strand, [write, entry = std::move(entry), reply = std::move(reply)]() mutable {
      write(std::move(entry), std::move(reply));  // keeps the reply until the next sync
    });
  };
  return kAppend.RegisterStarter(manager, start, {.subroute = group});
}
// [block-then-respond]

// Exactly one thread runs `io`. It runs the handler, the timer and the completion, so `term` needs no lock.
// Call Lead on that thread too. To stop, call StopAsync, and let its callback call io.stop(). Destroy the
// replica after `run` has returned.
struct Replica {
  Replica(asio::io_context& io, const std::string& url)
      : timer(io), manager({.local = url, .io_contexts = {&io}}) {}

  absl::Status Start() {
    const auto on_heartbeat = [this](const uint64_t& seen) { return term = std::max(term, seen); };
    const absl::Status status =
        kHeartbeat.Register(manager, on_heartbeat, {.run_on = grid::RunOn::kIoThread});
    return status.ok() ? manager.StartListening().status() : status;
  }

  void Lead(const grid::Connection& follower) {
    kHeartbeat.Call(follower, term, {.timeout = 1s}, [this](const absl::StatusOr<uint64_t>& seen) {
      if (seen.ok()) term = std::max(term, *seen);
    });
    timer.expires_after(100ms);
    timer.async_wait([this, follower](const boost::system::error_code& cancelled) {
      if (!cancelled) Lead(follower);
    });
  }

  uint64_t term = 1;
  asio::steady_timer timer;
  grid::Manager manager;
};

class ManualReplication : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_EQ(OpenGroup(*pair_.server, "group-7", log_), absl::OkStatus());
    pair_.Connect();
  }
  absl::Status Append(uint64_t index) const {
    return kAppend.CallBlocking(pair_.peer.Subroute("group-7"), {index, "data"}).status();
  }
  // Returns once the entries have arrived: a later call of their line has been declined.
  std::vector<Ack> Deliver(const std::vector<LogEntry>& entries) const {
    std::vector<Ack> acks = Replicate(pair_.peer.Subroute("group-7"), entries);
    EXPECT_EQ(Append(entries.back().index + 2).code(), absl::StatusCode::kFailedPrecondition);
    return acks;
  }
  size_t Commit() {
    size_t written = 0;
    log_.Commit([&](const std::vector<LogEntry>& entries) { written = entries.size(); });
    return written;
  }

  std::atomic<bool> closed_{false}, installing_{false}, disk_ready_{false};
  std::atomic<size_t> installed_bytes_{0};
  FollowerLog log_;
  live::DefaultPair pair_;
};

TEST_F(ManualReplication, EntriesOfAnySizeKeepTheirOrderAndShareOneCommit) {
  std::vector<LogEntry> entries;
  for (uint64_t index = 1; index <= 100; ++index) {
    entries.push_back({index, std::string(index % 10 == 1 ? 500'000 : 10, 'x')});
  }
  std::vector<Ack> acks = Deliver(entries);
  EXPECT_EQ(acks.front().wait_for(0s), std::future_status::timeout);
  ASSERT_EQ(Commit(), entries.size());
  for (Ack& ack : acks) EXPECT_EQ(ack.get().status(), absl::OkStatus());
}

TEST_F(ManualReplication, GroupClosesAfterItsLastResponseAndOpensAgain) {
  std::vector<Ack> acks = Deliver({LogEntry{1, "first"}});
  ASSERT_EQ(CloseGroup(*pair_.server, "group-7", closed_), absl::OkStatus());
  const absl::Status refused = Append(2);
  EXPECT_TRUE(absl::IsUnimplemented(refused) && IsSafeToRetry(refused)) << refused;
  EXPECT_FALSE(closed_.load());
  ASSERT_EQ(Commit(), 1u);
  EXPECT_EQ(acks[0].get().status(), absl::OkStatus());
  ASSERT_TRUE(live::WaitUntil([&] { return closed_.load(); }));
  EXPECT_TRUE(pair_.server->Stats().served.empty());

  ASSERT_EQ(OpenGroup(*pair_.server, "group-7", log_), absl::OkStatus());
  acks = Deliver({LogEntry{2, "second"}});
  ASSERT_EQ(Commit(), 1u);
  EXPECT_EQ(acks[0].get().status(), absl::OkStatus());
}

TEST_F(ManualReplication, HeartbeatPassesAStalledSnapshot) {
  const auto install = [this](const uint64_t&, TypedStream<NoPayload, std::string>& stream,
                              RequestContext&) {
    installing_ = true;
    EXPECT_TRUE(live::WaitUntil([this] { return disk_ready_.load(); }));
    return stream.ResultsBlocking([this](const std::string& chunk) {
      installed_bytes_ += chunk.size();
      return absl::OkStatus();
    });
  };
  const auto same_term = [](const uint64_t& term) { return term; };
  absl::Status status = kSnapshot.Register(*pair_.server, install);
  status.Update(kHeartbeat.Register(*pair_.server, same_term, {.run_on = RunOn::kIoThread}));
  ASSERT_EQ(status, absl::OkStatus());

  const std::vector<std::string> chunks(8, std::string(1 << 20, 'x'));
  auto sent = std::async(std::launch::async, [&] { return SendSnapshot(pair_.peer, 9, chunks); });
  EXPECT_TRUE(live::WaitUntil([&] { return installing_.load(); }));
  EXPECT_EQ(SendHeartbeat(pair_.peer, 3, live::kLimit).value_or(0), 3u);
  disk_ready_ = true;
  EXPECT_EQ(sent.get(), absl::OkStatus());
  EXPECT_EQ(installed_bytes_.load(), size_t{8} << 20);
}

TEST_F(ManualReplication, BlockedWriteDelaysNoOtherGroupAndSharesItsCommit) {
  asio::thread_pool pool(4);
  const auto write = [this](LogEntry entry, AppendReply reply) {
    EXPECT_TRUE(live::WaitUntil([this] { return disk_ready_.load(); }));
    log_.Push(std::move(entry), std::move(reply));
  };
  ASSERT_EQ(OpenBlockingGroup(*pair_.server, "group-8", pool, write), absl::OkStatus());
  const Subroute group = pair_.peer.Subroute("group-8");
  std::vector<Ack> acks = Replicate(group, {{1, "a"}, {2, "b"}, {3, "c"}});
  EXPECT_EQ(Append(9).code(), absl::StatusCode::kFailedPrecondition);
  disk_ready_ = true;
  EXPECT_TRUE(absl::IsFailedPrecondition(kAppend.CallBlocking(group, {9, "gap"}).status()));
  EXPECT_EQ(Commit(), acks.size());
  for (Ack& ack : acks) EXPECT_EQ(ack.get().status(), absl::OkStatus());
  // The handler's strand must not outlive the pool.
  EXPECT_EQ(CloseGroup(*pair_.server, "group-8", closed_), absl::OkStatus());
  EXPECT_TRUE(live::WaitUntil([this] { return closed_.load(); }));
}

TEST(ManualOneThread, TimerHandlerAndCompletionRunOnTheProgramsThread) {
  const live::Names names;
  asio::io_context io;
  const auto work = asio::make_work_guard(io);
  Replica leader(io, names.dialler), follower(io, names.node);
  const auto run_until = [&](const std::function<bool()>& holds) {
    return live::WaitUntil([&] {
      io.poll();
      return holds();
    });
  };
  absl::Status status = leader.manager.AddPeer(names.node);
  status.Update(follower.manager.AddPeer(names.dialler));
  status.Update(follower.Start());
  status.Update(leader.Start());
  EXPECT_EQ(status, absl::OkStatus());

  leader.term = 5;
  leader.Lead(leader.manager.Connection(names.node));
  EXPECT_TRUE(run_until([&] { return follower.term == 5; }));
  follower.term = 7;
  EXPECT_TRUE(run_until([&] { return leader.term == 7; }));

  std::atomic<int> stopped{0};
  for (Replica* replica : {&leader, &follower}) replica->manager.StopAsync([&] { ++stopped; });
  EXPECT_TRUE(run_until([&] { return stopped == 2; }));
}

TEST(ManualWriters, ConcurrentWritersSurviveAReconnectAndARestart) {
  constexpr uint64_t kWriters = 16;
  std::map<uint64_t, int> versions;  // has no lock, because the line runs one write at a time
  std::atomic<int> writes{0};
  std::atomic<bool> done{false};
  const auto store = [&](const Block& block) {
    const int version = std::stoi(block.data);
    const int before = std::exchange(versions[block.number], version);
    EXPECT_THAT(version - before, ::testing::AnyOf(0, 1)) << "a write was undone or lost";
    ++writes;
    return absl::OkStatus();
  };
  live::DefaultPair pair;
  ASSERT_EQ(kWrite.Register(*pair.server, store), absl::OkStatus());
  pair.Connect();
  std::map<uint64_t, std::future<int>> writers;
  for (uint64_t number = 0; number < kWriters; ++number) {
    writers[number] = std::async(std::launch::async, [&, number] {
      int version = 0;
      absl::Status status;
      while (status.ok() && !done)
        status = WriteBlock(pair.peer, {number, std::to_string(++version)}, live::kLimit);
      EXPECT_EQ(status, absl::OkStatus());
      return version;
    });
  }
  const auto await_progress = [&] {
    const int goal = writes + 200;
    EXPECT_TRUE(live::WaitUntil([&] { return writes >= goal; }));
  };

  await_progress();
  EXPECT_EQ(pair.client->Disconnect(pair.client->Connections().at(0).connection), absl::OkStatus());
  await_progress();
  pair.server->Stop();
  Manager restarted({.local = pair.server->local(), .log = NullLog()});
  EXPECT_EQ(kWrite.Register(restarted, store), absl::OkStatus());
  EXPECT_EQ(restarted.StartListening().status(), absl::OkStatus());
  await_progress();
  done = true;
  for (const auto& writer : writers) writer.second.wait();
  restarted.Stop();
  for (auto& writer : writers) EXPECT_EQ(versions[writer.first], writer.second.get());
}

TEST(ManualWriters, WriteEndsWithTheHandlersErrorOrAtItsDeadline) {
  std::atomic<int> runs{0};
  const auto fail = [&](const Block&) {
    ++runs;
    return absl::UnavailableError("the disk is offline");
  };
  live::DefaultPair pair;
  ASSERT_EQ(kWrite.Register(*pair.server, fail), absl::OkStatus());
  pair.Connect();
  EXPECT_EQ(WriteBlock(pair.peer, {}, live::kLimit).message(), "the disk is offline");
  EXPECT_EQ(runs.load(), 1);
  pair.server->Stop();
  ASSERT_TRUE(live::WaitUntil([&] { return pair.client->Connections().empty(); }));
  EXPECT_EQ(WriteBlock(pair.peer, {}, 50ms).code(), absl::StatusCode::kDeadlineExceeded);
}

TEST(ManualWriters, WriteEndsWhenItsManagerStops) {
  live::DefaultPair pair;
  pair.Connect();
  pair.server->Stop();
  auto write =
      std::async(std::launch::async, [&] { return WriteBlock(pair.peer, {}, 2 * live::kLimit); });
  pair.client->Stop();
  ASSERT_EQ(write.wait_for(live::kLimit), std::future_status::ready);
  EXPECT_EQ(write.get().code(), absl::StatusCode::kUnavailable);
}

void ExpectJoin(const std::string& leader_url, const std::string& new_url) {
  const std::string secret = "secret";

  const auto options_of = [&](const std::string& url) {
    return grid::ManagerOptions{
        .local = url, .token = secret, .cluster = "store", .allow_join = {"127.0.0.1:*"}};
  };
  grid::Manager joiner(options_of(new_url));  // it lists no member yet
  absl::Status status = kHeartbeat.Register(joiner, [](const uint64_t& term) { return term; });
  status.Update(joiner.StartListening().status());

  grid::Manager leader(options_of(leader_url));
  status.Update(leader.StartListening().status());
  status.Update(leader.AddPeer(new_url));
  status.Update(
      kHeartbeat.CallBlocking(leader.Connection(new_url), 1, {.wait_for_ready = true}).status());

  // The new member lists the others once the log has named them.
  status.Update(joiner.AddPeer(leader_url));
  ASSERT_EQ(status, absl::OkStatus());
  EXPECT_THAT(joiner.Peers(), ::testing::ElementsAre(leader_url));
  EXPECT_EQ(SendHeartbeat(leader.Connection(new_url), 2, live::kLimit).status(), absl::OkStatus());
  EXPECT_EQ(joiner.Stats().total.connects, 1u);
}

TEST(ManualJoin, LeaderReachesAMemberThatDoesNotListIt) {
  const live::Names usual, reverse;
  ExpectJoin(usual.dialler, usual.node);
  ExpectJoin(reverse.dialled, reverse.node);
}

// The timeouts are the defaults. The parameter says whether the leader is the usual dialer.
class ManualColdStart : public ::testing::TestWithParam<bool> {
 protected:
  static ManagerOptions OptionsOf(const std::string& url) {
    return {.local = url,
            .token = "secret",
            .log = NullLog(),
            .cluster = "store",
            .allow_join = {"127.0.0.1:*"}};
  }
  void SetUp() override {
    const auto append = [this](const LogEntry& entry) {
      EXPECT_EQ(entry.index, ++last_index_);
      return absl::OkStatus();
    };
    ASSERT_EQ(kAppend.Register(follower_, append, {.subroute = "group"}), absl::OkStatus());
    ASSERT_EQ(leader_.StartListening().status(), absl::OkStatus());
  }
  // The pipeline is so long that the dial usually ends in its middle.
  std::vector<Ack> AddAndReplicate() {
    std::vector<LogEntry> entries;
    for (uint64_t index = 1; index <= 1000; ++index) entries.push_back({index, "data"});
    EXPECT_EQ(leader_.AddPeer(names_.node), absl::OkStatus());
    return Replicate(leader_.Connection(names_.node).Subroute("group"), entries);
  }

  const live::Names names_;
  uint64_t last_index_ = 0;
  Manager follower_{OptionsOf(names_.node)};
  Manager leader_{OptionsOf(GetParam() ? names_.dialler : names_.dialled)};
};

TEST_P(ManualColdStart, PipelineReachesAJoinerRightAfterAddPeer) {
  ASSERT_EQ(follower_.StartListening().status(), absl::OkStatus());
  for (Ack& ack : AddAndReplicate()) ASSERT_EQ(ack.get().status(), absl::OkStatus());
  EXPECT_EQ(follower_.Stats().total.connects, 1u);
}

TEST_P(ManualColdStart, PipelineSurvivesDialsFromBothEnds) {
  ASSERT_EQ(follower_.StartListening().status(), absl::OkStatus());
  ASSERT_EQ(follower_.AddPeer(leader_.local()), absl::OkStatus());
  Ack back = kAppend.Call(follower_.Connection(leader_.local()), {1, "data"}, {}, asio::use_future);
  for (Ack& ack : AddAndReplicate()) ASSERT_EQ(ack.get().status(), absl::OkStatus());
  const absl::Status reached = back.get().status();
  EXPECT_TRUE(absl::IsUnimplemented(reached)) << reached;
}

TEST_P(ManualColdStart, PipelineToADeadMemberFailsWithTheDial) {
  for (Ack& ack : AddAndReplicate()) {
    const absl::Status status = ack.get().status();
    ASSERT_TRUE(IsDisconnected(status) && DeliveryOf(status) == Delivery::kNotSent) << status;
    ASSERT_THAT(status.ToString(), ::testing::HasSubstr("refused"));
  }
}

INSTANTIATE_TEST_SUITE_P(Dialers, ManualColdStart, ::testing::Bool());

}  // namespace
}  // namespace grid::manual_replication
