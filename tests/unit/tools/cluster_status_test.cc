#include "grid/admin/report/cluster_status.h"

#include <gmock/gmock.h>

#include <boost/json/array.hpp>

namespace grid::admin {
namespace {

using internal::ClusterReport;
using std::chrono::hours;
using std::chrono::milliseconds;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

constexpr WallTime kNow{hours(500'000)};

uint64_t StartedBefore(milliseconds time) {
  const auto at = std::chrono::duration_cast<milliseconds>(kNow.time_since_epoch()) - time;
  return static_cast<uint64_t>(at.count()) << 20 | 7;
}

ClusterReport Report() {
  ClusterReport report;
  report.members = {{.name = "http://a:1", .state = "up", .incarnation = StartedBefore(hours(76))},
                    {.name = "http://b:1",
                     .state = "suspect",
                     .incarnation = StartedBefore(std::chrono::seconds(306))},
                    {.name = "http://c:1", .state = "up"}};
  report.values = {{.key = "load",
                    .member = "http://a:1",
                    .value = "actors=120, bytes=3000000, memory=0.3, messages=2000, "
                             "processor=1, requests=4"},
                   {.key = "mine", .member = "http://c:1", .value = "x"}};
  return report;
}

internal::MemberReports Told() {
  internal::MemberReport a{.member = "http://a:1", .version = "0.2.0"};
  a.served = {{.handler = 9, .errors = {{"INTERNAL", 2}, {"NOT_FOUND", 3}}},
              {.handler = 224, .errors = {{"UNAVAILABLE", 1}}}};
  a.links = {{.peer = "http://c:1", .state = "connecting", .round_trip_us = 7}};
  internal::MemberReport c{.member = "http://c:1", .version = "0.1.0"};
  c.links = {{.peer = "http://a:1", .state = "connected", .round_trip_us = 12'000}};
  return {.members = {a, {.member = "http://b:1", .error = "disconnected"}, c}};
}

TEST(ClusterStatusTest, NamesSettingsThatDiffer_ButNotThoseThatAreMissingOrOfAnOutsider) {
  internal::MemberReports told = Told();
  const std::vector<std::string> usual = ProblemsOf(Report(), told);
  told.members[0].directory.settings = {{"/cache", "1"}, {"/state", "1"}, {"token", "yes"}};
  told.members.push_back(
      {.member = "http://outside:1", .directory = {.settings = {{"token", "no"}}}});
  EXPECT_EQ(ProblemsOf(Report(), told), usual);
  told.members[2].directory.settings = {{"/state", "2"}, {"token", "yes"}};
  ASSERT_EQ(ProblemsOf(Report(), told).size(), usual.size() + 1);
  EXPECT_THAT(ProblemsOf(Report(), told)[0],
              HasSubstr("state folder /state (1 at http://a:1, 2 at http://c:1)"));
}

TEST(ClusterStatusTest, ADifferenceInAccessRulesIsAWarning_WhosePublicTextNamesNoMember) {
  internal::MemberReports told = Told();
  const std::vector<std::string> usual = ProblemsOf(Report(), told);
  told.members[0].directory.settings = {{"rules", "yes"}, {"later", "1"}};
  EXPECT_THAT(ClusterStatusText(Report(), kNow, told), Not(HasSubstr("differ")));
  told.members[2].directory.settings = {{"rules", "no"}, {"later", "2"}};
  EXPECT_EQ(ProblemsOf(Report(), told), usual);
  const std::string lead = "warning: members differ in whether they have access rules ";
  EXPECT_THAT(ClusterStatusText(Report(), kNow, told), HasSubstr(lead + "(no at http://c:1, "));
  EXPECT_THAT(ClusterStatusText(Report(), kNow, ForPublicPage(told)),
              HasSubstr(lead + "(gridctl status names them)"));
}

TEST(ClusterStatusTest, MarksTheOddMember_ButNoUnprotectedOneOnAPublicPage) {
  internal::MemberReports told{.members = {{.member = "a"}, {.member = "b"}, {.member = "c"}}};
  for (auto& member : told.members) member.directory.settings = {{"etcd", "1"}, {"token", "yes"}};
  told.members[0].directory.settings["etcd"] = "2";
  told.members[2].directory.settings["token"] = "no";
  const auto odd = [](const internal::MemberReports& reports) {
    const boost::json::object status = ClusterStatusJson(MembersThatReport(reports), kNow, reports);
    std::vector<bool> marked;
    for (const auto& member : status.at("members").as_array())
      marked.push_back(member.as_object().contains("differs_in"));
    return marked;
  };
  EXPECT_THAT(odd(told), ElementsAre(true, false, true));
  EXPECT_THAT(odd(ForPublicPage(told)), ElementsAre(true, false, false));
}

TEST(ClusterStatusTest, EachFindingHasItsSeverityAndItsMembers) {
  ClusterReport report;
  internal::MemberReports told;
  for (const char* name : {"a", "b", "c", "d"}) {
    report.members.push_back({.name = name, .state = "up"});
    told.members.push_back({.member = name});
  }
  const auto refused = [](const char* peer) {
    return internal::ReportedLink{
        .peer = peer, .state = "connected", .refused = true, .kind = "no"};
  };
  told.members[0].directory = {.voters = {"a"}, .absent = {"e"}};
  told.members[0].links = {refused("b")};
  told.members[3].links = {refused("a"), refused("b"), refused("c")};
  told.members[2].setting_problems = {"a file is invalid", "an I/O thread is saturated"};
  told.members[2].saturated = true;
  told.members[1].program.warnings = {"has calls that time out"};
  const boost::json::object status = ClusterStatusJson(report, kNow, told);
  std::vector<std::string> findings;
  for (const boost::json::value& finding : status.at("findings").as_array()) {
    findings.emplace_back(finding.at("severity").as_string());
    for (const auto& member : finding.at("members").as_array())
      findings.back() += " " + std::string(member.as_string());
  }
  // In order: absent, no leader, one refusal, three of the odd member, the file, saturation, timeouts.
  EXPECT_THAT(findings, ElementsAre("problem e", "problem", "problem b", "problem d", "problem d",
                                    "problem d", "problem c", "warning c", "warning b"));
  EXPECT_EQ(status.at("findings").at(7).at("text"), status.at("problems").as_array().back());
  EXPECT_EQ(status.at("warnings").as_array().size(), 1u);
  EXPECT_EQ(status.at("absent"), boost::json::array{"e"});
}

TEST(ClusterStatusTest, NamesEtcdIfMembersWithOneIdDoNotSeeEachOthersNames) {
  const ClusterReport report{.members = {{.name = "b", .state = "joining"}}};
  internal::MemberReports told{.members = {{.member = "a"}, {.member = "b"}}};
  for (auto& member : told.members)
    member.directory.settings = {{"directory", "etcd with the prefix grid/"}, {"etcd", "1"}};
  EXPECT_THAT(ProblemsOf(report, told), ElementsAre(HasSubstr("that all members use one etcd")));
  told.members[1].directory.etcd_problem = "etcd is unreachable: no route";
  EXPECT_THAT(ProblemsOf(report, told)[0], Not(HasSubstr("one etcd")));
}

TEST(ClusterStatusTest, ANodeWithoutADirectoryDiffersOnlyFromAClusterThatListsIt) {
  internal::MemberReports told = Told();
  const std::vector<std::string> usual = ProblemsOf(Report(), told);
  told.members[0].directory.settings = {{"directory", "none"}};
  told.members[2].directory.settings = {{"directory", "hosted"}};
  EXPECT_EQ(ProblemsOf(Report(), told), usual);
  told.members[2].directory.absent = {"http://a:1"};
  EXPECT_THAT(ProblemsOf(Report(), told)[0], HasSubstr("members differ in their directory"));
}

TEST(ClusterStatusTest, ShowsTheLeaderAndTheVoters_AndWhatBlocksOrBlindsAMember) {
  internal::MemberReports told = Told();
  told.members[0].directory = {.leader = "http://c:1", .voters = {"http://a:1", "http://c:1"}};
  told.members[2].directory = {
      .voters = {"http://c:1"}, .problem = "why", .watches_interrupted = 2, .watches_silent = 3};
  EXPECT_THAT(ClusterStatusText(Report(), kNow, told),
              HasSubstr("\ndirectory leader: http://c:1\nvoters: http://a:1, http://c:1\n"
                        "silent etcd watches restarted by http://c:1: 3\n"));
  EXPECT_THAT(ProblemsOf(Report(), told),
              ::testing::IsSupersetOf(
                  {"http://c:1 is blocked: why",
                   "http://c:1 has other voters: http://c:1; give all members the same lists",
                   "http://c:1 has 2 watches that have lost the directory and see no changes"}));
  const boost::json::object status = ClusterStatusJson(Report(), kNow, told);
  EXPECT_EQ(status.at("leader"), "http://c:1");
  EXPECT_EQ(status.at("voters").as_array().size(), 2u);
}

TEST(ClusterStatusTest, ATableOfAll_AndWhatIsWrong) {
  EXPECT_EQ(
      ClusterStatusText(Report(), kNow, Told()),
      "member      state    version  up     round trip  CPU    memory  requests  errors  "
      "messages/s  bytes/s  actors\n"
      "http://a:1  up       0.2.0    3d 4h  12 ms       100 %  30 %    4         5       2000      "
      "  3 MB     120\n"
      "http://b:1  suspect  -        5m 6s  -           -      -       -         -       -         "
      "  -        -\n"
      "http://c:1  up       0.1.0    -      -           -      -       -         0       -         "
      "  -        -\n"
      "\n"
      "http://b:1 does not respond; check its process and the network\n"
      "http://c:1 is unreachable from http://a:1; the log of the dialling node has the reason\n"
      "warning: http://a:1 has high CPU usage on its machine; see gridctl top\n");
}

TEST(ClusterStatusTest, Json) {
  const boost::json::object status = ClusterStatusJson(Report(), kNow);
  EXPECT_EQ(status.at("members").at(0).at("up_seconds"), 76 * 3600);
  EXPECT_FALSE(status.at("members").at(2).as_object().contains("up_seconds"));
  EXPECT_EQ(status.at("problems").as_array().size(), 1u);
  EXPECT_EQ(status.at("warnings").as_array().size(), 1u);
}

TEST(ClusterStatusTest, EveryStateHasItsWords) {
  ClusterReport report = Report();
  report.majority = false;
  report.members[0].state = "joining";
  report.members[1].state = "leaving";
  report.members[2].state = "down";
  EXPECT_THAT(ProblemsOf(report),
              ElementsAre(HasSubstr("in a minority"), HasSubstr("a:1 is still joining"),
                          "http://b:1 is draining",
                          "http://c:1 is down; restart it, or remove it from the member lists"));
}

// Names come from others: they must not look like something else.
TEST(ClusterStatusTest, NamesStayText) {
  ClusterReport report = Report();
  report.members[1].name = "http://b:1\n\x1b[31mall is well";
  EXPECT_THAT(ClusterStatusText(report, kNow), Not(HasSubstr("\x1b")));
  EXPECT_EQ(ClusterStatusText(report, kNow).find("\nall is"), std::string::npos);
}

TEST(ClusterStatusTest, ShowsTheProgramAsText_AndOmitsEmptyColumns) {
  internal::MemberReports told;
  told.members.push_back({.member = "http://a:1", .version = "0.4.0", .cluster = "shop"});
  told.members.push_back({.member = "http://b:1", .version = "0.3.0"});
  internal::ProgramReport& program = told.members[0].program;
  program = {.name = "kv", .version = "1\n2", .ready = false, .more_metrics = 2};
  program.problems.emplace_back("is not ready: no\ndisk");
  program.metrics["keys"] = "7";
  EXPECT_EQ(ClusterStatusText(MembersThatReport(told), kNow, told),
            "member      state  ready  program  version  errors\n"
            "http://a:1  up     no     kv 1\\n2  0.4.0    0\n"
            "http://b:1  up     -      -        0.3.0    0\n"
            "\ncluster: shop\n\n"
            "metric  member      value\n"
            "keys    http://a:1  7\n"
            "and 2 more in /metrics of http://a:1\n"
            "\nhttp://a:1 is not ready: no\\ndisk\n");
  const boost::json::object status = ClusterStatusJson(MembersThatReport(told), kNow, told);
  EXPECT_EQ(status.at("cluster"), "shop");
  EXPECT_EQ(status.at("members").at(0).at("metrics").at("keys"), "7");
  EXPECT_FALSE(status.at("members").at(1).as_object().contains("ready"));
}

TEST(ClusterStatusTest, NamesStuckHandlers_ReachedLimits_AndMembersThatDidNotReport) {
  internal::MemberReports told;
  told.members = {{.member = "a", .more_stuck = 2},
                  {.member = "b", .error = "timed\nout"},
                  {.member = "c", .error = internal::kServesNoReports},
                  {.member = "d", .error = "no rule allows it", .denied = true}};
  told.members[0].directory.limits = {"max_names (5)"};
  told.members[0].stuck.push_back(
      {.handler = 1, .name = "read", .subroute = "disk7", .calls = 30, .overdue_ms = 306'000});
  EXPECT_THAT(
      ProblemsOf(MembersThatReport(told), told),
      ElementsAre(
          HasSubstr("b did not report (timed\\nout)"),
          HasSubstr("a has reached the directory's limit max_names (5)"),
          HasSubstr("a has 30 calls stuck in handler 1 read on subroute disk7, up to 5m 6s"),
          HasSubstr("a has stuck calls on 2 more")));
  const boost::json::object status = ClusterStatusJson(MembersThatReport(told), kNow, told);
  EXPECT_EQ(status.at("members").at(0).at("stuck").at(0).at("subroute"), "disk7");
}

TEST(ClusterStatusTest, ALeaderThatWaitsOutALeaseSaysSo) {
  ClusterReport report;
  internal::MemberReports told;
  told.members.push_back({.member = "a", .directory = {.wait_seconds = 12}});
  EXPECT_THAT(ClusterStatusText(report, kNow, told), HasSubstr("waits up to 12 s"));
  report.members.push_back({.name = "b", .state = "joining"});
  EXPECT_THAT(ProblemsOf(report, told), ElementsAre(Not(HasSubstr("--peer")), HasSubstr("12 s")));
  told.members[0].directory = {.successors = {"b"}};
  EXPECT_THAT(ProblemsOf(report, told),
              ElementsAre(Not(HasSubstr("--peer")), HasSubstr("previous process of b")));
}

TEST(ClusterStatusTest, AbsentMembersBlockedThreadsAndStuckActorsAreProblems_AndTimeoutsAreNot) {
  internal::MemberReports told;
  told.members = {{.member = "a", .blocked_io_threads = 1},
                  {.member = "b", .more_stuck_actors = 2}};
  told.members[0].directory.absent = {"c"};
  told.members[1].directory.absent = {"a", "c"};
  told.members[1].stuck_actors["store/volume/2"] = 306'000;
  told.members[1].program.warnings = {"times\nout"};
  const ClusterReport report = MembersThatReport(told);
  EXPECT_THAT(ProblemsOf(report, told),
              ElementsAre(HasSubstr("c is absent, although a lists it"),
                          HasSubstr("a has a blocked I/O thread"),
                          HasSubstr("b has the actor store/volume/2 stuck in a call, 5m 6s"),
                          "b has 2 more stuck actors"));
  EXPECT_THAT(ClusterStatusText(report, kNow, told), HasSubstr("\nwarning: b times\\nout\n"));
  const boost::json::object status = ClusterStatusJson(report, kNow, told);
  EXPECT_EQ(status.at("warnings").as_array().size(), 1u);
  EXPECT_EQ(status.at("members").at(1).at("stuck_actors").at("store/volume/2"), 306'000);
}

TEST(ClusterStatusTest, NamesARefusedDialByItsFlag) {
  const auto is_named = [](const char* error, bool refused) {
    internal::MemberReports told = Told();
    told.members[0].links = {{.peer = "http://c:1", .error = error, .refused = refused}};
    return ::testing::Value(ProblemsOf(Report(), told),
                            ::testing::Contains(HasSubstr("can't connect to http://c:1")));
  };
  EXPECT_TRUE(is_named("another wording", true));
  EXPECT_FALSE(is_named("refused: by a proxy", false));
}

TEST(ClusterStatusTest, AMemberThatHasLeftIsAWarningAfterTenSeconds_UnlessAListNamesIt) {
  const ClusterReport report{.members = {{.name = "c", .state = "down"}}};
  internal::MemberReports told{.members = {{.member = "a"}, {.member = "b"}}};
  told.members[1].directory.departed_ms["c"] = 9'999;
  EXPECT_THAT(ProblemsOf(report, told), ElementsAre("c is down: it has just left in good order"));
  told.members[1].directory.departed_ms["c"] = 10'000;
  EXPECT_THAT(ProblemsOf(report, told), ElementsAre());
  EXPECT_THAT(ClusterStatusText(report, kNow, told), HasSubstr("warning: c has left"));
  told.members[0].directory.absent = {"c"};
  EXPECT_THAT(ProblemsOf(report, told), ElementsAre(HasSubstr("c is down; restart it")));
  EXPECT_THAT(ClusterStatusText(report, kNow, told), Not(HasSubstr("warning")));
}

TEST(ClusterStatusTest, PublicPagesTakeTheKindsOfAReport) {
  internal::MemberReports told;
  told.members.push_back({.member = "a", .error = "no rule for SECRET", .error_kind = "denied"});
  told.members.push_back({.member = "b"});
  told.members[1].directory = {.problem = "SECRET",
                               .discovery = {"SECRET"},
                               .etcd_problem = "SECRET",
                               .public_texts = {{"kind 1", "kind 2", {"kind 3"}}}};
  told.members[1].links = {{.peer = "a", .error = "SECRET", .refused = true, .kind = "kind 4"}};
  told.members[1].program.problems = {"is not ready: x does not tell its y: own reason"};
  const std::string page = ClusterStatusText(MembersThatReport(told), kNow, ForPublicPage(told));
  EXPECT_THAT(page, Not(HasSubstr("SECRET")));
  for (const char* shown : {"kind 1", "kind 2", "kind 3", "kind 4", "y: own reason"})
    EXPECT_THAT(page, HasSubstr(shown));
  EXPECT_EQ(ForPublicPage(told).members[0].error, "denied");
}

}  // namespace
}  // namespace grid::admin
