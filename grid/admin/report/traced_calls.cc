#include "grid/admin/report/traced_calls.h"

#include <chrono>
#include <cstdint>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "grid/admin/report/text_table.h"
#include "grid/base/text_cursor.h"

namespace grid::admin {
namespace {

std::string TimeOfDay(uint64_t ns) {
  return absl::FormatTime("%H:%M:%E3S", absl::FromUnixNanos(static_cast<int64_t>(ns)),
                          absl::LocalTimeZone());
}

}  // namespace

std::string CallLine(const internal::TracedCall& call) {
  std::string line = absl::StrFormat("%s  %d", TimeOfDay(call.ended_ns), call.handler);
  if (!call.name.empty()) absl::StrAppend(&line, " ", internal::Quoted(call.name));
  if (!call.subroute.empty()) absl::StrAppend(&line, " ", internal::Quoted(call.subroute));
  absl::StrAppend(&line, "  ", internal::Quoted(call.member), call.served ? " < " : " > ",
                  internal::Quoted(call.peer), "  ",
                  ShortTime(std::chrono::nanoseconds(call.took_ns)));
  if (call.queued_ns > 0) {
    absl::StrAppend(&line, "  waited ", ShortTime(std::chrono::nanoseconds(call.queued_ns)));
  }
  absl::StrAppend(&line, "  ", BytesText(static_cast<double>(call.request_bytes)), ", ",
                  BytesText(static_cast<double>(call.response_bytes)), "  ", call.status);
  if (!call.trace.empty()) absl::StrAppend(&line, "  ", call.trace);
  return line;
}

boost::json::object CallJson(const internal::TracedCall& call) {
  return {{"member", call.member},
          {"served", call.served},
          {"peer", call.peer},
          {"handler", call.handler},
          {"subroute", call.subroute},
          {"status", call.status},
          {"ended_ms", call.ended_ns / 1'000'000},
          {"took_us", static_cast<double>(call.took_ns) / 1e3},
          {"queued_us", static_cast<double>(call.queued_ns) / 1e3},
          {"request_bytes", call.request_bytes},
          {"response_bytes", call.response_bytes},
          {"trace", call.trace},
          {"name", call.name}};
}

}  // namespace grid::admin
