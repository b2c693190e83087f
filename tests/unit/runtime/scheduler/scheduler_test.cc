// The scheduler's decisions, one at a time.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <vector>

#include "tests/unit/runtime/scheduler/scheduler_kit.h"

namespace grid::scheduler_test {
namespace {

struct Call {
  std::string name = {};
  uint64_t peer = 1;
  Priority priority = Priority::kDefault;
  Duration timeout = 60s;
};

class SchedulerTest : public ::testing::Test {
 protected:
  void Restart(const SchedulerOptions& options) { scheduler_.emplace(options); }

  WorkerTask& Submit(const HandlerEntry& entry, const Call& call = {}) {
    auto task = std::make_unique<IdleTask>(
        Demand{&entry, call.peer, call.priority, now_, now_ + call.timeout}, call.name);
    WorkerTask& submitted = *task;
    scheduler_->Submit(std::move(task), now_, rejected_);
    return submitted;
  }
  void Submit(size_t count, const HandlerEntry& entry, const Call& call = {}) {
    for (size_t i = 0; i < count; ++i) Submit(entry, call);
  }
  // The name of the call that starts, which then runs; "-" if none does.
  std::string Start() {
    const Scheduler::Started started = scheduler_->Next(now_, rejected_);
    if (started.task == nullptr) return "-";
    running_.push_back(started.permit);
    return static_cast<IdleTask&>(*started.task).name;
  }
  size_t StartAll() {
    size_t started = 0;
    while (Start() != "-") ++started;
    return started;
  }
  void FinishOldest() {
    scheduler_->Finish(running_.front(), now_);
    running_.pop_front();
  }
  // The names of the next calls, on a single thread.
  std::string RunInTurn(int calls) {
    std::string names;
    for (int i = 0; i < calls; ++i) {
      names += Start();
      if (!running_.empty()) FinishOldest();
    }
    return names;
  }
  // Lets the scheduler see that calls of `entry` take `time`.
  void Teach(const HandlerEntry& entry, Duration time) {
    for (int i = 0; i < 10; ++i) {
      Submit(entry);
      Start();
      now_ += time;
      FinishOldest();
    }
  }
  // "name:reason" of the calls that were rejected since the last time.
  std::vector<std::string> Rejected() {
    std::vector<std::string> all;
    for (const auto& [task, why] : std::exchange(rejected_, {})) {
      all.push_back(static_cast<IdleTask&>(*task).name + ":" + std::string(ShedName(why)));
    }
    return all;
  }

