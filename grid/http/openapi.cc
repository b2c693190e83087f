// GET /openapi.json: the calls of this node as an OpenAPI 3.1 document.
#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/escape.h"
#include "grid/http/gateway.h"
#include "grid/node.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/version.h"
#include "handlers/delivery.h"
#include "handlers/internal/reserved_ids.h"

namespace grid::internal {
namespace {

namespace json = boost::json;

// The parts that are the same for every node.
constexpr char kOpenApiFrame[] = R"({
  "openapi": "3.1.0",
  "info": {},
  "security": [{}, {"token": []}],
  "paths": {},
  "components": {
    "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
    "parameters": {
      "timeout": {"name": "Grid-Timeout", "in": "header", "schema": {"type": "string"},
                  "description": "A duration, such as 500ms or 2s."},
      "traceparent": {"name": "traceparent", "in": "header", "schema": {"type": "string"}},
      "actor": {"name": "name", "in": "path", "required": true, "schema": {"type": "string"},
                "description": "The rest of the actor's name."}
    },
    "responses": {
      "error": {"description": "The call has failed.", "content": {"application/json": {"schema": {
        "type": "object", "required": ["error"], "properties": {"error": {
          "type": "object", "required": ["code", "message", "delivery"], "properties": {
            "code": {"type": "string"},
            "message": {"type": "string"},
            "delivery": {"enum": ["rejected", "maybe-executed", "executed"]},
            "details": {"type": "object",
                        "additionalProperties": {"type": "string", "contentEncoding": "base64"}}}}}}}}}
    }
  }
})";

json::object With(const char* key, json::value value) {
  json::object object;
  object[key] = std::move(value);
  return object;
}

json::object Component(const char* path) {
  return With("$ref", json::string(absl::StrCat("#/components/", path)));
}

class OpenApiWriter {
 public:
  explicit OpenApiWriter(Gateway& gateway) : gateway_(gateway) {}

  void AddHandlers(std::vector<HandlerTable::Shared> entries) {
    std::erase_if(entries, [](const auto& entry) { return entry->id.of_library(); });
    std::map<std::pair<std::string_view, std::string_view>, int> uses;
    for (const auto& entry : entries) ++uses[{entry->name, entry->subroute}];
    for (const auto& entry : entries) {
      // A name of digits could be taken for an id, and a URL can't have a segment of dots.
      const bool by_name = uses[{entry->name, entry->subroute}] == 1 &&
                           entry->name.find_first_not_of("0123456789.") != std::string::npos;
      std::string path = by_name ? PercentEncoded(entry->name) : absl::StrCat(entry->id.value());
      if (!entry->subroute.empty()) path += "/" + PercentEncoded(entry->subroute, "/");
      const absl::StatusOr<Converters> converters = gateway_.ConvertersFor(*entry);
      if (!converters.ok()) continue;  // it can't be called either
      json::object operation =
          Operation(path, **converters, entry->is_stream(), entry->in_capacity > 0);
      operation["summary"] = Escaped(entry->Describe());
      paths_[kHandlerPath + path] = With("post", std::move(operation));
    }
  }

  void AddKind(const Kind& kind) {
    for (const DeclaredMessage& message : kind.messages) {
      const absl::StatusOr<Converters> converters = gateway_.ConvertersFor(message.schemas());
      if (!converters.ok()) continue;
      const std::string actors = PercentEncoded(kind.path.text(), "/");
      const std::string type = PercentEncoded(message.name());
      json::object operation = Operation(actors + "/" + type, **converters, false, false);
      operation["parameters"].as_array().push_back(Component("parameters/actor"));
      paths_[absl::StrCat(kActorPath, actors, "/{name}/", type)] =
          With("post", std::move(operation));
    }
  }

  std::string Finish(const std::string& node) {
    json::object document = json::parse(kOpenApiFrame).as_object();
    document["info"] = json::object{{"title", Escaped(node)}, {"version", GRID_VERSION}};
    document["paths"] = std::move(paths_);
    document["components"].as_object()["schemas"] = schemas_.TakeDefinitions();
    return EscapedJson(json::serialize(document)) + "\n";
  }

 private:
  json::object Content(const JsonConverter& converter) {
    if (converter.is_opaque()) return With("application/octet-stream", json::object());
    return With("application/json", With("schema", converter.Describe(schemas_)));
  }
  // OpenAPI 3.1 has no way to say "one for each line", so the descriptions do.
  static json::object Lines(json::object schema) {
    return With("application/x-ndjson", With("schema", std::move(schema)));
  }

  json::object RequestWithInput(const SignatureJson& converters) {
    json::object input = converters.input.Describe(schemas_);
    if (converters.request.is_empty()) {
      return {{"description", "One line for each message."}, {"content", Lines(std::move(input))}};
    }
    json::array either{converters.request.Describe(schemas_), std::move(input)};
    return {{"description",
             "The first line is the first alternative, and opens the stream. "
             "Each further line is a message of the second."},
            {"content", Lines(With("anyOf", std::move(either)))}};
  }

  json::object Operation(const std::string& name, const SignatureJson& converters, bool is_stream,
                         bool has_input) {
    json::object operation;
    std::string id = ComponentKey(name);
    for (int number = 2; !ids_.insert(id).second; ++number)
      id = absl::StrCat(ComponentKey(name), "-", number);
    operation["operationId"] = id;
    operation["parameters"] =
        json::array{Component("parameters/timeout"), Component("parameters/traceparent")};
    if (has_input) {
      operation["requestBody"] = RequestWithInput(converters);
    } else if (!converters.request.is_empty()) {
      operation["requestBody"] = With("content", Content(converters.request));
    }
    const json::object success{
        {"description",
         is_stream ? "One line for each message. If the stream fails, the last line is an error."
                   : "The response."},
        {"content",
         is_stream ? Lines(converters.response.Describe(schemas_)) : Content(converters.response)}};
    operation["responses"] =
        json::object{{"200", success}, {"default", Component("responses/error")}};
    return operation;
  }

  Gateway& gateway_;
  JsonSchemas schemas_{"#/components/schemas/"};
  json::object paths_;
  std::set<std::string> ids_;
};

}  // namespace

asio::awaitable<absl::Status> DescribeCalls(const HttpCall& call) {
  // It shows what handler 250 does, so it needs the same permission.
  InterceptedCall intercepted(*call.client.caller(),
                              RouteOf(CallRoute::Kind::kRequest, reserved::kListHandlers, ""),
                              call.request.meta());
  const absl::StatusOr<OutcomeReport> report =
      call.core.context().server_interceptors.Run(intercepted);
  if (!report.ok()) co_return WithDelivery(report.status(), Delivery::kRejected);

  std::string document;
  const auto write = [&] {
    OpenApiWriter writer(call.gateway);
    writer.AddHandlers(call.core.context().handlers.ShareAll());
    const Node* const node = call.gateway.node();
    if (const auto kinds = node != nullptr ? HostedKindsOf(*node) : nullptr) {
      for (const auto& [path, kind] : kinds->kinds()) writer.AddKind(kind);
    }
    document = writer.Finish(call.core.context().options.local);
  };
  const absl::Status written = co_await call.Compute(SIZE_MAX, write);
  report->Send(written);
  if (written.ok()) co_await call.connection.Respond("application/json", document);
  co_return written;
}

}  // namespace grid::internal
