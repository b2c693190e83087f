// The manual's listings of an upload, a download, a foreign event loop and a quorum of shards. Also a
// striped upload over plain streams.
#include <gtest/gtest.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "grid/manager.h"
#include "grid/peer_group.h"
#include "grid/quorum_stream.h"
#include "grid/run_on_worker.h"
#include "grid/sleep.h"
#include "grid/testing/cluster.h"
#include "grid/with_timeout.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/live/own_address.h"
#include "tools/examples/loop_bridge.h"

namespace grid::manual_storage {
namespace {

using namespace std::chrono_literals;

// The object's name opens the stream. A disk commits its file when the stream ends without an error.
constexpr grid::StreamHandler<std::string, std::string, grid::NoPayload> kCreate{
    grid::HandlerId{1}};
using Stripe = std::vector<std::string>;  // one shard for each disk

// Returns the indexes of the disks that have committed the object.
asio::awaitable<absl::StatusOr<std::vector<size_t>>> Upload(std::vector<grid::Subroute> disks,
                                                            std::string name,
                                                            std::vector<Stripe> stripes,
                                                            size_t quorum) {
  std::map<size_t, decltype(kCreate)::CallerStream> streams;  // erasing a stream cancels it
  for (size_t i = 0; i < disks.size(); ++i) {
    if (auto stream = kCreate.Open(disks[i], name); stream.ok())
      streams.emplace(i, *std::move(stream));
  }
  for (const Stripe& stripe : stripes) {
    for (size_t i = 0; i < disks.size(); ++i) {
      if (!streams.contains(i)) continue;
      const absl::Status written = co_await grid::WithTimeout(5s, streams.at(i).Write(stripe[i]));
      if (!written.ok()) streams.erase(i);
    }
    if (streams.size() < quorum) co_return absl::UnavailableError("too few disks accept data");
  }
  for (auto& entry : streams) entry.second.CloseSend();
  std::vector<size_t> committed;
  for (auto& entry : streams) {
    const auto end = co_await grid::WithTimeout(5s, entry.second.Read());  // the handler's status
    if (end.ok()) committed.push_back(entry.first);
  }
  if (committed.size() < quorum) co_return absl::UnavailableError("too few disks have committed");
  co_return committed;
}

// Uploads to three disks with a quorum of two, on the virtual clock.
class ManualStripedUpload : public ::testing::Test {
 protected:
  static constexpr size_t kShardBytes = 64 << 10;
  using DiskStream = decltype(kCreate)::HandlerStream;

  asio::awaitable<absl::Status> Store(size_t disk, DiskStream& stream) {
    if (disk < hung_disks_) co_return co_await grid::Sleep(1h);
    std::string file;
    while (true) {
      const auto shard = co_await stream.Read();
      if (!shard.ok()) co_return shard.status();
      if (!shard->has_value()) break;
      file += **shard;
    }
    files_[disk] = std::move(file);
    co_return absl::OkStatus();
  }

  absl::StatusOr<std::vector<size_t>> UploadStripes(size_t count) {
    files_.clear();
    grid::testing::Cluster cluster;
    EXPECT_TRUE(cluster.StartAll());
    std::vector<grid::Subroute> disks;
    Stripe stripe;
    for (size_t disk = 0; disk < 3; ++disk) {
      const auto store = [this, disk](const std::string&, DiskStream& stream, RequestContext&) {
        return Store(disk, stream);
      };
      const std::string path = std::to_string(disk);
      EXPECT_TRUE(kCreate.Register(cluster.manager(1), store, path).ok());
      disks.push_back(cluster.Peer(0, 1).Subroute(path));
      stripe.emplace_back(kShardBytes, path[0]);
    }
    absl::StatusOr<std::vector<size_t>> committed;
    const auto run = [&]() -> asio::awaitable<void> {
      auto upload = Upload(disks, "object", std::vector<Stripe>(count, stripe), 2);
      committed = co_await std::move(upload);
    };
    EXPECT_TRUE(cluster.Run(run(), 15s));
    cluster.RunFor(1s);
    return committed;
  }

