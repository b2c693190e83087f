// A server with many threads: the buffer pool, the placement of connections, and the order of watches
// and handlers.
#include <gmock/gmock.h>

#include <atomic>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/system_executor.hpp>
#include <future>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "grid/peer_group.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/shared_listener.h"
#include "grid/testing/probe.h"
#include "tests/live/embedding_kit.h"
#include "tests/live/free_port.h"

namespace grid::live::many_threads_test {
namespace {

TEST(ManyThreadsPool, LargeBlocksAreReusedBesideHundredsOfCaches) {
  const auto pool = BufferPool::Create();
  std::promise<void> end;
  const std::shared_future<void> ended = end.get_future();
  std::vector<std::thread> threads(300);
  for (std::thread& thread : threads) {
    std::promise<void> cached;
    const std::future<void> ready = cached.get_future();
    thread = std::thread([&pool, ended, done = std::move(cached)]() mutable {
      for (size_t size = 4 << 10; size <= 256 << 10; size *= 2) pool->Take(size);
      done.set_value();
      ended.wait();
    });
    ready.wait();
  }
  const uint64_t before = pool->Stats().allocated;
  for (int i = 0; i < 20; ++i) {
    std::vector<Buffer> blocks(8);
    for (Buffer& block : blocks) block = pool->Take(1 << 20);
  }
  EXPECT_EQ(pool->Stats().allocated - before, 8u);
  end.set_value();
  for (std::thread& thread : threads) thread.join();
}

class ManyThreadsServer : public ::testing::Test {
 protected:
  static constexpr HandlerId kWhichLoop{130}, kNoteCall{131}, kNoteStream{132};

  void SetUp() override {
    ManagerOptions options = NodeOptions(name_);
    options.io_threads = 4;
    options.timeouts.handshake = std::chrono::minutes(5);
    server_ = NewNode(options, "");
    const SingleFunction which = [this](BytesView, RequestContext&) -> absl::StatusOr<Buffer> {
      return Buffer::CopyOf(AsBytes(LoopHere()));
    };
    ASSERT_TRUE(
        server_->RegisterSingle({.id = kWhichLoop, .run_on = RunOn::kIoThread}, which).ok());
  }
  std::string LoopHere() const {
    return std::to_string(
        grid::internal::CoreAccess::Of(*server_)->context().loops->Here()->index());
  }
  Connection AddClient() {
    ManagerOptions options = NodeOptions("");
    options.client = true;
    Connection server = clients_.emplace_back(NewNode(options, name_))->Connection(name_);
    EXPECT_EQ(server.WaitConnectedBlocking(std::chrono::seconds(20)), absl::OkStatus());
    return server;
  }
  static std::string LoopOf(const Connection& server) {
    return std::string(server.RequestBlocking(kWhichLoop, BytesView()).value().text());
  }
  // Connects clients, and returns the index of the server's I/O thread for each.
  std::string Place(int clients) {
    std::string loops;
    for (int i = 0; i < clients; ++i) loops += LoopOf(AddClient());
    return loops;
  }
  void Note(std::string_view event) {
    std::lock_guard lock(mutex_);
    notes_.emplace_back(event);
  }
  std::vector<std::string> Notes() {
    std::lock_guard lock(mutex_);
    return notes_;
  }

