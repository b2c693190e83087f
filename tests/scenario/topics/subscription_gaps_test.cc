// A subscribed function learns that it may have missed publications.
#include <gtest/gtest.h>

#include <functional>
#include <stdexcept>
#include <string>

#include "grid/actor/subscriber.h"
#include "tests/scenario/topics/fleet.h"

namespace grid::fleet {
namespace {

class SubscriptionGapsTest : public ::testing::Test {
 protected:
  void Subscribe(const std::function<void()>& on_gap) {
    internal::SystemCore::Of(fleet_.simulation.actors(kHost))
        .StartSubscriber(
            "room", Hears(kLine, [this](const std::string&) { ++handled_; }, {.on_gap = on_gap}),
            /*spends_credit=*/true,
            Completion<absl::StatusOr<ActorHandle>>([](const absl::StatusOr<ActorHandle>&) {}));
    fleet_.simulation.RunFor(seconds(1));
    fleet_.WarmUp({"room"});
  }
  void CutOff(Duration time) {
    for (int other = 0; other < fleet_.simulation.size(); ++other) {
      if (other != kHost) fleet_.simulation.SetCut(kHost, other, true);
    }
    fleet_.simulation.RunFor(time);
    fleet_.Settle(seconds(30));
  }

  int handled_ = 0, gaps_ = 0;
  Fleet fleet_{{.network = Fleet::WithRoundTrip(milliseconds(20))}};
};

TEST_F(SubscriptionGapsTest, CallbackRunsOnceThePublishersKnowTheFunctionAgain) {
  Subscribe([this] {
    ++gaps_;
    fleet_.Publish("room");
  });
  CutOff(seconds(2));
  EXPECT_EQ(gaps_, 0);
  CutOff(seconds(90));
  // The member may lose a second lease, when it learns that the others have marked it down.
  EXPECT_GT(gaps_, 0);
  EXPECT_EQ(gaps_, static_cast<int>(fleet_.simulation.actors(kHost).Stats().reclaimed));
  EXPECT_EQ(handled_, 1 + gaps_);
}

TEST_F(SubscriptionGapsTest, ExceptionOfTheCallbackIsLoggedAndEndsNothing) {
  Subscribe([] { throw std::runtime_error("no cache"); });
  CutOff(seconds(30));
  EXPECT_EQ(fleet_.simulation.cluster().log(kHost).Count("no cache"), 1u);
  fleet_.WarmUp({"room"});
  EXPECT_EQ(handled_, 2);
}

}  // namespace
}  // namespace grid::fleet
