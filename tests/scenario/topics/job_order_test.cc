// The order of a group's jobs while its workers move, in programs that are drawn from a seed.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <deque>
#include <map>
#include <memory>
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

class MovingWorkers {
 public:
  explicit MovingWorkers(uint64_t seed)
      : random_(seed),
        fleet_(
            {.seed = seed, .network = Fleet::WithRoundTrip(milliseconds(1 + random_.Below(20)))}),
        workers_(1 + seed % 3) {}

  std::vector<std::string> Go() {
    for (size_t i = 0; i < workers_; ++i) Start(i);
    fleet_.simulation.RunFor(seconds(1));
    const Publisher jobs(fleet_.simulation.actors(kClient).To(Selector::Under(*Path::Parse("jobs")),
                                                              Routing::OnePerNextSegment()));
    const auto publish_for = [&](Duration time, bool quiet = false) {
      for (const TimePoint end = fleet_.Now() + time; fleet_.Now() < end;) {
        while (!starts_.empty() && starts_.begin()->first <= fleet_.Now())
          Start(starts_.extract(starts_.begin()).mapped());
        if (!quiet && fleet_.pending < 4) fleet_.PublishBy(jobs, "jobs");
        fleet_.simulation.RunFor(milliseconds(1 + random_.Below(80)));
      }
    };
    for (int round = 0; round < 6; ++round) {
      publish_for(milliseconds(1) + Pause());
      for (size_t i = 0; i < workers_; ++i) {
        Move(i);
        if (random_.OneIn(2)) publish_for(Pause());
      }
      // The publisher goes on expecting a former holder that has rejected no job.
      const bool quiet = random_.OneIn(2);
      while (moving_ > 0) publish_for(milliseconds(1), quiet);
    }
    fleet_.Finish();
    return Violations();
  }
  const std::string& story() const { return fleet_.simulation.story(); }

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

  static Name NameOf(size_t worker) { return *Name::Parse(absl::StrCat("jobs/billing/", worker)); }
  Duration Pause() { return milliseconds(random_.OneIn(3) ? 0 : random_.Below(300)); }

  void Start(size_t worker) {
    hosts_[worker] = random_.OneIn(2) ? kHost : kOtherHost;
    const auto make = [&handled = handled_.emplace_back(), stop_hook = Pause()] {
      return std::make_unique<Worker>(handled, stop_hook);
    };
    fleet_.simulation.actors(hosts_[worker])
        .Start(NameOf(worker), make, {}, [this](const absl::StatusOr<ActorHandle>& started) {
          EXPECT_EQ(started.status(), absl::OkStatus());
          moving_ -= moving_ > 0;
        });
  }
  void Move(size_t worker) {
    ++moving_;
    const auto start_later = [this, worker](const absl::Status&) {
      starts_.emplace(fleet_.Now() + Pause(), worker);
    };
    internal::SystemCore::Of(fleet_.simulation.actors(hosts_[worker]))
        .RetireActor(NameOf(worker), /*epoch=*/0, Completion<absl::Status>(start_later));
  }

  std::vector<std::string> Violations() const {
    std::vector<std::string> violations;
    std::vector<size_t> all;
    for (const std::vector<size_t>& handled : handled_) {
      if (!std::ranges::is_sorted(handled))
        violations.push_back("a worker ran the jobs " + absl::StrJoin(handled, " "));
      all.append_range(handled);
    }
    if (workers_ == 1 && !std::ranges::is_sorted(all))
      violations.push_back("the only worker ran the jobs " + absl::StrJoin(all, " "));
    if (all.size() != fleet_.lines.size())
      violations.push_back(absl::StrCat(all.size(), " of ", fleet_.lines.size(), " jobs ran"));
    if (!fleet_.FirstError().ok()) violations.push_back(fleet_.FirstError().ToString());
    return violations;
  }

  testing::Random random_;
  std::deque<std::vector<size_t>> handled_;  // by each holder of a name
  Fleet fleet_;
  const size_t workers_;
  std::array<int, 3> hosts_ = {};
  std::multimap<TimePoint, size_t> starts_;  // of the workers that have ended
  int moving_ = 0;
};

TEST(JobOrderTest, JobsStayInOrderWhileAllWorkersMove) {
  RunAllSeeds<MovingWorkers>(kSanitized ? 3 : 24);
}

}  // namespace
}  // namespace grid::fleet
