#include "grid/admin/cluster_history.h"

#include <gtest/gtest.h>

#include <boost/json/serialize.hpp>

namespace grid::admin {
namespace {

using internal::MemberReport;
using std::chrono::seconds;

// A member whose handler 9 has been called `calls` times, one of ten without success, and 5 µs each.
MemberReport Member(const std::string& name, uint64_t calls) {
  internal::ReportedHandler disk{.handler = 9, .calls = calls};
  disk.errors["UNAVAILABLE"] = calls / 10;
  disk.duration.counts = {0, 0, 0, calls};
  const internal::ReportedHandler gossip{.handler = 241, .calls = 1'000'000};
  return {.member = name, .served = {disk, gossip}};
}

std::string CallsOf(const ClusterHistory& history, const char* member) {
  return boost::json::serialize(history.Json().at("members").at(member).at("calls"));
}

TEST(ClusterHistoryTest, TellsWhatWasDoneInEachPeriod_WithoutUpkeep) {
  ClusterHistory history;
  const TimePoint start{seconds(1'000)};
  history.Add({.members = {Member("a", 100)}}, start);
  history.Add({.members = {Member("a", 150)}}, start + seconds(2));
  EXPECT_TRUE(history.Json().at("members").as_object().empty());
  history.Add({.members = {Member("a", 300), Member("b", 5'000)}}, start + seconds(10));
  history.Add({.members = {Member("a", 300), Member("b", 5'150)}}, start + seconds(25));
  EXPECT_EQ(CallsOf(history, "a"), "[2E1,0E0]");
  // Of its first report nobody knows when that was done.
  EXPECT_EQ(CallsOf(history, "b"), "[null,1E1]");
  const boost::json::value a = history.Json().at("members").at("a");
  EXPECT_EQ(a.at("errors").at(0), 2.0);
  EXPECT_GT(a.at("median_us").at(0).as_double(), 4.0);
  EXPECT_GT(a.at("p99_us").at(0).as_double(), a.at("median_us").at(0).as_double());
}

TEST(ClusterHistoryTest, LeavesAGapForPeriodsWithoutReports) {
  ClusterHistory history;
  for (const uint64_t second : {0u, 10u, 30u, 40u}) {
    history.Add({.members = {Member("a", 20 * second)}}, TimePoint(seconds(second)));
  }
  EXPECT_EQ(CallsOf(history, "a"), "[2E1,null,null,2E1]");
}

TEST(ClusterHistoryTest, MarksThePeriodsThatLackAMember) {
  ClusterHistory history;
  for (const uint64_t second : {0u, 10u, 20u, 30u, 40u}) {
    const MemberReport b =
        second == 20 ? MemberReport{.member = "b", .error = "timeout"} : Member("b", second);
    history.Add({.members = {Member("a", second), b}}, TimePoint(seconds(second)));
  }
  EXPECT_EQ(boost::json::serialize(history.Json().at("complete")), "[true,false,false,true]");
}

TEST(ClusterHistoryTest, RejectedCallsCountAsCallsAndErrors) {
  ClusterHistory history;
  MemberReport report{.member = "a"};
  report.rejected.emplace()["unknown-handler"] = 1'000;
  history.Add({.members = {report}}, TimePoint());
  *report.rejected = {{"unknown-handler", 1'020}, {"mailbox-full", 10}};
  history.Add({.members = {report}}, TimePoint(seconds(10)));
  EXPECT_EQ(CallsOf(history, "a"), "[3E0]");
  EXPECT_EQ(history.Json().at("members").at("a").at("errors").at(0), 3.0);
}

TEST(ClusterHistoryTest, ForgetsWhatIsOlderThanTenMinutes) {
  ClusterHistory history;
  for (size_t i = 0; i <= ClusterHistory::kPeriods + 1; ++i) {
    history.Add({.members = {Member("a", i * i * 10)}}, TimePoint(i * ClusterHistory::kPeriod));
  }
  const boost::json::value calls = history.Json().at("members").at("a").at("calls");
  EXPECT_EQ(calls.as_array().size(), ClusterHistory::kPeriods);
  EXPECT_EQ(calls.at(0), 3.0);  // the first, of 1, has gone
}

TEST(ClusterHistoryTest, StreamsCountAsCalls_ButNotInTheLatency) {
  ClusterHistory history;
  history.Add({.members = {Member("a", 0)}}, TimePoint());
  MemberReport later = Member("a", 10);
  later.served.push_back({.handler = 10, .calls = 10, .stream = true});
  later.served.back().duration.counts.resize(24);
  later.served.back().duration.counts.back() = 10;
  history.Add({.members = {later}}, TimePoint(seconds(10)));
  EXPECT_EQ(CallsOf(history, "a"), "[2E0]");
  EXPECT_LT(history.Json().at("members").at("a").at("p99_us").at(0).as_double(), 10.0);
}

TEST(ClusterHistoryTest, DoesNotWarnOfAKindThatTheMemberOnlyCalls) {
  for (const bool hosted : {false, true}) {
    ClusterHistory history;
    history.Add({.members = {{.member = "a"}}}, TimePoint());
    internal::ReportedHandler add{.calls = 1, .errors = {{"DEADLINE_EXCEEDED", 1}}, .kind = "cart"};
    if (hosted) add.queued.counts = {1};
    history.Add({.members = {{.member = "a", .served = {add}}}},
                TimePoint(ClusterHistory::kPeriod));
    EXPECT_EQ(history.TimeoutWarnings().size(), hosted ? 1u : 0u);
  }
}

TEST(ClusterHistoryTest, WarnsOnlyWhileRecentCallsMostlyTimeOut) {
  ClusterHistory history;
  TimePoint now;
  internal::ReportedHandler disk{.handler = 9, .subroute = "disk2", .calls = 1'000'000};
  disk.duration.counts = {0};
  const auto after_period = [&](uint64_t responses, uint64_t timeouts) {
    disk.calls += responses + timeouts;
    disk.duration.counts[0] += responses;
    disk.errors["DEADLINE_EXCEEDED"] += timeouts;
    const MemberReport report{.member = "a", .served = {disk}};
    history.Add({.members = {report}}, now += ClusterHistory::kPeriod);
    return history.TimeoutWarnings();
  };
  const std::vector<std::string> none,
      warned = {"has calls that mostly time out in handler 9 disk2"};
  EXPECT_EQ(after_period(0, 0), none);
  EXPECT_EQ(after_period(6, 4), none);
  EXPECT_EQ(after_period(4, 6), warned);
  EXPECT_EQ(after_period(10, 0), none);
  EXPECT_EQ(after_period(0, 10), warned);
  for (int i = 0; i < 6; ++i) EXPECT_EQ(after_period(0, 0), warned);
  EXPECT_EQ(after_period(0, 0), none);
}

TEST(RecentReportsTest, KeepsTheLastDurationsForAMinute_OrWhileCallsRun) {
  RecentReports recent;
  const auto age_at = [&](int second, uint64_t ended, uint64_t running) {
    MemberReport done = Member("a", ended);
    done.served[0].running = running;
    recent.Set({.members = {done}}, TimePoint(seconds(second)));
    const auto* last =
        recent.json()[0].at("served").at(0).as_object().if_contains("last_duration_us");
    return last == nullptr ? -1 : last->at("age_seconds").as_int64();
  };
  EXPECT_EQ(age_at(0, 1, 0), -1);
  EXPECT_EQ(age_at(60, 0, 0), 60);
  EXPECT_EQ(age_at(90, 0, 1), 90);
  EXPECT_EQ(age_at(92, 0, 0), -1);
}

}  // namespace
}  // namespace grid::admin