  Handlers handlers_;
  const HandlerEntry& read_ = handlers_.Add();
  const HandlerEntry& stat_ = handlers_.Add();
  TimePoint now_{1h};
  std::optional<Scheduler> scheduler_{kDefaults};
  std::deque<Permit> running_;
  Scheduler::Rejections rejected_;
};

using ::testing::ElementsAre;
using ::testing::IsEmpty;

// --- Order ---

TEST_F(SchedulerTest, CallsOfOnePeer_StartInTheirOrderAcrossHandlers) {
  for (const char* name : {"a", "b"}) Submit(read_, {name});
  Submit(stat_, {"c"});
  Submit(read_, {"d"});
  EXPECT_EQ(RunInTurn(5), "abcd-");
}

TEST_F(SchedulerTest, HigherPrioritiesStartFirst) {
  Submit(read_, {"b", 1, Priority::kBulk});
  Submit(read_, {"n", 1});
  Submit(read_, {"u", 2, Priority::kUrgent});
  Submit(stat_, {"c", 3, Priority::kControl});
  EXPECT_EQ(RunInTurn(4), "cunb");
}

TEST_F(SchedulerTest, ALowPriorityDoesNotStarve) {
  Submit(2, read_, {"b", 1, Priority::kBulk});
  Submit(100, read_, {"u", 1, Priority::kUrgent});
  const std::string round = std::string(Scheduler::kPatience, 'u') + "b";
  EXPECT_EQ(RunInTurn(2 * static_cast<int>(round.size())), round + round);
}

TEST_F(SchedulerTest, ALowPriorityGetsItsTurnAtABusyDiskWhateverOtherDisksStart) {
  for (size_t elsewhere = 0; elsewhere < 4; ++elsewhere) {
    Restart(kDefaults);
    const HandlerEntry& disk = handlers_.Add({.max_concurrent = 1});
    Submit(2, disk, {"b", 1, Priority::kBulk});
    Submit(100, disk, {"n"});
    const std::string round = std::string(Scheduler::kPatience, 'n') + "b";
    std::string names;
    while (names.size() < 2 * round.size()) {
      names += Start();
      Submit(elsewhere, stat_, {.priority = Priority::kBulk});
      ASSERT_EQ(StartAll(), elsewhere);
      while (!running_.empty()) FinishOldest();
    }
    EXPECT_EQ(names, round + round) << elsewhere;
  }
}

TEST_F(SchedulerTest, ACallBesideAnotherPeersBacklog_GetsTheNextFreeThread) {
  for (const Priority priority : {Priority::kBulk, Priority::kNormal, Priority::kUrgent}) {
    for (const size_t threads : {1, 8}) {
      Restart({.threads = threads});
      running_.clear();
      Submit(1000, read_, {"backlog", 1, priority});
      ASSERT_EQ(StartAll(), threads);
      Submit(read_, {"urgent", 2, Priority::kUrgent});
      FinishOldest();
      EXPECT_EQ(Start(), "urgent");
    }
  }
}

TEST_F(SchedulerTest, PeersShareThreadsEvenly_WhateverTheirBacklog) {
  Restart({.threads = 9});
  Submit(1000, read_, {"a", 1});
  Submit(100, read_, {"b", 2});
  Submit(10, stat_, {"c", 3});
  std::string names;
  for (int i = 0; i < 10; ++i) names += Start();
  std::sort(names.begin(), names.end());
  EXPECT_EQ(names, "-aaabbbccc");
}

TEST_F(SchedulerTest, APeersStuckCalls_DoNotCountAgainstItsOthers) {
  Submit(100, read_, {"stuck", 1});
  StartAll();
  Submit(100, stat_, {"b", 2});
  Submit(100, stat_, {"a", 1});
  std::string names;
  for (int i = 0; i < 4; ++i) names += Start();
  std::sort(names.begin(), names.end());
  EXPECT_EQ(names, "aabb");
}

// --- Calls that have ended ---

TEST_F(SchedulerTest, AnExpiredCallNeverStarts) {
  Submit(read_, {.name = "late", .timeout = 10ms});
  Submit(read_, {"next"});
  now_ += 10ms;
  EXPECT_EQ(Start(), "next");
  EXPECT_THAT(Rejected(), ElementsAre("late:expired"));
}

TEST_F(SchedulerTest, AWithdrawnCallLeavesItsQueue) {
  Submit(read_, {"a"});
  WorkerTask& task = Submit(read_, {"b"});
  Submit(read_, {"c"});
  const auto withdrawn = scheduler_->Withdraw(task, now_);
  EXPECT_EQ(withdrawn.get(), &task);
  EXPECT_EQ(scheduler_->Withdraw(task, now_), nullptr);
  EXPECT_EQ(scheduler_->waiting(), 2u);
  EXPECT_EQ(RunInTurn(3), "ac-");
}

TEST_F(SchedulerTest, APeerThatHasGone_IsKeptUntilItsCallsHaveEnded) {
  Submit(2, read_);
  Start();
  scheduler_->Forget(1);
  Start();
  FinishOldest();
  FinishOldest();
  Submit(read_, {"other", 2});
  EXPECT_EQ(RunInTurn(2), "other-");
}

TEST_F(SchedulerTest, ThousandsOfSubroutes_AreAllServed) {
  for (int i = 0; i < 3000; ++i) {
    Submit(handlers_.Add({}, std::to_string(i)), {"x"});
    if (i % 3 == 2) {
      ASSERT_EQ(RunInTurn(4), "xxx-");
    }
  }
}

// --- Deadlines ---

TEST_F(SchedulerTest, ABacklogThatItsDeadlinesAllow_IsKept) {
  Teach(read_, 5ms);
  Submit(1400, read_, {.timeout = 1s});  // 875 ms of work
  EXPECT_THAT(Rejected(), IsEmpty());
}

TEST_F(SchedulerTest, ACallThatWouldFinishTooLate_IsRejectedOnArrival) {
  Teach(read_, 5ms);
  Submit(1000, read_);
  Submit(read_, {.name = "short", .timeout = 200ms});
  Submit(read_, {.name = "long", .timeout = 2s});
  // These two do not wait behind that backlog.
  Submit(read_, {"other peer", 2, Priority::kDefault, 200ms});
  Submit(read_, {"urgent", 1, Priority::kUrgent, 200ms});
  EXPECT_THAT(Rejected(), ElementsAre("short:cannot-meet-deadline"));
}

TEST_F(SchedulerTest, ACallThatNeedNotWait_RunsHoweverSlowItsHandlerWas) {
  Teach(read_, 5s);
  Submit(100, read_, {.timeout = 10ms});
  EXPECT_EQ(StartAll(), 100u);
}

TEST_F(SchedulerTest, ACallThatHasWaitedTooLong_IsRejectedBeforeItsDeadline) {
  Teach(read_, 50ms);
  Submit(read_, {.name = "a", .timeout = 200ms});
  now_ += 160ms;
  EXPECT_EQ(Start(), "-");
  EXPECT_THAT(Rejected(), ElementsAre("a:cannot-meet-deadline"));
}

TEST_F(SchedulerTest, OnePauseOfTheProcess_RejectsNoBacklog) {
  Teach(read_, 2us);
  Submit(read_);
  Start();
  now_ += 500ms;
  FinishOldest();
  Submit(100'000, read_, {.timeout = 5s});
  EXPECT_THAT(Rejected(), IsEmpty());
}

TEST_F(SchedulerTest, FewSamples_RejectNothing) {
  const HandlerEntry& limited = handlers_.Add({.max_concurrent = 4});
  Submit(limited);
  Start();
  now_ += 3s;
  FinishOldest();
  Submit(40, limited, {.timeout = 1s});
  EXPECT_THAT(Rejected(), IsEmpty());
}

TEST_F(SchedulerTest, OldSamples_RejectNothing) {
  Teach(read_, 3s);
  now_ += 1min;
  Submit(2000, read_, {.timeout = 1s});
  EXPECT_THAT(Rejected(), IsEmpty());
}

TEST_F(SchedulerTest, WithoutAutomaticLimits_OnlyExpiredCallsAreDropped) {
  const HandlerEntry& unprotected = handlers_.Add({.automatic = false});
  for (const bool of_manager : {false, true}) {
    Restart({.threads = 8, .max_threads = 512, .cores = 2, .automatic = !of_manager});
    running_.clear();
    const HandlerEntry& entry = of_manager ? read_ : unprotected;
    Teach(entry, 50ms);
    scheduler_->ObserveCpu(entry, 8, 8, now_);
    Submit(5000, entry, {.timeout = 200ms});
    now_ += 199ms;
    EXPECT_EQ(StartAll(), 448u);
    EXPECT_THAT(Rejected(), IsEmpty());
  }
}

// --- Stuck routes ---

TEST_F(SchedulerTest, AStuckRoute_LeavesThreadsToOthersAndFailsFast) {
  Submit(2000, read_);
  EXPECT_EQ(StartAll(), 448u);
  EXPECT_EQ(scheduler_->OutOfThreads(now_), &read_);
  now_ += 2s;
  Submit(read_, {"stuck", 1, Priority::kUrgent, 60s});
  Submit(read_, {.name = "hopeless", .timeout = 1s});
  EXPECT_THAT(Rejected(), ElementsAre("hopeless:cannot-meet-deadline"));
  StartAll();
  Submit(stat_, {"healthy"});
  EXPECT_EQ(Start(), "healthy");
}

TEST_F(SchedulerTest, ManyStuckRoutesOfManyPeers_LeaveThreadsToOthers) {
  for (int route = 0; route < 20; ++route) {
    const HandlerEntry& stuck = handlers_.Add({}, "disk1");
    for (uint64_t peer = 1; peer <= 100; ++peer) Submit(10, stuck, {.peer = peer});
    StartAll();
  }
  Submit(stat_, {"healthy"});
  EXPECT_EQ(Start(), "healthy");
}

TEST_F(SchedulerTest, HandlersThatHangOnManySubroutesLeaveThreadsToOthers) {
  for (int handler = 0; handler < 4; ++handler) {
    const HandlerEntry& stuck = handlers_.Add();
    for (int route = 0; route < 600; ++route) Submit(2, handlers_.AddSubroute(stuck));
    StartAll();
  }
  Submit(stat_, {"healthy"});
  EXPECT_EQ(Start(), "healthy");
}

TEST_F(SchedulerTest, HungSubroutesLeaveThreadsToAHealthyOneOfTheirHandler) {
  for (const int hung : {12, 600}) {
    for (int route = 0; route < hung; ++route) {
      const HandlerEntry& stuck = handlers_.AddSubroute(read_);
      for (uint64_t peer = 1; peer <= 20; ++peer) Submit(5, stuck, {.peer = peer});
      StartAll();
    }
    Submit(read_, {.name = "healthy", .peer = 21});
    ASSERT_EQ(Start(), "healthy") << hung;
    scheduler_->Finish(running_.back(), now_);
  }
}

TEST_F(SchedulerTest, ManyHealthySubroutesAreServedBesideHungOnes) {
  Submit(1000, read_);
  StartAll();
  std::vector<const HandlerEntry*> healthy(200);
  for (auto& entry : healthy) entry = &handlers_.AddSubroute(read_);
  for (const uint64_t peer : {1u, 1u, 2u}) {
    for (const HandlerEntry* entry : healthy) {
      Submit(*entry, {"healthy", peer});
      ASSERT_EQ(Start(), "healthy");
      scheduler_->Finish(running_.back(), now_);
    }
    for (int route = 0; route < 40; ++route) Submit(handlers_.AddSubroute(read_));
    StartAll();
  }
  // If their disks hang too, other handlers still get threads.
  for (const HandlerEntry* entry : healthy) Submit(5, *entry);
  StartAll();
  Submit(stat_, {"other"});
  EXPECT_EQ(Start(), "other");
}

TEST_F(SchedulerTest, HungSubroutesLeaveThreadsToOneThatRunsALongCall) {
  Submit(read_, {.name = "long", .peer = 21});
  ASSERT_EQ(Start(), "long");
  for (int route = 0; route < 4; ++route) {
    const HandlerEntry& stuck = handlers_.AddSubroute(read_);
    for (uint64_t peer = 1; peer <= 20; ++peer) Submit(25, stuck, {.peer = peer});
    StartAll();
  }
  Submit(read_, {.name = "healthy", .peer = 21});
  EXPECT_EQ(Start(), "healthy");
}

TEST_F(SchedulerTest, RejectingACallDoesNotVisitIdleClients) {
  for (const HandlerLimits limits : {HandlerLimits(), HandlerLimits{.max_queued = 100}}) {
    Restart(kDefaults);
    const HandlerEntry& put = handlers_.Add(limits);
    for (uint64_t peer = 2; peer < 2000; ++peer) {
      Submit(put, {.peer = peer});
      Start();
      now_ += 5ms;
      FinishOldest();
    }
    Submit(1000, put);
    Rejected();
    const uint64_t before = scheduler_->flows_visited();
    Submit(10, put, {.timeout = 200ms});
    EXPECT_EQ(Rejected().size(), 10u);
    EXPECT_LE(scheduler_->flows_visited() - before, 20u);
  }
}

TEST_F(SchedulerTest, ParkedCallsStartOnceAHungDiskResponds) {
  for (int route = 0; route < 600; ++route) Submit(2, handlers_.AddSubroute(read_));
  size_t started = StartAll();
  now_ += 1s;
  for (int i = 0; i < 600; ++i) ASSERT_EQ(Start(), "-");
  while (!running_.empty()) {
    FinishOldest();
    started += StartAll();
  }
  EXPECT_EQ(started, 1200u);
}

TEST_F(SchedulerTest, AChoiceVisitsFewFlowsHoweverManySubroutesWait) {
  for (const HandlerLimits limits : {HandlerLimits(), HandlerLimits{.max_concurrent = 1}}) {
    Restart(kDefaults);
    const HandlerEntry& append = handlers_.Add(limits);
    constexpr size_t kGroups = 6000;
    for (size_t group = 0; group < kGroups; ++group) Submit(2, handlers_.AddSubroute(append));
    for (int i = 0; i < 200; ++i) Start();
    for (; !running_.empty(); Start()) FinishOldest();
    EXPECT_EQ(scheduler_->waiting(), 0u);
    EXPECT_LT(scheduler_->flows_visited(), 2 * kGroups * 12);
  }
}

TEST_F(SchedulerTest, CallsBesideHungSubroutesDoNotVisitThem) {
  for (int route = 0; route < 6000; ++route) Submit(2, handlers_.AddSubroute(read_));
  StartAll();
  now_ += 1s;
  const uint64_t before = scheduler_->flows_visited();
  for (int i = 0; i < 1000; ++i) {
    Submit(stat_, {"healthy"});
    ASSERT_EQ(Start(), "healthy");
    scheduler_->Finish(running_.back(), now_);
  }
  EXPECT_LT(scheduler_->flows_visited() - before, 5000u);
}

TEST_F(SchedulerTest, TheLastThreadsAreForControlCalls) {
  for (int route = 0; route < 600; ++route) Submit(handlers_.Add());
  EXPECT_EQ(StartAll(), 504u);
  Submit(stat_, {"control", 1, Priority::kControl});
  EXPECT_EQ(Start(), "control");
}

TEST_F(SchedulerTest, AHandlerThatComputes_GetsFewThreads_UnlessNoCallEnds) {
  for (int i = 0; i < 10; ++i) {
    Submit(read_);
    Start();
    scheduler_->Finish(running_.back(), now_ += 50ms, 50ms);
  }
  Submit(100, read_);
  EXPECT_EQ(StartAll(), 8u);
  now_ += 2s;
  EXPECT_EQ(StartAll(), 1u);
}

TEST_F(SchedulerTest, TheCpuLimit_DoesNotCountCallsThatWait) {
  scheduler_->ObserveCpu(read_, 8, 8, now_);
  Submit(100, read_);
  EXPECT_EQ(StartAll(), 8u);
  scheduler_->ObserveCpu(read_, 8, 2, now_);
  EXPECT_EQ(StartAll(), 6u);
  scheduler_->ObserveCpu(read_, 14, 0, now_);
  EXPECT_EQ(StartAll(), 86u);
}

TEST_F(SchedulerTest, AFixedNumberOfThreads_IsUsedInFullByOneRoute) {
  Restart({.threads = 8, .max_threads = 8});
  Submit(20, read_);
  EXPECT_EQ(StartAll(), 8u);
}

// --- Limits ---

TEST_F(SchedulerTest, HandlerLimits_BoundWhatRunsAndWhatWaits) {
  const HandlerEntry& limited = handlers_.Add({.max_concurrent = 2, .max_queued = 1});
  for (const char* name : {"a", "b", "c", "d"}) Submit(limited, {name});
  EXPECT_THAT(Rejected(), ElementsAre("d:handler-queue-limit"));
  EXPECT_EQ(StartAll(), 2u);
  Submit(stat_, {"other"});
  EXPECT_EQ(Start(), "other");
  FinishOldest();
  EXPECT_EQ(Start(), "c");
}

TEST_F(SchedulerTest, NoQueueAtAll_StillRunsCallsThatFindAThread) {
  const HandlerEntry& limited = handlers_.Add({.max_queued = 0});
  Submit(9, limited, {"x"});
  EXPECT_THAT(Rejected(), ElementsAre("x:handler-queue-limit"));
  EXPECT_EQ(StartAll(), 8u);
}

TEST_F(SchedulerTest, LimitsOfAWholeSubroute_AreSharedByItsHandlers) {
  constexpr HandlerLimits kDisk = {.max_concurrent = 3, .whole_subroute = true};
  for (const char* disk : {"disk1", "disk1", "disk2"}) Submit(10, handlers_.Add(kDisk, disk));
  EXPECT_EQ(StartAll(), 6u);
}

TEST_F(SchedulerTest, AFullQueue_RejectsThePeerWithTheBacklog) {
  Restart({.max_queue = 10});
  Submit(9, read_, {"old", 1});
  Submit(read_, {"newest", 1});
  Submit(read_, {"more", 1});
  Submit(read_, {"modest", 2});
  Submit(stat_, {"control", 1, Priority::kControl});
  EXPECT_THAT(Rejected(), ElementsAre("more:worker-queue-limit", "newest:worker-queue-limit"));
  EXPECT_EQ(scheduler_->waiting(), 11u);
}

TEST_F(SchedulerTest, AFullHandlerQueue_RejectsThePeerWithTheBacklog) {
  const HandlerEntry& limited = handlers_.Add({.max_concurrent = 1, .max_queued = 4});
  Submit(100, stat_, {"elsewhere", 2});
  Submit(5, limited, {"greedy", 1});
  Submit(limited, {"modest", 2});
  EXPECT_THAT(Rejected(), ElementsAre("greedy:handler-queue-limit"));
}

TEST_F(SchedulerTest, ShortCallsThatComputeGetAThreadForEachCore) {
  Restart({.max_threads = 512, .cores = 32});
  Submit(100, read_);
  for (int i = 0; i < 8; ++i) Start();
  scheduler_->ObserveCpu(read_, 8, 8, now_);
  EXPECT_EQ(scheduler_->WantedThreads(0, now_), 32u);
}

TEST_F(SchedulerTest, CallsToAHungRouteKeepTheirOrder_AndCanBeWithdrawn) {
  const HandlerEntry& disk = handlers_.Add({.max_concurrent = 1});
  Submit(disk);
  Start();
  Submit(disk, {"a", 2});
  WorkerTask& withdrawn = Submit(disk, {"x", 3});
  Submit(disk, {"b", 4});
  now_ += 1s;
  EXPECT_EQ(Start(), "-");
  Submit(disk, {"c", 2});
  Submit(stat_, {"h", 4});
  EXPECT_EQ(Start(), "h");
  running_.pop_back();
  scheduler_->Forget(3);
  EXPECT_NE(scheduler_->Withdraw(withdrawn, now_), nullptr);
  FinishOldest();
  EXPECT_EQ(RunInTurn(4), "abc-");
}

}  // namespace
}  // namespace grid::scheduler_test
