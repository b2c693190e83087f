// Blocked threads and long waits are logged, with default options.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <fstream>
#include <future>
#include <latch>
#include <memory>
#include <string>
#include <thread>

#include "absl/strings/str_cat.h"
#include "grid/node.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/testing/capture_log.h"
#include "tests/live/default_pair.h"
#include "tests/live/embedding_kit.h"

namespace grid::watchdog_test {
namespace {

using std::chrono::seconds;

constexpr SingleHandler<int, int> kMissing{HandlerId{9}};
constexpr MessageType<int> kNote{"watchdog.note"};

// Blocks the thread that calls it, and has a log for the owner of that thread.
struct Blocker {
  auto Callback() {
    return [this](const auto&) {
      thread = gettid();
      released.wait();
    };
  }
  bool AwaitLine(const std::string& text) const {
    const auto logged = [&] { return log->Count(text) > 0; };
    return live::WaitFor(logged) || live::WaitFor(logged);
  }
  std::string ThreadName() const {
    std::string name;
    std::ifstream(absl::StrCat("/proc/self/task/", thread.load(), "/comm")) >> name;
    return name;
  }
  NodeOptions Options() const {
    return {.local = absl::StrCat("127.0.0.1:", live::FreePort()), .manager = {.log = log}};
  }

  const std::shared_ptr<testing::CaptureLog> log =
      std::make_shared<testing::CaptureLog>(RealClock(), LogLevel::kWarning);
  std::atomic<int> thread{0};
  std::latch released{1};
};

// All in one test, because each takes over ten seconds.
TEST(WatchdogTest, NamesEachBlockedThreadAndNoHealthyOne) {
  Blocker healthy, completion, idle_context, control, actor;
  live::DefaultPair pair({.log = healthy.log}, {.log = completion.log});
  pair.Connect();
  Node node(control.Options());
  auto destroyed = std::make_unique<Node>(actor.Options());
  ASSERT_TRUE(node.Start().ok() && destroyed->Start().ok());
  ASSERT_TRUE(destroyed->Subscribe("app/news", kNote, actor.Callback()).ok());
  asio::io_context io;
  ManagerOptions on_own_loop{.client = true, .log = idle_context.log};
  on_own_loop.io_contexts = {&io};
  Manager never_run(on_own_loop);
  EXPECT_TRUE(never_run.Start().ok());

  kMissing.Call(pair.peer, 1, {}, completion.Callback());
  node.directory().WaitReady(seconds(1), control.Callback());
  destroyed->Topic("app/news").Send(kNote, 1, [](const absl::Status&) {});
  EXPECT_TRUE(live::WaitFor(
      [&] { return completion.thread != 0 && control.thread != 0 && actor.thread != 0; }));
  const std::jthread destructor([&] { destroyed.reset(); });

  const std::string blocked = " is blocked: it has finished no event for 10 s (thread id ";
  EXPECT_TRUE(
      completion.AwaitLine(absl::StrCat("I/O thread 0", blocked, completion.thread.load())));
  EXPECT_TRUE(
      control.AwaitLine(absl::StrCat("the control thread", blocked, control.thread.load())));
  EXPECT_TRUE(idle_context.AwaitLine("check that a thread runs its io_context"));
  EXPECT_TRUE(actor.AwaitLine("~Node has waited 10 s for an actor's thread"));
  EXPECT_EQ(completion.ThreadName(), "grid-io");
  EXPECT_EQ(control.ThreadName(), "grid-control");
  EXPECT_EQ(actor.ThreadName(), "grid-actor");
  EXPECT_EQ(node.manager().Stats().blocked_io_threads, 0u);
  EXPECT_EQ(healthy.log->Count("blocked"), 0u);

  for (Blocker* blocker : {&completion, &control, &actor}) blocker->released.count_down();
  never_run.StopAsync([] {});
  io.run();
}

TEST(WatchdogTest, PauseOfTheProcessDoesNotCountAgainstALoop) {
  asio::io_context io;
  IoLoops loops(std::vector<asio::io_context*>{&io});
  loops.Start();
  loops.BeginWatch();
  TimePoint now;
  for (int check = 0; check < 4; ++check) EXPECT_EQ(loops.CheckBlocked(now += seconds(2)), 0u);
  EXPECT_EQ(loops.CheckBlocked(now += seconds(60)), 0u);
  for (int check = 0; check < 5; ++check) loops.CheckBlocked(now += seconds(2));
  EXPECT_EQ(loops.CheckBlocked(now += seconds(2)), 1u);
  EXPECT_EQ(loops.CheckBlocked(now += seconds(60)), 1u);
}

}  // namespace
}  // namespace grid::watchdog_test
