#include "grid/base/host_url.h"

#include <arpa/inet.h>
#include <sys/un.h>

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <optional>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "grid/base/text.h"

namespace grid {
namespace {

absl::Status Bad(std::string_view text, std::string_view why) {
  return absl::InvalidArgumentError(
      absl::StrCat("host \"", WithoutUserInfo(text), "\": ", internal::Piece(why)));
}

// Decimal digits only: no sign, no space, at most 65535.
std::optional<uint16_t> ParsePort(std::string_view digits) {
  if (digits.empty() || digits.size() > 5) return std::nullopt;
  const char* const end = digits.data() + digits.size();
  uint16_t port = 0;
  const auto [stop, error] = std::from_chars(digits.data(), end, port);
  return stop == end && error == std::errc() ? std::optional(port) : std::nullopt;
}

// What RFC 3986 lets into a name, without percent signs: no real name needs them, and what is
// looked up, checked against the certificate and sent as Host must be one and the same.
bool IsName(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) ||
           std::string_view("-._~!$&'()*+,;=").contains(c);
  });
}

// Reads what stands between brackets: an address, with a zone where it has one, "fe80::1%eth0" or
// as RFC 6874 writes it, "fe80::1%25eth0". Returns the first form, with the address as RFC 5952
// writes it; nothing where it is none.
std::optional<std::string> ReadIpv6(std::string_view text) {
  const size_t percent = std::min(text.find('%'), text.size());
  const std::string address(text.substr(0, percent));
  const bool zoned = percent != text.size();
  std::string_view zone = text.substr(std::min(percent + 1, text.size()));
  if (zone.size() > 2 && zone.starts_with("25")) zone.remove_prefix(2);
  if (zoned && (zone.empty() || !IsName(zone))) return std::nullopt;
  in6_addr parsed;
  char written[INET6_ADDRSTRLEN];
  if (address.contains('\0') || inet_pton(AF_INET6, address.c_str(), &parsed) != 1 ||
      inet_ntop(AF_INET6, &parsed, written, sizeof(written)) == nullptr) {
    return std::nullopt;
  }
  return absl::StrCat(written, zoned ? "%" : "", internal::Piece(zone));
}

absl::StatusOr<HostUrl> UnixUrl(std::string_view text, std::string_view path) {
  constexpr size_t kMaxPath = sizeof(sockaddr_un::sun_path) - 1;
  if (path.size() > kMaxPath) {
    return Bad(text,
               absl::StrCat("the path of a Unix socket may have at most ", kMaxPath, " bytes"));
  }
  if (path.back() == '/' || std::any_of(path.begin(), path.end(), absl::ascii_iscntrl)) {
    return Bad(text, "not the path of a file");
  }
  return HostUrl{.host = "localhost",
                 .authority = "localhost",
                 .name = absl::StrCat("unix://", internal::Piece(path)),
                 .unix_path = std::string(path)};
}

}  // namespace

std::optional<std::string_view> UnixPathOf(std::string_view text) {
  // "unix:9000" is a host with a port.
  if (text.starts_with("unix:///")) return text.substr(7);
  if (text.starts_with("unix:/") && !text.starts_with("unix://")) return text.substr(5);
  return std::nullopt;
}

absl::StatusOr<HostUrl> ParseHostUrl(std::string_view text) {
  if (const auto path = UnixPathOf(text)) return UnixUrl(text, *path);
  if (text.contains("${")) return Bad(text, "variables are not expanded here");
  if (text.contains(','))
    return Bad(text,
               "expected one host without a comma; where several are allowed, repeat the flag or "
               "use a list");
  if (text.starts_with("unix://")) return Bad(text, "the path of a Unix socket must be absolute");
  const size_t slashes = text.find("://");
  if (slashes == std::string_view::npos) {
    return Bad(text, "not a URL; expected http://host:port or https://host:port");
  }
  HostUrl result;
  const std::string_view scheme = text.substr(0, slashes);
  result.tls = absl::EqualsIgnoreCase(internal::Piece(scheme), "https");
  if (!result.tls && !absl::EqualsIgnoreCase(internal::Piece(scheme), "http")) {
    return Bad(text, "the scheme is neither http nor https");
  }
  std::string_view host = text.substr(slashes + 3);
  if (host.contains('@')) return Bad(text, "a user name does not belong here");
  const size_t end = std::min(host.find_first_of("/?#"), host.size());
  if (end != host.size() && host.substr(end) != "/") {
    return Bad(text,
               "a path, query or fragment does not belong here; the route is an option of its own");
  }
  host = host.substr(0, end);

  result.port = result.tls ? 443 : 80;
  const size_t colon = host.rfind(':');
  if (colon != std::string_view::npos && host.find(']', colon) == std::string_view::npos) {
    const std::optional<uint16_t> port = ParsePort(host.substr(colon + 1));
    if (!port.has_value() || *port == 0) return Bad(text, "the port is not in 1..65535");
    result.port = *port;
    host = host.substr(0, colon);
  }
  if (host.empty()) return Bad(text, "the host is missing");
  const bool v6 = host.front() == '[';
  if (v6) {
    std::optional<std::string> address;
    if (host.back() == ']' && host.size() > 2) address = ReadIpv6(host.substr(1, host.size() - 2));
    if (!address.has_value()) return Bad(text, "not an IPv6 address");
    result.host = *std::move(address);
  } else {
    if (!IsName(host)) return Bad(text, "invalid character in the host; IPv6 needs brackets");
    // The dot at the end says that the name is complete.
    if (host.size() > 1 && host.back() == '.') host.remove_suffix(1);
    result.host = absl::AsciiStrToLower(internal::Piece(host));
  }
  const std::string port =
      result.port == (result.tls ? 443 : 80) ? "" : absl::StrCat(":", result.port);
  const auto with_port = [&](std::string_view part) {
    return absl::StrCat(v6 ? "[" : "", internal::Piece(part), v6 ? "]" : "", port);
  };
  result.authority = with_port(std::string_view(result.host).substr(0, result.host.find('%')));
  result.name = absl::StrCat(result.tls ? "https://" : "http://", with_port(result.host));
  return result;
}

