// The order and the wait of a group's jobs while all its workers are away.
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/sleep.h"
#include "tests/sanitized.h"
#include "tests/scenario/run_seeds.h"
#include "tests/scenario/topics/fleet.h"

namespace grid::fleet {
namespace {

// One group of workers, and a client that publishes jobs to it.
class Workshop {
 public:
  Workshop(uint64_t seed, Duration round_trip)
      : fleet({.seed = seed, .network = Fleet::WithRoundTrip(round_trip)}),
        jobs_(fleet.simulation.actors(kClient).To(Selector::Under(*Path::Parse("jobs")),
                                                  Routing::OnePerNextSegment())) {}

  void Start(int worker, int node, Duration stop_hook) {
    const auto make = [this, stop_hook] { return std::make_unique<Worker>(handled, stop_hook); };
    ++changing;
    fleet.simulation.actors(node).Start(NameOf(worker), make, {}, [this](const auto& started) {
      EXPECT_EQ(started.status(), absl::OkStatus());
      --changing;
    });
  }
  // Stops the worker as a move does, so that publishers expect it back.
  void Retire(int worker, int node) {
    ++changing;
    internal::SystemCore::Of(fleet.simulation.actors(node))
        .RetireActor(NameOf(worker), /*epoch=*/0,
                     Completion<absl::Status>([this](const absl::Status&) { --changing; }));
  }
  const Line& Publish() { return fleet.PublishBy(jobs_, "jobs"); }

  std::vector<size_t> handled;
  int changing = 0;  // starts and stops in progress
  Fleet fleet;

 private:
  class Worker final : public Actor {
   public:
    Worker(std::vector<size_t>& handled, Duration stop_hook) {
      On(kLine, [&handled](const std::string& line, ActorContext&) {
        handled.push_back(std::stoul(line));
        return absl::OkStatus();
      });
      BeforeStop([stop_hook](ActorContext&) { return Sleep(stop_hook); });
    }
  };

  static Name NameOf(int worker) { return *Name::Parse(absl::StrCat("jobs/billing/", worker)); }

  const Publisher jobs_;
};

// All workers go at once and return in any order, at times that are drawn from the seed.
class AbsentWorkers {
 public:
  explicit AbsentWorkers(uint64_t seed)
      : random_(seed),
        shop_(seed, milliseconds(1 + random_.Below(20))),
        nodes_(1 + seed % 3, kHost) {}

  std::vector<std::string> Go() {
    StartAll(/*publishes=*/false);
    for (int round = 0; round < 8; ++round) {
      Run(milliseconds(100) + Pause(), /*publishes=*/true);
      // The publisher goes on expecting a former holder that has rejected no job.
      const bool publishes = random_.OneIn(2);
      for (size_t i = 0; i < nodes_.size(); ++i) shop_.Retire(static_cast<int>(i), nodes_[i]);
      Run(Duration(0), publishes);
      Run(Pause(), publishes);
      StartAll(publishes);
    }
    shop_.fleet.Finish();
    return Violations();
  }
  const std::string& story() const { return shop_.fleet.simulation.story(); }

 private:
  Duration Pause() { return milliseconds(random_.OneIn(3) ? 0 : random_.Below(300)); }

  void StartAll(bool publishes) {
    const size_t first = random_.Below(nodes_.size());
    for (size_t i = 0; i < nodes_.size(); ++i) {
      const size_t worker = (first + i) % nodes_.size();
      nodes_[worker] = random_.OneIn(2) ? kHost : kOtherHost;
      shop_.Start(static_cast<int>(worker), nodes_[worker], Pause());
      if (random_.OneIn(2)) Run(Pause(), publishes);
    }
    Run(Pause(), publishes);
  }

  // Runs for `time`, and until the workers have started or stopped.
  void Run(Duration time, bool publishes) {
    Fleet& fleet = shop_.fleet;
    for (const TimePoint end = fleet.Now() + time; fleet.Now() < end || shop_.changing > 0;) {
      if (publishes && fleet.pending < 20) shop_.Publish();
      fleet.simulation.RunFor(milliseconds(1 + random_.Below(60)));
    }
  }

