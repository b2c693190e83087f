// SpanOutput: where `gridctl trace --otlp` puts spans: a file, which grows by an object a line, or a
// collector, by HTTP.
#ifndef GRID_TOOLS_GRIDCTL_SPAN_OUTPUT_H_
#define GRID_TOOLS_GRIDCTL_SPAN_OUTPUT_H_

#include <boost/asio/io_context.hpp>
#include <fstream>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/node/call_trace.h"
#include "grid/transport/http_client.h"

namespace grid::tools {

class SpanOutput {
 public:
  // `to`: FILE, or http://HOST:PORT[/PATH], as a rule of port 4318. kInvalidArgument, or the file can't be
  // written.
  static absl::StatusOr<std::unique_ptr<SpanOutput>> Open(const std::string& to);

  // Waits until they are there.
  absl::Status Write(const std::vector<internal::TracedCall>& calls);

 private:
  SpanOutput() = default;
  absl::Status Post(std::string body);

  std::mt19937_64 random_{std::random_device()()};
  std::string name_;
  std::ofstream file_;
  // Of a collector.
  std::string origin_, target_;
  boost::asio::io_context io_;
  std::unique_ptr<HttpClient> client_;
};

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_SPAN_OUTPUT_H_
