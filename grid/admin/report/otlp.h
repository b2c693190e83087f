// OTLP, OpenTelemetry's protocol, in JSON: calls as spans, and the meaning of a collector's response.
// Pure functions.
#ifndef GRID_GRID_ADMIN_REPORT_OTLP_H_
#define GRID_GRID_ADMIN_REPORT_OTLP_H_

#include <boost/json/object.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "grid/base/clock.h"
#include "grid/node/reports/call_trace.h"

namespace grid::admin {

// `service`: the service.name of all members.
// `random`: for the ids of the spans, and of traces where a call has none.
boost::json::object OtlpSpans(const std::vector<internal::TracedCall>& calls,
                              const std::string& service, const std::function<uint64_t()>& random);

struct CollectorVerdict {
  enum class Kind { kAccepted, kRetry, kRefused };
  Kind kind = Kind::kAccepted;
  // What to show the user, with the collector's own words escaped. Empty for a full success.
  std::string text = {};
  std::chrono::seconds retry_after{0};  // the least time to wait
  uint64_t rejected = 0;                // spans of an accepted batch
};

// `retry_after`: that header field, a number of seconds or a date; may be empty.
CollectorVerdict ReadCollectorResponse(int code, std::string_view retry_after,
                                       std::string_view body, WallTime now);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_REPORT_OTLP_H_
