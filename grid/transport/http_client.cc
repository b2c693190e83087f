#include "grid/transport/http_client.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <boost/asio/awaitable.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/buffer_body.hpp>
#include <boost/beast/http/error.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/base/clock.h"
#include "grid/base/host_url.h"
#include "grid/base/text.h"
#include "grid/loop/loop_timer.h"
#include "grid/loop/spawn.h"
#include "grid/transport/certificates.h"
#include "grid/transport/channel.h"
#include "grid/transport/http_io.h"
#include "grid/transport/tcp_connector.h"
#include "grid/transport/tls_client.h"
#include "handlers/internal/status_text.h"

namespace grid::internal {
namespace {

// Nothing is to be read: neither the end, nor what would be taken for the next answer.
bool Quiet(Channel& channel) {
  error_code ec;
  channel.socket().non_blocking(true, ec);
  if (ec) return false;
  char byte = 0;
  channel.socket().receive(asio::buffer(&byte, 1), asio::socket_base::message_peek, ec);
  return ec == asio::error::would_block;
}

// Idle connections, bounded in number and time. The one used last is reused first. Take drops those
// that the server has closed meanwhile. One I/O thread, but for the counters.
class IdleChannels {
 public:
  IdleChannels(size_t max, Duration limit) : max_(max), limit_(limit) {}

  // An open connection to `origin` with nothing to read; null if there is none.
  std::unique_ptr<Channel> Take(const std::string& origin, TimePoint now) {
    std::erase_if(idle_, [&](const Idle& idle) { return idle.since + limit_ <= now; });
    for (size_t i = idle_.size(); i-- > 0;) {
      if (idle_[i].origin != origin) continue;
      std::unique_ptr<Channel> channel = std::move(idle_[i].channel);
      idle_.erase(idle_.begin() + static_cast<std::ptrdiff_t>(i));
      if (!Quiet(*channel)) continue;
      ++reused;
      return channel;
    }
    return nullptr;
  }

  // Keeps `channel`, on which nothing may be under way. Closes the oldest when there are too many.
  void Put(std::string origin, std::unique_ptr<Channel> channel, TimePoint now) {
    if (max_ == 0) return;
    if (idle_.size() >= max_) idle_.erase(idle_.begin());
    idle_.push_back({std::move(origin), now, std::move(channel)});
  }

  std::atomic<uint64_t> opened{0}, reused{0};

 private:
  struct Idle {
    std::string origin;
    TimePoint since;
    std::unique_ptr<Channel> channel;
  };

  const size_t max_;
  const Duration limit_;
  std::vector<Idle> idle_;  // the oldest first
};

namespace http = beast::http;

constexpr size_t kPartBytes = 16 << 10;

// A server that is gone without a word is noticed after some 25 s, also where nothing is said.
void KeepAlive(Channel::Socket& socket) {
  using asio::detail::socket_option::integer;
  error_code ignored;
  socket.set_option(asio::socket_base::keep_alive(true), ignored);
  socket.set_option(integer<IPPROTO_TCP, TCP_KEEPIDLE>(10), ignored);
  socket.set_option(integer<IPPROTO_TCP, TCP_KEEPINTVL>(5), ignored);
  socket.set_option(integer<IPPROTO_TCP, TCP_KEEPCNT>(3), ignored);
}

class Exchange final : public std::enable_shared_from_this<Exchange> {
 public:
  Exchange(asio::io_context& io, std::shared_ptr<Clock> clock,
           std::shared_ptr<Certificates> certificates, std::shared_ptr<IdleChannels> idle,
           HttpPost post, absl::AnyInvocable<void(std::string_view)> on_part,
           absl::AnyInvocable<void(absl::StatusOr<int>)> done)
      : io_(io),
        clock_(std::move(clock)),
        certificates_(std::move(certificates)),
        idle_(std::move(idle)),
        post_(std::move(post)),
        on_part_(std::move(on_part)),
        done_(std::move(done)),
        deadline_(clock_->Now() + post_.limit),
        connector_(io, *clock_, SocketOptions()),
        timer_(io, *clock_, [this] { OnTimeout(); }) {
    timer_.Set(deadline_);
  }

  void Start() {
    // The frame holds the exchange, so nothing outlives what it uses.
    Spawn(
        io_, [self = shared_from_this()] { return self->Run(); },
        [self = shared_from_this()](std::string_view what) {
          self->Finish(absl::InternalError(absl::StrCat("HTTP: ", Piece(what))));
        });
  }
  void Abandon() {
    done_ = nullptr;
    Close();
  }
  void Write(std::string_view chunk) {
    if (done_ == nullptr || !writable_) return;
    writable_ = false;
    Spawn(
        io_, [self = shared_from_this(), bytes = Chunk(chunk)] { return self->WriteChunk(bytes); },
        [](std::string_view) {});
  }

