#include "grid/admin/admin_request.h"

#include <algorithm>
#include <boost/beast/core/string.hpp>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "grid/base/escape.h"
#include "grid/base/host_url.h"
#include "grid/base/text.h"
#include "grid/transport/origin.h"
#include "grid/transport/upgrade.h"

namespace grid::admin {
namespace {

namespace beast = boost::beast;
namespace http = beast::http;

std::string BearerOf(const AdminHttpRequest& request) {
  const beast::string_view scheme = "Bearer ";
  const beast::string_view value = request[http::field::authorization];
  if (!beast::iequals(value.substr(0, scheme.size()), scheme)) return {};
  return std::string(value.substr(scheme.size()));
}

}  // namespace

std::string PageRequest::Text(std::string_view key) const {
  for (const absl::string_view pair : absl::StrSplit(query, '&')) {
    const std::pair<absl::string_view, std::string> parts =
        absl::StrSplit(pair, absl::MaxSplits('=', 1));
    if (parts.first == internal::Piece(key))
      return internal::PercentDecoded(parts.second).value_or(parts.second);
  }
  return {};
}

uint64_t PageRequest::Number(std::string_view key) const {
  uint64_t number = 0;
  return absl::SimpleAtoi(Text(key), &number) ? number : 0;
}

bool IsForwarded(const AdminHttpRequest& request) {
  // ReadPageRequest refuses the names of other machines, but no IP address.
  const absl::StatusOr<HostUrl> url =
      ParseHostUrl("http://" + std::string(request[http::field::host]));
  if (url.ok() && IsIpAddress(url->host) && !IsLoopbackHost(url->host)) return true;
  return std::ranges::any_of(request, [](const auto& field) {
    const std::string name = absl::AsciiStrToLower(std::string(field.name_string()));
    return name == "forwarded" || name == "via" || name == "x-real-ip" ||
           name.starts_with("x-forwarded-");
  });
}

std::variant<PageRequest, Page> ReadPageRequest(const AdminHttpRequest& request,
                                                const AllowedSites& allowed) {
  // Browsers always send a Host; some health checks don't.
  const std::string host(request[http::field::host]);
  if (allowed.checks_host && !host.empty() && !internal::IsAllowedHost(host, allowed.hosts)) {
    return Page{.status = 403,
                .body = "unknown Host; use an IP address, or list it in --admin-host\n"};
  }
  const std::string origin(request[http::field::origin]);
  if (request.count(http::field::origin) > 0 && !internal::IsSameOrigin(origin, host) &&
      !internal::IsListedOrigin(origin, allowed.origins)) {
    return Page{.status = 403,
                .body = "web pages of other sites are refused; see --allow-origin\n"};
  }
  const bool post = request.method() == http::verb::post;
  if (!post && request.method() != http::verb::head && request.method() != http::verb::get) {
    return Page{.status = 405, .body = "only GET, HEAD and POST\n"};
  }
  const std::string target = internal::OriginForm(std::string(request.target()));
  const size_t end = std::min(target.find('?'), target.size());
  return PageRequest{.post = post,
                     .path = target.substr(0, end),
                     .query = target.substr(std::min(end + 1, target.size())),
                     .token = BearerOf(request),
                     .body = request.body()};
}

}  // namespace grid::admin
