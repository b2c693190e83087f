// HostUrl: the name of a host, split into its parts; and its canonical spelling, which maps,
// comparisons and logs use.
//
//   absl::StatusOr<HostUrl> url = ParseHostUrl("HTTPS://[::01]:9000/");
//   // url->tls, url->host == "::1", url->port == 9000, url->authority == "[::1]:9000",
//   // url->name == "https://[::1]:9000"
#ifndef GRID_GRID_BASE_HOST_URL_H_
#define GRID_GRID_BASE_HOST_URL_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace grid {

struct HostUrl {
  bool tls = false;            // https
  std::string host;            // a name in lower case, or an address; IPv6 without its brackets
  uint16_t port = 0;           // 80 or 443 where the URL gave none
  std::string authority;       // the value of the HTTP field Host: without zone and default port
  std::string name;            // the canonical spelling of the URL
  std::string unix_path = {};  // not empty for a Unix socket, whose `host` is "localhost"

  // What to connect to: the host, or the Unix socket.
  const std::string& destination() const { return unix_path.empty() ? host : name; }
};

// The path in "unix:/run/a.sock" or "unix:///run/a.sock"; nothing for any other text. The canonical
// spelling is the second.
std::optional<std::string_view> UnixPathOf(std::string_view text);

// Reads "http://host[:port]", "https://host[:port]" or a Unix socket; one "/" after the port is
// allowed. kInvalidArgument says which part is wrong or does not belong there.
absl::StatusOr<HostUrl> ParseHostUrl(std::string_view text);

// The canonical spelling of a host's name. A `text` without a scheme gets `scheme`, and must have a
// port.
absl::StatusOr<std::string> HostName(std::string_view text, std::string_view scheme = "http");
// The same for a name that may be a client's: one that is no URL is returned unchanged.
std::string NormalName(std::string_view name);

struct ListenAddress {
  std::string host;  // a numeric address or a name; empty: every address
  uint16_t port = 0;
};

// Reads "127.0.0.1:9000", "[::1]:0", ":9000". kInvalidArgument says which part is wrong.
absl::StatusOr<ListenAddress> ParseListenAddress(std::string_view text);

// OK for an empty text, an IP address or a Unix socket: where a host may be dialled.
absl::Status CheckDialAddress(const std::string& address);
bool IsIpAddress(const std::string& text);
// Whether HostUrl::host means the caller's own machine, wherever that is. No name is resolved, because
// a machine often maps its own public name to loopback.
bool IsLoopbackHost(const std::string& host);

// "host:port" or the Unix socket of a node's name: its default address to listen on.
absl::StatusOr<std::string> ListenAddressOf(std::string_view name);

// For messages: a URL, or USER:PASSWORD@HOST, with "(hidden)" in place of its user information.
std::string WithoutUserInfo(std::string_view text);

// An HTTP client has the number of its connection behind its name, as in "http #17". No other name has a
// space.
inline std::string_view WithoutConnectionNumber(std::string_view name) {
  return name.substr(0, name.rfind(" #"));
}

}  // namespace grid

#endif  // GRID_GRID_BASE_HOST_URL_H_
