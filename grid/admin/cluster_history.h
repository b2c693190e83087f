// ClusterHistory: what the members of a cluster have done in the last ten minutes, ten seconds at a time.
// RecentReports: the same in detail, for the console's last period.
//
//   history.Add(reports, clock->Now());      // as often as there are some
//   boost::json::object drawn = history.Json();
#ifndef GRID_GRID_ADMIN_CLUSTER_HISTORY_H_
#define GRID_GRID_ADMIN_CLUSTER_HISTORY_H_

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "grid/base/clock.h"
#include "grid/node/reports/member_report.h"

namespace grid::admin {

class ClusterHistory {
 public:
  static constexpr std::chrono::seconds kPeriod{10};
  static constexpr size_t kPeriods = 60;

  // `now`: totals, as members tell them. Most are left out: one closes each period.
  void Add(const internal::MemberReports& now, TimePoint at);
  // When the current period ends.
  TimePoint due() const { return at_ + kPeriod; }

  // {"seconds": 10, "members": {NAME: {"calls": [...], "errors": [...], "median_us": [...], "p99_us": [...]}}}:
  // of what members serve, without the library's upkeep; the oldest period first. Calls and errors are those
  // of a second, and null stands for a period of which nothing is known. The times leave out streams.
  // "complete" says for each period whether every member that was asked has figures in it.
  boost::json::object Json() const;
  // For ProgramReport::warnings: the handlers and kinds of the first member whose calls have mostly
  // timed out in a period of the last minute, and have not recovered since.
  // "Mostly" means that the timeouts of a subroute or message type exceed half of the calls that began.
  // This is a warning and no problem, because long polls may expire by design.
  std::vector<std::string> TimeoutWarnings() const;

 private:
  struct Work {
    double calls = 0, errors = 0;  // a second
    double median_us = 0, p99_us = 0;
  };
  struct Period {
    std::map<std::string, Work> members = {};
    bool complete = false;
  };

  static Work WorkOf(const internal::MemberReport& done, double seconds);
  void NoteTimeouts(const internal::MemberReport& done, const internal::MemberReport& totals,
                    TimePoint at);

  std::optional<internal::MemberReports> before_;  // at the end of the last period
  TimePoint at_;
  std::deque<Period> periods_;
  std::map<std::string, TimePoint> timing_out_;  // by title: when that was last seen
};

// What the members have done in the console's last period, as JSON.
//
// No call of a slow handler ends in most periods. Such a handler keeps the durations that were measured
// last, for a minute or while it has calls in flight.
class RecentReports {
 public:
  // `done`: the work of the period that ends `at`.
  void Set(const internal::MemberReports& done, TimePoint at);
  // Adds the counts since each member's start, so that a rare error stays visible: "total_errors" of each
  // handler, "total_rejected" and "unknown_handlers". `totals`: the reports that `done` was derived from.
  void AddTotals(const internal::MemberReports& totals);

  // The members of CallsJson, each with the "duration_us" of the program's requests. A member or
  // handler that keeps earlier durations has them in "last_duration_us", with their "age_seconds".
  const boost::json::array& json() const { return json_; }

 private:
  boost::json::array json_;
  std::map<std::string, std::pair<boost::json::object, TimePoint>> measured_;
};

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_CLUSTER_HISTORY_H_
