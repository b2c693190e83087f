// SpanOutput: where spans are exported to: a file, which grows by an object a line, or a
// collector, by HTTP.
#ifndef GRID_GRID_ADMIN_REPORT_SPAN_OUTPUT_H_
#define GRID_GRID_ADMIN_REPORT_SPAN_OUTPUT_H_

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/node/reports/call_trace.h"

namespace grid::admin {

class SpanOutput {
 public:
  struct Options {
    // For what goes wrong only for a time, or for some spans. Called on any thread.
    std::function<void(const std::string&)> warn;
    // For a server: a batch that a collector does not take is dropped with a warning, the export goes on, and
    // Finish makes no second attempt. Each kind of warning comes at most once a minute.
    bool best_effort = false;
  };

  // `to`: FILE, or http://HOST:PORT[/PATH], as a rule of port 4318. kInvalidArgument, or the file can't be
  // written.
  static absl::StatusOr<std::unique_ptr<SpanOutput>> Open(const std::string& to, Options options);
  virtual ~SpanOutput() = default;

  // Does not wait for a collector. An error, perhaps that of earlier spans, is final.
  virtual absl::Status Write(const std::vector<internal::TracedCall>& calls) = 0;
  // Waits until all spans are there. Must be the last call.
  virtual absl::Status Finish() { return absl::OkStatus(); }
};

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_REPORT_SPAN_OUTPUT_H_
