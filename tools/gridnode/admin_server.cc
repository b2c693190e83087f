#include "tools/gridnode/admin_server.h"

#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>
#include <boost/beast/core.hpp>
#include <boost/beast/http.hpp>
#include <chrono>
#include <exception>
#include <thread>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"

namespace grid::tools {
namespace {

namespace asio = boost::asio;
namespace beast = boost::beast;
namespace http = beast::http;
using boost::system::error_code;
using tcp = asio::ip::tcp;

constexpr int kMaxConnections = 64;
constexpr std::chrono::seconds kIdle{10};
constexpr uint64_t kMaxBody = 4096;

using Request = http::request<http::string_body>;

std::string_view BearerOf(const Request& request) {
  const beast::string_view scheme = "Bearer ";
  beast::string_view value = request[http::field::authorization];
  if (!beast::iequals(value.substr(0, scheme.size()), scheme)) return {};
  value.remove_prefix(scheme.size());
  return {value.data(), value.size()};
}

asio::awaitable<Page> PageFor(const Request& request, const AdminServer::Handler& handler) {
  const bool post = request.method() == http::verb::post;
  if (!post && request.method() != http::verb::head && request.method() != http::verb::get) {
    Page page{.status = 405, .body = "only GET, HEAD and POST\n"};
    co_return page;
  }
  const std::string_view target(request.target().data(), request.target().size());
  const size_t end = std::min(target.find('?'), target.size());
  const PageRequest asked{.post = post,
                          .path = target.substr(0, end),
                          .query = target.substr(std::min(end + 1, target.size())),
                          .token = BearerOf(request),
                          .body = request.body()};
  Page page = co_await handler(asked);
  co_return page;
}

template <typename Body>
http::response<Body> HeadOf(const Page& page, const Request& request) {
  http::response<Body> response(static_cast<http::status>(page.status), request.version());
  response.set(http::field::content_type, page.content_type);
  response.set(http::field::cache_control, "no-store");
  response.keep_alive(request.keep_alive());
  return response;
}

// False: the connection can't be used any more.
asio::awaitable<bool> WriteWhole(beast::tcp_stream& stream, const Request& request, Page& page) {
  auto response = HeadOf<http::string_body>(page, request);
  const size_t size = page.body.size();
  if (request.method() != http::verb::head) response.body() = std::move(page.body);
  response.content_length(size);
  stream.expires_after(kIdle);
  error_code error;
  co_await http::async_write(stream, response, asio::redirect_error(asio::use_awaitable, error));
  co_return !error && response.keep_alive();
}

asio::awaitable<void> WriteParts(beast::tcp_stream& stream, const Request& request,
                                 const Page& page) {
  auto response = HeadOf<http::empty_body>(page, request);
  response.keep_alive(false);
  response.chunked(true);
  http::response_serializer<http::empty_body> head(response);
  error_code error;
  stream.expires_after(kIdle);
  co_await http::async_write_header(stream, head, asio::redirect_error(asio::use_awaitable, error));
  while (!error && request.method() != http::verb::head) {
    const std::string part = co_await page.parts();
    stream.expires_after(kIdle);
    if (part.empty()) {
      co_await asio::async_write(stream, http::make_chunk_last(),
                                 asio::redirect_error(asio::use_awaitable, error));
      break;
    }
    co_await asio::async_write(stream, http::make_chunk(asio::buffer(part)),
                               asio::redirect_error(asio::use_awaitable, error));
  }
}

}  // namespace

class AdminServer::Impl {
 public:
  explicit Impl(Handler handler) : handler_(std::move(handler)), acceptor_(io_) {}

  ~Impl() {
    asio::post(io_, [this] {
      closing_ = true;
      if (asked_ == 0) io_.stop();
    });
    if (thread_.joinable()) thread_.join();
  }

