// JsonSchemas: writes the JSON Schemas (draft 2020-12) of payloads. Types that have a name are
// defined once, and referred to.
//
//   JsonSchemas schemas("#/$defs/");
//   json::object document = converter.Describe(schemas);
//   document["$defs"] = schemas.TakeDefinitions();
#ifndef GRID_GRID_JSON_JSON_SCHEMA_H_
#define GRID_GRID_JSON_JSON_SCHEMA_H_

#include <boost/json/object.hpp>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/function_ref.h"
#include "handlers/internal/schema.h"

namespace grid::internal {

class JsonSchemas {
 public:
  // `prefix`: where the definitions will stand in the document.
  explicit JsonSchemas(std::string prefix) : prefix_(std::move(prefix)) {}

  // `types` is Schema::types, and has passed CheckTypes.
  boost::json::object OfMessagePack(std::span<const ValueType> types);

  // Returns a reference to the definition of a type. `define` is called for the first use of each
  // `identity`, and may refer to the type itself. Types of the same name get different keys.
  boost::json::object Reference(std::string_view name, const std::string& identity,
                                absl::FunctionRef<boost::json::object()> define);

  boost::json::object TakeDefinitions() { return std::move(definitions_); }

  static boost::json::object Integer(bool has_sign, uint64_t bytes);
  static boost::json::object Float(uint64_t bytes);
  static boost::json::object Bytes();
  static boost::json::object Time();

 private:
  boost::json::object OfType(std::span<const ValueType> types, const ValueType& type, int depth);
  boost::json::object Define(std::span<const ValueType> types, const ValueType& type, int depth);

  const std::string prefix_;
  std::map<std::string, std::string> keys_;  // by identity
  boost::json::object definitions_;
};

// `name` with only the characters that OpenAPI allows in the keys of components.
std::string ComponentKey(std::string_view name);

}  // namespace grid::internal

#endif  // GRID_GRID_JSON_JSON_SCHEMA_H_
