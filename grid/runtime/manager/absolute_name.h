// A DNS name with a final dot is looked up without the resolver's search list. The canonical
// spelling of a node's name has no such dot, so the dot is taken from the text that the program wrote.
#ifndef GRID_GRID_RUNTIME_MANAGER_ABSOLUTE_NAME_H_
#define GRID_GRID_RUNTIME_MANAGER_ABSOLUTE_NAME_H_

#include <optional>
#include <string>
#include <string_view>

#include "grid/base/host_url.h"

namespace grid::internal {

// The host of `written` with its final dot; nothing if it has none.
inline std::optional<std::string> AbsoluteNameOf(std::string_view written) {
  if (written.find(".:") == std::string_view::npos && !written.ends_with('.') &&
      !written.ends_with("./")) {
    return std::nullopt;
  }
  const absl::StatusOr<HostUrl> url = ParseHostUrl(HostName(written).value_or(""));
  if (!url.ok() || !url->unix_path.empty() || IsIpAddress(url->host)) return std::nullopt;
  return url->host + ".";
}

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_ABSOLUTE_NAME_H_
