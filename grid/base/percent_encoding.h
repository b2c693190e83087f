// Percent-encoding of the parts of a URL (RFC 3986). Pure functions.
#ifndef GRID_GRID_BASE_PERCENT_ENCODING_H_
#define GRID_GRID_BASE_PERCENT_ENCODING_H_

#include <optional>
#include <string>
#include <string_view>

namespace grid::internal {

// Leaves only the unreserved characters and those in `keep` as they are.
std::string PercentEncoded(std::string_view text, std::string_view keep = {});

// Nothing if a percent sign is not followed by two hexadecimal digits.
std::optional<std::string> PercentDecoded(std::string_view text);

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_PERCENT_ENCODING_H_
