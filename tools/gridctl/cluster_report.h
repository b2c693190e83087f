// What a node tells gridctl of its cluster.
#ifndef GRID_TOOLS_GRIDCTL_CLUSTER_REPORT_H_
#define GRID_TOOLS_GRIDCTL_CLUSTER_REPORT_H_

#include "absl/functional/function_ref.h"
#include "grid/node/reports/cluster_service.h"
#include "grid/node/reports/member_report.h"
#include "tools/gridctl/client.h"

namespace grid::tools {

// Each returns the exit status; where there is no connection, or no report, it says why.
int WithClient(const ClientFlags& flags, absl::FunctionRef<int(Client&)> run);
// `print` returns whether it could.
int WithClusterReport(Client& client, const ClientFlags& flags,
                      absl::FunctionRef<bool(const internal::ClusterReport&)> print);
int WithClusterReport(const ClientFlags& flags,
                      absl::FunctionRef<bool(const internal::ClusterReport&)> print);

// Adds the members' own reports. A node without a directory has no member list, so that node and its
// peers count as the members.
using PrintStatus =
    absl::FunctionRef<bool(const internal::ClusterReport&, const internal::MemberReports&)>;
int WithClusterStatus(Client& client, const ClientFlags& flags, PrintStatus print);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_CLUSTER_REPORT_H_