  size_t hung_disks_ = 0;
  std::map<size_t, std::string> files_;
};

TEST_F(ManualStripedUpload, CommitsWithoutAHungDisk) {
  hung_disks_ = 1;
  // One stripe fits into the window, so only the wait for the status times out.
  for (const size_t stripes : {1u, 32u}) {
    EXPECT_EQ(UploadStripes(stripes).value(), (std::vector<size_t>{1, 2}));
    EXPECT_TRUE(files_[1] == std::string(stripes * kShardBytes, '1'));
    EXPECT_TRUE(files_[2] == std::string(stripes * kShardBytes, '2'));
  }
}

TEST_F(ManualStripedUpload, CommitsNothingIfTooFewDisksAcceptData) {
  hung_disks_ = 2;
  EXPECT_TRUE(absl::IsUnavailable(UploadStripes(32).status()));
  EXPECT_TRUE(files_.empty());
}

// The object's name opens the stream, and the handler's status is its result.
constexpr grid::StreamHandler<std::string, std::string, grid::NoPayload> kStore{grid::HandlerId{4}};

asio::awaitable<absl::Status> Replicate(grid::PeerGroup replicas, std::string name,
                                        std::vector<std::string> chunks) {
  auto upload = replicas.OpenQuorum(kStore, name, {.count = 2});
  if (!upload.ok()) co_return upload.status();
  for (const std::string& chunk : chunks) {
    const absl::Status written = co_await upload->Write(chunk);
    if (!written.ok()) co_return written;  // too few replicas are left
  }
  const auto acks = co_await upload->Finish();
  co_return acks.status();
}

// Each stripe has one shard for each disk. The upload may lose one disk.
absl::Status WriteStripes(const grid::PeerGroup& servers,
                          const std::vector<grid::PeerRequest<std::string>>& disks,
                          const std::vector<std::vector<std::string>>& stripes) {
  auto upload = servers.OpenQuorumEach(kStore, disks, {.count = disks.size() - 1});
  if (!upload.ok()) return upload.status();
  for (const std::vector<std::string>& shards : stripes) {
    if (absl::Status written = upload->WriteBlocking(shards); !written.ok()) return written;
  }
  return upload->FinishBlocking().status();
}

struct TemporaryFile {
  absl::Status Append(const std::string& chunk) {
    bytes += chunk;
    return absl::OkStatus();
  }
  absl::Status Commit() const {
    *committed = bytes;
    return absl::OkStatus();
  }

  std::string* committed;
  std::string bytes = {};
};

// [replica-handler]
asio::awaitable<absl::Status> Receive(grid::Manager& manager, TemporaryFile file,
                                      decltype(kStore)::HandlerStream& stream,
                                      grid::RequestContext& context) {
  while (true) {
    const auto chunk = co_await stream.Read();
    if (!chunk.ok())
      co_return chunk.status();  // the upload has failed, or has dropped this replica
    const auto write = [&] { return chunk->has_value() ? file.Append(**chunk) : file.Commit(); };
    const absl::Status written = co_await grid::RunOnWorker(manager, context, write);
    if (!written.ok() || !chunk->has_value()) co_return written;
  }
}
// [replica-handler]

struct Position {
  std::string name;
  size_t offset = 0;
  MSGPACK_DEFINE_MAP(name, offset);
};
constexpr grid::StreamHandler<Position, grid::NoPayload, std::string> kFetch{grid::HandlerId{5}};

asio::awaitable<absl::StatusOr<std::string>> Download(grid::PeerGroup replicas, std::string name) {
  std::string object;
  for (std::vector<std::string> untried = replicas.Peers();;) {
    std::string peer;
    const grid::AnyPeer any = replicas.View(untried)->Any(grid::Routing::LeastOutstanding());
    auto stream =
        kFetch.Open(any, {name, object.size()}, {.answered_by = &peer, .idle_timeout = 2s});
    if (!stream.ok()) co_return stream.status();
    const absl::Status status = co_await stream->Results([&](const std::string& chunk) {
      object += chunk;
      return absl::OkStatus();
    });
    if (status.ok()) co_return object;
    std::erase(untried, peer);
    if (untried.empty()) co_return status;
  }
}

// Three replicas on the virtual clock. Node 0 is also the caller.
class ManualReplicas : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster_.StartAll());
    for (int node = 0; node < 3; ++node) {
      hosts_.push_back(cluster_.name(node));
      const auto store = [this, node](const std::string&, auto& stream, RequestContext& context) {
        return Receive(cluster_.manager(node), {&files_[node]}, stream, context);
      };
      ASSERT_TRUE(kStore.Register(cluster_.manager(node), store).ok());
    }
  }
  PeerGroup Group() { return PeerGroup::Of(cluster_.manager(0), hosts_).value(); }
  template <typename T>
  T Await(asio::awaitable<T> operation) {
    T result = absl::UnknownError("it has not ended");
    const auto run = [&]() -> asio::awaitable<void> { result = co_await std::move(operation); };
    EXPECT_TRUE(cluster_.Run(run(), 15s));
    return result;
  }

  std::vector<std::string> hosts_, files_{3};
  grid::testing::Cluster cluster_{{.nodes = 3}};
};

