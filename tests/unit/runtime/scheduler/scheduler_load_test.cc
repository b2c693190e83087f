// The scheduler under open-loop load, with the default options, in a model of the worker pool and of
// what its handlers wait for.
#include <gtest/gtest.h>

#include <algorithm>
#include <list>
#include <vector>

#include "tests/unit/runtime/scheduler/scheduler_kit.h"

namespace grid::scheduler_test {
namespace {

constexpr Duration kStep = 250us;

struct Workload {
  const char* name;
  Duration work;  // of one call
  size_t slots;   // calls that progress at full speed at a time
  bool shares =
      false;  // further calls slow all down, as on a CPU; otherwise they wait, as at a disk
  Duration timeout = 200ms;
  size_t routes = 1;
  uint64_t peers = 1;
  size_t more_subroutes = 0;  // of the first handler

  double capacity() const { return static_cast<double>(slots) * (1.0s / work); }
  friend void PrintTo(const Workload& workload, std::ostream* out) { *out << workload.name; }
};

struct Outcome {
  double goodput = 0;  // of the capacity
  int failed = 0;      // rejected, or late
  Duration slowest{0};
};

class Server {
 public:
  explicit Server(const Workload& workload) : workload_(workload) {
    for (size_t i = 0; i < workload.routes; ++i) routes_.push_back(&handlers_.Add());
    for (size_t i = 0; i < workload.more_subroutes; ++i)
      routes_.push_back(&handlers_.AddSubroute(*routes_[0]));
  }

  // Offers `load` times the capacity.
  Outcome Offer(double load, Duration time) {
    outcome_ = {};
    answered_ = 0;
    for (const TimePoint end = now_ + time; now_ < end; now_ += kStep) {
      for (due_ += load * workload_.capacity() * (kStep / 1.0s); due_ >= 1; due_ -= 1) Submit();
      Start();
      if (now_.time_since_epoch() % kDefaults.long_call == 0s) AddThreads();
      Work();
    }
    outcome_.goodput = answered_ / (time / 1.0s) / workload_.capacity();
    return outcome_;
  }

  size_t threads() const { return threads_; }

 private:
  struct Running {
    Permit permit;
    Demand demand;
    Duration left;
  };

  void Submit() {
    const Demand demand{routes_[calls_ % routes_.size()], 1 + calls_ % workload_.peers,
                        Priority::kDefault, now_, now_ + workload_.timeout};
    ++calls_;
    scheduler_.Submit(std::make_unique<IdleTask>(demand, ""), now_, rejected_);
  }
  void Start() {
    while (running_.size() < threads_) {
      const Scheduler::Started started = scheduler_.Next(now_, rejected_);
      if (started.task == nullptr) break;
      running_.push_back({started.permit, started.task->demand(), workload_.work});
    }
    outcome_.failed += static_cast<int>(rejected_.size());
    rejected_.clear();
  }
  void Work() {
    const size_t served =
        workload_.shares ? running_.size() : std::min(running_.size(), workload_.slots);
    const Duration progress =
        kStep * std::min(served, workload_.slots) / std::max<size_t>(served, 1);
    auto call = running_.begin();
    for (size_t i = 0; i < served; ++i) {
      if ((call->left -= progress) > 0s) {
        ++call;
        continue;
      }
      const TimePoint end = now_ + kStep;
      scheduler_.Finish(call->permit, end, workload_.shares ? workload_.work : 50us);
      end < call->demand.deadline ? ++answered_ : ++outcome_.failed;
      outcome_.slowest = std::max(outcome_.slowest, end - call->demand.received);
      call = running_.erase(call);
    }
  }
  // As the pool's monitor does.
  void AddThreads() {
    const auto slow = std::count_if(running_.begin(), running_.end(), [this](const Running& call) {
      return std::max(now_ - call.permit.started, call.permit.expected) >= kDefaults.long_call;
    });
    for (const HandlerEntry* route : routes_) {
      if (scheduler_.waiting() > 0)
        scheduler_.ObserveCpu(*route, 1, workload_.shares ? 1 : 0, now_);
    }
    threads_ = std::max(threads_, scheduler_.WantedThreads(static_cast<size_t>(slow), now_));
    scheduler_.set_threads(threads_);
  }

