// What protoc-gen-grid writes for a .proto file. Needs libprotobuf, not libprotoc.
#ifndef GRID_TOOLS_PROTOC_GENERATOR_H_
#define GRID_TOOLS_PROTOC_GENERATOR_H_

#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>

#include <string>

#include "absl/status/statusor.h"

namespace grid::protoc {

struct GeneratorOptions {
  // Each service is to be served by actors, too. Otherwise those are that can be.
  bool actors = false;
};

// "shop/cart" for "shop/cart.proto".
std::string FileStem(const google::protobuf::FileDescriptor& file);

// The text of "shop/cart.grid.h". kInvalidArgument, with file and line: with `actors`, a method streams,
// or its name is too long for a MessageType.
absl::StatusOr<std::string> GenerateHeader(const google::protobuf::FileDescriptor& file,
                                           const GeneratorOptions& options);

// Makes a file of any edition readable for a libprotobuf that knows no editions. Names, services and
// comments stay as they are. Apply it to all files of a request, since proto3 can't import all of proto2.
void RewriteAsProto2(google::protobuf::FileDescriptorProto* file);

}  // namespace grid::protoc

#endif  // GRID_TOOLS_PROTOC_GENERATOR_H_
