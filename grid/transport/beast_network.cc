#include "grid/transport/beast_network.h"

#include <openssl/ssl.h>

#include <algorithm>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/ssl/error.hpp>
#include <boost/beast/core/string.hpp>
#include <boost/beast/http/field.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/rfc7230.hpp>
#include <boost/beast/http/string_body.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "grid/base/error_kind.h"
#include "grid/base/host_url.h"
#include "grid/base/text.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/loop_timer.h"
#include "grid/loop/spawn.h"
#include "grid/transport/certificates.h"
#include "grid/transport/channel.h"
#include "grid/transport/dns_records.h"
#include "grid/transport/http_io.h"
#include "grid/transport/listener.h"
#include "grid/transport/network.h"
#include "grid/transport/server_handshake.h"
#include "grid/transport/tcp_connector.h"
#include "grid/transport/tls_client.h"
#include "grid/transport/websocket_transport.h"
#include "handlers/internal/status_text.h"

namespace grid::internal {
namespace {

namespace http = beast::http;
using UpgradeResponse = http::response<http::string_body>;

// How much of a refusal's body goes into the status.
constexpr size_t kShownBodyBytes = 200;

// What would end an HTTP header line early, or split it, must not get into one.
bool IsFieldText(std::string_view text) {
  return std::none_of(text.begin(), text.end(), absl::ascii_iscntrl);
}

absl::Status CheckRequest(const DialRequest& request) {
  if (!IsFieldText(request.token)) {
    return absl::InvalidArgumentError("token: control characters in it");
  }
  if (request.route.empty() || request.route[0] != '/' || !IsFieldText(request.route) ||
      request.route.contains(' ')) {
    return absl::InvalidArgumentError(
        absl::StrCat("route \"", absl::CHexEscape(request.route), "\": not a path"));
  }
  return absl::OkStatus();
}

// Marks a response of the server, and has no effect on OK. An end of stream before any response and
// HTTP 502 to 504 are none: they are how a proxy says that its server is gone.
absl::Status AsRefusedDial(absl::Status error, const char* kind) {
  error.SetPayload(kRefusedDialPayload, {});
  return WithErrorKind(std::move(error), kind);
}

// One attempt to connect: name lookup, TCP, TLS and the HTTP upgrade, under one timeout. Its errors:
//   kInvalidArgument    the host, route or token can't be used
//   kDeadlineExceeded   the time-out, with the step that it interrupted
//   kUnauthenticated    the server's certificate
//   kPermissionDenied   HTTP 401 or 403: the token
//   kUnavailable        everything else, other HTTP answers included
class DialAttempt final : public std::enable_shared_from_this<DialAttempt> {
 public:
  DialAttempt(std::shared_ptr<const BeastConfig> config, DialRequest request,
              absl::AnyInvocable<void(DialResult)> done)
      : config_(std::move(config)),
        request_(std::move(request)),
        done_(std::move(done)),
        deadline_(config_->clock->Now() + request_.timeout),
        connector_(*request_.io, *config_->clock, config_->sockets),
        timer_(*request_.io, *config_->clock, [this] { OnTimeout(); }) {}

  // On the I/O thread.
  void Start() {
    if (request_.canceller != nullptr) {
      if (request_.canceller->cancelled()) return Cancel();
      request_.canceller->OnCancel([weak = weak_from_this()] {
        if (auto self = weak.lock()) self->Cancel();
      });
    }
    timer_.Set(deadline_);
    // The frame holds the attempt, so the timer can't outlive it.
    Spawn(
        *request_.io, [self = shared_from_this()] { return self->Run(); },
        [self = shared_from_this()](std::string_view what) {
          self->Finish(absl::InternalError(absl::StrCat("dialling: ", Piece(what))));
        });
  }

 private:
  asio::awaitable<void> Run() {
    absl::Status status = co_await Connect();
    if (done_ == nullptr) co_return;  // timed out meanwhile
    if (!status.ok()) {
      if (channel_ != nullptr) channel_->Close();
      Finish(WithText(status, absl::StrCat(request_.host, ": ", status.message())));
      co_return;
    }
    Finish(std::make_unique<WebSocketTransport>(std::move(channel_), WebSocketRole::kClient,
                                                *request_.io, config_->clock, config_->limits,
                                                config_->sockets));
  }