 private:
  bool limits_connect() const { return post_.connect_limit.count() != 0 && done_ != nullptr; }
  static std::string Chunk(std::string_view data) {
    return absl::StrCat(absl::Hex(data.size()), "\r\n", Piece(data), "\r\n");
  }
  // A failure is reported by the read that is in flight.
  asio::awaitable<void> WriteChunk(std::string bytes) {
    const error_code ec = co_await channel_->WriteAll(bytes);
    writable_ = !ec;
  }

  asio::awaitable<void> Run() {
    absl::StatusOr<int> code = co_await Talk();
    if (!code.ok()) {
      code = WithText(code.status(), absl::StrCat(post_.origin, ": ", code.status().message()));
    }
    Finish(std::move(code));
  }

  asio::awaitable<absl::StatusOr<int>> Talk() {
    absl::StatusOr<HostUrl> url = ParseHostUrl(post_.origin);
    if (!url.ok()) co_return url.status();
    if (post_.may_reuse) channel_ = idle_->Take(post_.origin, clock_->Now());
    if (channel_ != nullptr) {
      absl::StatusOr<int> code = co_await Ask(*url);
      // Closed by the server in the very moment.
      const bool again = !code.ok() && !answered_ && post_.idempotent && done_ != nullptr;
      if (!again) co_return code;
    }
    ++idle_->opened;
    if (limits_connect()) timer_.Set(std::min(deadline_, clock_->Now() + post_.connect_limit));
    absl::StatusOr<Channel::Socket> socket =
        co_await connector_.Connect(url->destination(), url->port);
    if (!socket.ok()) co_return socket.status();
    if (done_ == nullptr) co_return absl::CancelledError("cancelled");
    TlsContext tls;
    if (url->tls) {
      absl::StatusOr<TlsContext> ours = certificates_->ForDialling();
      if (!ours.ok()) co_return ours.status();
      tls = *std::move(ours);
    }
    channel_ = std::make_unique<Channel>(*std::move(socket), tls.get());
    KeepAlive(channel_->socket());
    if (url->tls) {
      absl::Status secured =
          co_await HandshakeTlsClient(*channel_->tls(), url->host, certificates_->verify_server());
      if (!secured.ok()) co_return secured;
    }
    if (limits_connect()) timer_.Set(deadline_);
    co_return co_await Ask(*url);
  }

  asio::awaitable<absl::StatusOr<int>> Ask(const HostUrl& url) {
    http::request<http::string_body> request(http::verb::post, post_.target, 11);
    request.method_string(post_.method);
    request.set(http::field::host, url.authority);
    request.set(http::field::content_type, "application/json");
    request.set(http::field::accept, "application/json");
    request.keep_alive(!post_.endless);
    if (!post_.authorization.empty()) {
      request.set(http::field::authorization, post_.authorization);
    }
    for (const auto& [name, value] : post_.fields) request.set(name, value);
    if (post_.duplex) {
      request.chunked(true);
    } else {
      request.body() = post_.body;
      request.prepare_payload();
    }
    const std::string text =
        HeaderText(request.base()) + (post_.duplex ? Chunk(post_.body) : post_.body);
    const error_code unwritten = co_await channel_->WriteAll(text);
    if (unwritten) co_return NoHttpResponse("writing", unwritten);

    beast::flat_buffer buffer(4 * kPartBytes);
    std::optional<http::response_parser<http::buffer_body>> response;
    do {
      response.emplace().body_limit(boost::none);
      const error_code unread = co_await ReadHttp(*channel_, buffer, *response, HttpPart::kHeader);
      answered_ = answered_ || response->got_some();
      if (unread) co_return NoHttpResponse("reading", unread);
    } while (IsInterim(response->get()));
    http::response_parser<http::buffer_body>& parser = *response;
    if (post_.on_field != nullptr && done_ != nullptr) {
      for (const auto& field : parser.get()) post_.on_field(field.name_string(), field.value());
    }
    if (post_.endless) timer_.Clear();
    writable_ = post_.duplex;
    std::array<char, kPartBytes> part;
    while (!parser.is_done()) {
      parser.get().body().data = part.data();
      parser.get().body().size = part.size();
      // Some: what has come is handed on at once, not when the part is full.
      error_code ec = co_await ReadHttp(*channel_, buffer, parser, HttpPart::kSome);
      if (ec == http::error::need_buffer) ec = {};
      if (ec) co_return Failed("reading", ec);
      const size_t got = part.size() - parser.get().body().size;
      if (done_ == nullptr) co_return absl::CancelledError("cancelled");
      if (got > 0) on_part_(std::string_view(part.data(), got));
      if (done_ == nullptr) co_return absl::CancelledError("cancelled");
    }
    reusable_ = !post_.endless && parser.keep_alive() && buffer.size() == 0;
    co_return static_cast<int>(parser.get().result_int());
  }

