// ProtobufJson: converts one type of Protocol Buffers message to and from JSON, by the mapping of
// libprotobuf. It needs only the type's descriptors. Any thread.
//
// The library of Protocol Buffers checks the values, and its new releases accept a day that the month
// does not have. A google.protobuf.Any may hold any message that the server has linked.
#ifndef GRID_GRID_JSON_PROTOBUF_JSON_H_
#define GRID_GRID_JSON_PROTOBUF_JSON_H_

#include <boost/json/object.hpp>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "grid/json/json_schema.h"
#include "handlers/internal/schema.h"
#include "serialization/buffer.h"

namespace grid::internal {

class ProtobufJson {
 public:
  // kUnimplemented if the library was built without Protocol Buffers.
  static absl::StatusOr<std::shared_ptr<const ProtobufJson>> Make(const Schema& schema);
  virtual ~ProtobufJson() = default;

  // Errors are kInvalidArgument.
  virtual absl::StatusOr<Buffer> FromJson(const std::string& text) const = 0;
  virtual absl::StatusOr<std::string> ToJson(BytesView payload) const = 0;
  virtual boost::json::object Describe(JsonSchemas& schemas) const = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_JSON_PROTOBUF_JSON_H_
