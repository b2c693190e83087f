// Handler ids of the methods in .proto files: the option (grid.handler_id), or else an id derived
// from the method's full name, such as "shop.Cart.Add".
#ifndef GRID_TOOLS_PROTOC_HANDLER_IDS_H_
#define GRID_TOOLS_PROTOC_HANDLER_IDS_H_

#include <google/protobuf/descriptor.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "handlers/handler_id.h"

namespace grid::protoc {

using internal::DerivedId;

int HandlerIdOf(const google::protobuf::MethodDescriptor& method);
// False: its id is derived.
bool HasGivenId(const google::protobuf::MethodDescriptor& method);

// Errors, each with file and line: an id that is not valid, and two methods with one id. Looks at
// all services of `files` and of what these import.
absl::Status CheckHandlerIds(const std::vector<const google::protobuf::FileDescriptor*>& files);

// A line for each method in `files`: "27753 shop.Cart.Add".
std::string ListHandlerIds(const std::vector<const google::protobuf::FileDescriptor*>& files);

// "shop/cart.proto:12:3: ", the place of `method` in its file.
std::string PlaceOf(const google::protobuf::MethodDescriptor& method);

// The option (grid.max_length) of the method, or else the default of its service.
std::optional<uint64_t> MaxLengthOf(const google::protobuf::MethodDescriptor& method);

}  // namespace grid::protoc

#endif  // GRID_TOOLS_PROTOC_HANDLER_IDS_H_
