#include "grid/admin/report/otlp.h"

#include <algorithm>
#include <boost/asio/ip/address.hpp>
#include <boost/json/array.hpp>
#include <boost/json/parse.hpp>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "grid/base/escape.h"
#include "grid/base/text.h"
#include "serialization/trace_context.h"

namespace grid::admin {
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

// Only for a TCP socket: "10.0.0.1:4711" or "[::1]:4711".
void AddPeerAddress(const std::string& socket, json::array* attributes) {
  const size_t colon = socket.rfind(':');
  uint32_t port = 0;
  if (colon == std::string::npos || !absl::SimpleAtoi(socket.substr(colon + 1), &port)) return;
  const std::string host =
      socket.starts_with('[') ? socket.substr(1, colon - 2) : socket.substr(0, colon);
  boost::system::error_code invalid;
  boost::asio::ip::make_address(host, invalid);
  if (invalid) return;
  attributes->push_back(Attribute("network.peer.address", host));
  attributes->push_back(Attribute("network.peer.port", port));
}

json::object SpanOf(const TracedCall& call, const std::function<uint64_t()>& random) {
  constexpr int kServer = 2, kClient = 3, kError = 2;
  json::object span;
  // "00-<trace>-<parent>-<flags>"
  const absl::StatusOr<TraceContext> trace = TraceContext::Parse(call.trace);
  if (trace.ok()) {
    span["traceId"] = call.trace.substr(3, 32);
    span["parentSpanId"] = Id(trace->parent_id());
    span["flags"] = trace->flags();
  } else {
    span["traceId"] = Id(random()) + Id(random());
  }
  span["spanId"] = Id(call.span != 0 ? call.span : random());
  const std::string name = call.name.empty() ? absl::StrCat(call.handler) : call.name;
  span["name"] = call.subroute.empty() ? name : absl::StrCat(name, " ", call.subroute);
  span["kind"] = call.served ? kServer : kClient;
  span["startTimeUnixNano"] = absl::StrCat(call.ended_ns - call.took_ns);
  span["endTimeUnixNano"] = absl::StrCat(call.ended_ns);
  json::array attributes = {Attribute("rpc.system.name", "grid"),
                            Attribute("rpc.method", absl::StrCat(call.handler)),
                            Attribute("rpc.response.status_code", call.status),
                            Attribute("grid.peer", call.peer),
                            Attribute("rpc.request.size", call.request_bytes),
                            Attribute("rpc.response.size", call.response_bytes)};
  if (call.queued_ns > 0) attributes.push_back(Attribute("grid.queued_ns", call.queued_ns));
  if (!call.actor.empty()) attributes.push_back(Attribute("grid.actor", call.actor));
  if (!call.message_type.empty())
    attributes.push_back(Attribute("grid.message_type", call.message_type));
  AddPeerAddress(call.address, &attributes);
  if (call.status != "OK") attributes.push_back(Attribute("error.type", call.status));
  span["attributes"] = std::move(attributes);
  if (call.status != "OK") span["status"] = {{"code", kError}, {"message", call.status}};
  return span;
}

// A string, or an integer in either of its forms; empty if there is none at `pointer`.
std::string TextAt(const json::value& document, const char* pointer) {
  boost::system::error_code absent;
  const json::value* const value = document.find_pointer(pointer, absent);
  if (value != nullptr && value->is_int64()) return absl::StrCat(value->get_int64());
  return value != nullptr && value->is_string() ? std::string(value->get_string()) : "";
}

// ": " and the beginning of what the collector has said; nothing if that is empty.
std::string CollectorsWords(std::string_view words) {
  constexpr size_t kMostBytes = 500;
  if (words.empty()) return "";
  return absl::StrCat(": ", internal::Escaped(words.substr(0, kMostBytes)),
                      words.size() > kMostBytes ? "..." : "");
}

std::chrono::seconds WaitOf(std::string_view retry_after, WallTime now) {
  int64_t seconds = 0;
  absl::Time at;
  if (!absl::SimpleAtoi(internal::Piece(retry_after), &seconds) &&
      absl::ParseTime("%a, %d %b %Y %H:%M:%S GMT", internal::Piece(retry_after), &at, nullptr)) {
    seconds = absl::ToUnixSeconds(at) -
              std::chrono::floor<std::chrono::seconds>(now.time_since_epoch()).count();
  }
  return std::chrono::seconds(std::clamp<int64_t>(seconds, 0, INT32_MAX));
}

}  // namespace

CollectorVerdict ReadCollectorResponse(int code, std::string_view retry_after,
                                       std::string_view body, WallTime now) {
  boost::system::error_code no_json;
  const json::value document = json::parse({body.data(), body.size()}, no_json);
  if (code / 100 == 2) {
    const std::string rejected = TextAt(document, "/partialSuccess/rejectedSpans");
    const std::string words = CollectorsWords(TextAt(document, "/partialSuccess/errorMessage"));
    if (rejected.empty() || rejected == "0") return {.text = words.empty() ? "" : "warns" + words};
    uint64_t count = 0;
    return {.text = absl::StrCat("rejected ", internal::Escaped(rejected), " spans", words),
            .rejected = absl::SimpleAtoi(rejected, &count) ? count : 0};
  }
  const std::string message = TextAt(document, "/message");
  std::string text = absl::StrCat("answered with ", code,
                                  CollectorsWords(no_json ? body : std::string_view(message)));
  if (code != 429 && code != 502 && code != 503 && code != 504) {
    return {CollectorVerdict::Kind::kRefused, std::move(text)};
  }
  return {CollectorVerdict::Kind::kRetry, std::move(text), WaitOf(retry_after, now)};
}

json::object OtlpSpans(const std::vector<TracedCall>& calls, const std::string& service,
                       const std::function<uint64_t()>& random) {
  std::map<std::string, json::array> by_member;
  for (const TracedCall& call : calls) by_member[call.member].push_back(SpanOf(call, random));
  json::array resources;
  for (auto& [member, spans] : by_member) {
    json::array attributes = {Attribute("service.name", service),
                              Attribute("service.instance.id", member)};
    json::object scope = {{"scope", {{"name", "grid"}}}, {"spans", std::move(spans)}};
    resources.push_back({{"resource", {{"attributes", std::move(attributes)}}},
                         {"scopeSpans", json::array{std::move(scope)}}});
  }
  return {{"resourceSpans", std::move(resources)}};
}

}  // namespace grid::admin
