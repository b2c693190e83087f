// Takes the place of protobuf_json.cc in a build without libprotobuf.
#include "grid/json/protobuf_json.h"

namespace grid::internal {

absl::StatusOr<std::shared_ptr<const ProtobufJson>> ProtobufJson::Make(const Schema& schema) {
  return absl::UnimplementedError("can't convert JSON to " + schema.message +
                                  ": grid was built without libprotobuf");
}

}  // namespace grid::internal
