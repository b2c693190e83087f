// Quotes that are not closed where they should be. yaml-cpp lets such a value run on to the next
// quotation mark or to the end of the text, so it swallows the keys behind it. A pure function.
#ifndef GRID_GRID_ADMIN_SETTINGS_YAML_QUOTES_H_
#define GRID_GRID_ADMIN_SETTINGS_YAML_QUOTES_H_

#include <cstddef>
#include <string_view>

namespace grid::admin {

enum class QuoteFault { kNone, kNotClosed, kSwallowsKeys };

// `at`: where a value begins in `text`.
QuoteFault FaultOfQuote(std::string_view text, size_t at);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_YAML_QUOTES_H_
