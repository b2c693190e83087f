// What an operator sees of a disk that hangs, with gridctl and in the console.
#include <atomic>
#include <csignal>
#include <filesystem>

#include "grid/admin.h"
#include "grid/node.h"
#include "grid/node/reports/member_report.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/io/loop_runner.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/testing/capture_log.h"
#include "tests/live/default_pair.h"
#include "tests/live/programs/browser.h"
#include "tests/live/programs/console_fixture.h"
#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

using ::testing::ContainsRegex;
using ::testing::HasSubstr;

// Each server has a single worker, so one read of the hung disk takes all its workers.
class HungDiskTest : public ::testing::Test {
 protected:
  static constexpr SingleHandler<int, int> kRead{HandlerId{1}, "disk.read"};

  void SetUp() override { WriteFile(token_file_, "sesame\n"); }
  void TearDown() override { Repair(); }

  static ManagerOptions OneWorker(const std::string& name) {
    ManagerOptions options{.local = name};
    options.log = NullLog();
    options.worker_threads = 1;
    options.limits.max_worker_threads = 1;
    return options;
  }
  void AddDisk(Manager& server, int disk, RunOn run_on = RunOn::kWorkerPool) {
    const auto read = [this, disk](const int& block) {
      if (disk != 7) return block;
      hangs_ = true;
      repaired_.wait(false);
      return block;
    };
    ASSERT_EQ(
        kRead.Register(server, read, {.subroute = absl::StrCat("disk", disk), .run_on = run_on}),
        absl::OkStatus());
  }
  // Three servers with four disks each. The second has disk7, and the first serves the console.
  void StartServers() {
    const std::vector<std::string> all = {names_.node, names_.dialler, names_.dialled};
    int disks = 0;
    for (const std::string& name : all) {
      Manager& server = *servers_.emplace_back(std::make_unique<Manager>(OneWorker(name)));
      for (int i = 0; i < 4; ++i) AddDisk(server, ++disks);
      AdminOptions options{.token_file = token_file_};
      if (name == names_.node) options.address = AddressOf(names_.other);
      admins_.push_back(Admin::Start(server, options).value());
      for (const std::string& peer : all) {
        ASSERT_TRUE(peer == name || server.AddPeer(peer).ok());
      }
      ASSERT_EQ(server.StartListening().status(), absl::OkStatus());
    }
  }
  bool Hang(const Connection& server) {
    return WaitUntil([&] {
      kRead.CallBlocking(server.Subroute("disk7"), 1, {.timeout = std::chrono::milliseconds(200)})
          .IgnoreError();
      return hangs_.load();
    });
  }
  void Repair() {
    repaired_ = true;
    repaired_.notify_all();
  }
  Result Gridctl(const Arguments& arguments) {
    return RunProgram(Arguments{kGridctl} + arguments + Arguments{"--remote", names_.node});
  }
  bool StatusHas(const std::string& text) {
    return Gridctl({"status"}).out.find(text) != std::string::npos;
  }

  TempDir dir_;
  Names names_;
  const std::string token_file_ = dir_.File("token");
  const std::string problem_ =
      names_.dialler + " has 1 call stuck in handler 1 disk.read on subroute disk7";
  std::atomic<bool> hangs_{false}, repaired_{false};
  std::vector<std::unique_ptr<Manager>> servers_;
  std::unique_ptr<Node> node_;
  std::vector<std::unique_ptr<Admin>> admins_;
};

TEST_F(HungDiskTest, GridctlNamesTheServerAndTheDisk_UntilItIsRepaired) {
  StartServers();
  ASSERT_TRUE(Hang(servers_[0]->Connection(names_.dialler)));
  ASSERT_TRUE(WaitUntil([&] { return !servers_[1]->Stuck().empty() && StatusHas(problem_); }));
  EXPECT_THAT(Gridctl({"calls", "--all", "--admin-token-file", token_file_}).out,
              ContainsRegex(names_.dialler + " +1 disk.read +disk7 +from " + names_.node +
                            " .* ago +running, stuck"));
  EXPECT_THAT(Gridctl({"calls", "--all"}).err, HasSubstr("a client can't list the calls"));
  WriteFile(dir_.File("wrong"), "barley\n");
  EXPECT_THAT(Gridctl({"calls", "--admin-token-file", dir_.File("wrong")}).err,
              HasSubstr("wrong admin token"));
  Repair();
  EXPECT_TRUE(WaitUntil([&] { return !StatusHas("stuck"); }));
}

