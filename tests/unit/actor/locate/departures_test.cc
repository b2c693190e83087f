#include "grid/actor/internal/locate/departures.h"

#include <gtest/gtest.h>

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
    departures.OnMarkerRemoved(name(number), {.epoch = 7, .deliberate = true});
  }
  EXPECT_LE(departures.size(), 5u);
  EXPECT_TRUE(held.departure->deliberate);
}

}  // namespace grid::internal::departures_test
