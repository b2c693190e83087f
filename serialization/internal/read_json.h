// ReadJson: as boost::json::parse, but a number is always the nearest double. A pure function.
#ifndef GRID_SERIALIZATION_INTERNAL_READ_JSON_H_
#define GRID_SERIALIZATION_INTERNAL_READ_JSON_H_

#include <boost/json/value.hpp>
#include <optional>
#include <string>
#include <string_view>

namespace grid::internal {

struct JsonDocument {
  boost::json::value value;
  boost::system::error_code error;
  size_t read = 0;                          // bytes before the error
  std::optional<std::string> repeated_key;  // if that is the error
};

// With `strict`, a repeated key and a number beyond a double's range are errors.
JsonDocument ReadJson(std::string_view text, int max_depth = 32, bool strict = false);

}  // namespace grid::internal

#endif  // GRID_SERIALIZATION_INTERNAL_READ_JSON_H_
