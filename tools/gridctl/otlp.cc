#include "tools/gridctl/otlp.h"

#include <boost/json/array.hpp>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "serialization/trace_context.h"

namespace grid::tools {
namespace {

namespace json = boost::json;
using internal::TracedCall;

// Numbers of 64 bits are text in the JSON of Protocol Buffers.
json::object Attribute(std::string_view key, uint64_t value) {
  return {{"key", json::string(key)}, {"value", {{"intValue", absl::StrCat(value)}}}};
}
json::object Attribute(std::string_view key, const std::string& value) {
  return {{"key", json::string(key)}, {"value", {{"stringValue", value}}}};
}

std::string Id(uint64_t id) { return absl::StrFormat("%016x", id); }

json::object SpanOf(const TracedCall& call, const std::function<uint64_t()>& random) {
  constexpr int kServer = 2, kClient = 3, kError = 2;
  json::object span;
  // "00-<trace>-<parent>-<flags>"
  const absl::StatusOr<TraceContext> trace = TraceContext::Parse(call.trace);
  if (trace.ok()) {
    span["traceId"] = call.trace.substr(3, 32);
    span["parentSpanId"] = Id(trace->parent_id());
  } else {
    span["traceId"] = Id(random()) + Id(random());
  }
  span["spanId"] = Id(random());
  const std::string name = call.name.empty() ? absl::StrCat(call.handler) : call.name;
  span["name"] = call.subroute.empty() ? name : absl::StrCat(name, " ", call.subroute);
  span["kind"] = call.served ? kServer : kClient;
  span["startTimeUnixNano"] = absl::StrCat(call.ended_ns - call.took_ns);
  span["endTimeUnixNano"] = absl::StrCat(call.ended_ns);
  json::array attributes = {Attribute("rpc.system.name", "grid"),
                            Attribute("rpc.method", absl::StrCat(call.handler)),
                            Attribute("rpc.response.status_code", call.status),
                            Attribute("network.peer.address", call.peer),
                            Attribute("rpc.request.size", call.request_bytes),
                            Attribute("rpc.response.size", call.response_bytes)};
  if (call.queued_ns > 0) attributes.push_back(Attribute("grid.queued_ns", call.queued_ns));
  span["attributes"] = std::move(attributes);
  if (call.status != "OK") span["status"] = {{"code", kError}, {"message", call.status}};
  return span;
}

}  // namespace

json::object OtlpSpans(const std::vector<TracedCall>& calls,
                       const std::function<uint64_t()>& random) {
  std::map<std::string, json::array> by_member;
  for (const TracedCall& call : calls) by_member[call.member].push_back(SpanOf(call, random));
  json::array resources;
  for (auto& [member, spans] : by_member) {
    json::array attributes = {Attribute("service.name", "grid"),
                              Attribute("service.instance.id", member)};
    json::object scope = {{"scope", {{"name", "grid"}}}, {"spans", std::move(spans)}};
    resources.push_back({{"resource", {{"attributes", std::move(attributes)}}},
                         {"scopeSpans", json::array{std::move(scope)}}});
  }
  return {{"resourceSpans", std::move(resources)}};
}

}  // namespace grid::tools
