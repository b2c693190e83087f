#include "grid/admin/admin_server.h"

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
#include <list>
#include <set>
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

constexpr size_t kMaxConnections = 128;
constexpr size_t kMaxEndlessPages = 32;
constexpr std::chrono::seconds kIdle{10};
constexpr uint64_t kMaxBody = 4096;

using Request = AdminHttpRequest;

bool IsNotOfThisMachine(const error_code& error) {
  return error == asio::error::address_family_not_supported ||
         error == boost::system::errc::address_not_available;
}

template <typename Body>
http::response<Body> HeadOf(const Page& page, const Request& request) {
  http::response<Body> response(static_cast<http::status>(page.status), request.version());
  response.set(http::field::content_type, page.content_type);
  response.set(http::field::cache_control, "no-store");
  response.set("X-Content-Type-Options", "nosniff");
  // A foreign page could trick an operator into clicks on the console.
  response.set(http::field::x_frame_options, "SAMEORIGIN");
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
  explicit Impl(AllowedSites allowed) : allowed_(std::move(allowed)) {}
  ~Impl() {
    asio::post(io_, [this] {
      closing_ = true;
      if (asked_ == 0) io_.stop();
    });
    if (thread_.joinable()) thread_.join();
  }

  absl::Status Listen(const std::string& text) {
    const absl::StatusOr<ListenAddress> address = ParseListenAddress(text);
    if (!address.ok()) return address.status();
    const error_code error =
        address->host.empty() ? ListenEverywhere(address->port) : ListenOnName(*address);
    allowed_.checks_host = only_loopback_ || !allowed_.hosts.empty();
    if (!address->host.empty()) allowed_.hosts.push_back(address->host);
    if (!error) return absl::OkStatus();
    return absl::UnavailableError(absl::StrCat("can't listen on ", text, ": ", error.message()));
  }

  void Start(Handler handler) {
    handler_ = std::move(handler);
    for (tcp::acceptor& acceptor : acceptors_) {
      asio::co_spawn(io_, AcceptAll(acceptor), asio::detached);
    }
    thread_ = std::thread([this] { io_.run(); });
  }

  asio::any_io_executor executor() { return io_.get_executor(); }
  bool open_to_all() const { return open_to_all_; }

 private:
  error_code ListenEverywhere(uint16_t port) {
    const error_code error = ListenOn({tcp::v6(), port});
    return IsNotOfThisMachine(error) ? ListenOn({tcp::v4(), port}) : error;
  }

  // On each of its addresses that this machine has.
  error_code ListenOnName(const ListenAddress& address) {
    error_code error;
    const auto found = tcp::resolver(io_).resolve(address.host, std::to_string(address.port),
                                                  tcp::resolver::passive, error);
    for (const tcp::endpoint& endpoint : std::set<tcp::endpoint>(found.begin(), found.end())) {
      error = ListenOn(endpoint);
      if (error && !IsNotOfThisMachine(error)) return error;
    }
    return acceptors_.empty() ? error : error_code();
  }

  error_code ListenOn(const tcp::endpoint& endpoint) {
    error_code error;
    tcp::acceptor acceptor(io_);
    acceptor.open(endpoint.protocol(), error);
    if (!error) acceptor.set_option(tcp::acceptor::reuse_address(true), error);
    if (!error) acceptor.bind(endpoint, error);
    if (!error) acceptor.listen(tcp::acceptor::max_listen_connections, error);
    if (error) return error;
    acceptors_.push_back(std::move(acceptor));
    open_to_all_ |= endpoint.address().is_unspecified();
    only_loopback_ &= endpoint.address().is_loopback();
    return {};
  }

  asio::awaitable<void> AcceptAll(tcp::acceptor& acceptor) {
    for (;;) {
      error_code error;
      tcp::socket socket =
          co_await acceptor.async_accept(asio::redirect_error(asio::use_awaitable, error));
      if (error == asio::error::operation_aborted) co_return;
      if (error) {
        // Out of descriptors, say: wait a little rather than spin.
        asio::steady_timer pause(io_, std::chrono::milliseconds(100));
        co_await pause.async_wait(asio::redirect_error(asio::use_awaitable, error));
        continue;
      }
      if (evictable_.size() + endless_ >= kMaxConnections) {
        evictable_.front()->close();
        evictable_.pop_front();
      }
      const auto stream = std::make_shared<beast::tcp_stream>(std::move(socket));
      evictable_.push_back(stream);
      asio::co_spawn(io_, Serve(stream),
                     [this, stream](const std::exception_ptr&) { evictable_.remove(stream); });
    }
  }

  // What the handler waits for completes on io_, which must be there until then.
  asio::awaitable<Page> Ask(const Request& request, const tcp::socket& socket) {
    std::variant<PageRequest, Page> read = ReadPageRequest(request, allowed_);
    if (Page* const refusal = std::get_if<Page>(&read)) co_return std::move(*refusal);
    PageRequest& asked = std::get<PageRequest>(read);
    error_code ignored;
    asked.from = socket.remote_endpoint(ignored).address().to_string();
    ++asked_;
    const absl::Cleanup answered = [this] {
      if (--asked_ == 0 && closing_) io_.stop();
    };
    Page page = co_await handler_(asked);
    if (page.parts != nullptr && endless_ >= kMaxEndlessPages) {
      page = {.status = 503,
              .body = absl::StrCat("too many readers of this page: the limit is ", kMaxEndlessPages,
                                   "\n")};
    }
    co_return page;
  }

  asio::awaitable<void> Serve(std::shared_ptr<beast::tcp_stream> connection) {
    beast::tcp_stream& stream = *connection;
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
      if (evictable_.remove(connection) > 0) evictable_.push_back(connection);
      Page page = co_await Ask(parser.get(), stream.socket());
      if (page.parts != nullptr) {
        evictable_.remove(connection);
        ++endless_;
        const absl::Cleanup ended = [this] { --endless_; };
        co_await WriteParts(stream, parser.get(), page);
        break;
      }
      const bool usable = co_await WriteWhole(stream, parser.get(), page);
      if (!usable) break;
    }
    error_code ignored;
    stream.socket().shutdown(tcp::socket::shutdown_send, ignored);
  }

  AllowedSites allowed_;
  Handler handler_;
  size_t endless_ = 0;  // connections that get a page without end
  asio::io_context io_{1};
  std::list<tcp::acceptor> acceptors_;
  std::list<std::shared_ptr<beast::tcp_stream>> evictable_;  // the others, by their last request
  int asked_ = 0;                                            // handlers under way
  bool closing_ = false;
  bool open_to_all_ = false;
  bool only_loopback_ = true;
  std::thread thread_;
};

absl::StatusOr<std::unique_ptr<AdminServer>> AdminServer::Listen(const std::string& address,
                                                                 AllowedSites allowed) {
  auto impl = std::make_unique<Impl>(std::move(allowed));
  if (absl::Status status = impl->Listen(address); !status.ok()) return status;
  return std::unique_ptr<AdminServer>(new AdminServer(std::move(impl)));
}

AdminServer::AdminServer(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
AdminServer::~AdminServer() = default;

void AdminServer::Start(Handler handler) { impl_->Start(std::move(handler)); }
asio::any_io_executor AdminServer::executor() const { return impl_->executor(); }
bool AdminServer::open_to_all() const { return impl_->open_to_all(); }

}  // namespace grid::tools
