#include "grid/admin/recent_reports.h"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/admin/cluster_history.h"
#include "grid/admin/report/handler_table.h"
#include "grid/admin/report/stats_format.h"

namespace grid::admin {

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

}  // namespace grid::admin
