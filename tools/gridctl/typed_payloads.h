// TypedPayloads: converts JSON to the payloads of a handler or of a type of message, and back, by the
// schemas that the node has described. Without them it assumes MessagePack of any shape.
#ifndef GRID_TOOLS_GRIDCTL_TYPED_PAYLOADS_H_
#define GRID_TOOLS_GRIDCTL_TYPED_PAYLOADS_H_

#include <CLI/CLI.hpp>
#include <boost/json/value.hpp>
#include <chrono>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "grid/connection.h"
#include "grid/json/json_converter.h"
#include "grid/node/reports/offered_handlers.h"

namespace grid::tools {

struct SchemaFlags {
  bool canonical = false;
  bool print = false;  // --schema
  bool typed = false;
  bool raw = false;  // `typed` and `canonical` take precedence

  bool always_converts() const { return typed || canonical; }
};
void AddSchemaFlags(CLI::App& command, SchemaFlags* flags);

class TypedPayloads {
 public:
  // Without schemas.
  explicit TypedPayloads(const SchemaFlags& flags = {}) : flags_(flags) {}
  // A node may lack the query, or may deny it. That is an error only if `flags` need the schemas.
  static absl::StatusOr<TypedPayloads> Ask(const Connection& node,
                                           const internal::SignatureQuery& query,
                                           const SchemaFlags& flags,
                                           std::chrono::milliseconds timeout);

  // A payload's encoding, if the flags or else the schema ask for one. Otherwise its text is sent.
  using Converted = absl::StatusOr<std::optional<Buffer>>;
  // Invalid JSON is kInvalidArgument. So is a lone digit without a schema, because its byte is also
  // another number in MessagePack. A value that does not fit the schema is kFailedPrecondition, and the
  // message names the field.
  Converted ConvertRequest(std::string_view payload) const {
    return Convert(converters_.request, payload);
  }
  Converted ConvertInput(std::string_view line) const { return Convert(converters_.input, line); }
  // For an actor. Without a schema, any text that is no JSON is a string.
  absl::StatusOr<Buffer> EncodeMessage(std::string_view text) const;
  // One line of JSON. An error is that of a call that was executed.
  absl::StatusOr<std::string> DecodeResponse(const Buffer& payload) const;

  // Prints the JSON Schemas for --schema, and returns the exit status.
  int PrintSchemas() const;

 private:
  Converted Convert(const internal::JsonConverter& converter, std::string_view payload) const;
  absl::StatusOr<bool> Converts(const internal::JsonConverter& converter,
                                std::string_view payload) const;
  absl::StatusOr<Buffer> Encode(const internal::JsonConverter& converter,
                                std::string_view text) const;

  SchemaFlags flags_;
  bool described_ = false;  // the node has responded to the query
  internal::SignatureJson converters_;
};

// A line of DecodeResponse as a part of the output of --json.
boost::json::value AsJsonValue(const std::string& line);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_TYPED_PAYLOADS_H_
