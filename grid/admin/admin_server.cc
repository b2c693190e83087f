#include "grid/admin/admin_server.h"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/parser.hpp>
#include <chrono>
#include <exception>
#include <list>
#include <optional>
#include <set>
#include <thread>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/loop_timer.h"
#include "grid/transport/http_io.h"
#include "grid/transport/listener.h"
#include "handlers/internal/resources.h"

namespace grid::admin {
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
constexpr size_t kMaxField = 8192;

using Request = AdminHttpRequest;

bool IsNotOfThisMachine(const error_code& error) {
  return error == asio::error::address_family_not_supported ||
         error == boost::system::errc::address_not_available;
}

std::vector<std::pair<std::string, std::string>> HeadersOf(const Page& page) {
  return {{"Content-Type", page.content_type},
          {"Cache-Control", "no-store"},
          {"X-Content-Type-Options", "nosniff"},
          {"X-Accel-Buffering", "no"},  // or nginx would hold the live calls back
          // A foreign page could trick an operator into clicks on the console.
          {"X-Frame-Options", "SAMEORIGIN"}};
}

// Nothing: it is too large.
std::optional<Request> HttpRequestOf(const AdminRequest& mounted) {
  if (mounted.body.size() > kMaxBody || mounted.target.size() > kMaxField) return std::nullopt;
  Request request;
  request.method(http::string_to_verb(mounted.method) == http::verb::unknown
                     ? http::verb::options  // which is refused as well
                     : http::string_to_verb(mounted.method));
  request.target(mounted.target.empty() ? "/" : mounted.target);
  for (const auto& [name, value] : mounted.headers) {
    if (name.size() > kMaxField || value.size() > kMaxField) return std::nullopt;
    request.insert(name, value);
  }
  request.body() = mounted.body;
  return request;
}

// A connection that is closed when a read or a write takes longer than kIdle.
class AdminConnection {
 public:
  AdminConnection(asio::io_context& io, internal::Channel::Socket socket)
      : channel(std::move(socket), nullptr), timer_(io, *clock_, [this] { channel.Close(); }) {}

  // Each returns false if the connection can't be used any more.
  asio::awaitable<bool> Read(http::basic_parser<true>& parser) {
    return InTime(internal::ReadHttp(channel, buffer_, parser, internal::HttpPart::kAll));
  }
  asio::awaitable<bool> Write(const Request& request, const Page& page) {
    http::response<http::empty_body> head(static_cast<http::status>(page.status),
                                          request.version());
    for (const auto& [name, value] : HeadersOf(page)) head.set(name, value);
    const bool whole = page.parts == nullptr, has_body = request.method() != http::verb::head;
    head.keep_alive(whole && request.keep_alive());
    // HTTP/1.0 has no chunks, so there the end of the connection ends the page.
    const bool chunked = !whole && request.version() >= 11;
    whole ? head.content_length(page.body.size()) : head.chunked(chunked);
    std::string text = internal::HeaderText(head.base());
    if (whole && has_body) text += page.body;
    bool usable = co_await InTime(channel.WriteAll(text));
    for (bool more = !whole && has_body; usable && more;) {
      const std::string part = co_await page.parts();
      more = !part.empty();
      text = chunked ? absl::StrCat(absl::Hex(part.size()), "\r\n", part, "\r\n") : part;
      usable = co_await InTime(channel.WriteAll(text));
    }
    co_return usable&& head.keep_alive();
  }

  internal::Channel channel;

 private:
  asio::awaitable<bool> InTime(asio::awaitable<error_code> operation) {
    timer_.Set(clock_->Now() + kIdle);
    const error_code error = co_await std::move(operation);
    timer_.Clear();
    co_return !error;
  }

  const std::shared_ptr<Clock> clock_ = RealClock();
  LoopTimer timer_;
  beast::flat_buffer buffer_;
};

class AdminServerImpl final : public AdminServer {
 public:
  explicit AdminServerImpl(AllowedSites allowed)
      : allowed_(allowed), allowed_mounted_(std::move(allowed)) {
    allowed_mounted_.checks_host = !allowed_mounted_.hosts.empty();
    IoStrand::Of(io_).AssumeOneThread();
  }

  ~AdminServerImpl() override { Stop(); }

  void Stop() override {
    if (!thread_.joinable()) return;
    asio::post(io_, [this] {
      closing_ = true;
      error_code ignored;
      uninherited_.clear();
      for (tcp::acceptor& acceptor : acceptors_) acceptor.close(ignored);
      for (const auto& stream : evictable_) stream->channel.Close();
      for (const auto& stream : endless_) stream->channel.Close();
      work_.reset();
    });
    thread_.join();
  }

  void Respond(AdminRequest request, std::function<bool(AdminResponse)> respond) override {
    asio::co_spawn(io_, ServeMounted(std::move(request), std::move(respond)), asio::detached);
  }

  absl::Status Bind(const std::string& text) {
    if (text.empty()) return absl::OkStatus();
    const absl::StatusOr<ListenAddress> address = ParseListenAddress(text);
    if (!address.ok()) return address.status();
    const error_code error =
        address->host.empty() ? ListenEverywhere(address->port) : ListenOnName(*address);
    exposed_ = IsExposed(only_loopback_, allowed_);
    allowed_.checks_host = only_loopback_ || !allowed_.hosts.empty();
    if (!address->host.empty()) allowed_.hosts.push_back(address->host);
    if (!error) return absl::OkStatus();
    return absl::UnavailableError(absl::StrCat("can't listen on ", text, ": ", error.message()));
  }

