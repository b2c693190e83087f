// Reads the JSON of other servers. A field that is missing, null or of another type reads as empty.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_JSON_FIELDS_H_
#define GRID_GRID_DIRECTORY_INTERNAL_JSON_FIELDS_H_

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/value.hpp>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace grid::internal {

namespace json = boost::json;

std::optional<json::value> ParseJson(std::string_view text);

uint64_t JsonNumber(const json::object& object, std::string_view field);  // may be written as text
std::string JsonText(const json::object& object, std::string_view field);
bool JsonTrue(const json::object& object, std::string_view field);
const json::object& JsonObject(const json::object& object, std::string_view field);
const json::object& JsonObject(const json::value& value);
const json::array& JsonArray(const json::object& object, std::string_view field);

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_JSON_FIELDS_H_
