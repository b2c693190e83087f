// C++ names for what a .proto file defines.
#ifndef GRID_TOOLS_PROTOC_CPP_NAMES_H_
#define GRID_TOOLS_PROTOC_CPP_NAMES_H_

#include <google/protobuf/descriptor.h>

#include <set>
#include <string>
#include <string_view>

namespace grid::protoc {

// `name`, or `name_` for a keyword of C++.
std::string Identifier(std::string_view name);

// `name`; with "rpc" in front if C++ reserves it for the compiler, as `__LINE__` or `_Pragma`.
std::string FunctionName(std::string_view name);

// The class that protoc makes of a message: "::shop::v1::Cart_Item".
std::string ClassName(const google::protobuf::Descriptor& message);

// "shop::v1" for the package "shop.v1".
std::string Namespace(const google::protobuf::FileDescriptor& file);

// "AddItem" for "add_item" and "addItem".
std::string UpperCamel(std::string_view name);

// The names in one scope of C++.
class NameScope {
 public:
  explicit NameScope(std::set<std::string, std::less<>> taken) : taken_(std::move(taken)) {}

  // The identifier for `name`; with underscores at its end where it is taken.
  std::string Take(std::string_view name);

 private:
  std::set<std::string, std::less<>> taken_;
};

}  // namespace grid::protoc

#endif  // GRID_TOOLS_PROTOC_CPP_NAMES_H_
