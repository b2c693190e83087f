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
#include "grid/node/offered_handlers.h"

namespace grid::tools {

struct SchemaFlags {
  bool canonical = false;
  bool print = false;  // --schema
};
void AddSchemaFlags(CLI::App& command, SchemaFlags* flags);

class TypedPayloads {
 public:
  TypedPayloads() = default;
  // A node may be too old for the query, or may deny it. That is an error only if `flags` need the schemas.
  static absl::StatusOr<TypedPayloads> Ask(const Connection& node,
                                           const internal::SignatureQuery& query,
                                           const SchemaFlags& flags,
                                           std::chrono::milliseconds timeout);

  // Whether the handler's schema has `payload` converted. Without a schema, a lone digit is
  // kInvalidArgument, because its byte is also another number in MessagePack.
  absl::StatusOr<bool> ConvertsRequest(std::string_view payload) const {
    return Converts(converters_.request, payload);
  }
  absl::StatusOr<bool> ConvertsInput(std::string_view line) const {
    return Converts(converters_.input, line);
  }

  // Text that is not JSON is kInvalidArgument. A value that does not fit the schema is
  // kFailedPrecondition, and the message names the field.
  absl::StatusOr<Buffer> EncodeRequest(std::string_view text) const;
  absl::StatusOr<Buffer> EncodeInput(std::string_view text) const;
  // For an actor. Without a schema, any text that is no JSON is a string.
  absl::StatusOr<Buffer> EncodeMessage(std::string_view text) const;
  // One line of JSON. An error is that of a call that was executed.
  absl::StatusOr<std::string> DecodeResponse(const Buffer& payload) const;

  // Prints the JSON Schemas for --schema, and returns the exit status.
  int PrintSchemas() const;

 private:
  absl::StatusOr<bool> Converts(const internal::JsonConverter& converter,
                                std::string_view payload) const;
  absl::StatusOr<Buffer> Encode(const internal::JsonConverter& converter,
                                std::string_view text) const;

  bool canonical_ = false;
  bool described_ = false;  // the node has responded to the query
  internal::SignatureJson converters_;
};

// A line of DecodeResponse as a part of the output of --json.
boost::json::value AsJsonValue(const std::string& line);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_TYPED_PAYLOADS_H_
