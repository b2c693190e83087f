#include "grid/http/call_request.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "grid/base/escape.h"
#include "grid/base/text.h"
#include "grid/http/http_error.h"
#include "grid/json/json_parser.h"

namespace grid::internal {
namespace {

namespace http = boost::beast::http;

constexpr std::string_view kMetadataPrefix = "Grid-Meta-";
constexpr char kTimeoutField[] = "Grid-Timeout";

absl::Status BadRequest(const std::string& why) {
  return Refused(absl::InvalidArgumentError(why), http::status::bad_request);
}

// Decodes what stands before and behind the slash at `slash`, which may be npos.
absl::Status SplitPath(std::string_view path, size_t slash, std::string& before,
                       std::string& behind) {
  std::optional<std::string> first = PercentDecoded(path.substr(0, slash));
  std::optional<std::string> second =
      PercentDecoded(slash == std::string_view::npos ? "" : path.substr(slash + 1));
  if (!first.has_value() || !second.has_value()) {
    return BadRequest("a % in the path must be followed by two hexadecimal digits");
  }
  before = *std::move(first);
  behind = *std::move(second);
  return absl::OkStatus();
}

absl::Status ParsePath(std::string_view path, CallRequest& request) {
  if (path.starts_with(kHandlerPath)) {
    request.kind = CallRequest::Kind::kHandler;
    path.remove_prefix(std::string_view(kHandlerPath).size());
    return SplitPath(path, path.find('/'), request.name, request.subroute);
  }
  if (path.starts_with(kActorPath)) {
    request.kind = CallRequest::Kind::kActor;
    path.remove_prefix(std::string_view(kActorPath).size());
    return SplitPath(path, path.rfind('/'), request.name, request.message_type);
  }
  if (path == kOpenApiPath) return absl::OkStatus();
  return Refused(absl::NotFoundError("nothing here; the paths are /call/HANDLER, "
                                     "/actor/NAME/MESSAGE and /openapi.json"),
                 http::status::not_found);
}

absl::Status ParseTimeout(std::string_view text, CallRequest& request) {
  absl::Duration timeout;
  if (!absl::ParseDuration(Piece(text), &timeout) || timeout <= absl::ZeroDuration()) {
    return BadRequest(absl::StrCat(kTimeoutField,
                                   " must be a positive duration with a unit, such as ",
                                   "500ms or 2s, not ", InQuotes(text)));
  }
  timeout = std::min(absl::Ceil(timeout, absl::Milliseconds(1)), absl::Milliseconds(UINT32_MAX));
  const std::chrono::milliseconds rounded = absl::ToChronoMilliseconds(timeout);
  request.timeout = request.timeout.count() == 0 ? rounded : std::min(request.timeout, rounded);
  return absl::OkStatus();
}

absl::Status ParseMetadata(std::string_view name, std::string_view value, CallRequest& request) {
  const std::string key = absl::AsciiStrToLower(Piece(name.substr(kMetadataPrefix.size())));
  const absl::Status added = request.metadata.Add(
      PercentDecoded(key).value_or(key), PercentDecoded(value).value_or(std::string(value)));
  if (added.ok()) return added;
  return BadRequest(absl::StrCat(Piece(name), ": ", added.message()));
}

absl::Status ParseField(std::string_view name, std::string_view value, CallRequest& request) {
  if (absl::EqualsIgnoreCase(Piece(name), kTimeoutField)) return ParseTimeout(value, request);
  if (absl::StartsWithIgnoreCase(Piece(name), Piece(kMetadataPrefix))) {
    return ParseMetadata(name, value, request);
  }
  if (absl::EqualsIgnoreCase(Piece(name), "traceparent")) {
    // The standard says to ignore one that is malformed.
    request.trace = TraceContext::Parse(value).value_or(TraceContext());
  } else if (absl::EqualsIgnoreCase(Piece(name), "tracestate")) {
    absl::StrAppend(&request.trace_state, request.trace_state.empty() ? "" : ",", Piece(value));
  }
  return absl::OkStatus();
}

}  // namespace

bool IsGatewayPath(std::string_view path) {
  return path.starts_with(kHandlerPath) || path.starts_with(kActorPath) || path == kOpenApiPath;
}

absl::StatusOr<CallRequest> ParseCallRequest(const HttpRequest& header) {
  CallRequest request;
  const std::string_view path = PathOf(header);
  if (absl::Status parsed = ParsePath(path, request); !parsed.ok()) return parsed;

  const bool reads = request.kind == CallRequest::Kind::kOpenApi;
  const http::verb method = header.method() == http::verb::head ? http::verb::get : header.method();
  if (method != (reads ? http::verb::get : http::verb::post)) {
    return Refused(absl::InvalidArgumentError(reads ? "use GET" : "use POST for a call"),
                   http::status::method_not_allowed);
  }
  // The caller may believe that it has passed arguments.
  if (!reads && header.target().size() > path.size() + 1) {
    return BadRequest("a call takes no query: send its request as the body");
  }
  for (const auto& field : header) {
    const auto name = field.name_string(), value = field.value();
    absl::Status parsed =
        ParseField({name.data(), name.size()}, {value.data(), value.size()}, request);
    if (!parsed.ok()) return parsed;
  }
  request.trace_state = request.trace ? std::string(CarriedTraceState(request.trace_state)) : "";
  return request;
}

void AddMetadataFields(MetadataView metadata, http::fields& fields) {
  for (const auto [key, value] : metadata) {
    std::string name(kMetadataPrefix);
    for (const char c : key) {
      // HTTP does not keep the case of a name.
      const bool upper = absl::ascii_isupper(static_cast<unsigned char>(c));
      name += upper ? absl::StrFormat("%%%02X", c) : PercentEncoded({&c, 1});
    }
    // HTTP also drops the spaces around a value.
    const bool padded = value.starts_with(' ') || value.ends_with(' ');
    constexpr std::string_view kPrintable = R"( !"#$&'()*+,/:;<=>?@[\]^`{|})";
    fields.insert(name, PercentEncoded(value, kPrintable.substr(padded ? 1 : 0)));
  }
}

}  // namespace grid::internal