  std::vector<std::string> Violations() const {
    const Fleet& fleet = shop_.fleet;
    if (!fleet.FirstError().ok()) return {fleet.FirstError().ToString()};
    if (std::ranges::equal(shop_.handled, std::views::iota(size_t{0}, fleet.lines.size())))
      return {};
    return {absl::StrCat("of ", fleet.lines.size(),
                         " jobs, these ran: ", absl::StrJoin(shop_.handled, " "))};
  }

  testing::Random random_;
  Workshop shop_;
  std::vector<int> nodes_;  // of the workers
};

TEST(JobOrderTest, JobsStayInOrderWhileAllWorkersMove) {
  RunAllSeeds<AbsentWorkers>(kSanitized ? 3 : 36);
}

// The member of all workers crashes, and they start again on it.
class CrashedWorkers {
 public:
  explicit CrashedWorkers(uint64_t seed)
      : random_(seed), shop_(seed, milliseconds(1 + random_.Below(20))) {}

  std::vector<std::string> Go() {
    Fleet& fleet = shop_.fleet;
    const int workers = 2 + static_cast<int>(random_.Below(2));
    for (int i = 0; i < workers; ++i) shop_.Start(i, kHost, Duration(0));
    Run(seconds(2));
    fleet.simulation.Crash(kHost);
    Run(seconds(1 + random_.Below(25)));
    fleet.simulation.Start(kHost);
    Run(seconds(1));
    for (int i = 0; i < workers; ++i) {
      shop_.Start(i, kHost, Duration(0));
      Run(milliseconds(random_.OneIn(2) ? 0 : random_.Below(2000)));
    }
    Run(seconds(30));
    fleet.Finish();
    // Allow one late job, because the one in flight at the crash may have been executed.
    size_t late = 0, latest = 0;
    for (const size_t job : shop_.handled)
      late += job < std::exchange(latest, std::max(latest, job));
    if (late <= 1 && shop_.handled.size() + 1 >= fleet.lines.size()) return {};
    return {absl::StrCat("of ", fleet.lines.size(),
                         " jobs, these ran: ", absl::StrJoin(shop_.handled, " "))};
  }
  const std::string& story() const { return shop_.fleet.simulation.story(); }

 private:
  void Run(Duration time) {
    for (const TimePoint end = shop_.fleet.Now() + time; shop_.fleet.Now() < end;) {
      shop_.Publish();
      shop_.fleet.simulation.RunFor(milliseconds(50 + random_.Below(400)));
    }
  }

  testing::Random random_;
  Workshop shop_;
};

TEST(JobOrderTest, JobsStayInOrderAfterACrashOfAllWorkers) {
  RunAllSeeds<CrashedWorkers>(kSanitized ? 2 : 12);
}

TEST(JobOrderTest, NewJobsWaitForTheWorkerThatHasGoneLast) {
  Workshop shop(/*seed=*/1, milliseconds(20));
  testing::Simulation& simulation = shop.fleet.simulation;
  shop.Start(0, kHost, /*stop_hook=*/seconds(1));
  shop.Start(1, kOtherHost, /*stop_hook=*/seconds(6));
  simulation.RunFor(seconds(1));
  for (int i = 0; i < 4; ++i) shop.Publish();
  shop.fleet.Finish();
  shop.Retire(1, kOtherHost);
  shop.Retire(0, kHost);
  for (int i = 0; i < 4; ++i) shop.Publish();
  simulation.RunFor(seconds(7));
  const Line& later = shop.Publish();
  simulation.RunFor(seconds(7));  // beyond the `hand_over` of worker 0
  shop.Start(1, kOtherHost, Duration(0));
  shop.fleet.Finish();
  EXPECT_EQ(later.status, absl::OkStatus());
}

}  // namespace
}  // namespace grid::fleet
