// How gridctl and the console show registrations, traced calls and members. Attributes whose key
// begins with _ are never shown.
#ifndef GRID_GRID_ADMIN_REPORT_LISTINGS_H_
#define GRID_GRID_ADMIN_REPORT_LISTINGS_H_

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <cstddef>
#include <string>
#include <vector>

#include "grid/directory/entry.h"
#include "grid/node/reports/call_trace.h"
#include "grid/node/reports/cluster_service.h"

namespace grid::admin {

// Returns "shop/cart/7  exclusive  epoch 12  http://a:1". "  durable" or "  away" follows unless the name
// is live, and with `attributes` also "  version=1.1" and so on. The name takes at least `width` places.
std::string EntryLine(const Entry& entry, size_t width, bool attributes);
// The longest name.
size_t NameWidth(const std::vector<Entry>& entries);

// [{"name", "holding", "epoch", "member", "incarnation", "lifetime", "attributes": {...}}]; a value that is not
// UTF-8 is shown with C's escapes.
boost::json::array EntriesToJson(const std::vector<Entry>& entries);

// 14:03:07.123  9 disk1  http://a:1 < http://b:1  1.2 ms  waited 0.4 ms  300 B, 10 kB  OK
std::string CallLine(const internal::TracedCall& call);

// {"member", "served", "peer", "handler", "subroute", "status", "ended_ms", "took_us", "queued_us",
// "request_bytes", "response_bytes", "trace"}
boost::json::object CallJson(const internal::TracedCall& call);

// The members of a cluster as one of them sees them.
// [{"name", "state", "incarnation", "attributes": {...}, "values": {...}}]: `values` are the member's
// own of the SharedState, such as its load. The incarnation is text, as most readers of JSON change
// the digits of such numbers.
boost::json::array MembersToJson(const internal::ClusterReport& report);

// Attributes that are not shown: the name once more, and those whose key begins with "_".
bool IsHiddenAttribute(const std::string& key);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_REPORT_LISTINGS_H_
