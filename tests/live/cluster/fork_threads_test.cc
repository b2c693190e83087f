// What a forked child may do with its parent's managers, connections and streams: be told, at once,
// that they are not its own.
#include <gtest/gtest.h>
#include <pthread.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <cstdlib>
#include <functional>
#include <iostream>
#include <memory>
#include <optional>
#include <string>
#include <thread>

#include "grid/manager.h"
#include "grid/node.h"
#include "grid/runtime/io/service_manager.h"
#include "grid/shared_listener.h"
#include "serialization/buffer_pool.h"
#include "tests/live/own_address.h"
#include "tests/sanitized.h"

namespace grid {
namespace {

using namespace std::chrono_literals;
using asio::use_future;

constexpr HandlerId kEcho{78};
constexpr HandlerId kReadAll{79};

// Runs `child` in a forked child, which ends with what it returns, or by `exit`; 0 is success. -1:
// it did not end in time.
int InChild(const std::function<int()>& child, void (*end)(int) = _exit) {
  const pid_t pid = fork();
  if (pid == 0) end(child());
  int status = 0;
  for (const auto until = std::chrono::steady_clock::now() + 20s;
       waitpid(pid, &status, WNOHANG) == 0;) {
    if (std::chrono::steady_clock::now() > until) {
      kill(pid, SIGKILL);
      waitpid(pid, &status, 0);
      return -1;
    }
    std::this_thread::sleep_for(5ms);
  }
  return WIFEXITED(status) ? WEXITSTATUS(status) : -status;
}

// For children, where nobody would see a failed expectation.
class Checks {
 public:
  void Refused(const char* what, const absl::Status& status) {
    const bool right = status.code() == absl::StatusCode::kFailedPrecondition &&
                       status.message().find("make a Manager after fork()") != std::string::npos;
    Check(what, right, status.ToString());
  }
  void Check(const char* what, bool right, const std::string& detail = "") {
    if (!right) std::cerr << "in the child: " << what << ": " << detail << std::endl;
    if (!right) ++failed_;
  }
  int failed() const { return failed_; }

 private:
  int failed_ = 0;
};

class ForkThreads : public ::testing::Test {
 protected:
  // A Manager that echoes, and a client of it.
  struct Pair {
    std::unique_ptr<Manager> server, caller;
    Connection peer;
  };

  void SetUp() override {
    if (kSanitized) GTEST_SKIP() << "sanitizers do not follow a fork of several threads";
    pair_ = Make(0);
  }

  // `number`: of its address, which is also the process's own.
  static Pair Make(size_t number) {
    Pair pair;
    ManagerOptions there;
    there.local = live::OwnHost(number);
    pair.server = std::make_unique<Manager>(there);
    absl::Status status = pair.server->RegisterSingle(
        {.id = kEcho}, SingleFunction([](BytesView payload, RequestContext&) {
          return absl::StatusOr<Buffer>(Buffer::CopyOf(payload));
        }));
    status.Update(pair.server->RegisterStream({.id = kReadAll, .in_capacity = 1},
                                              StreamFunction([](Stream& stream, RequestContext&) {
                                                for (;;) {
                                                  const ReadResult message = stream.ReadBlocking();
                                                  if (!message.ok()) return message.status();
                                                  if (!message->has_value())
                                                    return absl::OkStatus();
                                                }
                                              })));
    status.Update(pair.server->Start());
    status.Update(pair.server->Listen(there.local.substr(7)).status());
    ManagerOptions here;
    here.local = "caller";
    here.client = true;
    pair.caller = std::make_unique<Manager>(here);
    status.Update(pair.caller->AddPeer(there.local));
    status.Update(pair.caller->Start());
    pair.peer = pair.caller->Connection(there.local);
    status.Update(pair.peer.WaitConnected(10s, use_future).get());
    if (!status.ok()) std::cerr << status << std::endl;
    return pair;
  }
  static bool Echoes(const Connection& peer) {
    const auto reply = peer.Request(kEcho, AsBytes("hello"), {}, use_future).get();
    return reply.ok() && reply->text() == "hello";
  }

