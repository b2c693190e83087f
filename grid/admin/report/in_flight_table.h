// The calls in flight of one or more members, as a table and as JSON. Pure functions.
#ifndef GRID_GRID_ADMIN_REPORT_IN_FLIGHT_TABLE_H_
#define GRID_GRID_ADMIN_REPORT_IN_FLIGHT_TABLE_H_

#include <boost/json/object.hpp>
#include <string>

#include "grid/node/reports/member_report.h"

namespace grid::admin {

// Continues a sentence after the name of a node that does not know the request.
inline constexpr char kListsNoCalls[] = "can't list its calls: that needs a Node or a grid::Admin";

// Stuck calls come first, then the oldest. Lines below the table say which calls are missing.
std::string InFlightText(const internal::MemberReports& reports);
// {"calls": each with "member" and the fields of ReportedCall, "more", "problems"}
boost::json::object InFlightJson(const internal::MemberReports& reports);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_REPORT_IN_FLIGHT_TABLE_H_
