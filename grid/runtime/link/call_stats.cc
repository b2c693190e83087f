#include "grid/runtime/link/call_stats.h"

#include <cstddef>
#include <cstdint>
#include <string>

namespace grid::internal {

void AddCallStats(const CallCounters& counters, HandlerStats* sum) {
  sum->calls += counters.begun();
  sum->running += counters.running();
  sum->request_bytes += counters.request_bytes();
  sum->response_bytes += counters.response_bytes();
  for (size_t code = 0; code < CallCounters::kCodes; ++code) {
    if (const uint64_t failed = counters.errors(code); failed > 0) {
      sum->errors[absl::StatusCodeToString(static_cast<absl::StatusCode>(code))] += failed;
    }
  }
  for (size_t i = 0; i < static_cast<size_t>(Shed::kCount); ++i) {
    const auto why = static_cast<Shed>(i);
    if (const uint64_t shed = counters.shed(why); shed > 0) {
      sum->shed[std::string(ShedName(why))] += shed;
    }
  }
  counters.duration().AddTo(&sum->duration);
  counters.queued().AddTo(&sum->queued);
  counters.in_handler().AddTo(&sum->in_handler);
}

}  // namespace grid::internal