  const uint16_t port_ = FreePort();
  const std::string name_ = NameOf(port_), address_ = "127.0.0.1:" + std::to_string(port_);
  std::mutex mutex_;
  std::vector<std::string> notes_;
  asio::io_context io_;
  std::unique_ptr<Manager> server_;
  std::vector<std::unique_ptr<Manager>> clients_;
};

TEST_F(ManyThreadsServer, ConnectionGoesToTheThreadWithTheFewestAndNeverMoves) {
  ASSERT_TRUE(server_->Listen(address_).ok());
  EXPECT_EQ(Place(6), "012301");
  clients_[3].reset();
  ASSERT_TRUE(WaitFor([&] { return server_->Connections().size() == 5; }));
  EXPECT_EQ(LoopOf(clients_[4]->Connection(name_)) + LoopOf(clients_[5]->Connection(name_)), "01");
  EXPECT_EQ(Place(1), "3");
}

TEST_F(ManyThreadsServer, SharedListenerUsesEveryThread) {
  SharedListener listener({.log = NullLog()});
  ASSERT_TRUE(listener.Start(address_).ok());
  ASSERT_TRUE(listener.AddRoute(*server_).ok());
  EXPECT_EQ(Place(6), "012301");
}

TEST_F(ManyThreadsServer, HandshakesAndPeersToBeDialedCount) {
  std::string absent = "http://absent:" + std::to_string(FreePort());
  const std::string port = absent.substr(absent.rfind(':'));
  for (int i = 0; !ShouldDial(name_, absent); ++i)
    absent = "http://absent" + std::to_string(i) + port;
  ASSERT_TRUE(server_->AddPeer(absent, "127.0.0.1").ok());
  ASSERT_TRUE(server_->Listen(address_).ok());
  asio::ip::tcp::socket silent(io_);
  silent.connect({asio::ip::make_address("127.0.0.1"), port_});
  ASSERT_TRUE(WaitFor([&] { return server_->Stats().handshakes_pending == 1; }));
  EXPECT_EQ(Place(2), "23");
}

TEST_F(ManyThreadsServer, RetriedCallsToOnePeerCompleteOnOneThread) {
  const std::string member = NameFor(name_);
  ASSERT_TRUE(server_->AddPeer(member).ok());
  ASSERT_TRUE(server_->Listen(address_).ok());
  const auto outcome = [&](const Requester& to) {
    std::promise<std::string> promise;
    std::future<std::string> result = promise.get_future();
    to.Request(kEchoHandler.Idempotent(), BytesView(), {},
               [this, done = std::move(promise)](const absl::StatusOr<Buffer>& response) mutable {
                 done.set_value((response.ok() ? "response on " : "error on ") + LoopHere());
               });
    return result.get();
  };
  const Connection connection = server_->Connection(member);
  EXPECT_EQ(outcome(connection), "error on 0");

  Manager& peer = *clients_.emplace_back(NewNode(NodeOptions(member), name_));
  ASSERT_TRUE(peer.Connection(name_).WaitConnectedBlocking(std::chrono::seconds(20)).ok());
  ASSERT_EQ(LoopOf(peer.Connection(name_)), "1");
  EXPECT_EQ(outcome(connection), "response on 0");
  EXPECT_EQ(outcome(PeerGroup::Of(*server_, {member}).value().Any()), "response on 0");

  // This executor runs the completion in place, and so shows that no second thread is involved.
  std::promise<std::string> loop;
  std::future<std::string> where = loop.get_future();
  connection.Request(
      kEchoHandler.Idempotent(), BytesView(), {},
      asio::bind_executor(asio::system_executor(),
                          [this, loop = std::move(loop)](const absl::StatusOr<Buffer>&) mutable {
                            loop.set_value(LoopHere());
                          }));
  EXPECT_EQ(where.get(), "1");
}

TEST_F(ManyThreadsServer, OnlyTheHandlersOfANewConnectionWaitForTheWatch) {
  const SingleFunction call = [this](BytesView text, RequestContext&) -> absl::StatusOr<Buffer> {
    Note(AsText(text));
    return Buffer();
  };
  const StreamStarter open = [this](Stream stream, RequestContext&) {
    Note(AsText(stream.initial()));
    stream.Finish(absl::OkStatus());
  };
  ASSERT_TRUE(server_->RegisterSingle({.id = kNoteCall, .run_on = RunOn::kIoThread}, call).ok());
  ASSERT_TRUE(server_->RegisterStream({.id = kNoteStream}, open).ok());
  ASSERT_TRUE(server_->Listen(address_).ok());
  std::promise<std::string> newcomer;
  std::future<std::string> reported = newcomer.get_future();
  std::atomic<bool> resume{false};
  int events = 0;
  const PeerWatch watch = server_->WatchPeers([&](const PeerEvent& event) {
    if (++events != 6) return;
    newcomer.set_value(event.peer.host);
    EXPECT_TRUE(WaitFor([&] { return resume.load(); }));
    Note("watch on " + LoopHere());
  });
  ASSERT_EQ(Place(5), "01230");
  const Connection server = AddClient();
  const std::string client = reported.get();

  const auto send = [&](HandlerId handler, std::string_view text) {
    server.Request(handler, AsBytes(text), {}, [](const absl::StatusOr<Buffer>&) {});
  };
  send(kNoteCall, "call");
  Stream kept = server.OpenStream(kNoteStream, AsBytes("stream"), {}).value();
  Stream dropped = server.OpenStream(kNoteStream, AsBytes("cancelled stream"), {}).value();
  // A response does not wait, and shows that the client's earlier messages have arrived.
  EXPECT_EQ(Echo(*server_, client), absl::OkStatus());
  asio::cancellation_signal cancel;
  grid::testing::Probe<absl::StatusOr<Buffer>> cancelled;
  server.Request(
      kNoteCall, AsBytes("cancelled call"), {},
      asio::bind_cancellation_slot(cancel.slot(), asio::bind_executor(io_, cancelled.Handler())));
  send(kNoteCall.Ordered(), "first");
  send(kNoteCall.Ordered(), "second");
  EXPECT_EQ(Echo(*server_, client), absl::OkStatus());
  dropped.Cancel();
  cancel.emit(asio::cancellation_type::terminal);
  EXPECT_TRUE(WaitFor([&] {
    io_.restart();
    io_.poll();
    return cancelled.done();
  }));
  EXPECT_EQ(Echo(*server_, client), absl::OkStatus());
  EXPECT_EQ(LoopOf(clients_[1]->Connection(name_)), "1") << "an older connection of that thread";
  EXPECT_THAT(Notes(), ::testing::IsEmpty());

  resume = true;
  send(kNoteCall.Ordered(), "third");
  EXPECT_EQ(kept.ReadBlocking().status(), absl::OkStatus());
  EXPECT_TRUE(WaitFor([&] { return Notes().size() >= 6; }));
  EXPECT_THAT(Notes(),
              ::testing::ElementsAre("watch on 0", "call", "stream", "first", "second", "third"));
}

}  // namespace
}  // namespace grid::live::many_threads_test