  asio::awaitable<absl::Status> Connect() {
    if (absl::Status status = CheckRequest(request_); !status.ok()) co_return status;
    absl::StatusOr<HostUrl> url = ParseHostUrl(request_.host);
    if (!url.ok()) co_return url.status();
    url_ = *std::move(url);

    const std::string& host = request_.address.empty() ? url_.destination() : request_.address;
    absl::StatusOr<Channel::Socket> socket =
        co_await connector_.Connect(host, url_.port, request_.first_address);
    if (!socket.ok() && connector_.found_no_listener()) co_return WithNoListener(socket.status());
    if (!socket.ok()) co_return socket.status();
    if (done_ == nullptr) co_return absl::CancelledError("cancelled");
    if (request_.handshake_timeout.count() != 0) {
      request_.timeout = request_.handshake_timeout;
      timer_.Set(config_->clock->Now() + request_.timeout);
    }
    TlsContext tls;
    if (url_.tls) {
      absl::StatusOr<TlsContext> ours = config_->certificates->ForDialling();
      if (!ours.ok()) co_return ours.status();
      tls = *std::move(ours);
    }
    channel_ = std::make_unique<Channel>(*std::move(socket), tls.get());
    absl::Status status;
    if (url_.tls) status = co_await HandshakeTls();
    if (status.ok()) status = co_await Upgrade();
    co_return status;
  }

  asio::awaitable<absl::Status> HandshakeTls() {
    step_ = "the TLS handshake";
    Channel::TlsStream& tls = *channel_->tls();
    const absl::Status status = co_await HandshakeTlsClient(
        tls, url_.host, config_->certificates->verify_server(), request_.service_name);
    const bool responded = BIO_number_read(SSL_get_rbio(tls.native_handle())) > 0;
    co_return responded ? AsRefusedDial(status, kTlsFails) : status;
  }

  asio::awaitable<absl::Status> Upgrade() {
    step_ = "the HTTP upgrade";
    const std::string key = NewWebSocketKey();
    http::request_header<> upgrade;
    upgrade.method(http::verb::get);
    upgrade.target(request_.route);
    upgrade.set(http::field::host, url_.authority);
    upgrade.set(http::field::upgrade, "websocket");
    upgrade.set(http::field::connection, "upgrade");
    upgrade.set(http::field::sec_websocket_key, key);
    upgrade.set(http::field::sec_websocket_version, "13");
    upgrade.set(http::field::authorization, absl::StrCat("Bearer ", request_.token));
    upgrade.set("X-Minio-Time",
                std::to_string(config_->clock->WallNow().time_since_epoch().count()));
    const std::string text = HeaderText(upgrade);
    beast::flat_buffer buffer(kMaxLeftoverBytes);
    std::optional<http::response_parser<http::string_body>> response;
    const error_code unwritten = co_await channel_->WriteAll(text);
    // Read even after a failed write, because the server may have sent its reason before it closed.
    error_code ec;
    do {
      response.emplace();
      ec = co_await ReadHttp(*channel_, buffer, *response, HttpPart::kAll);
    } while (!ec && IsInterim(response->get()));
    const http::response_parser<http::string_body>& parser = *response;
    if (ec || unwritten) co_return Broken(ec ? ec : unwritten, parser.got_some());
    if (parser.get().result() != http::status::switching_protocols)
      co_return Declined(parser.get());
    // The first frames may have come together with the response.
    channel_->Prepend({static_cast<const char*>(buffer.data().data()), buffer.size()});
    co_return AsRefusedDial(CheckAnswer(parser.get(), key), kConnectionIsRefused);
  }

  // With TLS 1.3, the server's alert about our certificate arrives only during the upgrade.
  static absl::Status Broken(const error_code& ec, bool responded) {
    const absl::Status error =
        absl::UnavailableError(absl::StrCat("the HTTP upgrade: ", ec.message()));
    if (ec.category() == asio::error::get_ssl_category()) return AsRefusedDial(error, kTlsFails);
    return responded ? AsRefusedDial(error, kConnectionIsRefused) : error;
  }

  static absl::Status CheckAnswer(const UpgradeResponse& response, const std::string& key) {
    const char* fault = nullptr;
    if (response[http::field::sec_websocket_accept] != WebSocketAccept(key)) {
      fault = "Sec-WebSocket-Accept";
    }
    if (!beast::iequals(response[http::field::upgrade], "websocket")) fault = "Upgrade";
    if (!http::token_list{response[http::field::connection]}.exists("upgrade"))
      fault = "Connection";
    if (response.version() != 11) fault = "HTTP version";
    if (fault != nullptr) {
      return absl::UnavailableError(
          absl::StrCat("the HTTP upgrade: the ", fault, " of the response is missing or invalid"));
    }
    for (const auto& [field, name] :
         {std::pair(http::field::sec_websocket_protocol, "Sec-WebSocket-Protocol"),
          std::pair(http::field::sec_websocket_extensions, "Sec-WebSocket-Extensions")}) {
      if (response.count(field) == 0) continue;
      return absl::UnavailableError(
          absl::StrCat("the HTTP upgrade: the answer holds ", name, ", which was not asked for"));
    }
    return absl::OkStatus();
  }