absl::StatusOr<std::string> HostName(std::string_view text, std::string_view scheme) {
  std::string whole(text);
  if (!text.contains("://") && !UnixPathOf(text).has_value()) {
    if (!text.contains(':')) {
      return Bad(text, "neither http(s)://HOST[:PORT] nor HOST:PORT");
    }
    whole = absl::StrCat(internal::Piece(scheme), "://", whole);
  }
  absl::StatusOr<HostUrl> url = ParseHostUrl(whole);
  if (!url.ok()) return url.status();
  return std::move(url->name);
}

std::string NormalName(std::string_view name) {
  absl::StatusOr<HostUrl> url = ParseHostUrl(name);
  return url.ok() ? std::move(url->name) : std::string(name);
}

absl::StatusOr<ListenAddress> ParseListenAddress(std::string_view text) {
  const auto bad = [text](std::string_view why) {
    return absl::InvalidArgumentError(
        absl::StrCat("address \"", WithoutUserInfo(text), "\": ", internal::Piece(why)));
  };
  const size_t colon = text.rfind(':');
  if (colon == std::string_view::npos) return bad("no port; expected host:port");
  const std::optional<uint16_t> port = ParsePort(text.substr(colon + 1));
  if (!port.has_value()) return bad("the port is not in 0..65535");
  std::string_view host = text.substr(0, colon);
  if (host.contains('@')) return bad("a user name does not belong here");
  if (!host.empty() && host.front() == '[') {
    if (host.size() < 3 || host.back() != ']') return bad("unbalanced brackets");
    const std::optional<std::string> address = ReadIpv6(host.substr(1, host.size() - 2));
    if (!address.has_value()) return bad("not an IPv6 address");
    return ListenAddress{*address, *port};
  }
  if (host.contains(':')) {
    return bad(host.find("://") != host.npos ? "leave out the scheme"
                                             : "an IPv6 address needs brackets");
  }
  return ListenAddress{std::string(host), *port};
}

bool IsIpAddress(const std::string& text) {
  in_addr parsed;
  return inet_pton(AF_INET, text.c_str(), &parsed) == 1 || ReadIpv6(text).has_value();
}

bool IsLoopbackHost(const std::string& host) {
  if (!IsIpAddress(host)) return host == "localhost" || host.ends_with(".localhost");
  // A connection to the unspecified address also leads to loopback.
  return host.starts_with("127.") || host.starts_with("::ffff:127.") || host == "::1" ||
         host == "0.0.0.0" || host == "::";
}

absl::Status CheckDialAddress(const std::string& address) {
  if (UnixPathOf(address).has_value()) return ParseHostUrl(address).status();
  if (address.empty() || IsIpAddress(address)) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat("address \"", WithoutUserInfo(address),
                                                 "\": neither an IP address nor unix:/PATH"));
}

absl::StatusOr<std::string> ListenAddressOf(std::string_view name) {
  const absl::StatusOr<HostUrl> url = ParseHostUrl(name);
  if (!url.ok()) return url.status();
  if (!url->unix_path.empty()) return url->name;
  const bool v6 = url->host.contains(':');
  return v6 ? absl::StrCat("[", url->host, "]:", url->port)
            : absl::StrCat(url->host, ":", url->port);
}

std::string WithoutUserInfo(std::string_view text) {
  // A query may have a token, as Consul's own URLs do.
  if (const size_t query = text.find('?');
      query != std::string_view::npos && text.find("://") < query &&
      text.find('@', query) == std::string_view::npos &&
      absl::StrContains(internal::Piece(text.substr(query)), "token="))
    return WithoutUserInfo(text.substr(0, query)) + "?(hidden)";
  // Take the last @, because a password that was not percent-encoded may contain any character.
  const size_t at = text.rfind('@');
  const bool is_path = text.find('/') < text.find(':') || text.find("unix:/") < text.find('@');
  // Look for a URL also behind a path, because an attribute or a list may have one there.
  const size_t scheme_end = text.rfind("://", at);
  const bool has_url =
      scheme_end != std::string_view::npos && !text.substr(0, scheme_end).ends_with("unix");
  if (at == std::string_view::npos || text.find(':') > at || (is_path && !has_url))
    return std::string(text);
  const size_t slashes = text.find("://");
  return absl::StrCat(internal::Piece(text.substr(0, slashes < at ? slashes + 3 : 0)), "(hidden)",
                      internal::Piece(text.substr(at)));
}

}  // namespace grid
