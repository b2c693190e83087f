// The requests and pages of the admin port, and the checks that each request passes. Pure functions.
#ifndef GRID_GRID_ADMIN_ADMIN_REQUEST_H_
#define GRID_GRID_ADMIN_ADMIN_REQUEST_H_

#include <boost/asio/awaitable.hpp>
#include <boost/beast/http/message.hpp>
#include <boost/beast/http/string_body.hpp>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace grid::admin {

struct Page {
  int status = 200;
  std::string content_type = "text/plain; charset=utf-8";
  std::string body = {};
  // In place of the body, for a page without end: returns the next part, or an empty one after the
  // last. Each must come within 10 s.
  std::function<boost::asio::awaitable<std::string>()> parts = {};
};

enum class Arrival {
  kMounted,  // through the program's own server, which has its own login
  kLocal,    // at a port that only this machine reaches, and without a sign of a proxy
  kExposed,
};

struct PageRequest {
  bool post = false;  // otherwise GET or HEAD
  std::string path = {};
  std::string query = {};  // behind the question mark, not decoded
  std::string token = {};  // of "Authorization: Bearer"
  std::string body = {};
  std::string from = {};  // the sender's IP address
  Arrival arrival = Arrival::kExposed;

  // The decoded value of `key` in the query; empty if it is missing.
  std::string Text(std::string_view key) const;
  // The value of `key` in the query; 0 if it is missing or no number.
  uint64_t Number(std::string_view key) const;
};

// The web pages that may use the port (grid/transport/upgrade.h).
struct AllowedSites {
  bool checks_host = false;               // then the field Host must be an address or in `hosts`
  std::vector<std::string> hosts = {};    // see IsAllowedHost
  std::vector<std::string> origins = {};  // besides the port's own
};

// Whether other machines may reach the port: directly, or through a proxy that serves one of these sites.
inline bool IsExposed(bool only_loopback, const AllowedSites& sites) {
  return !only_loopback || !sites.hosts.empty() || !sites.origins.empty();
}

using AdminHttpRequest = boost::beast::http::request<boost::beast::http::string_body>;

// Whether a proxy or a relay has passed `request` on, as far as its header shows that.
bool IsForwarded(const AdminHttpRequest& request);

// The request without `from` and `arrival`, or the page that refuses it.
std::variant<PageRequest, Page> ReadPageRequest(const AdminHttpRequest& request,
                                                const AllowedSites& allowed);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_ADMIN_REQUEST_H_
