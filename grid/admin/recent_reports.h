// RecentReports: what the members have done in the console's last period, as JSON.
//
// No call of a slow handler ends in most periods. Such a handler keeps the durations that were measured
// last, for a minute or while it has calls in flight.
#ifndef GRID_GRID_ADMIN_RECENT_REPORTS_H_
#define GRID_GRID_ADMIN_RECENT_REPORTS_H_

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <map>
#include <string>
#include <utility>

#include "grid/base/clock.h"
#include "grid/node/reports/member_report.h"

namespace grid::admin {

class RecentReports {
 public:
  // `done`: the work of the period that ends `at`.
  void Set(const internal::MemberReports& done, TimePoint at);

  // The members of CallsJson, each with the "duration_us" of ServedDurations. A member or handler
  // that keeps earlier durations has them in "last_duration_us", with their "age_seconds".
  const boost::json::array& json() const { return json_; }

 private:
  boost::json::array json_;
  std::map<std::string, std::pair<boost::json::object, TimePoint>> measured_;
};

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_RECENT_REPORTS_H_
