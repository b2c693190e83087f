#include "grid/admin/report/in_flight_table.h"

#include <gmock/gmock.h>

namespace grid::admin {
namespace {

TEST(InFlightTableTest, ListsStuckCallsFirst_AndSaysWhichCallsAreMissing) {
  internal::ReportedCalls idle{.silent_io_threads = 1}, hung{.more = 4};
  idle.oldest.push_back(
      {.handler = 2, .peer = "b", .state = "held", .stream = true, .age_ms = 306'000});
  hung.oldest.push_back({.handler = 1,
                         .subroute = "d\n7",
                         .peer = "a",
                         .state = "running",
                         .served = true,
                         .ended = true,
                         .stuck = true,
                         .age_ms = 900,
                         .time_left_ms = -800});
  internal::MemberReports reports;
  reports.members = {{.member = "a", .in_flight = idle},
                     {.member = "b", .in_flight = hung},
                     {.member = "c", .error = "timeout"},
                     {.member = "d"}};
  EXPECT_THAT(
      InFlightText(reports),
      ::testing::StartsWith(
          "member  handler     subroute  peer    age     deadline    state\n"
          "b       1           d\\n7      from a  900 ms  800 ms ago  running, stuck, call ended\n"
          "a       2 (stream)  -         to b    5m 6s   none        held\n"
          "4 more are not listed\n"
          "a got no response from 1 of its I/O threads, whose calls are missing\n"
          "c did not report: timeout\n"
          "d can't list its calls: that needs a Node"));
  const boost::json::object list = InFlightJson(reports);
  EXPECT_EQ(list.at("calls").at(0).at("time_left_ms"), -800);
  EXPECT_TRUE(list.at("calls").at(1).at("time_left_ms").is_null());
  EXPECT_EQ(list.at("more"), 4);
}

}  // namespace
}  // namespace grid::admin