  const Workload workload_;
  Handlers handlers_;
  std::vector<const HandlerEntry*> routes_;
  Scheduler scheduler_{kDefaults};
  Scheduler::Rejections rejected_;
  std::list<Running> running_;
  size_t threads_ = kDefaults.threads;
  TimePoint now_{1h};
  double due_ = 0;
  uint64_t calls_ = 0;
  int answered_ = 0;
  Outcome outcome_;
};

class SchedulerLoad : public ::testing::TestWithParam<Workload> {};

INSTANTIATE_TEST_SUITE_P(
    Workloads, SchedulerLoad,
    ::testing::Values(
        Workload{.name = "QuickDisk", .work = 5ms, .slots = 8},
        Workload{.name = "ManyRoutesAndPeers", .work = 5ms, .slots = 8, .routes = 5, .peers = 7},
        // The pool adds threads for these, which does not help.
        Workload{.name = "SlowDisk", .work = 20ms, .slots = 8},
        Workload{.name = "OneLock", .work = 5ms, .slots = 1},
        Workload{.name = "TwoCores", .work = 5ms, .slots = 2, .shares = true},
        Workload{.name = "LongComputing", .work = 50ms, .slots = 2, .shares = true, .timeout = 1s},
        Workload{.name = "ManyDisksOnOneBus", .work = 20ms, .slots = 8, .routes = 4},
        // Here it does help.
        Workload{.name = "WideBackend", .work = 50ms, .slots = 100, .timeout = 500ms}),
    [](const auto& workload) { return workload.param.name; });

TEST_P(SchedulerLoad, GoodputHoldsUnderOverload) {
  for (const double load : {2, 10}) {
    Server server(GetParam());
    server.Offer(0.5, 1s);
    server.Offer(load, 5 * GetParam().timeout);
    // For longer than an adaptive limit lasts.
    EXPECT_GE(server.Offer(load, 11s).goodput, 0.9) << "at " << load << " times the capacity";
  }
}

TEST_P(SchedulerLoad, AServerThatStartsIntoOverloadRecovers) {
  Server server(GetParam());
  server.Offer(10, 12s);
  EXPECT_GE(server.Offer(10, 3s).goodput, 0.9);
}

TEST_P(SchedulerLoad, NothingIsRejectedBelowCapacity) {
  Server server(GetParam());
  EXPECT_EQ(server.Offer(0.9, 5s).failed, 0);
}

TEST_P(SchedulerLoad, LatencyReturnsAfterABurst) {
  Server server(GetParam());
  server.Offer(0.5, 1s);
  const Duration usual = server.Offer(0.5, 1s).slowest;
  server.Offer(10, 10 * GetParam().timeout);
  server.Offer(0.5, 5 * GetParam().timeout);
  const Outcome after = server.Offer(0.5, 1s);
  EXPECT_EQ(after.failed, 0);
  EXPECT_LE(after.slowest, 2 * usual);
}

TEST(PoolGrowth, ShortCallsThatSleepGetTheThreadsThatTheyNeed) {
  for (const Duration work : {1ms, 5ms, 9ms}) {
    Server server({.name = "", .work = work, .slots = 100, .timeout = 60s});
    server.Offer(0.9, 2s);
    EXPECT_LE(server.Offer(0.9, 1s).slowest, 2 * work) << work / 1ms << " ms";
  }
}

TEST(PoolGrowth, CallsThatCompeteForOneLockGetNoFurtherThreads) {
  Server server({.name = "", .work = 1ms, .slots = 1, .timeout = 60s});
  EXPECT_GE(server.Offer(2, 3s).goodput, 0.99);
  EXPECT_EQ(server.threads(), kDefaults.threads);
}

TEST(PoolGrowth, CallsOnManySubroutesGetThreadsOnlyIfThatHelps) {
  Server disks({.name = "", .work = 5ms, .slots = 100, .timeout = 60s, .more_subroutes = 999});
  disks.Offer(0.9, 2s);
  EXPECT_LE(disks.Offer(0.9, 1s).slowest, 10ms);
  for (const bool computes : {false, true}) {
    Server full({.name = "",
                 .work = 1ms,
                 .slots = 1,
                 .shares = computes,
                 .timeout = 60s,
                 .more_subroutes = 199});
    full.Offer(2, 3s);
    EXPECT_EQ(full.threads(), kDefaults.threads) << computes;
  }
}

TEST(RouteLoadTest, LongPollsThatEndAtTheirDeadline_AreNeverLimited) {
  RouteLoad load(8, 448);
  TimePoint now{1h};
  for (const auto& [took, count] : {std::pair<Duration, size_t>{1ms, 1}, {30s, 300}}) {
    for (int round = 0; round < 100; ++round) {
      std::vector<CallSample> calls;
      for (size_t running = 1; running <= count; ++running) {
        calls.push_back(
            {load.OnStart(running, 0, 30s, false, now), running, now, now + 30s, 30s, 1ms});
      }
      now += took;
      for (size_t ended = 0; ended < count; ++ended) {
        load.OnEnd(calls[ended], count - ended, now);
        ASSERT_EQ(load.proven_limit(), RouteLoad::kNoLimit) << round;
      }
    }
  }
}

TEST(RouteLoadTest, AFailedLoweringIsFollowedByARaise) {
  constexpr size_t kCallers = 300;
  RouteLoad load(8, 448);
  TimePoint now{1h};
  const auto run_round = [&](size_t callers, Duration took) {
    const size_t count = std::min(callers, load.limit());
    std::vector<CallSample> calls(count);
    for (CallSample& call : calls)
      call = {load.OnStart(count, callers - count, 1s, false, now), count, now, now + 1s, 1s, 10ms};
    now += took;
    for (size_t waiting = count; waiting < callers; ++waiting) load.OnMiss();
    for (const CallSample& call : calls) load.OnEnd(call, count, now);
  };
  for (int round = 0; round < 100; ++round) run_round(1, 10ms);
  for (int round = 0; round < 10 && load.limit() > kCallers; ++round) run_round(kCallers, 3s);
  ASSERT_LT(load.limit(), kCallers);
  // The bottleneck is gone. The calls are still slow, which alone would suggest a lower limit.
  for (int round = 0; round < 100; ++round) run_round(kCallers, 800ms);
  EXPECT_EQ(load.limit(), RouteLoad::kNoLimit);
}

}  // namespace
}  // namespace grid::scheduler_test
