// The order and the wait of a group's jobs while all its workers are away.
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <ranges>
#include <string>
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

// The only worker moves again and again, at times that are drawn from the seed.
class MovingWorker {
 public:
  explicit MovingWorker(uint64_t seed)
      : random_(seed), shop_(seed, milliseconds(1 + random_.Below(20))) {}

  std::vector<std::string> Go() {
    int node = kHost;
    shop_.Start(0, node, Pause());
    for (int round = 0; round < 12; ++round) {
      Run(milliseconds(100) + Pause(), /*publishes=*/true);
      // The publisher goes on expecting a former holder that has rejected no job.
      const bool publishes = random_.OneIn(2);
      shop_.Retire(0, node);
      Run(Duration(0), publishes);
      Run(Pause(), publishes);
      node = random_.OneIn(2) ? kHost : kOtherHost;
      shop_.Start(0, node, Pause());
      Run(Pause(), publishes);
    }
    shop_.fleet.Finish();
    return Violations();
  }
  const std::string& story() const { return shop_.fleet.simulation.story(); }

 private:
  Duration Pause() { return milliseconds(random_.OneIn(3) ? 0 : random_.Below(300)); }

  // Runs for `time`, and until the worker has started or stopped.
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
};

TEST(JobOrderTest, JobsStayInOrderWhileTheOnlyWorkerMoves) {
  RunAllSeeds<MovingWorker>(kSanitized ? 3 : 24);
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
