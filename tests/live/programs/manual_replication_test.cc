// The examples of grid/docs/replication.md. A block "cpp NAME" there equals the lines between the
// two markers of that name here.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <future>
#include <mutex>
#include <string>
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

// [group-commit]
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
// [group-commit]

// [close-group]
// The group's log must live, and keep committing, until `closed` is true.
absl::Status CloseGroup(grid::Manager& manager, const std::string& group,
                        std::atomic<bool>& closed) {
  return manager.Unregister(kAppend.id(), group, [&closed] { closed = true; });
}
// [close-group]

// [heartbeats-and-snapshots]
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
// [heartbeats-and-snapshots]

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

void ExpectJoin(const std::string& leader_url, const std::string& new_url) {
  const std::string secret = "secret";

  // [member-joins]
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
  // [member-joins]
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

}  // namespace
}  // namespace grid::manual_replication
