#include "grid/http/http_connection.h"

#include <algorithm>
#include <array>
#include <boost/beast/http/error.hpp>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "grid/base/text.h"
#include "grid/http/http_error.h"
#include "grid/loop/spawn.h"
#include "grid/transport/http_io.h"

namespace grid::internal {
namespace {

namespace http = boost::beast::http;

constexpr uint32_t kMaxRequestHeaderBytes = 16 << 10;
// Of the body of a request that is being read, or of the requests behind one that is being served.
constexpr size_t kMaxInputBytes = 64 << 10;
constexpr size_t kWriteBytes = 64 << 10;
// Keep the queue of lines short, because it counts for the budget and must leave within idle_timeout.
constexpr size_t kQueuedLineBytes = 4 << 10;
constexpr std::chrono::seconds kLingerTime{1};
constexpr std::chrono::seconds kLeastSilence{20};  // a shorter outage ends no connection
constexpr char kLinesType[] = "application/x-ndjson";

// The first request as it has arrived, for the parser that also reads all later ones.
std::string TextOfFirst(const PlainRequest& first) {
  std::string text = HeaderText(first.header.base());
  if (first.header.version() < 11) text[text.find("\r\n") - 1] = '0';
  return text + first.leftover;
}

}  // namespace

HttpConnection::HttpConnection(PlainRequest& first, Clock& clock, const HttpCallOptions& options,
                               std::atomic<size_t>& buffered, std::function<bool()> draining)
    : clock_(clock),
      options_(options),
      buffered_(buffered),
      draining_(std::move(draining)),
      channel_(std::move(first.channel)),
      timer_(*first.io, clock, [this] { Close(); }),
      full_timer_(*first.io, clock, [this] { Close(); }),
      changed_(*first.io, asio::steady_timer::time_point::max()),
      input_(TextOfFirst(first)),
      lines_changed_(*first.io, asio::steady_timer::time_point::max()) {
  channel_->EndWhenSilentFor(
      std::max(std::chrono::ceil<std::chrono::seconds>(options.idle_timeout), kLeastSilence));
}

HttpConnection::~HttpConnection() {
  ReleaseBody();
  buffered_ -= lines_.size();
}

// --- Requests ---

asio::awaitable<void> HttpConnection::Receive() {
  std::array<char, 16 << 10> bytes{};
  while (!closed()) {
    if (input_.size() >= kMaxInputBytes) {
      // Without reading, it does not show whether the caller has gone.
      full_timer_.Set(clock_.Now() + options_.idle_timeout);
      while (input_.size() >= kMaxInputBytes && !closed()) co_await AwaitChange();
      full_timer_.Clear();
      continue;
    }
    const asio::mutable_buffer into = asio::buffer(bytes);
    const auto [error, size] = co_await channel_->ReadSome(into);
    if (error) break;
    if (!lingers_) input_.append(bytes.data(), size);
    changed_.cancel();
  }
  Close();
}

asio::awaitable<void> HttpConnection::AwaitChange() { co_await changed_.async_wait(kTuple); }

asio::awaitable<absl::Status> HttpConnection::Parse() {
  if (closed()) co_return cancellation_->why();
  error_code error = http::error::need_more;
  if (!input_.empty()) {
    error = {};
    input_.erase(0, parser_->put(asio::const_buffer(input_.data(), input_.size()), error));
    changed_.cancel();
  }
  if (error == http::error::need_more && input_.size() < kMaxInputBytes) {
    co_await AwaitChange();
    co_return absl::OkStatus();
  }
  if (!error) co_return absl::OkStatus();
  keep_alive_ = false;
  if (error == http::error::body_limit) {
    co_return Refused(
        absl::InvalidArgumentError(absl::StrCat(
            "the body is too large: the limit max_request_bytes is ", options_.max_request_bytes)),
        http::status::payload_too_large);
  }
  if (error == http::error::header_limit) {
    co_return Refused(absl::InvalidArgumentError("the header is too large"),
                      http::status::request_header_fields_too_large);
  }
  co_return Refused(absl::InvalidArgumentError("the request is not HTTP/1.1: " + error.message()),
                    http::status::bad_request);
}

asio::awaitable<absl::StatusOr<HttpRequest>> HttpConnection::ReadHeader() {
  ReleaseBody();
  response_ = {};
  keep_alive_ = is_head_ = has_lines_ = false;
  parser_.emplace();
  parser_->header_limit(kMaxRequestHeaderBytes);
  parser_->body_limit(options_.max_request_bytes);
  SetIdleTimer();
  while (!parser_->is_header_done()) {
    // Some clients send an empty line behind a body (RFC 9112, 2.2).
    if (!parser_->got_some()) input_.erase(0, input_.find_first_not_of("\r\n"));
    const absl::Status parsed = co_await Parse();
    if (!parsed.ok()) co_return parsed;
  }
  // A copy, because the parser adds the fields of a trailer to its own.
  HttpRequest header(parser_->get().base());
  header.target(OriginForm({header.target().data(), header.target().size()}));
  keep_alive_ = header.keep_alive();
  is_head_ = header.method() == http::verb::head;
  can_chunk_ = header.version() >= 11;
  co_return header;
}

absl::Status HttpConnection::CheckBodyFields() const {
  const auto& header = parser_->get();
  // A proxy might see the end of such a body elsewhere than we do.
  const size_t codings = header.count(http::field::transfer_encoding);
  if (codings > 1 ||
      (codings == 1 && !beast::iequals(header[http::field::transfer_encoding], "chunked"))) {
    return Refused(absl::InvalidArgumentError("the only Transfer-Encoding is chunked"),
                   http::status::bad_request);
  }
  const beast::string_view encoding = header[http::field::content_encoding];
  if (encoding.empty() || beast::iequals(encoding, "identity")) return absl::OkStatus();
  return Refused(absl::InvalidArgumentError("send the body without a Content-Encoding"),
                 http::status::unsupported_media_type);
}

asio::awaitable<absl::StatusOr<std::string_view>> HttpConnection::ReadBody() {
  absl::Status status = CheckBodyFields();
  if (buffered_ > options_.max_buffered_bytes) status.Update(OverBudgetError());
  if (status.ok() && !parser_->is_done() && can_chunk_ &&
      beast::iequals(parser_->get()[http::field::expect], "100-continue")) {
    co_await Write("HTTP/1.1 100 Continue\r\n\r\n");
  }
  SetIdleTimer();
  parser_->eager(true);
  while (status.ok() && !parser_->is_done()) {
    status = co_await Parse();
    status.Update(ChargeBody());
  }
  timer_.Clear();
  if (status.ok()) co_return parser_->get().body();
  keep_alive_ = false;
  co_return status;
}

// Only bytes that have arrived count, so that a caller can't take the budget by announcing them.
absl::Status HttpConnection::ChargeBody() {
  const size_t more = parser_->get().body().size() - charged_;
  charged_ += more;
  if (more == 0 || (buffered_ += more) <= options_.max_buffered_bytes) return absl::OkStatus();
  parser_->get().body() = std::string();
  ReleaseBody();
  return OverBudgetError();
}

absl::Status HttpConnection::OverBudgetError() const {
  return Refused(absl::ResourceExhaustedError(absl::StrCat(
                     "too many bytes of HTTP calls are in flight: the limit max_buffered_bytes is ",
                     options_.max_buffered_bytes)),
                 http::status::too_many_requests);
}

void HttpConnection::ReleaseBody() { buffered_ -= std::exchange(charged_, 0); }

// --- Responses ---

std::string HttpConnection::TakeResponseHeader(std::string_view content_type) {
  // The next request would begin somewhere in the unread body.
  keep_alive_ = keep_alive_ && parser_->is_done() && !draining_();
  if (!keep_alive_ || !can_chunk_) {
    response_.set(http::field::connection, keep_alive_ ? "keep-alive" : "close");
  }
  if (!content_type.empty()) response_.set(http::field::content_type, std::string(content_type));
  response_.set(http::field::cache_control, "no-store");
  response_.set("X-Content-Type-Options", "nosniff");
  return HeaderText(response_);
}

asio::awaitable<void> HttpConnection::Write(std::string_view bytes) {
  // The call has been executed, so the response is sent in any case. It keeps new calls out instead.
  buffered_ += bytes.size();
  const absl::Cleanup release = [this, size = bytes.size()] { buffered_ -= size; };
  for (; !bytes.empty() && !closed(); bytes.remove_prefix(std::min(bytes.size(), kWriteBytes))) {
    SetIdleTimer();
    const std::string_view part = bytes.substr(0, kWriteBytes);
    const error_code error = co_await channel_->WriteAll(part);
    if (error) Close();
  }
  timer_.Clear();
}

asio::awaitable<void> HttpConnection::Respond(std::string_view content_type,
                                              std::string_view body) {
  response_.set(http::field::content_length, absl::StrCat(body.size()));
  if (is_head_) body = {};
  const std::string_view first = body.substr(0, kWriteBytes);
  const std::string head = TakeResponseHeader(content_type).append(first);
  co_await Write(head);
  body.remove_prefix(first.size());
  co_await Write(body);
}

asio::awaitable<void> HttpConnection::WriteLine(std::string_view json) {
  const size_t before = lines_.size();
  if (!std::exchange(has_lines_, true)) {
    if (can_chunk_) response_.set(http::field::transfer_encoding, "chunked");
    // Without chunks, only a reset tells a stream that was cut off from a whole one.
    if (!can_chunk_) channel_->SetEndsWithReset(true);
    response_.set("X-Accel-Buffering", "no");  // for nginx
    keep_alive_ = keep_alive_ && can_chunk_;
    lines_ += TakeResponseHeader(kLinesType);
  }
  if (can_chunk_) absl::StrAppend(&lines_, absl::Hex(json.size() + 1), "\r\n");
  absl::StrAppend(&lines_, Piece(json), can_chunk_ ? "\n\r\n" : "\n");
  buffered_ += lines_.size() - before;
  if (!std::exchange(sending_lines_, true)) lines_changed_.cancel();
  if (lines_.size() >= kQueuedLineBytes) co_await AwaitLinesSent();
}

asio::awaitable<void> HttpConnection::SendLines() {
  while (!closed()) {
    if (lines_.empty()) {
      if (std::exchange(sending_lines_, false)) lines_changed_.cancel();
      co_await lines_changed_.async_wait(kTuple);
    } else {
      const std::string lines = std::exchange(lines_, {});
      buffered_ -= lines.size();  // Write charges them again
      co_await Write(lines);
    }
  }
}

asio::awaitable<void> HttpConnection::AwaitLinesSent() {
  while (sending_lines_ && !closed()) co_await lines_changed_.async_wait(kTuple);
}

asio::awaitable<void> HttpConnection::EndLines() {
  co_await AwaitLinesSent();
  if (!has_lines_) {
    co_await Respond(kLinesType, "");
  } else if (can_chunk_) {
    co_await Write("0\r\n\r\n");
  } else {
    channel_->SetEndsWithReset(false);
  }
}

asio::awaitable<void> HttpConnection::Fail(const absl::Status& error) {
  std::string json = ErrorJson(error);
  if (has_lines_) {
    keep_alive_ = false;
    co_await WriteLine(json);
    co_await AwaitLinesSent();
    co_return;
  }
  response_.result(HttpStatusOf(error));
  if (response_.result() == http::status::unknown) response_.reason("Cancelled");
  if (response_.result() == http::status::unauthorized) {
    response_.set(http::field::www_authenticate, "Bearer");
  }
  json += '\n';
  co_await Respond("application/json", json);
}

// --- The end ---

asio::awaitable<void> HttpConnection::Linger() {
  if (closed()) co_return;
  lingers_ = true;
  input_.clear();
  changed_.cancel();
  channel_->EndSending();
  timer_.Set(clock_.Now() + kLingerTime);
  while (!closed()) co_await AwaitChange();
}

void HttpConnection::Close() {
  if (closed()) return;
  timer_.Clear();
  channel_->Close();
  changed_.cancel();
  lines_changed_.cancel();
  cancellation_->Cancel(absl::CancelledError("the HTTP connection was closed"));
}

}  // namespace grid::internal
