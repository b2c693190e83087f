// OtlpSpans: calls as spans of OpenTelemetry, as its collectors take them in JSON, by HTTP (/v1/traces) or
// from files with one object a line.
#ifndef GRID_TOOLS_GRIDCTL_OTLP_H_
#define GRID_TOOLS_GRIDCTL_OTLP_H_

#include <boost/json/object.hpp>
#include <functional>
#include <vector>

#include "grid/node/call_trace.h"

namespace grid::tools {

// `random`: for the ids of the spans, and of traces where a call has none.
boost::json::object OtlpSpans(const std::vector<internal::TracedCall>& calls,
                              const std::function<uint64_t()>& random);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_OTLP_H_
