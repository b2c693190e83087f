// SystemStop: its phases, its time limits and its result.
#include "grid/actor/internal/system/system_stop.h"

#include <gtest/gtest.h>

#include <optional>

#include "tests/unit/actor/system/resident_fixture.h"

namespace grid::internal {
namespace {

class SystemStopTest : public ResidentFixture {
 protected:
  void Announce() {
    stop_.Announce(seconds(10), [this] { ++cuts_; });
  }
  void BeginDrain() {
    Announce();
    stop_.BeginDrain(seconds(10), [this] { stop_.OnTimeout(index_); });
  }
  absl::Status Finish() { return stop_.TryFinish(index_).value_or(unfinished_); }

  const absl::Status unfinished_ = absl::UnknownError("not finished");
  SystemStop stop_{*runtime_, seconds(10)};
  int cuts_ = 0;
};

TEST_F(SystemStopTest, EmptySystemFinishesOnceAndOnlyAfterItsDrainBegins) {
  EXPECT_EQ(Finish(), unfinished_);
  Announce();
  EXPECT_EQ(Finish(), unfinished_);
  BeginDrain();
  EXPECT_EQ(Finish(), absl::OkStatus());
  stop_.OnTimeout(index_);  // a cancelled alarm may already be running
  EXPECT_EQ(stop_.phase(), SystemStop::Phase::kStopped);
  EXPECT_EQ(Finish(), unfinished_);
}

TEST_F(SystemStopTest, OnlyTheFirstAnnouncementSchedulesTheCutOfBacklogs) {
  Announce();
  RunFor(milliseconds(8900));
  Announce();
  EXPECT_EQ(cuts_, 0);
  RunFor(milliseconds(200));
  EXPECT_EQ(cuts_, 1);
  RunFor(seconds(20));
  EXPECT_EQ(cuts_, 1);
}

TEST_F(SystemStopTest, UnreleasedNameDelaysTheEndByOneSecond) {
  AddResident("shop/cart/1");
  BeginDrain();
  index_.NoteEnded();
  EXPECT_EQ(Finish(), unfinished_);
  RunFor(milliseconds(900));
  EXPECT_EQ(stop_.phase(), SystemStop::Phase::kDraining);
  RunFor(milliseconds(200));
  EXPECT_EQ(stop_.phase(), SystemStop::Phase::kReleaseTimedOut);
  EXPECT_EQ(Finish(), absl::OkStatus());
}

TEST_F(SystemStopTest, ResultNamesTheActorsThatOutlastTheLimit) {
  const auto resident = AddResident("test/actor/1");
  resident->SetBox(Start(Shared(), [](TestActor&) {}));
  BeginDrain();
  RunFor(seconds(11));
  EXPECT_EQ(Finish(), unfinished_);
  index_.NoteEnded();
  index_.Remove(*resident);
  EXPECT_EQ(Finish(), absl::DeadlineExceededError(
                          "killed actors that did not finish within 10000 ms: test/actor/1"));
}

TEST_F(SystemStopTest, ResultCountsOnlyTheLossesAndFailedHooksOfTheStop) {
  runtime_->lost = 5;
  runtime_->counters[&ActorStats::stop_hooks_failed] += 5;
  stop_.CountLossesFromNow();
  BeginDrain();
  runtime_->lost += 2;
  runtime_->counters[&ActorStats::stop_hooks_failed] += 3;
  runtime_->failed_stop_hook.Set("a/b: no store");
  EXPECT_EQ(Finish(), absl::DataLossError(
                          "2 acknowledged messages were not handled: the lease was lost, or their "
                          "mailbox was closed; 3 stop hooks failed or were skipped: see the log; "
                          "the last was a/b: no store"));
}

}  // namespace
}  // namespace grid::internal
