// CheckUpgrade: checks an HTTP request: an upgrade to our WebSocket, or a refusal.
#ifndef GRID_GRID_TRANSPORT_UPGRADE_H_
#define GRID_GRID_TRANSPORT_UPGRADE_H_

#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/message.hpp>
#include <boost/beast/http/status.hpp>
#include <boost/beast/http/string_body.hpp>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "grid/transport/network.h"

namespace grid::internal {

using HttpRequest = boost::beast::http::request<boost::beast::http::empty_body>;
using HttpResponse = boost::beast::http::response<boost::beast::http::string_body>;

struct Refusal {
  HttpRefusal kind;
  boost::beast::http::status status;
  std::string text;        // one line for the client: what to do
  std::string cause = {};  // for the log in place of `text`, where the client must not learn it

  const std::string& ForLog() const { return cause.empty() ? text : cause; }
};

// Path and query of a request's target. A proxy may name the whole URL (RFC 9112, 3.2.2).
std::string OriginForm(std::string_view target);

// The target without its query.
std::string_view PathOf(const HttpRequest& request);

// Where HTTP allows several spellings, sets the one that most clients use and Beast expects.
void Simplify(HttpRequest& request);

// Checks path, method, upgrade, body, version and token, in this order. Nothing: upgrade.
std::optional<Refusal> CheckUpgrade(
    const HttpRequest& request, std::string_view route,
    const std::function<TokenVerdict(std::string_view)>& check_token);

// Refuses the request of a web page from a foreign site; see ListenRequest::allowed_origins.
std::optional<Refusal> CheckOrigin(const HttpRequest& request, const ListenRequest& listener);

// The token of "Authorization: Bearer <token>"; empty where there is none.
std::string_view BearerToken(const HttpRequest& request);

// The answer to a refused request; closes the connection.
HttpResponse RefusalResponse(const Refusal& refusal);

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_UPGRADE_H_
