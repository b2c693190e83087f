#include "grid/actor/internal/locate/departures.h"

#include <gtest/gtest.h>

#include <atomic>
#include <memory>
#include <vector>

#include "absl/strings/str_cat.h"

namespace grid::internal::departures_test {

TEST(Departures, KeepTheRecordOfAMarkerOnlyWhileAPublisherHoldsItsActor) {
  Departures departures;
  const auto name = [](int number) {
    return Name::Parse(absl::StrCat("shop/user/", number)).value();
  };
  Candidate held(Entry{.name = name(0)}, "self");
  departures.OnDeclared(held);
  for (int number = 0; number < 1000; ++number) {
    Candidate passing(Entry{.name = name(number)}, "self");
    departures.OnDeclared(passing);
    departures.OnMarkerRemoved(name(number), {.epoch = 7, .state = Departure::State::kLeft});
  }
  EXPECT_LE(departures.size(), 5u);
  EXPECT_TRUE(held.departure->left());
}

TEST(Departures, OnlyAHostedDirectoryProvesThatAHeldNameHasLeft) {
  using enum Departure::State;
  using enum Removal;
  struct Row {
    Removal how;
    bool durable = false, stops = false, tracked = true;
    MemberHealth health = MemberHealth::kUp;
    Departure::State hosted, on_etcd;
  };
  const MemberHealth down = MemberHealth::kDown;
  const std::vector<Row> rows = {
      {.how = kReported, .hosted = kLeft, .on_etcd = kOrderly},
      {.how = kReported, .durable = true, .hosted = kLeft, .on_etcd = kOrderly},
      {.how = kReported, .stops = true, .hosted = kLeft, .on_etcd = kUnexplained},
      {.how = kReported, .health = down, .hosted = kLeft, .on_etcd = kCrashed},
      {.how = kReported, .health = MemberHealth::kLeft, .hosted = kLeft, .on_etcd = kUnexplained},
      {.how = kReported, .durable = true, .health = down, .hosted = kLeft, .on_etcd = kUnexplained},
      {.how = kReportedAfterGap, .durable = true, .hosted = kUnreported, .on_etcd = kOrderly},
      {.how = kNotListed, .hosted = kLeft, .on_etcd = kUnexplained},
      {.how = kNotListed, .durable = true, .hosted = kUnreported, .on_etcd = kUnexplained},
      {.how = kNotListed, .stops = true, .hosted = kUnreported, .on_etcd = kUnexplained},
      {.how = kInferred, .health = down, .hosted = kUnreported, .on_etcd = kUnexplained},
      {.how = kReported, .tracked = false, .hosted = kOrderly, .on_etcd = kOrderly},
      {.how = kReported,
       .tracked = false,
       .health = down,
       .hosted = kUnexplained,
       .on_etcd = kUnexplained},
  };
  for (const Row& row : rows) {
    Candidate gone(Entry{.name = Name::Parse("shop/user/1").value(),
                         .attributes = row.durable ? Attributes{{kDurable, "true"}} : Attributes()},
                   "self");
    gone.may_return = row.stops;
    gone.presence = row.tracked ? Entry::Presence::kHeld : Entry::Presence::kUntracked;
    gone.group_health = std::make_shared<std::atomic<MemberHealth>>(row.health);
    SCOPED_TRACE(absl::StrCat("row ", &row - rows.data()));
    EXPECT_EQ(Departure::Of(gone, row.how, /*hosted=*/true, {}).state, row.hosted);
    EXPECT_EQ(Departure::Of(gone, row.how, /*hosted=*/false, {}).state, row.on_etcd);
  }
}

}  // namespace grid::internal::departures_test
