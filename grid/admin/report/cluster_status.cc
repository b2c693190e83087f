#include "grid/admin/report/cluster_status.h"

#include <algorithm>
#include <boost/json/array.hpp>
#include <chrono>
#include <cmath>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "grid/actor/internal/supervise/rebalancer.h"
#include "grid/admin/report/handler_table.h"
#include "grid/admin/report/listings.h"
#include "grid/admin/report/stats_format.h"
#include "grid/admin/report/text_table.h"
#include "grid/base/error_kind.h"
#include "grid/base/escape.h"
#include "grid/base/text_cursor.h"
#include "grid/directory/internal/incarnation.h"
#include "grid/node/options/compared_settings.h"
#include "grid/node/reports/load_report.h"
#include "grid/transport/certificates.h"

namespace grid::admin {
namespace {

using internal::ClusterReport;
using internal::MemberReport;
using internal::MemberReports;
using internal::ReportedMember;
using internal::ReportedValue;
using std::chrono::seconds;

// From here on a machine is called busy, and its memory short.
constexpr double kMuch = 0.95;
// A member that has left in good order is a problem for this long, so that a script which restarts
// one member after another does not take the gap for health.
constexpr seconds kDepartureIsProblemFor{10};

const ReportedValue* LoadOf(const ClusterReport& report, const ReportedMember& member) {
  const auto found =
      std::find_if(report.values.begin(), report.values.end(), [&](const ReportedValue& value) {
        return value.key == internal::kLoadKey && value.member == member.name;
      });
  return found == report.values.end() ? nullptr : &*found;
}

std::optional<double> Metric(const ClusterReport& report, const ReportedMember& member,
                             std::string_view metric) {
  const ReportedValue* const load = LoadOf(report, member);
  return load == nullptr ? std::nullopt : internal::LoadMetric(load->value, metric);
}

// A member that is down has stopped some time ago.
std::optional<seconds> TimeUp(const ReportedMember& member, WallTime now) {
  if (member.incarnation == 0 || member.state == "down") return std::nullopt;
  const auto up = now - internal::StartOf(member.incarnation);
  return std::max(seconds(0), std::chrono::duration_cast<seconds>(up));
}

const MemberReport* ReportFrom(const MemberReports& reports, const std::string& member) {
  for (const MemberReport& one : reports.members) {
    if (one.member == member && one.error.empty()) return &one;
  }
  return nullptr;
}

// Of the program's handlers and actors, since the start.
uint64_t FailedCalls(const MemberReport& report) {
  uint64_t failed = 0;
  for (const internal::ReportedHandler& of : report.served) {
    if (of.handler >= HandlerId::kFirstOwn && of.handler <= HandlerId::kLastOwn) continue;
    for (const auto& [status, count] : of.errors) failed += count;
  }
  return failed;
}

// A member as the others see it.
struct Reach {
  std::chrono::microseconds round_trip{0};  // the longest; 0: not known
  std::vector<std::string> not_from;        // quoted
};

Reach ReachOf(const MemberReports& reports, const std::string& member) {
  Reach reach;
  for (const MemberReport& other : reports.members) {
    for (const internal::ReportedLink& link : other.links) {
      if (link.peer != member) continue;
      if (link.state == ConnectionStateName(ConnectionState::kConnected)) {
        reach.round_trip =
            std::max(reach.round_trip, std::chrono::microseconds(link.round_trip_us));
      } else {
        reach.not_from.push_back(internal::Quoted(other.member));
      }
    }
  }
  return reach;
}

// The directory as the queried node sees it.
internal::DirectoryReport DirectoryOf(const MemberReports& reports) {
  return reports.members.empty() ? internal::DirectoryReport() : reports.members.front().directory;
}

std::string QuotedList(const std::vector<std::string>& names) {
  return absl::StrJoin(names, ", ", [](std::string* out, const std::string& name) {
    out->append(internal::Quoted(name));
  });
}

// --- Findings ---

// The advice for a member that is down or absent. `start`: "start" or "restart".
std::string AdviceOnMissing(const MemberReports& reports, const std::string& member,
                            const char* start) {
  for (const MemberReport& other : reports.members) {
    for (const internal::ReportedLink& link : other.links) {
      if (link.peer == member && link.refused)
        return "its address responds, but the connection fails, as stated below";
    }
  }
  return absl::StrCat(start, " it, or remove it from the member lists");
}

// How long ago a member that is down has left in good order. Nothing if it has not, or a list names it.
std::optional<std::chrono::milliseconds> TimeSinceDeparture(const MemberReports& reports,
                                                            const std::string& member) {
  std::optional<std::chrono::milliseconds> time;
  for (const MemberReport& other : reports.members) {
    const internal::DirectoryReport& directory = other.directory;
    if (std::ranges::contains(directory.absent, member) ||
        std::ranges::contains(directory.voters, member))
      return std::nullopt;
    const auto found = directory.departed_ms.find(member);
    if (!time.has_value() && found != directory.departed_ms.end()) time.emplace(found->second);
  }
  return time;
}

std::map<std::string, internal::SettingDifference> DifferencesOf(const ClusterReport& report,
                                                                 const MemberReports& reports) {
  // Leave out the peers that the program has added, because they may belong to another cluster.
  std::set<std::string> members;
  for (const MemberReport& member : reports.members)
    members.insert(member.directory.absent.begin(), member.directory.absent.end());
  const auto is_plain = [](const MemberReport& member) {
    const auto found = member.directory.settings.find("directory");
    return found != member.directory.settings.end() && found->second == "none";
  };
  // A node without a directory has no members. It belongs to a cluster only if that lists it.
  const bool is_outside = !reports.members.empty() && is_plain(reports.members.front()) &&
                          !members.contains(reports.members.front().member);
  for (const ReportedMember& member : report.members) members.insert(member.name);
  std::map<std::string, internal::ComparedSettings> settings;
  for (const MemberReport& member : reports.members) {
    if (is_outside && !is_plain(member)) continue;
    if (!members.contains(member.member) && &member != &reports.members.front()) continue;
    settings[member.member] = member.directory.settings;
  }
  return internal::DescribeDifferences(settings, reports.is_public);
}

struct Finding {
  enum Kind {
    kProblem,
    kPeak,     // listed with the problems, but it passes when the load falls
    kWarning,  // needs no action by itself
  };

