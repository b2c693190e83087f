// SpanOutput: where `gridctl trace --otlp` puts spans: a file, which grows by an object a line, or a
// collector, by HTTP.
#ifndef GRID_GRID_ADMIN_REPORT_SPAN_OUTPUT_H_
#define GRID_GRID_ADMIN_REPORT_SPAN_OUTPUT_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/node/call_trace.h"

namespace grid::tools {

class SpanOutput {
 public:
  // `to`: FILE, or http://HOST:PORT[/PATH], as a rule of port 4318. kInvalidArgument, or the file can't be
  // written.
  static absl::StatusOr<std::unique_ptr<SpanOutput>> Open(const std::string& to);
  virtual ~SpanOutput() = default;

  // Does not wait for a collector. An error, perhaps that of earlier spans, is final. What goes wrong
  // only for a time, or for some spans, is printed to standard error.
  virtual absl::Status Write(const std::vector<internal::TracedCall>& calls) = 0;
  // Waits until all spans are there. Must be the last call.
  virtual absl::Status Finish() { return absl::OkStatus(); }
};

}  // namespace grid::tools

#endif  // GRID_GRID_ADMIN_REPORT_SPAN_OUTPUT_H_
