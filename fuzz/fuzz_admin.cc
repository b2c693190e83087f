// Arbitrary bytes as an HTTP request to the admin port. No request with a foreign site's name in
// Host or Origin passes, and its text is safe for a log once it is escaped.
#include <algorithm>
#include <boost/asio/buffer.hpp>
#include <boost/beast/http/parser.hpp>
#include <string>
#include <variant>

#include "fuzz/require.h"
#include "grid/admin/admin_request.h"
#include "grid/base/escape.h"

namespace grid::admin {
namespace {

namespace http = boost::beast::http;
using fuzz::Require;

void Run(boost::asio::const_buffer bytes) {
  http::request_parser<http::string_body> parser;
  parser.body_limit(4096);
  parser.eager(true);
  boost::system::error_code error;
  parser.put(bytes, error);
  if (error || !parser.is_done()) return;
  const AdminHttpRequest& request = parser.get();
  const auto read = ReadPageRequest(request, {.checks_host = true, .hosts = {"admin"}});
  const PageRequest* const asked = std::get_if<PageRequest>(&read);
  if (asked == nullptr) return Require(std::get<Page>(read).status >= 400, "a refusal is no error");
  for (const http::field field : {http::field::host, http::field::origin}) {
    const std::string site(request[field]);
    // Behind % stands the zone of an IPv6 address.
    Require(site.find("foreign") >= site.find('%'), "a foreign site has passed");
  }
  asked->Number("handler");
  const std::string line = internal::Escaped(asked->path + asked->query + asked->body);
  const auto is_control = [](unsigned char c) { return c < ' ' || c == 0x7f; };
  Require(internal::IsUtf8(line) && std::none_of(line.begin(), line.end(), is_control) &&
              internal::Escaped(line) == line,
          "escaped text is not safe");
}

}  // namespace
}  // namespace grid::admin

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  grid::admin::Run({data, size});
  return 0;
}