  void Start(Handler handler) override {
    handler_ = std::move(handler);
    for (tcp::acceptor& acceptor : acceptors_) {
      asio::co_spawn(io_, AcceptAll(acceptor), asio::detached);
    }
    thread_ = internal::NamedThread("grid-admin", [this] { io_.run(); });
  }

  asio::any_io_executor executor() override { return io_.get_executor(); }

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
    uninherited_.emplace_back(acceptor.native_handle());
    acceptors_.push_back(std::move(acceptor));
    only_loopback_ &= internal::IsLoopback(endpoint);
    return {};
  }

  asio::awaitable<void> AcceptAll(tcp::acceptor& acceptor) {
    for (;;) {
      error_code error;
      internal::Channel::Socket socket(io_);
      co_await acceptor.async_accept(socket, asio::redirect_error(asio::use_awaitable, error));
      if (closing_) co_return;
      if (error) {
        // Out of descriptors, say: wait a little rather than spin.
        asio::steady_timer pause(io_, std::chrono::milliseconds(100));
        co_await pause.async_wait(asio::redirect_error(asio::use_awaitable, error));
        continue;
      }
      if (evictable_.size() + endless_.size() >= kMaxConnections) {
        evictable_.front()->channel.Close();
        evictable_.pop_front();
      }
      const auto stream = std::make_shared<AdminConnection>(io_, std::move(socket));
      evictable_.push_back(stream);
      asio::co_spawn(io_, Serve(stream),
                     [this, stream](const std::exception_ptr&) { evictable_.remove(stream); });
    }
  }

  asio::awaitable<Page> Ask(const Request& request, const AllowedSites& allowed,
                            const std::string& from, Arrival arrival) {
    std::variant<PageRequest, Page> read = ReadPageRequest(request, allowed);
    if (Page* const refusal = std::get_if<Page>(&read)) co_return std::move(*refusal);
    PageRequest& asked = std::get<PageRequest>(read);
    asked.from = from;
    asked.arrival = arrival;
    Page page = co_await handler_(asked);
    if (page.parts != nullptr && endless_.size() + endless_mounted_ >= kMaxEndlessPages) {
      page = {.status = 503,
              .body = absl::StrCat("too many readers of this page: the limit is ", kMaxEndlessPages,
                                   "\n")};
    }
    co_return page;
  }

  asio::awaitable<void> Serve(std::shared_ptr<AdminConnection> connection) {
    for (;;) {
      error_code error;
      http::request_parser<http::string_body> parser;
      parser.body_limit(kMaxBody);
      const bool read = co_await connection->Read(parser);
      if (!read || closing_) co_return;
      if (evictable_.remove(connection) > 0) evictable_.push_back(connection);
      const std::string from =
          connection->channel.socket().remote_endpoint(error).address().to_string();
      const bool exposed = exposed_ || IsForwarded(parser.get());
      Page page =
          co_await Ask(parser.get(), allowed_, from, exposed ? Arrival::kExposed : Arrival::kLocal);
      if (closing_) co_return;
      if (page.parts != nullptr) {
        evictable_.remove(connection);
        endless_.push_back(connection);
      }
      const absl::Cleanup ended = [&] { endless_.remove(connection); };
      const bool usable = co_await connection->Write(parser.get(), page);
      if (!usable) break;
    }
    connection->channel.EndSending();
  }

  asio::awaitable<void> ServeMounted(AdminRequest mounted,
                                     std::function<bool(AdminResponse)> respond) {
    const std::optional<Request> request = HttpRequestOf(mounted);
    Page page{.status = 413,
              .body = absl::StrCat("the request is too large: the limits are ", kMaxBody,
                                   " bytes for the body, and ", kMaxField, " for a field\n")};
    if (request.has_value())
      page = co_await Ask(*request, allowed_mounted_, mounted.from, Arrival::kMounted);
    const bool is_head = mounted.method == "HEAD";
    bool more = page.parts != nullptr && !is_head;
    ++endless_mounted_;
    const absl::Cleanup ended = [this] { --endless_mounted_; };
    bool wanted =
        respond({page.status, HeadersOf(page), is_head ? "" : std::move(page.body), more});
    while (wanted && more) {
      std::string part = co_await page.parts();
      more = !part.empty();
      wanted = respond({.status = page.status, .body = std::move(part), .more = more});
    }
  }

  AllowedSites allowed_, allowed_mounted_;
  Handler handler_;
  asio::io_context io_{1};
  asio::executor_work_guard<asio::io_context::executor_type> work_{io_.get_executor()};
  std::list<tcp::acceptor> acceptors_;
  std::list<internal::Uninherited> uninherited_;
  std::list<std::shared_ptr<AdminConnection>> endless_;  // connections that get a page without end
  std::list<std::shared_ptr<AdminConnection>> evictable_;  // the others, by their last request
  size_t endless_mounted_ = 0;                             // such pages of Respond
  bool closing_ = false;
  bool only_loopback_ = true;
  bool exposed_ = false;
  std::thread thread_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<AdminServer>> AdminServer::Listen(const std::string& address,
                                                                 AllowedSites allowed) {
  auto server = std::make_unique<AdminServerImpl>(std::move(allowed));
  if (absl::Status status = server->Bind(address); !status.ok()) return status;
  return server;
}

}  // namespace grid::admin