  static absl::Status Failed(std::string_view step, const error_code& ec) {
    return absl::UnavailableError(absl::StrCat(Piece(step), ": ", ec.message()));
  }

  static absl::Status NoHttpResponse(std::string_view step, const error_code& ec) {
    absl::Status error = Failed(step, ec);
    error.SetPayload(kNoHttpResponsePayload, {});
    return error;
  }

  void OnTimeout() {
    Finish(absl::DeadlineExceededError(absl::StrCat(post_.origin, ": no answer in time")));
  }

  void Finish(absl::StatusOr<int> code) {
    if (done_ == nullptr) return;
    const auto self = shared_from_this();
    auto done = std::exchange(done_, nullptr);
    if (code.ok() && reusable_) idle_->Put(post_.origin, std::move(channel_), clock_->Now());
    Close();
    done(std::move(code));
  }

  void Close() {
    timer_.Clear();
    connector_.Cancel();
    if (channel_ != nullptr) channel_->Close();
  }

  asio::io_context& io_;
  const std::shared_ptr<Clock> clock_;
  const std::shared_ptr<Certificates> certificates_;
  const std::shared_ptr<IdleChannels> idle_;
  HttpPost post_;
  absl::AnyInvocable<void(std::string_view)> on_part_;
  absl::AnyInvocable<void(absl::StatusOr<int>)> done_;  // null once called, or given up
  const TimePoint deadline_;
  TcpConnector connector_;
  LoopTimer timer_;
  std::unique_ptr<Channel> channel_;
  bool answered_ = false;  // something has come of the answer
  bool reusable_ = false;
  bool writable_ = false;  // another chunk may be written
};

class ExchangeHandle final : public HttpExchange {
 public:
  explicit ExchangeHandle(std::shared_ptr<Exchange> exchange) : exchange_(std::move(exchange)) {}
  ~ExchangeHandle() override { exchange_->Abandon(); }
  void Write(std::string_view chunk) override { exchange_->Write(chunk); }

 private:
  const std::shared_ptr<Exchange> exchange_;
};

class BeastHttpClient final : public HttpClient {
 public:
  BeastHttpClient(asio::io_context& io, std::shared_ptr<Clock> clock,
                  std::shared_ptr<Certificates> certificates, const HttpLimits& limits)
      : io_(io),
        clock_(std::move(clock)),
        certificates_(std::move(certificates)),
        idle_(std::make_shared<IdleChannels>(limits.max_idle, limits.idle)) {}

  std::unique_ptr<HttpExchange> Post(HttpPost post,
                                     absl::AnyInvocable<void(std::string_view)> on_part,
                                     absl::AnyInvocable<void(absl::StatusOr<int>)> done) override {
    auto exchange = std::make_shared<Exchange>(io_, clock_, certificates_, idle_, std::move(post),
                                               std::move(on_part), std::move(done));
    exchange->Start();
    return std::make_unique<ExchangeHandle>(std::move(exchange));
  }
  HttpStats Stats() const override {
    return {.connections = idle_->opened, .reused = idle_->reused};
  }

 private:
  asio::io_context& io_;
  const std::shared_ptr<Clock> clock_;
  const std::shared_ptr<Certificates> certificates_;
  const std::shared_ptr<IdleChannels> idle_;
};

}  // namespace
}  // namespace grid::internal

namespace grid {

absl::StatusOr<std::unique_ptr<HttpClient>> MakeHttpClient(boost::asio::io_context& io,
                                                           std::shared_ptr<Clock> clock,
                                                           const TlsOptions& tls,
                                                           const HttpLimits& limits,
                                                           std::shared_ptr<LogSink> log) {
  auto certificates = internal::Certificates::Open(tls, clock, std::move(log));
  if (!certificates.ok()) return certificates.status();
  return std::make_unique<internal::BeastHttpClient>(io, std::move(clock), *std::move(certificates),
                                                     limits);
}

}  // namespace grid