  absl::Status Declined(const UpgradeResponse& response) const {
    const unsigned code = response.result_int();
    std::string_view body = response.body();
    body = body.substr(0, kShownBodyBytes);
    while (!body.empty() && (body.back() == '\n' || body.back() == '\r')) body.remove_suffix(1);
    const std::string text = absl::StrCat("the server answered HTTP ", code,
                                          body.empty() ? "" : ": ", absl::CHexEscape(Piece(body)));
    if (code == 401 || code == 403)
      return AsRefusedDial(absl::PermissionDeniedError(text), kTokenIsRefused);
    if (code >= 502 && code <= 504) return absl::UnavailableError(text);
    const bool may_need_tls = code == 400 && !url_.tls;
    return AsRefusedDial(absl::UnavailableError(text),
                         may_need_tls ? "the connection is refused, perhaps because the port "
                                        "speaks TLS; gridctl status has the details"
                                      : kConnectionIsRefused);
  }

  void OnTimeout() {
    const std::string_view step = step_.empty() ? connector_.step() : step_;
    Interrupt(absl::DeadlineExceededError(absl::StrCat(
        request_.host, ": no connection within ",
        std::chrono::duration_cast<std::chrono::milliseconds>(request_.timeout).count(),
        " ms; interrupted in: ", Piece(step))));
  }

  void Cancel() {
    Interrupt(absl::CancelledError(absl::StrCat(request_.host, ": the attempt was cancelled")));
  }

  void Interrupt(const absl::Status& why) {
    if (done_ == nullptr) return;
    const auto self = shared_from_this();
    // First, so that whatever the closing completes finds the attempt over.
    auto done = std::exchange(done_, nullptr);
    timer_.Clear();
    connector_.Cancel();
    if (channel_ != nullptr) channel_->Close();
    done(why);
  }

  void Finish(DialResult result) {
    if (done_ == nullptr) return;
    timer_.Clear();
    std::exchange(done_, nullptr)(std::move(result));
  }

  const std::shared_ptr<const BeastConfig> config_;
  DialRequest request_;
  absl::AnyInvocable<void(DialResult)> done_;  // null once called
  const TimePoint deadline_;
  TcpConnector connector_;
  LoopTimer timer_;
  HostUrl url_;
  std::unique_ptr<Channel> channel_;
  std::string_view step_;  // behind the connector's
};

class BeastNetwork final : public Network {
 public:
  explicit BeastNetwork(std::shared_ptr<const BeastConfig> config) : config_(std::move(config)) {}

  void Dial(DialRequest request, absl::AnyInvocable<void(DialResult)> done) override {
    asio::io_context& io = *request.io;
    auto attempt = std::make_shared<DialAttempt>(config_, std::move(request), std::move(done));
    PostTo(io, [attempt = std::move(attempt)] { attempt->Start(); });
  }

  absl::StatusOr<std::unique_ptr<Listener>> Listen(ListenRequest request) override {
    return StartListener(config_, std::move(request));
  }

  std::optional<WallTime> CertificateExpiry() override { return config_->certificates->Expiry(); }
  CertificateReport ReportCertificates() override { return config_->certificates->Report(); }

  void LookUp(const std::string& name, DnsType type,
              absl::AnyInvocable<void(DnsResult)> done) override {
    LookUpRecords(name, type, std::move(done));
  }

 private:
  const std::shared_ptr<const BeastConfig> config_;
};

}  // namespace
}  // namespace grid::internal

namespace grid {

absl::StatusOr<std::shared_ptr<Network>> MakeBeastNetwork(TlsOptions tls, TransportLimits limits,
                                                          SocketOptions sockets,
                                                          std::shared_ptr<Clock> clock,
                                                          std::shared_ptr<LogSink> log) {
  auto certificates = internal::Certificates::Open(std::move(tls), clock, log);
  if (!certificates.ok()) return certificates.status();
  return std::make_shared<internal::BeastNetwork>(
      std::make_shared<const internal::BeastConfig>(internal::BeastConfig{
          *std::move(certificates), limits, sockets, std::move(clock), std::move(log)}));
}

}  // namespace grid