TEST_F(HungDiskTest, TheConsoleNamesTheServerAndTheDisk_AndHasTheHistoryFromBeforeItWasOpened) {
  NeedProgram("chromium");
  StartServers();
  ASSERT_TRUE(WaitUntil([&] {
    return kRead.CallBlocking(servers_[1]->Connection(names_.node).Subroute("disk1"), 1).ok();
  }));
  ASSERT_TRUE(Hang(servers_[0]->Connection(names_.dialler)));
  Browser browser;
  browser.Open(names_.other + "/console");
  ASSERT_TRUE(browser.Until("$('token').checkVisibility()", kLimit));
  browser.Evaluate("$('token').value = 'sesame'; $('unlock').requestSubmit()");
  ASSERT_TRUE(browser.Until("$('problems').innerText.includes('" + problem_ + "')", kLimit));
  EXPECT_TRUE(browser.Until("cluster.history.members[cluster.local]?.calls.some(rate => rate > 0)",
                            kLimit));
  EXPECT_TRUE(browser.Until(
      "document.querySelector('#map .member.bad')?.dataset.key === '" + names_.dialler + "'",
      kLimit));
  EXPECT_TRUE(WaitUntil([&] {
    return Hang(servers_[0]->Connection(names_.dialler)) &&
           browser.Evaluate(
               "$('warnings').innerText.includes('disk.read disk7') && "
               "$('handlers').rows[1].innerText.includes('disk7')") == true;
  }));
  const std::string listed =
      "$('inflight').innerText.includes('" + AddressOf(names_.dialler) + "\\t1 disk.read\\tdisk7')";
  ASSERT_TRUE(browser.Until(listed, kLimit));
  browser.SaveScreenshot(ProgramPath("../screenshots/console-hung-disk.png"));
  EXPECT_EQ(browser.Evaluate("inFlight.calls[0].peer = '<b>x</b>'; show(); "
                             "$('inflight').rows[1].cells[3].textContent"),
            "from <b>x</b>");
  browser.Evaluate("$('lock').click()");
  EXPECT_EQ(browser.Evaluate(listed), false);
  EXPECT_THAT(browser.errors(), OnlyRefusedWhileLocked());
}

TEST_F(HungDiskTest, ANodeWithoutAFreeWorkerReportsItsCallsAndLimits) {
  NodeOptions options{.local = names_.node, .manager = OneWorker("")};
  options.max_names = 1;
  options.names = {"shop/store/1"};
  node_ = std::make_unique<Node>(options);
  AddDisk(node_->manager(), 7);
  admins_.push_back(
      Admin::Start(*node_, {.address = AddressOf(names_.other), .token_file = token_file_})
          .value());
  ASSERT_EQ(node_->Start(), absl::OkStatus());
  ASSERT_TRUE(Hang(node_->manager().Connection(names_.node)));
  EXPECT_TRUE(WaitUntil([&] { return StatusHas("limit max_names (1)"); }));
  EXPECT_THAT(Http(names_.other, "GET", "/cluster.json", "Authorization: Bearer sesame\r\n"),
              HasSubstr("limit max_names (1)"));
  EXPECT_THAT(Gridctl({"calls", "--json", "--admin-token-file", token_file_}).out,
              HasSubstr(R"("subroute":"disk7")"));
}

TEST_F(HungDiskTest, ABlockedIoThreadFailsReadiness_UntilItIsRepaired) {
  const auto log = std::make_shared<testing::CaptureLog>(RealClock());
  NodeOptions options{.local = names_.node, .directory = "none"};
  options.manager.log = log;
  node_ = std::make_unique<Node>(options);
  AddDisk(node_->manager(), 7, RunOn::kIoThread);
  admins_.push_back(Admin::Start(*node_, {.address = AddressOf(names_.other)}).value());
  ASSERT_EQ(node_->Start(), absl::OkStatus());
  kRead.Call(node_->manager().Connection(names_.node).Subroute("disk7"), 1,
             {.wait_for_ready = true}, [](const absl::StatusOr<int>&) {});
  ASSERT_TRUE(WaitUntil([&] { return log->Count("I/O thread 0 is blocked") == 1; }));
  EXPECT_THAT(Http(names_.other, "GET", "/readyz"),
              HasSubstr("not ready: an I/O thread is blocked"));
  EXPECT_THAT(Http(names_.other, "GET", "/healthz"), HasSubstr(" 200 "));
  EXPECT_THAT(Http(names_.other, "GET", "/metrics"), HasSubstr("\ngrid_blocked_io_threads 1\n"));
  EXPECT_THAT(Http(names_.other, "GET", "/cluster.json"), HasSubstr("has a blocked I/O thread"));
  Repair();
  EXPECT_TRUE(WaitUntil([&] { return node_->Ready().ok(); }));
}