  absl::Status Start(const std::string& text) {
    const absl::StatusOr<ListenAddress> address = ParseListenAddress(text);
    if (!address.ok()) return address.status();
    error_code error;
    tcp::endpoint endpoint(tcp::v6(), address->port);
    if (!address->host.empty()) {
      tcp::resolver resolver(io_);
      const auto found = resolver.resolve(address->host, std::to_string(address->port),
                                          tcp::resolver::passive, error);
      if (!error) endpoint = found.begin()->endpoint();
    }
    if (!error) acceptor_.open(endpoint.protocol(), error);
    if (address->host.empty() && error == asio::error::address_family_not_supported) {
      endpoint = tcp::endpoint(tcp::v4(), address->port);  // a machine without IPv6
      acceptor_.open(endpoint.protocol(), error);
    }
    if (!error) acceptor_.set_option(tcp::acceptor::reuse_address(true), error);
    if (!error) acceptor_.bind(endpoint, error);
    if (!error) acceptor_.listen(tcp::acceptor::max_listen_connections, error);
    if (error) {
      return absl::UnavailableError(absl::StrCat("can't listen on ", text, ": ", error.message()));
    }
    port_ = acceptor_.local_endpoint().port();
    open_to_all_ = endpoint.address().is_unspecified();
    asio::co_spawn(io_, AcceptAll(), asio::detached);
    thread_ = std::thread([this] { io_.run(); });
    return absl::OkStatus();
  }

  asio::any_io_executor executor() { return io_.get_executor(); }
  uint16_t port() const { return port_; }
  bool open_to_all() const { return open_to_all_; }

 private:
  asio::awaitable<void> AcceptAll() {
    for (;;) {
      error_code error;
      tcp::socket socket =
          co_await acceptor_.async_accept(asio::redirect_error(asio::use_awaitable, error));
      if (error == asio::error::operation_aborted) co_return;
      if (error) {
        // Out of descriptors, say: wait a little rather than spin.
        asio::steady_timer pause(io_, std::chrono::milliseconds(100));
        co_await pause.async_wait(asio::redirect_error(asio::use_awaitable, error));
        continue;
      }
      if (connections_ >= kMaxConnections) continue;  // closes it
      ++connections_;
      asio::co_spawn(io_, Serve(beast::tcp_stream(std::move(socket))),
                     [this](std::exception_ptr) { --connections_; });
    }
  }

  // What the handler waits for completes on io_, which must be there until then.
  asio::awaitable<Page> Ask(const Request& request) {
    ++asked_;
    const absl::Cleanup answered = [this] {
      if (--asked_ == 0 && closing_) io_.stop();
    };
    Page page = co_await PageFor(request, handler_);
    co_return page;
  }

  asio::awaitable<void> Serve(beast::tcp_stream stream) {
    beast::flat_buffer buffer;
    for (;;) {
      error_code error;
      http::request_parser<http::string_body> parser;
      parser.body_limit(kMaxBody);
      stream.expires_after(kIdle);
      co_await http::async_read(stream, buffer, parser,
                                asio::redirect_error(asio::use_awaitable, error));
      if (error || closing_) co_return;
      stream.expires_never();  // the handler takes the time that it takes
      Page page = co_await Ask(parser.get());
      if (page.parts != nullptr) {
        co_await WriteParts(stream, parser.get(), page);
        break;
      }
      const bool usable = co_await WriteWhole(stream, parser.get(), page);
      if (!usable) break;
    }
    error_code ignored;
    stream.socket().shutdown(tcp::socket::shutdown_send, ignored);
  }

  const Handler handler_;
  asio::io_context io_{1};
  tcp::acceptor acceptor_;
  int connections_ = 0;
  int asked_ = 0;  // handlers under way
  bool closing_ = false;
  uint16_t port_ = 0;
  bool open_to_all_ = false;
  std::thread thread_;
};

absl::StatusOr<std::unique_ptr<AdminServer>> AdminServer::Start(const std::string& address,
                                                                Handler handler) {
  auto impl = std::make_unique<Impl>(std::move(handler));
  if (absl::Status status = impl->Start(address); !status.ok()) return status;
  return std::unique_ptr<AdminServer>(new AdminServer(std::move(impl)));
}

AdminServer::AdminServer(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
AdminServer::~AdminServer() = default;

asio::any_io_executor AdminServer::executor() const { return impl_->executor(); }
uint16_t AdminServer::port() const { return impl_->port(); }
bool AdminServer::open_to_all() const { return impl_->open_to_all(); }

}  // namespace grid::tools
