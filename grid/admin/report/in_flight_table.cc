#include "grid/admin/report/in_flight_table.h"

#include <algorithm>
#include <boost/json/array.hpp>
#include <chrono>
#include <cmath>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/admin/report/handler_table.h"
#include "grid/admin/report/stats_format.h"
#include "grid/admin/report/text_table.h"
#include "grid/base/escape.h"

namespace grid::admin {
namespace {

struct MergedCalls {
  std::vector<std::pair<std::string, internal::ReportedCall>> calls;  // with their members
  uint64_t more = 0;
  std::vector<std::string> problems;
};

MergedCalls MergeCalls(const internal::MemberReports& reports) {
  MergedCalls merged;
  for (const internal::MemberReport& report : reports.members) {
    const auto add = [&](const std::string& what) {
      merged.problems.push_back(internal::Escaped(report.member + " " + what));
    };
    if (!report.in_flight.has_value()) {
      const bool responded = report.error.empty() || report.error == internal::kServesNoReports;
      add(responded ? kListsNoCalls : "did not report: " + report.error);
      continue;
    }
    for (const auto& call : report.in_flight->oldest)
      merged.calls.emplace_back(report.member, call);
    merged.more += report.in_flight->more;
    if (const uint64_t silent = report.in_flight->silent_io_threads; silent > 0) {
      add(absl::StrCat("got no response from ", silent,
                       " of its I/O threads, whose calls are missing"));
    }
  }
  std::stable_sort(merged.calls.begin(), merged.calls.end(), [](const auto& a, const auto& b) {
    return std::tie(a.second.stuck, a.second.age_ms) > std::tie(b.second.stuck, b.second.age_ms);
  });
  return merged;
}

// Without the sign.
std::string MillisecondsCell(int64_t ms) {
  const std::chrono::seconds whole(std::abs(ms / 1000));
  return whole.count() == 0 ? absl::StrCat(std::abs(ms), " ms") : TimeText(whole);
}

std::string DeadlineCell(const std::optional<int64_t>& left_ms) {
  if (!left_ms.has_value()) return "none";
  return *left_ms < 0 ? MillisecondsCell(*left_ms) + " ago" : "in " + MillisecondsCell(*left_ms);
}

}  // namespace

std::string InFlightText(const internal::MemberReports& reports) {
  const MergedCalls merged = MergeCalls(reports);
  std::vector<TextRow> rows = {
      {"member", "handler", "subroute", "peer", "age", "deadline", "state"}};
  for (const auto& [member, call] : merged.calls) {
    rows.push_back(
        {member,
         HandlerTitle({.handler = call.handler, .name = call.name}) +
             (call.stream ? " (stream)" : ""),
         call.subroute.empty() ? "-" : call.subroute, (call.served ? "from " : "to ") + call.peer,
         MillisecondsCell(call.age_ms), DeadlineCell(call.time_left_ms),
         absl::StrCat(call.state, call.stuck ? ", stuck" : "", call.ended ? ", call ended" : "")});
  }
  std::string text = merged.calls.empty() ? "no calls to show\n" : TextTable(std::move(rows));
  if (merged.more > 0) absl::StrAppend(&text, merged.more, " more are not listed\n");
  for (const std::string& problem : merged.problems) absl::StrAppend(&text, problem, "\n");
  return text;
}

boost::json::object InFlightJson(const internal::MemberReports& reports) {
  const MergedCalls merged = MergeCalls(reports);
  boost::json::array calls, problems;
  for (const auto& [member, call] : merged.calls) {
    boost::json::object out{
        {"member", member},          {"handler", call.handler}, {"name", call.name},
        {"subroute", call.subroute}, {"peer", call.peer},       {"served", call.served},
        {"stream", call.stream},     {"age_ms", call.age_ms},   {"time_left_ms", nullptr},
        {"state", call.state},       {"ended", call.ended},     {"stuck", call.stuck}};
    out["label"] = UseOf(call.handler).label;
    if (call.time_left_ms.has_value()) out["time_left_ms"] = *call.time_left_ms;
    calls.push_back(std::move(out));
  }
  for (const std::string& problem : merged.problems) problems.emplace_back(problem);
  return {{"calls", std::move(calls)}, {"more", merged.more}, {"problems", std::move(problems)}};
}

}  // namespace grid::admin
