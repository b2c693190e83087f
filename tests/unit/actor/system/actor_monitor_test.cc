// ActorMonitor: the rate of its warnings, its batches and its statistics.
#include "grid/actor/internal/system/actor_monitor.h"

#include <gtest/gtest.h>

#include <string>

#include "tests/unit/actor/system/resident_fixture.h"

namespace grid::internal {
namespace {

class ActorMonitorTest : public ResidentFixture {
 protected:
  ActorMonitor monitor_;
};

TEST_F(ActorMonitorTest, StarvationIsAlwaysCountedAndLoggedOnceAMinute) {
  for (int i = 0; i <= 60; ++i) monitor_.OnStarved(*runtime_, clock_->Now() + seconds(i));
  EXPECT_EQ(counters().starved, 61u);
  EXPECT_EQ(log_->Count("blocked all actor threads"), 2u);
}

TEST_F(ActorMonitorTest, BatchesCoverAllResidentsAndThenRepeat) {
  for (size_t i = 0; i <= ActorMonitor::kBatchSize; ++i) AddResident(std::to_string(i) + "/cart/1");
  const ResidentList first = monitor_.NextBatch(index_);
  EXPECT_EQ(first.size(), ActorMonitor::kBatchSize);
  EXPECT_EQ(monitor_.NextBatch(index_).size(), 1u);
  EXPECT_EQ(monitor_.NextBatch(index_), first);
}

TEST_F(ActorMonitorTest, StuckActorIsLoggedOnceAndListedWithItsBacklog) {
  grid::Gate gate(io_);
  const auto cell = Start(Shared(), [&gate](TestActor& actor) {
    actor.On(grid::kAdd,
             [&gate](const grid::Add&, ActorContext&) -> asio::awaitable<absl::StatusOr<int64_t>> {
               co_await gate.Wait();
               co_return 0;
             });
  });
  AddResident("test/actor/1")->SetBox(cell);
  AddResident("test/without-box/1");
  const TimePoint deadline = clock_->Now() + seconds(1);
  const auto running = AskAdd(*cell, 1, [&](Letter& letter) { letter.deadline = deadline; });
  Run();
  const auto queued = AskAdd(*cell, 2);
  const ResidentList all = monitor_.NextBatch(index_);

  monitor_.Check(all, deadline);
  EXPECT_EQ(log_->Count("its handler still runs"), 0u);
  monitor_.Check(all, deadline + seconds(6));
  monitor_.Check(all, deadline + seconds(7));
  EXPECT_EQ(log_->Count("its handler still runs"), 1u);

  ActorStats stats;
  ActorMonitor::AddBacklogs(all, deadline + seconds(7), stats);
  EXPECT_EQ(stats.stuck_by_name["test/actor/1"], 7000u);
  EXPECT_EQ(stats.waiting_by_kind["test/actor"], 1u);

  cell->Stop(StopMode::kKill);
  Run();
  EXPECT_TRUE(running.done() && queued.done());
}

}  // namespace
}  // namespace grid::internal
