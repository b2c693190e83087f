#include "grid/transport/upgrade.h"

#include <algorithm>
#include <boost/beast/http/field.hpp>
#include <boost/beast/http/rfc7230.hpp>
#include <boost/beast/http/verb.hpp>
#include <cstddef>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "grid/base/host_url.h"
#include "grid/base/text.h"
#include "grid/transport/origin.h"

namespace grid::internal {
namespace {

namespace beast = boost::beast;
namespace http = beast::http;

std::string_view View(beast::string_view text) { return {text.data(), text.size()}; }

// Beast has trimmed it.
std::string_view Field(const HttpRequest& request, http::field field) {
  return View(request[field]);
}

bool OffersWebSocket(const HttpRequest& request) {
  for (const absl::string_view offer :
       absl::StrSplit(Piece(Field(request, http::field::upgrade)), ',')) {
    if (absl::EqualsIgnoreCase(absl::StripAsciiWhitespace(offer), "websocket")) return true;
  }
  return false;
}

bool IsWebSocketUpgrade(const HttpRequest& request) {
  if (request.version() < 11 || request.count(http::field::host) != 1) return false;
  if (!http::token_list{request[http::field::connection]}.exists("upgrade")) return false;
  if (!OffersWebSocket(request)) return false;
  // 16 bytes in base64.
  if (request.count(http::field::sec_websocket_key) != 1) return false;
  const std::string_view key = Field(request, http::field::sec_websocket_key);
  return key.size() == 24 && key.ends_with("==");
}

// A body would stand where the first frame is expected, and a proxy in between could take the one
// for the other.
bool HasBody(const HttpRequest& request) {
  if (request.count(http::field::transfer_encoding) != 0) return true;
  const std::string_view length = Field(request, http::field::content_length);
  return !length.empty() && length != "0";
}

// Several lines of one field are one list (RFC 9110, 5.3); Beast looks at the first.
void Join(HttpRequest& request, http::field field) {
  if (request.count(field) < 2) return;
  std::string list;
  const auto lines = request.equal_range(field);
  for (auto line = lines.first; line != lines.second; ++line) {
    absl::StrAppend(&list, list.empty() ? "" : ", ", Piece(View(line->value())));
  }
  request.set(field, list);
}

}  // namespace

std::string OriginForm(std::string_view target) {
  const size_t scheme = target.find("://");
  if (target.starts_with('/') || scheme == std::string_view::npos) return std::string(target);
  target.remove_prefix(std::min(target.find_first_of("/?", scheme + 3), target.size()));
  return absl::StrCat(target.starts_with('/') ? "" : "/", Piece(target));
}

std::string_view PathOf(const HttpRequest& request) {
  const std::string_view target = View(request.target());
  return target.substr(0, target.find('?'));
}

void Simplify(HttpRequest& request) {
  Join(request, http::field::connection);
  Join(request, http::field::upgrade);
  // Beast reads the list only up to a protocol with a version, such as HTTP/2.0.
  if (OffersWebSocket(request)) request.set(http::field::upgrade, "websocket");
  request.target(OriginForm(View(request.target())));
}

std::string_view BearerToken(const HttpRequest& request) {
  static constexpr std::string_view kScheme = "bearer";
  const std::string_view value = Field(request, http::field::authorization);
  if (!absl::StartsWithIgnoreCase(Piece(value), Piece(kScheme))) return {};
  const std::string_view rest = value.substr(kScheme.size());
  const size_t blanks = std::min(rest.find_first_not_of(" \t"), rest.size());
  if (blanks == 0) return {};  // no token, or another scheme that begins alike
  return rest.substr(blanks);
}

std::optional<Refusal> CheckUpgrade(
    const HttpRequest& request, std::string_view route,
    const std::function<TokenVerdict(std::string_view)>& check_token) {
  if (PathOf(request) != route) {
    const bool may_be_a_call =
        request.method() == http::verb::post || PathOf(request).starts_with("/openapi");
    return Refusal{HttpRefusal::kBadPath, http::status::not_found,
                   may_be_a_call
                       ? "nothing here; calls over HTTP must be enabled (--http-calls), and have "
                         "the paths /call/HANDLER, /actor/NAME/MESSAGE and /openapi.json"
                       : absl::StrCat("nothing here; the grid is at ", Piece(route),
                                      "; /metrics and other pages are on the port of --admin")};
  }
  if (request.method() != http::verb::get) {
    return Refusal{HttpRefusal::kBadMethod, http::status::method_not_allowed,
                   "use GET, with an upgrade to WebSocket"};
  }
  if (!IsWebSocketUpgrade(request)) {
    return Refusal{HttpRefusal::kNotUpgrade, http::status::bad_request,
                   "not a WebSocket upgrade; connect with a grid client"};
  }
  if (HasBody(request) || request.count(http::field::authorization) > 1) {
    return Refusal{HttpRefusal::kBadRequest, http::status::bad_request,
                   "send no body and one Authorization field at most"};
  }
  if (Field(request, http::field::sec_websocket_version) != "13") {
    return Refusal{HttpRefusal::kBadVersion, http::status::upgrade_required,
                   "use version 13 of the WebSocket protocol"};
  }
  if (const TokenVerdict verdict = check_token(BearerToken(request)); !verdict) {
    return Refusal{HttpRefusal::kBadToken, http::status::forbidden,
                   "wrong token; check that all nodes are given the same one", verdict.cause};
  }
  return std::nullopt;
}

std::optional<Refusal> CheckOrigin(const HttpRequest& request, const ListenRequest& listener) {
  if (request.count(http::field::origin) == 0) return std::nullopt;
  const std::string_view origin = Field(request, http::field::origin);
  const std::string_view host = Field(request, http::field::host);
  // Some WebSocket libraries outside browsers send the server's own address as the origin.
  const bool own = IsSameOrigin(origin, host) && IsAllowedHost(host, {listener.own_name});
  if (own || IsListedOrigin(origin, listener.allowed_origins)) return std::nullopt;
  return Refusal{HttpRefusal::kBadOrigin, http::status::forbidden,
                 "web pages of other sites may not connect; see allowed_origins (--allow-origin)"};
}

HttpResponse RefusalResponse(const Refusal& refusal) {
  HttpResponse response(refusal.status, 11);
  response.set(http::field::content_type, "text/plain; charset=utf-8");
  response.set(http::field::connection, "close");
  if (refusal.kind == HttpRefusal::kBadMethod) response.set(http::field::allow, "GET");
  if (refusal.kind == HttpRefusal::kBadVersion) {
    response.set(http::field::upgrade, "websocket");
    response.set(http::field::sec_websocket_version, "13");
  }
  response.body() = absl::StrCat(refusal.text, "\n");
  response.prepare_payload();
  return response;
}

}  // namespace grid::internal
