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
#include "grid/node/cluster_service.h"
#include "grid/node/member_report.h"

namespace grid::admin {

// The member list of a node without a directory: itself and its peers. A peer is up while it is connected.
internal::ClusterReport MembersThatReport(const internal::MemberReports& told);

// `told` is what the members say themselves, as far as they were asked.

// One sentence each; none: all is well.
std::vector<std::string> ProblemsOf(const internal::ClusterReport& report,
                                    const internal::MemberReports& told = {});

// Those of the problems that are about settings, certificates and the program itself.
std::vector<std::string> ReportedProblems(const internal::MemberReports& told);

// The table without its empty columns, the programs' metrics, and what is wrong.
std::string ClusterStatusText(const internal::ClusterReport& report, WallTime now,
                              const internal::MemberReports& told = {});
// {"members": as MembersToJson has them, with "up_seconds", "version", "round_trip_us", "errors" and
// "certificate_days" where they are known; "problems": [...]; "leader" and "voters" of a hosted directory}
boost::json::object ClusterStatusJson(const internal::ClusterReport& report, WallTime now,
                                      const internal::MemberReports& told = {});
// The part of ClusterStatusJson that adds "cluster", and to the members "program", "program_version",
// "ready", "metrics" and "more_metrics", where they are known.
void AddProgramsToJson(const internal::MemberReports& told, boost::json::object* status);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_REPORT_CLUSTER_STATUS_H_