TEST_F(HungDiskTest, GridnodeExitsWithOneOnlyIfAStopHookFailsDuringItsStop) {
  std::filesystem::create_directories(dir_.File("plugins/shop"));
  std::filesystem::copy_file(ProgramPath("hanging_plugin.so"),
                             dir_.File("plugins/shop/hanging.so"));
  for (const bool fails_earlier : {false, true}) {
    const auto node = StartNode({"--local", names_.node, "--plugins", dir_.File("plugins")});
    ASSERT_NE(node, nullptr);
    ASSERT_TRUE(WaitUntil([&] { return Gridctl({"start", "shop/volume/1"}).status == 0; }));
    if (fails_earlier) Gridctl({"stop", "shop/volume/1"});
    node->Signal(SIGTERM);
    EXPECT_EQ(node->Wait(kLimit), fails_earlier ? 0 : 1);
    EXPECT_THAT(node->err(), HasSubstr("the stop hook failed"));
  }
}

// Each event takes 8 s by the time that the checks are given.
TEST(BlockedLoopTest, ALongQueueOfSlowEventsIsNotBlocked) {
  constexpr int kEvents = 5;
  std::atomic<int> begun{0}, released{0};
  IoLoops loops(1);
  for (int i = 0; i < kEvents; ++i) loops.at(0).Post([&] { released.wait(begun++); });
  loops.Start();
  TimePoint now;
  for (int i = 1; i <= kEvents; ++i) {
    EXPECT_TRUE(WaitUntil([&] { return begun == i; }));
    for (int second = 0; second < 8; ++second) EXPECT_EQ(loops.CheckBlocked(now += seconds(1)), 0u);
    ++released;
    released.notify_all();
  }
}

TEST(BlockedLoopTest, ALoopOfTheProgramIsBlockedWhileItDoesNotRun) {
  asio::io_context io;
  IoLoops loops(std::vector<asio::io_context*>{&io});
  loops.Start();
  TimePoint now;
  for (int second = 0; second < 20; ++second) {
    EXPECT_EQ(loops.CheckBlocked(now += seconds(1)), second > 10 ? 1u : 0u);
  }
  io.poll();
  EXPECT_EQ(loops.CheckBlocked(now), 0u);
}

TEST(SaturatedLoopTest, IsLoggedAfterTenSecondsAndThenEveryTenMinutes) {
  Saturation saturation;
  std::vector<int> logged;
  for (int second = 1; second <= 1300; ++second) {
    if (saturation.AddPeriod(second % 100 == 50 ? 0.5 : 0.9, 1)) logged.push_back(second);
  }
  EXPECT_THAT(logged, ::testing::ElementsAre(10, 610, 1210));
}

TEST(SaturatedLoopTest, APlainManagerLogsItWithoutACallOfStats) {
  constexpr SingleHandler<int, int> kMirror{HandlerId{1}};
  const auto log = std::make_shared<testing::CaptureLog>(RealClock());
  ManagerOptions options;
  options.log = log;
  DefaultPair pair(options);
  ASSERT_TRUE(kMirror.Register(*pair.server, [](int number) { return number; }).ok());
  pair.Connect();
  // A busy machine grants no thread 90 % of a core, so this thread's time counts 1,000 times.
  IoLoops& loops = *internal::CoreAccess::Of(*pair.server)->context().loops;
  loops.at(0).Post([&loops] {
    for (int i = 0; i < 1000; ++i) loops.runner(0).meter().AddThisThread();
  });
  EXPECT_TRUE(WaitUntil([&] {
    pair.Load(kMirror, 1, /*lanes=*/1, /*calls=*/20);
    return log->Count("raise io_threads") == 1;
  }));
}

TEST(SaturatedLoopTest, ShortPeaksAreNotLogged) {
  Saturation saturation;
  for (int peak = 0; peak < 100; ++peak) {
    EXPECT_FALSE(saturation.AddPeriod(1, 9));
    EXPECT_FALSE(saturation.AddPeriod(0.89, 1));
  }
}

TEST(SaturatedLoopTest, CountsWithAndWithoutPolling) {
  const std::vector<IoThreadStats> threads = {{.busy = 0.89}, {.busy = 0.9}, {.busy = 1}};
  const IoLoops sleeping(3), polling(3, std::chrono::microseconds(50));
  EXPECT_EQ(sleeping.CountSaturated(threads), 2u);
  EXPECT_EQ(polling.CountSaturated(threads), 2u);
  EXPECT_THAT(sleeping.SaturationWarning(), HasSubstr("raise io_threads (--io-threads) from 3"));
}

}  // namespace
}  // namespace grid::live
