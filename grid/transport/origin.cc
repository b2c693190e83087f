#include "grid/transport/origin.h"

#include <algorithm>
#include <boost/asio/ip/address.hpp>

#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "grid/base/text.h"

namespace grid::internal {
namespace {

// In lower case and without the port; empty if `authority` is malformed.
std::string NameIn(std::string_view authority) {
  const absl::StatusOr<HostUrl> url = ParseHostUrl(absl::StrCat("http://", Piece(authority)));
  return url.ok() ? url->host : "";
}

}  // namespace

bool IsAllowedHost(std::string_view host, const std::vector<std::string>& names) {
  const std::string name = NameIn(host);
  boost::system::error_code no_address;
  boost::asio::ip::make_address(name, no_address);
  if (!no_address || name == "localhost") return true;
  return std::any_of(names.begin(), names.end(), [&](const std::string& allowed) {
    return allowed == "*" || (!name.empty() && NameIn(allowed) == name);
  });
}

bool IsSameOrigin(std::string_view origin, std::string_view host) {
  const absl::StatusOr<HostUrl> site = ParseHostUrl(origin);
  return site.ok() &&
         site->name == NormalName(absl::StrCat(site->tls ? "https://" : "http://", Piece(host)));
}

bool IsListedOrigin(std::string_view origin, const std::vector<std::string>& origins) {
  return std::any_of(origins.begin(), origins.end(), [&](const std::string& allowed) {
    return allowed == "*" || NormalName(allowed) == NormalName(origin);
  });
}

}  // namespace grid::internal
