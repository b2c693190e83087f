#include "grid/admin/report/handler_table.h"

#include <gmock/gmock.h>

#include <boost/json/array.hpp>

#include "grid/admin/report/stats_format.h"

namespace grid::admin {
namespace {

using internal::MemberReports;
using internal::ReportedHandler;
using std::chrono::seconds;
using ::testing::EndsWith;
using ::testing::HasSubstr;

ReportedHandler Handler(uint16_t id, uint64_t calls, size_t bucket) {
  ReportedHandler of{.handler = id, .calls = calls, .request_bytes = calls * 100};
  of.duration.counts.assign(bucket + 1, 0);
  of.duration.counts[bucket] = calls;
  return of;
}

MemberReports MixedCalls() {
  ReportedHandler disk = Handler(9, 100, 5);
  disk.subroute = "disk1";
  disk.errors["UNAVAILABLE"] = 3;
  disk.running = 2;
  return {.members = {{.member = "http://a:1",
                       .served = {disk, Handler(231, 5000, 0)},
                       .called = {Handler(10, 7, 3)}},
                      {.member = "http://b:1", .error = "not connected"}}};
}

TEST(HandlerTableTest, OperatorsHandlersHaveDistinctTitles) {
  const MemberReports report = {
      .members = {{.member = "http://a:1",
                   .served = {Handler(246, 1, 0), Handler(250, 1, 0), Handler(252, 1, 0)}}}};
  for (const char* title : {"246 reports", "250 handlers", "252 actors"}) {
    EXPECT_THAT(CallsText(report, {}, {}), HasSubstr(title));
  }
}

TEST(HandlerTableTest, JsonHasTheLabelsOfTheTable) {
  for (const auto& [id, label] : {std::pair{237, "names"}, {239, "topics"}, {251, "connections"}}) {
    HandlerStats handler;
    handler.handler = id;
    EXPECT_EQ(HandlerTitle(handler), std::to_string(id) + " " + label);
    EXPECT_EQ(HandlersToJson({handler}).at(0).at("label").as_string(), label);
  }
}

TEST(HandlerTableTest, TotalsOfOne) {
  MemberReports report = MixedCalls();
  report.members.pop_back();
  EXPECT_EQ(CallsText(report, {}, {}),
            "handler     calls  errors  running  median  p99     waited  in      out\n"
            "9 disk1     100    3       2        25 µs   33 µs   -       10 kB   0 B\n"
            "231 actors  5000   0       0        0.5 µs  1.0 µs  -       500 kB  0 B\n");
  EXPECT_EQ(CallsText(report, {.called = true}, {}),
            "handler  calls  errors  running  median  p99     waited  in   out\n"
            "10       7      0       0        6.1 µs  8.2 µs  -       0 B  700 B\n");
}

TEST(HandlerTableTest, ASecondOfAll_AndWhoDoesNotTell) {
  const std::string text =
      CallsText(MixedCalls(), {.of_all = true, .order = HandlerOrder::kCalls}, seconds(10));
  EXPECT_THAT(text, HasSubstr("member      handler     calls/s"));
  EXPECT_LT(text.find("231 actors  500 "), text.find("9 disk1     10 "));
  EXPECT_THAT(text, HasSubstr(" 0.3 "));
  EXPECT_THAT(text, EndsWith("\nhttp://b:1: not connected\n"));
}

TEST(HandlerTableTest, OnANarrowScreen_TheSortedColumnAndTheMainFiguresStay) {
  MemberReports report = MixedCalls();
  report.members.pop_back();
  report.members[0].member = "http://storage-01.rack-7.example.test:9000";
  CallsView view{.of_all = true, .order = HandlerOrder::kWaited, .library = false, .width = 70};
  EXPECT_EQ(CallsText(report, view, {}),
            "member                    handler  calls  errors  p99    waited\n"
            "storage-01.rack-…st:9000  9 disk1  100    3       33 µs  -\n");
  view.width = 50;
  EXPECT_THAT(CallsText(report, view, {}),
              EndsWith("\nstorag…000  9 disk1  100    3       33 µs  -\n"));
}

TEST(HandlerTableTest, OnAFullScreen_MembersWithoutAReportStayVisible) {
  MemberReports report = MixedCalls();
  const std::string table =
      "handler  calls  errors  running  median  p99    waited  in     out\n"
      "9 disk1  100    3       2        25 µs   33 µs  -       10 kB  0 B\n";
  EXPECT_EQ(CallsText(report, {.height = 3}, {}), table + "http://b:1: not connected\n");
  for (const char* member : {"c", "d", "e"})
    report.members.push_back({.member = member, .error = "down"});
  EXPECT_EQ(CallsText(report, {.height = 4}, {}),
            table + "http://b:1: not connected\nno figures from 3 more members\n");
  EXPECT_THAT(CallsText(report, {.height = 0}, {}),
              EndsWith("out\nno figures from 4 more members\n"));
}

TEST(HandlerTableTest, WhatHappensBetweenTwoReports) {
  MemberReports later = MixedCalls();
  ReportedHandler& disk = later.members[0].served[0];
  disk.calls = 110;
  disk.errors["UNAVAILABLE"] = 4;
  disk.duration.counts[5] = 108;
  later.members[0].served.push_back(Handler(12, 4, 1));
  const MemberReports grown = Since(MixedCalls(), later);
  const std::vector<ReportedHandler>& served = grown.members[0].served;
  EXPECT_EQ(served[0].calls, 10u);
  EXPECT_EQ(served[0].running, 2u);
  EXPECT_EQ(served[0].errors.at("UNAVAILABLE"), 1u);
  EXPECT_EQ(served[0].duration.counts[5], 8u);
  EXPECT_EQ(served[1].calls, 0u);
  EXPECT_EQ(served[2].calls, 4u);
  // The member has started anew, and counts from 0.
  later.members[0].served[0].calls = 5;
  EXPECT_EQ(Since(MixedCalls(), later).members[0].served[0].calls, 5u);
}

// Its totals would look like the work of this time.
TEST(HandlerTableTest, AMemberThatDidNotTellBefore_HasNoRatesYet) {
  MemberReports later = MixedCalls();
  later.members[1] = {.member = "http://b:1", .served = {Handler(9, 1'000'000, 5)}};
  later.members.push_back({.member = "http://c:1",
                           .served = {Handler(9, 1'000'000, 5)},
                           .links = {{.peer = "http://a:1", .bytes_in = 1'000'000}}});
  const MemberReports grown = Since(MixedCalls(), later);
  EXPECT_TRUE(grown.members[1].served.empty());
  EXPECT_TRUE(grown.members[2].served.empty());
  EXPECT_EQ(grown.members[2].links[0].bytes_in, 0u);
  EXPECT_EQ(grown.members[2].error, "counted from now on");
  EXPECT_EQ(Since(later, later).members[2].served.size(), 1u);
}

TEST(HandlerTableTest, WhatOthersWriteIsText) {
  const MemberReports report{.members = {{.member = "b\n", .error = "no\x1b[2J"}}};
  EXPECT_THAT(CallsText(report, {}, {}), EndsWith("\n\"b\\x0a\": no\\x1b[2J\n"));
}

TEST(HandlerTableTest, Json) {
  const boost::json::object out = CallsJson(MixedCalls());
  const boost::json::value& disk = out.at("members").at(0).at("served").at(0);
  EXPECT_EQ(disk.at("subroute"), "disk1");
  EXPECT_EQ(disk.at("errors").at("UNAVAILABLE"), 3u);
  EXPECT_EQ(disk.at("duration_us").at("count"), 100u);
  EXPECT_EQ(out.at("members").at(1).at("error"), "not connected");
}

}  // namespace
}  // namespace grid::admin
