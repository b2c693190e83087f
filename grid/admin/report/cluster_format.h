// MembersToJson: the members of a cluster as one of them sees them.
#ifndef GRID_GRID_ADMIN_REPORT_CLUSTER_FORMAT_H_
#define GRID_GRID_ADMIN_REPORT_CLUSTER_FORMAT_H_

#include <boost/json/array.hpp>
#include <string>

#include "grid/node/reports/cluster_service.h"

namespace grid::admin {

// [{"name", "state", "incarnation", "attributes": {...}, "values": {...}}]: `values` are the member's
// own of the SharedState, such as its load. The incarnation is text, as most readers of JSON change
// the digits of such numbers.
boost::json::array MembersToJson(const internal::ClusterReport& report);

// Attributes that are not shown: the name once more, and those whose key begins with "_".
bool IsHiddenAttribute(const std::string& key);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_REPORT_CLUSTER_FORMAT_H_
