// Parses JSON from an untrusted source. Pure functions.
#ifndef GRID_GRID_JSON_JSON_PARSER_H_
#define GRID_GRID_JSON_JSON_PARSER_H_

#include <boost/json/value.hpp>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace grid::internal {

// Without a byte order mark and surrounding white space.
std::string_view TrimJson(std::string_view text);

// For an error: the beginning of a caller's text, in quotation marks.
std::string InQuotes(std::string_view text);

// As boost::json::parse, but a number is always the nearest double, and a repeated key is an error.
// kInvalidArgument names the line and the column, or `max_depth`.
absl::StatusOr<boost::json::value> ParseJson(std::string_view text, int max_depth);

}  // namespace grid::internal

#endif  // GRID_GRID_JSON_JSON_PARSER_H_
