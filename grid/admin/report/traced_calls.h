// How calls are shown that `gridctl trace` and the console are told of.
#ifndef GRID_GRID_ADMIN_REPORT_TRACED_CALLS_H_
#define GRID_GRID_ADMIN_REPORT_TRACED_CALLS_H_

#include <boost/json/object.hpp>
#include <string>

#include "grid/node/reports/call_trace.h"

namespace grid::admin {

// 14:03:07.123  9 disk1  http://a:1 < http://b:1  1.2 ms  waited 0.4 ms  300 B, 10 kB  OK
std::string CallLine(const internal::TracedCall& call);

// {"member", "served", "peer", "handler", "subroute", "status", "ended_ms", "took_us", "queued_us",
// "request_bytes", "response_bytes", "trace"}
boost::json::object CallJson(const internal::TracedCall& call);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_REPORT_TRACED_CALLS_H_
