#include "grid/admin/cluster_history.h"

#include <boost/json/array.hpp>
#include <boost/json/value_from.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <ranges>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/admin/report/handler_table.h"
#include "grid/admin/report/stats_format.h"
#include "grid/admin/report/text_table.h"
#include "grid/base/durations.h"

namespace grid::admin {
namespace {

// Of the requests that a member has served for the program.
Durations ServedDurations(const internal::MemberReport& done) {
  Durations durations;
  for (const internal::ReportedHandler& of : done.served) {
    if (!of.stream && UseOf(of.handler).purpose.empty())
      durations.Add(internal::FromReport(of).duration);
  }
  return durations;
}

}  // namespace

ClusterHistory::Work ClusterHistory::WorkOf(const internal::MemberReport& done, double seconds) {
  Work work;
  for (const internal::ReportedHandler& of : done.served) {
    // Letters count where their actors handle them, not where they arrive.
    if (!UseOf(of.handler).purpose.empty()) continue;
    work.calls += static_cast<double>(of.calls) / seconds;
    for (const auto& [status, count] : of.errors) {
      work.errors += static_cast<double>(count) / seconds;
    }
  }
  for (const auto& [reason, count] : done.rejected.value_or(std::map<std::string, uint64_t>())) {
    work.calls += static_cast<double>(count) / seconds;
    work.errors += static_cast<double>(count) / seconds;
  }
  const Durations durations = ServedDurations(done);
  const auto us = [&durations](double part) {
    return std::chrono::duration<double, std::micro>(durations.Percentile(part)).count();
  };
  work.median_us = us(0.5);
  work.p99_us = us(0.99);
  return work;
}

void ClusterHistory::NoteTimeouts(const internal::MemberReport& done,
                                  const internal::MemberReport& totals, TimePoint at) {
  // Leave out the kinds without a handler here, because their rows have no successes to compare with.
  std::set<std::string_view> handled = {""};
  for (const internal::ReportedHandler& of : totals.served) {
    if (!of.queued.counts.empty()) handled.insert(of.kind);
  }
  for (const internal::ReportedHandler& of : done.served) {
    if (!handled.contains(of.kind)) continue;
    const auto timeouts = of.errors.find("DEADLINE_EXCEEDED");
    if (timeouts == of.errors.end() || !UseOf(of.handler).purpose.empty()) continue;
    const HandlerStats stats = internal::FromReport(of);
    const std::string title = (of.kind.empty() ? "handler " : "kind ") + HandlerTitle(stats);
    if (2 * timeouts->second > of.calls) {
      timing_out_[title] = at;
    } else if (stats.duration.count() > timeouts->second) {
      timing_out_.erase(title);
    }
  }
}

std::vector<std::string> ClusterHistory::TimeoutWarnings() const {
  constexpr size_t kMostNamed = 24;
  std::vector<std::string> warnings;
  for (const auto& [title, seen] : timing_out_) {
    const bool full = warnings.size() == kMostNamed;
    warnings.push_back("has calls that mostly time out in " +
                       (full ? absl::StrCat(timing_out_.size() - kMostNamed, " more places")
                             : Shortened(title, /*width=*/256)));
    if (full) break;
  }
  return warnings;
}

void ClusterHistory::Add(const internal::MemberReports& now, TimePoint at) {
  if (before_.has_value() && at - at_ < kPeriod) return;
  if (before_.has_value() && at - at_ >= 2 * kPeriod) {
    periods_.resize(periods_.size() +
                    std::min(static_cast<size_t>((at - at_) / kPeriod), kPeriods));
  } else if (before_.has_value()) {
    const double seconds = std::chrono::duration<double>(at - at_).count();
    Period period{.complete = true};
    for (const internal::MemberReport& done : Since(*before_, now).members) {
      if (done.error.empty()) period.members[done.member] = WorkOf(done, seconds);
      period.complete &= done.error.empty();
      if (done.member == now.members.front().member) NoteTimeouts(done, now.members.front(), at);
    }
    periods_.push_back(std::move(period));
  }
  while (periods_.size() > kPeriods) periods_.pop_front();
  std::erase_if(timing_out_,
                [at](const auto& entry) { return at - entry.second > std::chrono::minutes(1); });
  before_ = now;
  at_ = at;
}

boost::json::object ClusterHistory::Json() const {
  std::set<std::string> names;
  boost::json::array complete;
  for (const Period& period : periods_) {
    for (const auto& [name, work] : period.members) names.insert(name);
    complete.emplace_back(period.complete);
  }
  boost::json::object members;
  for (const std::string& name : names) {
    boost::json::object& member = members[name].emplace_object();
    const auto add = [&](const char* key, double Work::*value) {
      boost::json::array values;
      for (const Period& period : periods_) {
        const auto found = period.members.find(name);
        values.push_back(found == period.members.end() ? boost::json::value()
                                                       : found->second.*value);
      }
      member[key] = std::move(values);
    };
    add("calls", &Work::calls);
    add("errors", &Work::errors);
    add("median_us", &Work::median_us);
    add("p99_us", &Work::p99_us);
  }
  return {{"seconds", kPeriod.count()},
          {"members", std::move(members)},
          {"complete", std::move(complete)}};
}

void RecentReports::Set(const internal::MemberReports& done, TimePoint at) {
  const auto before = std::exchange(measured_, {});
  const auto keep = [&](const std::string& key, bool running, boost::json::object& out) {
    const boost::json::object& durations = out.at("duration_us").as_object();
    if (durations.at("count").to_number<uint64_t>() > 0) {
      measured_[key] = {durations, at};
      return;
    }
    const auto last = before.find(key);
    if (last == before.end()) return;
    const auto age = std::chrono::round<std::chrono::seconds>(at - last->second.second);
    if (age > std::chrono::minutes(1) && !running) return;
    measured_.insert(*last);
    (out["last_duration_us"] = last->second.first).as_object()["age_seconds"] = age.count();
  };
  json_ = CallsJson(done).at("members").as_array();
  for (size_t i = 0; i < done.members.size(); ++i) {
    const internal::MemberReport& member = done.members[i];
    boost::json::object& report = json_[i].as_object();
    report["duration_us"] = DurationsToJson(ServedDurations(member));
    keep(member.member, false, report);
    for (const auto& [side, handlers] :
         {std::pair("served", &member.served), std::pair("called", &member.called)}) {
      for (size_t row = 0; row < handlers->size(); ++row) {
        const internal::ReportedHandler& of = (*handlers)[row];
        keep(absl::StrCat(member.member, " ", side, " ", HandlerTitle(internal::FromReport(of))),
             of.running > 0, report.at(side).at(row).as_object());
      }
    }
  }
}

void RecentReports::AddTotals(const internal::MemberReports& totals) {
  for (auto [report, member] : std::views::zip(json_, totals.members)) {
    for (const auto& [side, handlers] :
         {std::pair("served", &member.served), std::pair("called", &member.called)}) {
      for (auto [row, of] : std::views::zip(report.at(side).as_array(), *handlers))
        row.as_object()["total_errors"] = boost::json::value_from(of.errors);
    }
    if (member.rejected)
      report.as_object()["total_rejected"] = boost::json::value_from(*member.rejected);
    report.as_object()["unknown_handlers"] = boost::json::value_from(member.unknown_handlers);
  }
}

}  // namespace grid::admin