TEST_F(ManualReplicas, UploadsGoOnWithoutAFrozenReplica) {
  cluster_.Stall(0, 2);
  EXPECT_EQ(Await(Replicate(Group(), "object", {"one", "two"})), absl::OkStatus());
  EXPECT_EQ(files_, (std::vector<std::string>{"onetwo", "onetwo", ""}));

  const std::vector<PeerRequest<std::string>> disks = {{hosts_[0]}, {hosts_[1]}, {hosts_[2]}};
  const auto write = [&] {
    return WriteStripes(Group(), disks, {{"a", "b", "c"}, {"d", "e", "f"}});
  };
  EXPECT_EQ(Await(RunOnWorker(cluster_.manager(0), write)), absl::OkStatus());
  EXPECT_EQ(files_, (std::vector<std::string>{"ad", "be", ""}));
}

TEST_F(ManualReplicas, DownloadResumesAfterAFailedAndAHungReplica) {
  int attempts = 0;
  const auto fetch = [&](const Position& at, decltype(kFetch)::HandlerStream& stream,
                         RequestContext&) -> asio::awaitable<absl::Status> {
    const int attempt = ++attempts;
    const std::string rest = std::string("abcdef").substr(at.offset, 2);
    const absl::Status sent = co_await stream.Write(rest);
    if (attempt == 1) co_return absl::DataLossError("bad sector");
    if (attempt == 2) co_return co_await grid::Sleep(1h);
    co_return sent;
  };
  for (int node = 0; node < 3; ++node)
    ASSERT_TRUE(kFetch.Register(cluster_.manager(node), fetch).ok());
  EXPECT_EQ(Await(Download(Group(), "object")).value(), "abcdef");
}

