// HttpClient: sends requests to a server over HTTP/1.1, plain or TLS, and hands on the body of the answer as
// it comes, so that an endless one can be read, too.
//
// Belongs to one I/O thread. Each exchange has a connection to itself, which is kept for the next
// one (HttpLimits), unless the answer was endless.
//
//   auto exchange = client->Post({.origin = "http://127.0.0.1:2379", .target = "/v3/kv/range",
//                                 .body = "{}", .limit = 2s},
//                                [](std::string_view part) { ... },
//                                [](absl::StatusOr<int> code) { ... });
#ifndef GRID_GRID_TRANSPORT_HTTP_CLIENT_H_
#define GRID_GRID_TRANSPORT_HTTP_CLIENT_H_

#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/transport/network.h"

namespace grid {

struct HttpPost {
  std::string origin = {};  // "https://host:port"
  std::string target = {};
  std::string body = {};
  std::string authorization = {};  // the whole value of that field; empty: none
  std::vector<std::pair<std::string, std::string>> fields = {};  // others of the header
  Duration limit = {};                                           // until the answer is over
  // The limit is for the header of the answer only; its body may go on for ever.
  bool endless = false;
  // The request may be executed twice. If a connection that was used before turns out to be closed,
  // and no answer has begun, the request is sent once more. Without this flag that is kUnavailable,
  // and the caller can't know whether the request was executed.
  bool idempotent = false;
  // With `endless`: `body` is only the first chunk of the request. HttpExchange::Write sends more.
  bool duplex = false;
  // Gets each header field of the response, before its body. Must not destroy the exchange.
  std::function<void(std::string_view name, std::string_view value)> on_field = {};
  std::string method = "POST";
  // If not 0, the limit for opening a new connection, with TLS. A request with a long `limit` then does
  // not wait for a server that it has never reached.
  Duration connect_limit = {};
  bool may_reuse = true;  // an idle connection
};

namespace internal {
// Marks the error of an exchange whose server has accepted the connection, and then sent no HTTP.
inline constexpr char kNoHttpResponsePayload[] = "grid/no-http-response";
}  // namespace internal

struct HttpLimits {
  // Idle connections to keep; 0: each exchange opens its own.
  size_t max_idle = 8;
  Duration idle = std::chrono::seconds(30);  // how long to keep each
};

// Totals.
struct HttpStats {
  uint64_t connections = 0;  // opened, failed attempts included
  uint64_t reused = 0;       // exchanges that began on an idle one
};

// Ends the exchange when it is destroyed: nothing is called afterwards.
class HttpExchange {
 public:
  virtual ~HttpExchange() = default;
  // Sends another chunk of a duplex request. The chunk is dropped before the response has begun,
  // and while the previous chunk is still being written.
  virtual void Write(std::string_view /*chunk*/) {}
};

class HttpClient {
 public:
  virtual ~HttpClient() = default;
  // `on_part` gets the body, piece by piece. `done` is called once, with the status code of a
  // complete answer, or with an error: kUnavailable, kDeadlineExceeded, kUnauthenticated for a
  // certificate that is not accepted, kInvalidArgument for a bad origin; only the last may come
  // inside Post. Either callback may destroy the exchange. The client must outlive it.
  virtual std::unique_ptr<HttpExchange> Post(
      HttpPost post, absl::AnyInvocable<void(std::string_view)> on_part,
      absl::AnyInvocable<void(absl::StatusOr<int>)> done) = 0;
  // Any thread.
  virtual HttpStats Stats() const = 0;
};

// kInvalidArgument names the file of `tls` that can't be used. If a later version of a file can't,
// that is a warning in `log`, which may be null.
absl::StatusOr<std::unique_ptr<HttpClient>> MakeHttpClient(boost::asio::io_context& io,
                                                           std::shared_ptr<Clock> clock,
                                                           const TlsOptions& tls,
                                                           const HttpLimits& limits = {},
                                                           std::shared_ptr<LogSink> log = nullptr);

}  // namespace grid

#endif  // GRID_GRID_TRANSPORT_HTTP_CLIENT_H_