  std::string text = {};
  std::vector<std::string> members = {};  // those at fault; none if it concerns the whole cluster
  Kind kind = kProblem;
};
using Findings = std::vector<Finding>;

// `what` continues a sentence that begins with the member's name.
Finding About(const std::string& member, const std::string& what,
              Finding::Kind kind = Finding::kProblem) {
  return {absl::StrCat(internal::Quoted(member), " ", what), {member}, kind};
}

// By name, with a member that lists it. The view forgets a member that is down, and never has one
// that did not start.
std::map<std::string, std::string> AbsentMembers(const ClusterReport& report,
                                                 const MemberReports& reports) {
  std::map<std::string, std::string> listed_by;
  for (const MemberReport& member : reports.members) {
    for (const std::string& name : member.directory.absent) listed_by.emplace(name, member.member);
  }
  for (const ReportedMember& member : report.members) listed_by.erase(member.name);
  return listed_by;
}

// A refused connection counts against the member that refuses it, unless half of the members refuse
// the one that dials. A member that is only down has its own line.
void AddRefusals(const MemberReport& dialler, const std::set<std::string>& members,
                 Findings& findings) {
  const auto refusals = static_cast<size_t>(
      absl::c_count_if(dialler.links, std::mem_fn(&internal::ReportedLink::refused)));
  for (const internal::ReportedLink& link : dialler.links) {
    if (!link.refused) continue;
    findings.push_back(
        About(dialler.member, absl::StrCat("can't connect to ", internal::Quoted(link.peer), ": ",
                                           internal::Quoted(link.error))));
    if (2 * refusals < members.size() && members.contains(link.peer))
      findings.back().members = {link.peer};
  }
}

void AddDirectoryProblems(const MemberReports& reports, const std::set<std::string>& members,
                          Findings& findings) {
  const internal::DirectoryReport queried = DirectoryOf(reports);
  if (!queried.voters.empty() && queried.leader.empty())
    findings.push_back({"the directory has no leader; it needs a majority of its voters"});
  for (const MemberReport& member : reports.members) {
    const internal::DirectoryReport& directory = member.directory;
    const auto add = [&](const std::string& what) {
      findings.push_back(About(member.member, what));
    };
    if (!directory.problem.empty()) add("is blocked: " + internal::Quoted(directory.problem));
    if (!directory.etcd_problem.empty())
      add("reports that " + internal::Escaped(directory.etcd_problem));
    for (const std::string& limit : directory.limits) {
      add("has reached the directory's limit " + internal::Escaped(limit) +
          "; raise it, or reduce the usage");
    }
    if (directory.wait_seconds > 0) {
      add(absl::StrCat("leads the directory, and waits up to ", directory.wait_seconds,
                       " s for earlier leases to expire before it grants new names"));
    }
    if (!directory.successors.empty()) {
      add("leads the directory, and waits out the lease of the previous process of " +
          QuotedList(directory.successors));
    }
    if (!directory.voters.empty() && directory.voters != queried.voters) {
      add(absl::StrCat("has other voters: ", QuotedList(directory.voters),
                       "; give all members the same lists"));
    }
    for (const std::string& error : directory.discovery) {
      add("can't discover members: " + internal::Quoted(error));
    }
    if (!directory.strangers.empty()) {
      add("finds another cluster at the address of " + QuotedList(directory.strangers));
    }
    AddRefusals(member, members, findings);
    if (directory.watches_interrupted > 0) {
      add(absl::StrCat("has ", directory.watches_interrupted,
                       directory.watches_interrupted == 1
                           ? " watch that has lost the directory and sees no changes"
                           : " watches that have lost the directory and see no changes"));
    }
  }
}

void AddReportedProblems(const MemberReport& member, Findings& findings) {
  const auto add = [&](const std::string& what) { findings.push_back(About(member.member, what)); };
  if (member.blocked_io_threads > 0)
    add("has a blocked I/O thread; look for a handler, coroutine or completion that blocks there");
  for (const internal::ReportedStuck& of : member.stuck) {
    add(absl::StrCat("has ", of.calls, of.calls == 1 ? " call" : " calls", " stuck in handler ",
                     HandlerTitle({.handler = of.handler, .name = of.name}),
                     of.subroute.empty() ? "" : " on subroute " + internal::Quoted(of.subroute),
                     ", up to ", TimeText(seconds(of.overdue_ms / 1000)),
                     " past the deadline or cancellation; an operator can list them with gridctl "
                     "calls --all"));
  }
  if (member.more_stuck > 0) {
    add(absl::StrCat(
        "has stuck calls on ", member.more_stuck,
        " more handlers or subroutes; an operator can list them with gridctl calls --all"));
  }
  for (const auto& [actor, overdue_ms] : member.stuck_actors) {
    add(absl::StrCat("has the actor ", internal::Quoted(actor), " stuck in a call, ",
                     TimeText(seconds(overdue_ms / 1000)),
                     " past the deadline; check the disk, lock or service that it waits for"));
  }
  if (member.more_stuck_actors > 0)
    add(absl::StrCat("has ", member.more_stuck_actors,
                     member.more_stuck_actors == 1 ? " more stuck actor" : " more stuck actors"));
  for (const internal::ReportedFailingKind& of : member.failing_kinds) {
    add(absl::StrCat("can't start actors of the kind ", internal::Quoted(of.kind), ": ", of.starts,
                     " starts in a row have failed, the last of ", internal::Quoted(of.actor), " ",
                     TimeText(seconds(of.age_ms / 1000)), " ago: ", internal::Escaped(of.error)));
  }
  const double warned_of =
      member.certificate_warning_days.value_or(internal::kCertificateWarningDays);
  if (const double days = member.certificate_days.value_or(warned_of); days < warned_of)
    add(internal::CertificateProblem(days));
  for (const std::string& problem : member.program.problems) add(internal::Escaped(problem));
  for (const std::string& problem : member.setting_problems) {
    const bool is_peak = member.saturated && &problem == &member.setting_problems.back();
    findings.push_back({internal::Quoted(member.member) + ": " + internal::Escaped(problem),
                        {member.member},
                        is_peak ? Finding::kPeak : Finding::kProblem});
  }
}

// Long polls, for example, may time out by design.
void AddWarnings(const ClusterReport& report, const MemberReports& reports, Findings& findings) {
  const auto add = [&](const std::string& member, const std::string& what) {
    findings.push_back(About(member, what, Finding::kWarning));
  };
  for (const ReportedMember& member : report.members) {
    if (member.state == "down") {
      if (TimeSinceDeparture(reports, member.name) >= kDepartureIsProblemFor)
        add(member.name, "has left in good order");
    } else if (member.state != "suspect" &&
               Metric(report, member, "processor").value_or(0) >= kMuch) {
      add(member.name, "has high CPU usage on its machine; see gridctl top");
    }
  }
  for (const MemberReport& member : reports.members) {
    for (const std::string& warning : member.program.warnings)
      add(member.member, internal::Escaped(warning));
  }
}

// Empty if the member has reported, was not asked, or serves no reports.
std::string WhyNoReport(const MemberReports& reports, const std::string& member) {
  for (const MemberReport& one : reports.members) {
    if (one.member == member && !one.denied && one.error != internal::kServesNoReports)
      return one.error;
  }
  return "";
}

bool LeaderDelays(const MemberReports& reports, const std::string& member) {
  return std::any_of(reports.members.begin(), reports.members.end(), [&](const MemberReport& one) {
    const std::vector<std::string>& successors = one.directory.successors;
    return one.directory.wait_seconds > 0 ||
           std::count(successors.begin(), successors.end(), member) > 0;
  });
}

// A member is joining while the queried node's directory does not list it.
const char* AdviceOnJoining(const MemberReports& reports, const std::string& member) {
  if (LeaderDelays(reports, member)) return ", while the directory leader waits out a lease";
  const internal::DirectoryReport queried = DirectoryOf(reports);
  const auto directory = queried.settings.find("directory");
  if (directory == queried.settings.end() || !directory->second.starts_with("etcd"))
    return "; if this lasts, check that the directory has a leader that lists it as a --peer";
  const MemberReport* const own = ReportFrom(reports, member);
  if (own == nullptr || own == &reports.members.front() || !own->directory.etcd_problem.empty() ||
      !queried.etcd_problem.empty())
    return "; if this lasts, check etcd";
  return ": the queried node does not see its names in etcd; if this lasts, check that all members "
         "use one etcd, because separate ones can have the same id";
}

Findings FindingsOf(const ClusterReport& report, const MemberReports& reports) {
  Findings findings;
  // The differences come first, because they cause many of the other problems.
  for (const auto& [key, difference] : DifferencesOf(report, reports)) {
    findings.push_back({difference.text, difference.odd_members,
                        difference.is_warning ? Finding::kWarning : Finding::kProblem});
  }
  if (!report.majority) {
    findings.push_back(
        {"the queried node is in a minority, so it can't register names or start actors; check the "
         "network and the other members"});
    if (!reports.members.empty()) findings.back().members = {reports.members.front().member};
  }
  std::set<std::string> members;
  for (const ReportedMember& member : report.members) {
    const auto add = [&](const std::string& what) { findings.push_back(About(member.name, what)); };
    members.insert(member.name);
    if (member.state == "joining")
      add(absl::StrCat("is still joining", AdviceOnJoining(reports, member.name)));
    if (member.state == "suspect") add("does not respond; check its process and the network");
    if (member.state == "leaving") add("is draining");
    if (member.state == "down") {
      const auto departed = TimeSinceDeparture(reports, member.name);
      if (!departed.has_value()) {
        add("is down; " + AdviceOnMissing(reports, member.name, "restart"));
      } else if (*departed < kDepartureIsProblemFor) {
        add("is down: it has just left in good order");
      }
    }
    if (member.state == "down" || member.state == "suspect") continue;
    const Reach reach = ReachOf(reports, member.name);
    if (!reach.not_from.empty()) {
      add("is unreachable from " + absl::StrJoin(reach.not_from, ", ") +
          "; the log of the dialling node has the reason");
    } else if (const std::string why = WhyNoReport(reports, member.name);
               !why.empty() && member.state != "leaving") {
      add("did not report (" + internal::Escaped(why) +
          "); check whether its process is frozen or overloaded");
    }
    if (Metric(report, member, "memory").value_or(0) >= kMuch)
      add("is low on memory; see gridctl top");
  }
  for (const auto& [name, lister] : AbsentMembers(report, reports)) {
    members.insert(name);
    findings.push_back(
        About(name, absl::StrCat("is absent, although ", internal::Quoted(lister), " lists it; ",
                                 AdviceOnMissing(reports, name, "start"))));
  }
  AddDirectoryProblems(reports, members, findings);
  for (const MemberReport& member : reports.members) AddReportedProblems(member, findings);
  AddWarnings(report, reports, findings);
  return findings;
}

void AddReportToJson(const MemberReport& own, boost::json::object& out) {
  out["version"] = internal::Quoted(own.version);
  out["errors"] = FailedCalls(own);
  if (own.certificate_days.has_value()) out["certificate_days"] = *own.certificate_days;
  if (own.directory.watches_silent > 0) out["watches_silent"] = own.directory.watches_silent;
  boost::json::array stuck;
  for (const internal::ReportedStuck& of : own.stuck) {
    stuck.push_back({{"handler", of.handler},
                     {"name", of.name},
                     {"subroute", of.subroute},
                     {"calls", of.calls},
                     {"overdue_ms", of.overdue_ms}});
  }
  if (!stuck.empty()) out["stuck"] = std::move(stuck);
  if (!own.stuck_actors.empty()) out["stuck_actors"] = CountsToJson(own.stuck_actors);
  const internal::ProgramReport& program = own.program;
  if (!program.name.empty()) out["program"] = program.name;
  if (!program.version.empty()) out["program_version"] = program.version;
  if (program.ready.has_value()) out["ready"] = *program.ready;
  if (!program.log_level.empty()) out["log_level"] = program.log_level;
  if (program.more_metrics > 0) out["more_metrics"] = program.more_metrics;
  if (program.metrics.empty()) return;
  boost::json::object& metrics = out["metrics"].emplace_object();
  for (const auto& [series, value] : program.metrics) metrics[series] = value;
}

std::string ClusterSummaryText(const MemberReports& reports) {
  const internal::DirectoryReport directory = DirectoryOf(reports);
  std::string text;
  if (!reports.members.empty() && !reports.members.front().cluster.empty()) {
    text = absl::StrCat("cluster: ", internal::Quoted(reports.members.front().cluster), "\n");
  }
  if (!directory.voters.empty()) {
    text += absl::StrCat("directory leader: ",
                         directory.leader.empty() ? "none" : internal::Quoted(directory.leader),
                         "\nvoters: ", QuotedList(directory.voters), "\n");
  }
  for (const MemberReport& member : reports.members) {
    if (member.directory.watches_silent == 0) continue;
    absl::StrAppend(&text, "silent etcd watches restarted by ", internal::Quoted(member.member),
                    ": ", member.directory.watches_silent, "\n");
  }
  return text.empty() ? text : "\n" + text;
}

std::string ProgramMetricsText(const MemberReports& reports) {
  std::vector<TextRow> rows;
  std::string more;
  for (const MemberReport& member : reports.members) {
    const std::string name = internal::Quoted(member.member);
    for (const auto& [series, value] : member.program.metrics)
      rows.push_back({series, name, value});
    if (member.program.more_metrics == 0) continue;
    absl::StrAppend(&more, "and ", member.program.more_metrics, " more in /metrics of ", name,
                    "\n");
  }
  if (rows.empty()) return "";
  std::sort(rows.begin(), rows.end());
  rows.insert(rows.begin(), TextRow{"metric", "member", "value"});
  return absl::StrCat("\n", TextTable(rows), more);
}

std::string ProgramCell(const MemberReport* own) {
  std::string text = own ? absl::StrCat(own->program.name, " ", own->program.version) : "";
  absl::StripAsciiWhitespace(&text);
  return text.empty() ? "-" : text;
}
std::string ReadyCell(const MemberReport* own) {
  if (own == nullptr || !own->program.ready.has_value()) return "-";
  return *own->program.ready ? "yes" : "no";
}

void RemoveEmptyColumns(std::vector<TextRow>& rows) {
  for (size_t column = rows[0].size(); column-- > 0;) {
    const auto is_empty = [column](const TextRow& row) { return row[column] == "-"; };
    if (!std::all_of(rows.begin() + 1, rows.end(), is_empty)) continue;
    for (TextRow& row : rows) row.erase(row.begin() + static_cast<std::ptrdiff_t>(column));
  }
}

std::string KindVersionsText(const ClusterReport& report) {
  std::string text;
  for (const ReportedMember& member : report.members) {
    const auto versions = member.attributes.find(Member::kVersions);
    if (versions == member.attributes.end() || member.state == "down") continue;
    absl::StrAppend(&text, "kinds on ", internal::Quoted(member.name), ": ",
                    internal::Escaped(versions->second));
    for (const ReportedValue& value : report.values) {
      if (value.key == internal::kOutdatedKey && value.member == member.name &&
          value.value != "0") {
        absl::StrAppend(&text, "; actors with an older version: ", internal::Escaped(value.value));
      }
    }
    text += "\n";
  }
  return text.empty() ? text : "\n" + text;
}

std::string Share(std::optional<double> part) {
  return part.has_value() ? absl::StrFormat("%.0f %%", *part * 100) : "-";
}
std::string Number(std::optional<double> number) {
  return number.has_value() ? absl::StrFormat("%.0f", *number) : "-";
}
std::string Bytes(std::optional<double> bytes) {
  return bytes.has_value() ? BytesText(*bytes) : "-";
}

}  // namespace

ClusterReport MembersThatReport(const MemberReports& reports) {
  ClusterReport report;
  for (const MemberReport& member : reports.members) {
    const bool up = member.error.empty() || ReachOf(reports, member.member).not_from.empty();
    report.members.push_back({.name = member.member, .state = up ? "up" : "suspect"});
  }
  std::sort(report.members.begin(), report.members.end(),
            [](const ReportedMember& a, const ReportedMember& b) { return a.name < b.name; });
  return report;
}

MemberReports ForPublicPage(MemberReports reports) {
  for (MemberReport& member : reports.members) {
    if (!member.error_kind.empty()) member.error = member.error_kind;
    internal::DirectoryReport& directory = member.directory;
    internal::PublicTexts texts = directory.public_texts.value_or(internal::PublicTexts());
    directory.problem = std::move(texts.problem);
    directory.etcd_problem = std::move(texts.etcd_problem);
    directory.discovery = std::move(texts.discovery);
    for (internal::ReportedLink& link : member.links) link.error = link.kind;
    for (internal::ReportedFailingKind& of : member.failing_kinds) of.error = of.public_error;
  }
  reports.is_public = true;
  return reports;
}

std::vector<std::string> ProblemsOf(const ClusterReport& report, const MemberReports& reports) {
  std::vector<std::string> problems;
  for (Finding& finding : FindingsOf(report, reports)) {
    if (finding.kind != Finding::kWarning) problems.push_back(std::move(finding.text));
  }
  return problems;
}

std::string ClusterStatusText(const ClusterReport& report, WallTime now,
                              const MemberReports& reports) {
  std::vector<TextRow> rows = {{"member", "state", "ready", "program", "version", "up",
                                "round trip", "CPU", "memory", "requests", "errors", "messages/s",
                                "bytes/s", "actors"}};
  for (const ReportedMember& member : report.members) {
    const std::optional<seconds> up = TimeUp(member, now);
    const auto metric = [&](const char* name) { return Metric(report, member, name); };
    const MemberReport* const own = ReportFrom(reports, member.name);
    rows.push_back({internal::Quoted(member.name), member.state, ReadyCell(own), ProgramCell(own),
                    own ? internal::Quoted(own->version) : "-", up ? TimeText(*up) : "-",
                    ShortTime(ReachOf(reports, member.name).round_trip), Share(metric("processor")),
                    Share(metric("memory")), Number(metric("requests")),
                    own ? absl::StrCat(FailedCalls(*own)) : "-", Number(metric("messages")),
                    Bytes(metric("bytes")), Number(metric("actors"))});
  }
  std::string text = "no members yet: the queried node is still joining\n";
  if (!report.members.empty()) {
    RemoveEmptyColumns(rows);
    text = TextTable(rows) + ClusterSummaryText(reports) + KindVersionsText(report) +
           ProgramMetricsText(reports);
  }
  std::vector<std::string> lines = ProblemsOf(report, reports);
  for (const Finding& finding : FindingsOf(report, reports)) {
    if (finding.kind == Finding::kWarning) lines.push_back("warning: " + finding.text);
  }
  if (!lines.empty()) absl::StrAppend(&text, "\n", absl::StrJoin(lines, "\n"), "\n");
  return text;
}

boost::json::object ClusterStatusJson(const ClusterReport& report, WallTime now,
                                      const MemberReports& reports) {
  boost::json::array members = MembersToJson(report);
  std::map<std::string, boost::json::array> differs_in;
  for (const auto& [key, difference] : DifferencesOf(report, reports)) {
    for (const std::string& odd : difference.odd_members) differs_in[odd].emplace_back(key);
  }
  for (size_t i = 0; i < members.size(); ++i) {
    const ReportedMember& member = report.members[i];
    boost::json::object& out = members[i].as_object();
    if (const std::optional<seconds> up = TimeUp(member, now)) out["up_seconds"] = up->count();
    if (const MemberReport* const own = ReportFrom(reports, member.name))
      AddReportToJson(*own, out);
    const Reach reach = ReachOf(reports, member.name);
    if (reach.round_trip.count() > 0) out["round_trip_us"] = reach.round_trip.count();
    if (differs_in.contains(member.name)) out["differs_in"] = differs_in[member.name];
  }
  boost::json::array problems, warnings, findings, absent;
  for (const auto& [text, concerned, kind] : FindingsOf(report, reports)) {
    (kind == Finding::kWarning ? warnings : problems).emplace_back(text);
    findings.push_back({{"text", text},
                        {"severity", kind == Finding::kProblem ? "problem" : "warning"},
                        {"members", boost::json::array(concerned.begin(), concerned.end())}});
  }
  for (const auto& [name, lister] : AbsentMembers(report, reports)) absent.emplace_back(name);
  boost::json::object status{{"majority", report.majority},     {"members", std::move(members)},
                             {"problems", std::move(problems)}, {"warnings", std::move(warnings)},
                             {"findings", std::move(findings)}, {"absent", std::move(absent)}};
  if (const internal::DirectoryReport directory = DirectoryOf(reports); !directory.voters.empty()) {
    boost::json::array voters;
    for (const std::string& voter : directory.voters) voters.emplace_back(internal::Quoted(voter));
    status["voters"] = std::move(voters);
    if (!directory.leader.empty()) status["leader"] = internal::Quoted(directory.leader);
  }
  if (!reports.members.empty() && !reports.members.front().cluster.empty()) {
    status["cluster"] = reports.members.front().cluster;
  }
  return status;
}

}  // namespace grid::admin
