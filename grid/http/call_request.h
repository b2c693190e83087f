// CallRequest: the call that the path and the header fields of an HTTP request ask for. Pure functions.
#ifndef GRID_GRID_HTTP_CALL_REQUEST_H_
#define GRID_GRID_HTTP_CALL_REQUEST_H_

#include <chrono>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "grid/transport/upgrade.h"
#include "handlers/call_meta.h"
#include "serialization/metadata.h"
#include "serialization/trace_context.h"

namespace grid::internal {

inline constexpr char kHandlerPath[] = "/call/";
inline constexpr char kActorPath[] = "/actor/";
inline constexpr char kOpenApiPath[] = "/openapi.json";

struct CallRequest {
  enum class Kind { kHandler, kActor, kOpenApi };

  Kind kind = Kind::kOpenApi;
  std::string name = {};                 // of the actor; or of the handler, or its id
  std::string subroute = {};             // of a handler
  std::string message_type = {};         // for an actor
  std::chrono::milliseconds timeout{0};  // 0: the default
  TraceContext trace = {};
  std::string trace_state = {};
  Metadata metadata = {};

  CallMeta meta() const { return {trace, metadata, trace_state}; }
};

bool IsGatewayPath(std::string_view path);

// The error has the HTTP status that fits it.
absl::StatusOr<CallRequest> ParseCallRequest(const HttpRequest& header);

// Adds a field Grid-Meta-KEY for each entry.
void AddMetadataFields(MetadataView metadata, boost::beast::http::fields& fields);

}  // namespace grid::internal

#endif  // GRID_GRID_HTTP_CALL_REQUEST_H_
