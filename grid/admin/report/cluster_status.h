// ClusterStatus: how the members of a cluster are, and what is wrong with them, in words.
//
//   member                state    version  up     round trip  requests  errors  ...
//   http://10.0.0.4:9000  up       0.1.0    3d 4h  120 µs      4         17
//   http://10.0.0.5:9000  suspect  -        3d 4h  -           0         -
//
//   http://10.0.0.5:9000 does not answer
#ifndef GRID_GRID_ADMIN_REPORT_CLUSTER_STATUS_H_
#define GRID_GRID_ADMIN_REPORT_CLUSTER_STATUS_H_

#include <boost/json/object.hpp>
#include <string>
#include <vector>

#include "grid/base/clock.h"
#include "grid/node/reports/cluster_service.h"
#include "grid/node/reports/member_report.h"

namespace grid::admin {

// The member list of a node without a directory: itself and its peers. A peer is up while it is connected.
internal::ClusterReport MembersThatReport(const internal::MemberReports& reports);

// `reports` comes from the members themselves, as far as they were asked.

// For a page that needs no token: replaces the errors of peers, etcd and discovery by their kinds.
internal::MemberReports ForPublicPage(internal::MemberReports reports);

// One sentence each; none: all is well.
std::vector<std::string> ProblemsOf(const internal::ClusterReport& report,
                                    const internal::MemberReports& reports = {});

// The table without its empty columns, the programs' metrics, and what is wrong.
std::string ClusterStatusText(const internal::ClusterReport& report, WallTime now,
                              const internal::MemberReports& reports = {});
// {"members", "problems", "warnings", "findings", "absent", "majority", "cluster", and "leader" and
// "voters" of a hosted directory}. "findings" has the problems and warnings again, as {"text",
// "severity", "members"}. "absent" names the listed members that "members" lacks.
// The members are as MembersToJson has them, with these fields where they are known: "up_seconds",
// "version", "round_trip_us", "errors", "certificate_days", "program", "program_version", "ready",
// "log_level", "metrics", "more_metrics", "stuck", "stuck_actors" and "differs_in".
boost::json::object ClusterStatusJson(const internal::ClusterReport& report, WallTime now,
                                      const internal::MemberReports& reports = {});

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_REPORT_CLUSTER_STATUS_H_