  Pair pair_;
};

TEST_F(ForkThreads, ChildOfAServerEndsAtSigterm) {
  int result = 0;
  const auto start = [&] {
    result = InChild([] { return raise(SIGTERM); });
    return absl::CancelledError();
  };
  EXPECT_TRUE(absl::IsCancelled(internal::RunUntilSignal({.start = start, .stop = nullptr})));
  EXPECT_EQ(result, -SIGTERM);
}

TEST_F(ForkThreads, Child_IsRefusedEverythingAtOnce) {
  Stream stream = *pair_.peer.OpenStream(kReadAll, {}, {.has_input = true});
  EXPECT_TRUE(stream.WriteBlocking(AsBytes("one")).ok());
  const int result = InChild([&] {
    Checks checks;
    Manager& manager = *pair_.caller;
    checks.Refused("Request", pair_.peer.Request(kEcho, {}, {}, use_future).get().status());
    checks.Refused(
        "Request that waits",
        pair_.peer.Request(kEcho, {}, {.wait_for_ready = true}, use_future).get().status());
    checks.Refused("RequestBlocking", pair_.peer.RequestBlocking(kEcho, {}, {}).status());
    checks.Refused("Subroute",
                   pair_.peer.Subroute("a").Request(kEcho, {}, {}, use_future).get().status());
    checks.Refused("OpenStream", pair_.peer.OpenStream(kReadAll, {}, {}).status());
    checks.Refused("WaitConnected", pair_.peer.WaitConnected(1h, use_future).get());
    checks.Check("state", pair_.peer.state() == ConnectionState::kShutdown);
    (void)pair_.peer.Stats();
    checks.Refused("Write", stream.Write(AsBytes("two"), use_future).get());
    checks.Refused("Read", stream.Read(use_future).get().status());
    checks.Refused("WriteBlocking", stream.WriteBlocking(AsBytes("two")));
    checks.Refused("ReadBlocking", stream.ReadBlocking().status());
    stream.CloseSend();
    stream.Cancel();
    checks.Refused("Start", manager.Start());
    checks.Refused("Listen", pair_.server->Listen("127.0.0.1:0").status());
    checks.Refused("AddPeer", manager.AddPeer(pair_.peer.host()));
    checks.Refused("RemovePeer", manager.RemovePeer(pair_.peer.host()));
    checks.Refused(
        "Connection",
        manager.Connection(pair_.peer.host()).Request(kEcho, {}, {}, use_future).get().status());
    checks.Refused("Register",
                   manager.RegisterSingle({.id = HandlerId{80}},
                                          SingleFunction([](BytesView, RequestContext&) {
                                            return absl::StatusOr<Buffer>(Buffer());
                                          })));
    (void)manager.Stats();
    checks.Check("Peers", manager.Peers().empty());
    bool drained = false;
    manager.Drain(1h, [&] { drained = true; });
    checks.Check("Drain", drained);
    manager.Stop();
    { const Stream dropped = std::move(stream); }
    pair_ = Pair();
    return checks.failed();
  });
  EXPECT_EQ(result, 0);
  // The parent's go on.
  EXPECT_TRUE(Echoes(pair_.peer));
  EXPECT_TRUE(stream.WriteBlocking(AsBytes("two")).ok());
  stream.CloseSend();
  const ReadResult end = stream.ReadBlocking();
  EXPECT_TRUE(end.ok() && !end->has_value()) << end.status();
}

TEST_F(ForkThreads, Child_IsRefusedByItsParentsNode) {
  constexpr MessageType<std::string> kNote{"note"};
  auto node = std::make_unique<Node>(NodeOptions{.local = live::OwnHost(1)});
  ASSERT_TRUE(node->Start().ok());
  const int result = InChild([&] {
    Checks checks;
    const absl::Status sent = node->To("a/b/c").Send(kNote, "hello", use_future).get();
    checks.Check("To", absl::IsFailedPrecondition(sent), sent.ToString());
    checks.Refused("Ready", node->Ready());
    checks.Refused("Stop", node->Stop());
    node.reset();
    return checks.failed();
  });
  EXPECT_EQ(result, 0);
  EXPECT_TRUE(node->Stop().ok());
}

TEST_F(ForkThreads, Child_AwaitsTheErrorInACoroutineOfItsOwn) {
  const int result = InChild([&] {
    Checks checks;
    asio::io_context io;
    absl::Status status;
    asio::co_spawn(
        io,
        [](Connection peer, absl::Status& out) -> asio::awaitable<void> {
          const auto reply = co_await peer.Request(kEcho, {});
          out = reply.status();
        }(pair_.peer, status),
        asio::detached);
    io.run();
    checks.Refused("awaited Request", status);
    return checks.failed();
  });
  EXPECT_EQ(result, 0);
}

TEST_F(ForkThreads, Child_MakesAManagerOfItsOwn) {
  const int result = InChild([&] {
    Checks checks;
    {
      const Pair own = Make(1);
      checks.Check("echo", Echoes(own.peer));
    }
    return checks.failed();
  });
  EXPECT_EQ(result, 0);
  EXPECT_TRUE(Echoes(pair_.peer));
}

// exit() destroys what is static.
TEST_F(ForkThreads, Child_ThatExits_Ends) {
  const auto run = [] {
    static std::optional<Pair> kept;
    static std::optional<Stream> stream;
    static std::optional<SharedListener> listener;
    kept.emplace(Make(1));
    stream.emplace(*kept->peer.OpenStream(kReadAll, {}, {.has_input = true}));
    // Something has waited on a thread of the system's.
    EXPECT_TRUE(stream->WriteBlocking(AsBytes("one")).ok());
    listener.emplace(SharedListenerOptions());
    EXPECT_TRUE(listener->Start("127.0.0.1:0").ok());
    EXPECT_EQ(InChild([] { return 0; }, std::exit), 0);
    EXPECT_TRUE(Echoes(kept->peer));
    listener.reset();
    stream.reset();
    kept.reset();
    _exit(HasFailure() ? 1 : 0);
  };
  // In a new process: the futures of earlier tests may have started Asio's system threads, for which a
  // child's exit would wait.
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  EXPECT_EXIT(run(), ::testing::ExitedWithCode(0), "");
}

// With locks of the parent's held by threads that the child does not have.
TEST_F(ForkThreads, Children_OfABusyParent_AreRefusedAsWell) {
  std::atomic<bool> done = false;
  std::thread busy([&] {
    while (!done) EXPECT_TRUE(Echoes(pair_.peer));
  });
  for (int i = 0; i < 50; ++i) {
    const int result = InChild([&] {
      Checks checks;
      checks.Refused("Request", pair_.peer.Request(kEcho, {}, {}, use_future).get().status());
      pair_ = Pair();
      return checks.failed();
    });
    EXPECT_EQ(result, 0);
    if (result != 0) break;
  }
  done = true;
  busy.join();
}

// The way of a daemon: made, checked, and started once the program has left its terminal.
TEST_F(ForkThreads, Manager_ThatWasNotStarted_IsTheChilds) {
  ManagerOptions options;
  options.local = "daemon";
  options.client = true;
  Manager manager(options);
  EXPECT_TRUE(manager.AddPeer(pair_.peer.host()).ok());
  const Connection peer = manager.Connection(pair_.peer.host());
  const auto use = [&] {
    Checks checks;
    const absl::Status started = manager.Start();
    checks.Check("Start", started.ok(), started.ToString());
    const absl::Status connected = peer.WaitConnected(10s, use_future).get();
    checks.Check("WaitConnected", connected.ok(), connected.ToString());
    checks.Check("echo", Echoes(peer));
    manager.Stop();
    return checks.failed();
  };
  EXPECT_EQ(InChild(use), 0);
  EXPECT_EQ(use(), 0) << "and the parent's own";
}

TEST_F(ForkThreads, ChildStopsAManagerWhoseStartHasFailed) {
  ManagerOptions options{.client = true};
  options.tls.ca_file = "absent.pem";
  Manager manager(options);
  ASSERT_TRUE(manager.AddPeer(pair_.peer.host()).ok());
  ASSERT_FALSE(manager.Start().ok());
  manager.Connection(pair_.peer.host()).WaitConnected(60s, [](const absl::Status&) {});
  const auto stop = [&] {
    manager.Stop();
    return 0;
  };
  EXPECT_EQ(InChild(stop), 0);
}

// As Asio has it: with notify_fork the child's io_context works, and here holds a Manager's.
TEST_F(ForkThreads, Child_ThatGoesOnWithTheLoop_LeavesTheConnectionAlone) {
  asio::io_context io;
  ManagerOptions options;
  options.local = "looping";
  options.client = true;
  options.io_contexts = {&io};
  options.timeouts.ping = 500ms;
  options.timeouts.redial_min = options.timeouts.redial_max = 10ms;
  std::optional<Manager> manager(options);
  EXPECT_TRUE(manager->AddPeer(pair_.peer.host()).ok());
  EXPECT_TRUE(manager->Start().ok());
  const Connection peer = manager->Connection(pair_.peer.host());
  const auto connected = [&] { return peer.state() == ConnectionState::kConnected; };
  for (int i = 0; i < 1000 && !connected(); ++i) io.run_for(10ms);
  EXPECT_TRUE(connected());

  io.notify_fork(asio::execution_context::fork_prepare);
  const int result = InChild([&] {
    io.notify_fork(asio::execution_context::fork_child);
    io.run_for(2s);
    manager.reset();
    return 0;
  });
  io.notify_fork(asio::execution_context::fork_parent);
  EXPECT_EQ(result, 0);
  EXPECT_EQ(pair_.server->Stats().accepted, 2u) << "this one's, and the fixture's";
  bool stopped = false;
  manager->StopAsync([&] { stopped = true; });
  while (!stopped) io.run_for(10ms);
}

// Forked children live until the parent closes its end of the pipe.
int lifeline[2];
void LiveOn() {
  char end;
  close(lifeline[1]);
  _exit(read(lifeline[0], &end, 1) == 0 ? 0 : 1);
}

// Holds children before the library's own handler, which is registered later, with the first
// socket.
bool before_it_runs = false;
[[maybe_unused]] const int kHeld = pthread_atfork(nullptr, nullptr, [] {
  if (before_it_runs) LiveOn();
});

// Neither a port nor a connection is kept by a child that lives on, or that has not run yet.
TEST_F(ForkThreads, Sockets_AreTheParentsAlone) {
  ASSERT_EQ(pipe(lifeline), 0);
  const pid_t running = fork();
  if (running == 0) LiveOn();
  before_it_runs = true;
  const pid_t held = fork();
  before_it_runs = false;

  const std::string address = pair_.peer.host().substr(7);
  pair_.server->Stop();
  ManagerOptions options;
  options.local = pair_.peer.host();
  Manager next(options);
  EXPECT_TRUE(next.Start().ok());
  const auto port = next.Listen(address);
  EXPECT_TRUE(port.ok()) << port.status();

  close(lifeline[0]);
  close(lifeline[1]);
  for (const pid_t child : {running, held}) {
    int status = 0;
    waitpid(child, &status, 0);
    EXPECT_EQ(status, 0);
  }
}

TEST(ProcessPoolTest, AForkedChildSharesNoLockWithItsParent) {
  const BufferPool* const parents = &internal::ProcessPool();
  const pid_t child = fork();
  if (child == 0) _exit(&internal::ProcessPool() == parents ? 1 : 0);
  int status = -1;
  ASSERT_EQ(waitpid(child, &status, 0), child);
  EXPECT_EQ(status, 0);
  EXPECT_EQ(&internal::ProcessPool(), parents);
}

}  // namespace
}  // namespace grid
