// HttpConnection: the server's end of an HTTP/1.1 connection. One coroutine reads a request, responds,
// and reads the next:
//
//   ReadHeader -> ReadBody -> Respond, or WriteLine ... EndLines, or Fail -> again while keeps_alive
//
// The connection reads from its socket all the time, so it notices at once when the caller has gone.
// Belongs to the I/O thread of its channel. Arguments must live until an operation has completed.
#ifndef GRID_GRID_HTTP_HTTP_CONNECTION_H_
#define GRID_GRID_HTTP_HTTP_CONNECTION_H_

#include <atomic>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/http_calls.h"
#include "grid/loop/loop_timer.h"
#include "grid/transport/plain_request.h"
#include "handlers/cancellation.h"

namespace grid::internal {

class HttpConnection {
 public:
  // Takes the channel and the bytes of `first`. `buffered` counts the bodies, of requests and responses, of all connections. All
  // references must outlive the connection.
  HttpConnection(PlainRequest& first, Clock& clock, const HttpCallOptions& options,
                 std::atomic<size_t>& buffered, std::function<bool()> draining);
  ~HttpConnection();

  // Both must run beside the other operations. They end when the connection is closed.
  asio::awaitable<void> Receive();
  asio::awaitable<void> SendLines();

  // Errors are refusals (http_error.h), or kCancelled once the connection is closed.
  asio::awaitable<absl::StatusOr<HttpRequest>> ReadHeader();
  // The result is valid until the next ReadHeader.
  asio::awaitable<absl::StatusOr<std::string_view>> ReadBody();

  // The header of the next response. Its status is 200 unless it is changed.
  boost::beast::http::response_header<>& response() { return response_; }
  asio::awaitable<void> Respond(std::string_view content_type, std::string_view body);
  // Queues a JSON line, behind the header if it is the first. The lines of one event share a write.
  // Waits for that write only if the queue is full.
  asio::awaitable<void> WriteLine(std::string_view json);
  asio::awaitable<void> EndLines();
  // Responds with `error`. After a line it is the last line, and the response stays incomplete, so
  // that no caller takes it for a success.
  asio::awaitable<void> Fail(const absl::Status& error);

  // Whether another request may follow.
  bool keeps_alive() const { return keep_alive_ && !closed(); }
  void EndAfterResponse() { keep_alive_ = false; }
  // Closes the connection once the caller has, or after a second. Unread bytes would cause a reset,
  // which can destroy the response.
  asio::awaitable<void> Linger();
  void Close();
  bool closed() const { return cancellation_->cancelled(); }
  // Is cancelled when the connection is closed.
  const std::shared_ptr<Cancellation>& cancellation() const { return cancellation_; }

 private:
  using Parser = boost::beast::http::request_parser<boost::beast::http::string_body>;

  // Gives the parser the bytes that have arrived, and waits for more if it needs them.
  asio::awaitable<absl::Status> Parse();
  absl::Status CheckBodyFields() const;
  absl::Status ChargeBody();
  absl::Status OverBudgetError() const;
  void ReleaseBody();
  asio::awaitable<void> AwaitChange();
  asio::awaitable<void> AwaitLinesSent();
  std::string TakeResponseHeader(std::string_view content_type);
  asio::awaitable<void> Write(std::string_view bytes);
  void SetIdleTimer() { timer_.Set(clock_.Now() + options_.idle_timeout); }

  Clock& clock_;
  const HttpCallOptions& options_;
  std::atomic<size_t>& buffered_;
  const std::function<bool()> draining_;  // then a response announces the close
  const std::unique_ptr<Channel> channel_;
  const std::shared_ptr<Cancellation> cancellation_ = std::make_shared<Cancellation>();
  LoopTimer timer_;
  LoopTimer full_timer_;        // runs while `input_` is full
  asio::steady_timer changed_;  // never expires; it is cancelled to wake the other coroutine
  std::string input_;           // received, and not parsed yet
  bool lingers_ = false;
  asio::steady_timer lines_changed_;  // like `changed_`, for the next two members
  std::string lines_;                 // wait for SendLines; charged to buffered_
  bool sending_lines_ = false;        // from a queued line until all are written

  // Of the present request.
  std::optional<Parser> parser_;
  size_t charged_ = 0;  // to buffered_
  boost::beast::http::response_header<> response_;
  bool keep_alive_ = false;
  bool is_head_ = false;
  bool can_chunk_ = true;  // HTTP/1.0 ends a stream by closing the connection
  bool has_lines_ = false;
};

}  // namespace grid::internal

#endif  // GRID_GRID_HTTP_HTTP_CONNECTION_H_