TEST(DownloadOverSockets, IdleTimeoutEndsOnlyAHungStream) {
  const std::string chunk(300'000, 'x');  // several fragments
  const auto fetch = [&](const Position& at, decltype(kFetch)::HandlerStream& stream,
                         RequestContext&) -> asio::awaitable<absl::Status> {
    absl::Status status;
    if (at.name == "hung") status = co_await grid::Sleep(1h);
    for (int i = 0; i < 20 && status.ok(); ++i) status = co_await stream.Write(chunk);
    co_return status;
  };
  const std::string host = live::OwnHost(0);
  Manager server({.local = host, .log = NullLog()});
  Manager client({.client = true, .log = NullLog()});
  ASSERT_TRUE(kFetch.Register(server, fetch).ok());
  ASSERT_TRUE(server.StartListening().ok());
  ASSERT_TRUE(client.AddPeer(host).ok());
  ASSERT_TRUE(client.Start().ok());
  ASSERT_TRUE(client.Connection(host).WaitConnectedBlocking(30s).ok());

  auto healthy = kFetch.Open(client.Connection(host), {"healthy"}, {.idle_timeout = 30s}).value();
  auto hung = kFetch.Open(client.Connection(host), {"hung"}, {.idle_timeout = 20ms}).value();
  EXPECT_EQ(hung.ReadBlocking().status().code(), absl::StatusCode::kDeadlineExceeded);
  int chunks = 0;
  const auto count = [&](const std::string& received) {
    chunks += received == chunk;
    return absl::OkStatus();
  };
  EXPECT_EQ(healthy.ResultsBlocking(count), absl::OkStatus());
  EXPECT_EQ(chunks, 20);
}

TEST(ManualForeignLoop, RunsHandlersAndCompletionsUntilTheManagerHasStopped) {
  constexpr SingleHandler<int, int> kLoopEcho{HandlerId{2}};
  const int wakeup = eventfd(0, EFD_CLOEXEC);
  ASSERT_GE(wakeup, 0);
  LoopBridge bridge([wakeup] { EXPECT_EQ(eventfd_write(wakeup, 1), 0); });
  Manager server({.local = live::OwnHost(0), .log = NullLog()});
  Manager client({.client = true, .log = NullLog()});
  bool closed = false;
  // The server begins to drain while the loop still holds the reply.
  const auto echo = [&](int number, RequestContext&, SingleHandler<int, int>::Reply reply) {
    bridge.Post([&] { ShutDown(server, bridge, [&] { closed = true; }); });
    bridge.Post([number, reply = std::move(reply)]() mutable { reply(number); });
  };
  ASSERT_TRUE(kLoopEcho.RegisterStarter(server, echo).ok());
  ASSERT_TRUE(server.StartListening().ok());
  ASSERT_TRUE(client.Start().ok());
  ASSERT_TRUE(client.AddPeer(live::OwnHost(0)).ok());
  ASSERT_TRUE(client.Connection(live::OwnHost(0)).WaitConnectedBlocking(60s).ok());

  std::thread::id completed_on;
  kLoopEcho.Call(client.Connection(live::OwnHost(0)), 7, {},
                 bridge.OnLoop([&](const absl::StatusOr<int>& response) {
                   EXPECT_EQ(response.value_or(-1), 7) << response.status();
                   completed_on = std::this_thread::get_id();
                 }));
  // The server's own call is still pending at the stop, because its peer never listens.
  ASSERT_TRUE(server.AddPeer(live::OwnHost(1)).ok());
  absl::Status pending;
  kLoopEcho.Call(server.Connection(live::OwnHost(1)), 8, {.wait_for_ready = true},
                 bridge.OnLoop([&](const absl::StatusOr<int>& response) {
                   EXPECT_FALSE(closed);
                   pending = response.status();
                 }));

  while ((!closed || completed_on == std::thread::id()) && !HasFailure()) {
    eventfd_t count = 0;
    if (eventfd_read(wakeup, &count) == 0) bridge.RunQueued();
  }
  EXPECT_EQ(completed_on, std::this_thread::get_id());
  EXPECT_FALSE(pending.ok());
  server.Stop();
  client.Stop();
  EXPECT_FALSE(bridge.RunQueued());
  close(wakeup);
}

// [quorum-each]
using Shard = grid::WithAttachment<std::string>;  // the object's name, and the shard's bytes
constexpr grid::SingleHandler<Shard, grid::NoPayload> kPutShard{grid::HandlerId{3}};

// Writes six shards to three servers with two disks each, and waits for five of them.
absl::Status PutShards(const grid::PeerGroup& servers, const std::string& name,
                       const std::vector<grid::Attachment>& shards) {
  const std::vector<std::string> hosts = servers.Peers();
  std::vector<grid::PeerRequest<Shard>> requests;
  for (size_t i = 0; i < 6; ++i) {
    requests.push_back({.peer = hosts[i % 3],
                        .subroute = i < 3 ? "disk1" : "disk2",
                        .request = {name, shards[i]}});
  }
  return servers.QuorumEachBlocking(kPutShard, requests, {.count = 5}).status();
}
// [quorum-each]

TEST(ManualQuorumEach, SucceedsWithFiveOfSixDisks) {
  const std::vector<std::string> hosts = {live::OwnHost(0), live::OwnHost(1), live::OwnHost(2)};
  const auto put = [](const Shard& shard) {
    return shard.attachment.text() == "good" ? absl::OkStatus() : absl::DataLossError("bad shard");
  };
  std::deque<Manager> servers;
  for (const std::string& host : hosts) {
    Manager& server = servers.emplace_back(ManagerOptions{.local = host, .log = NullLog()});
    ASSERT_TRUE(kPutShard.Register(server, put, {.subroutes = {"disk1", "disk2"}}).ok());
    ASSERT_TRUE(server.StartListening().ok());
  }
  Manager client({.client = true, .log = NullLog()});
  const PeerGroup group = PeerGroup::Of(client, hosts).value();
  ASSERT_TRUE(client.Start().ok());
  for (const std::string& host : hosts) {
    ASSERT_TRUE(client.Connection(host).WaitConnectedBlocking(60s).ok());
  }
  std::vector<Attachment> shards(6, Attachment(AsBytes("good"), nullptr));
  shards[0] = Attachment();
  EXPECT_EQ(PutShards(group, "object", shards), absl::OkStatus());
  shards[4] = Attachment();
  EXPECT_TRUE(absl::IsDataLoss(PutShards(group, "object", shards)));
}

}  // namespace
}  // namespace grid::manual_storage
