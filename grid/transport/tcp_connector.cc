#include "grid/transport/tcp_connector.h"

#include <unistd.h>

#include <algorithm>
#include <boost/asio/error.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <chrono>
#include <map>
#include <optional>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "grid/base/text.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/loop_timer.h"
#include "grid/loop/spawn.h"
#include "grid/transport/socket_options.h"
#include "grid/transport/unix_socket.h"

namespace grid::internal {
namespace {

using asio::ip::tcp;
using Connected = absl::StatusOr<Channel::Socket>;

constexpr auto kHeadStart = std::chrono::milliseconds(250);

absl::Status Failed(std::string_view step, std::string_view why) {
  return absl::UnavailableError(absl::StrCat(Piece(step), ": ", Piece(why)));
}

Connected ConnectToPath(asio::io_context& io, std::string_view path, const SocketOptions& options,
                        bool* no_listener) {
  const absl::StatusOr<int> fd = ConnectUnix(std::string(path));
  *no_listener = absl::IsNotFound(fd.status());
  if (!fd.ok()) return Failed("connecting", std::string(fd.status().message()));
  Channel::Socket socket(io);
  error_code ec;
  socket.assign(tcp::v4(), *fd, ec);
  if (ec) {
    close(*fd);
    return Failed("connecting", ec.message());
  }
  ApplyBeforeConnect(socket, options);
  return socket;
}

}  // namespace

std::vector<asio::ip::address> TakingTurns(const std::vector<asio::ip::address>& addresses) {
  std::vector<asio::ip::address> first, second, turns;
  for (const asio::ip::address& address : addresses) {
    (address.is_v6() == addresses[0].is_v6() ? first : second).push_back(address);
  }
  for (size_t i = 0; i < std::max(first.size(), second.size()); ++i) {
    if (i < first.size()) turns.push_back(first[i]);
    if (i < second.size()) turns.push_back(second[i]);
  }
  return turns;
}

// Attempts at several addresses of one host.
class TcpConnector::Race : public std::enable_shared_from_this<Race> {
 public:
  Race(asio::io_context& io, Clock& clock, const SocketOptions& options)
      : io_(io), clock_(clock), options_(options), head_start_(io, clock, [this] { TryNext(); }) {}

  void Start(std::vector<tcp::endpoint> endpoints, absl::AnyInvocable<void(Connected)> done) {
    endpoints_ = std::move(endpoints);
    done_ = std::move(done);
    if (!options_.source_address.empty()) {
      error_code ec;
      source_ = asio::ip::make_address(options_.source_address, ec);
      std::erase_if(endpoints_, [&](const tcp::endpoint& to) {
        return to.address().is_v6() != source_->is_v6();
      });
      if (ec || endpoints_.empty()) {
        return Finish(
            Failed("connecting", "the host has no address of the family of source_address"));
      }
    }
    TryNext();
  }
  const SocketOptions& options() const { return options_; }
  bool refused() const { return refused_; }
  void Cancel() { Finish(absl::CancelledError("the attempt was cancelled")); }

 private:
  void TryNext() {
    if (done_ == nullptr || next_ == endpoints_.size()) return;
    const tcp::endpoint endpoint = endpoints_[next_++];
    if (next_ < endpoints_.size()) head_start_.Set(clock_.Now() + kHeadStart);
    auto socket = std::make_shared<Channel::Socket>(io_);
    trying_.push_back(socket);
    error_code ec;
    socket->open(endpoint.protocol(), ec);
    if (!ec && source_.has_value()) socket->bind({*source_, 0}, ec);
    if (ec) {
      return PostTo(io_, [self = shared_from_this(), socket, endpoint, ec] {
        self->OnConnect(socket, endpoint, ec);
      });
    }
    uninherited_.try_emplace(socket.get(), socket->native_handle());
    ApplyBeforeConnect(*socket, options_);
    IoStrand::Of(io_).Begin(
        [self = shared_from_this(), socket, endpoint](const error_code& error) {
          self->OnConnect(socket, endpoint, error);
        },
        [&](auto handler) { socket->async_connect(endpoint, std::move(handler)); });
  }

  void OnConnect(const std::shared_ptr<Channel::Socket>& socket, const tcp::endpoint& endpoint,
                 error_code ec) {
    std::erase(trying_, socket);
    uninherited_.erase(socket.get());
    if (done_ == nullptr) return;
    // With nobody listening on a port of the ephemeral range, the kernel may pick that very port
    // for us and connect the socket to itself.
    if (!ec && socket->local_endpoint(ec) == endpoint && !ec) {
      // Reset it, because TIME_WAIT would keep the server from binding that port.
      socket->set_option(asio::socket_base::linger(true, 0), ec);
      socket->close(ec);  // the destructor would undo that option
      ec = asio::error::connection_refused;
    }
    if (!ec) {
      ApplyToConnection(*socket, options_);
      return Finish(std::move(*socket));
    }
    refused_ = refused_ || ec == asio::error::connection_refused;
    if (next_ < endpoints_.size()) return TryNext();
    if (trying_.empty())
      Finish(
          Failed(source_.has_value() ? "connecting from " + options_.source_address : "connecting",
                 ec.message()));
  }

  void Finish(Connected result) {
    if (done_ == nullptr) return;
    head_start_.Clear();
    uninherited_.clear();
    for (const auto& socket : std::exchange(trying_, {})) {
      error_code ignored;
      socket->close(ignored);
    }
    // Never from inside Start or Cancel.
    PostTo(io_, [done = std::exchange(done_, nullptr), result = std::move(result)]() mutable {
      done(std::move(result));
    });
  }

  asio::io_context& io_;
  Clock& clock_;
  const SocketOptions options_;
  LoopTimer head_start_;  // of the last attempt before the next one
  std::optional<asio::ip::address> source_;
  std::vector<tcp::endpoint> endpoints_;
  size_t next_ = 0;
  bool refused_ = false;  // at any of the addresses
  std::vector<std::shared_ptr<Channel::Socket>> trying_;
  std::map<const Channel::Socket*, Uninherited> uninherited_;
  absl::AnyInvocable<void(Connected)> done_;  // null once called
};

TcpConnector::TcpConnector(asio::io_context& io, Clock& clock, const SocketOptions& options)
    : io_(io), lookup_(io), race_(std::make_shared<Race>(io, clock, options)) {}

TcpConnector::~TcpConnector() { Cancel(); }

bool TcpConnector::found_no_listener() const { return no_unix_listener_ || race_->refused(); }

void TcpConnector::Cancel() {
  cancelled_ = true;
  lookup_.Cancel();
  race_->Cancel();
}

asio::awaitable<Connected> TcpConnector::Connect(std::string host, uint16_t port, uint64_t first) {
  if (const auto path = UnixPathOf(host))
    co_return ConnectToPath(io_, *path, race_->options(), &no_unix_listener_);
  step_ = "looking up the name";
  std::vector<asio::ip::address> addresses;
  error_code ec;
  const asio::ip::address numeric = asio::ip::make_address(host, ec);
  if (!ec) {
    if (numeric.is_v6() && numeric.to_v6().is_link_local() && numeric.to_v6().scope_id() == 0) {
      co_return Failed(
          "connecting",
          "a link-local address needs the zone of an existing network interface: [fe80::1%eth0]");
    }
    addresses.push_back(numeric);
  } else {
    NameLookup::Addresses found = co_await lookup_.Find(std::move(host));
    if (!found.ok()) co_return Failed(step_, std::string(found.status().message()));
    if (!found->empty())
      std::rotate(found->begin(), found->begin() + std::ptrdiff_t(first % found->size()),
                  found->end());
    addresses = TakingTurns(*found);
  }
  if (cancelled_) co_return absl::CancelledError("the attempt was cancelled");
  step_ = "connecting";
  std::vector<tcp::endpoint> endpoints;
  for (const asio::ip::address& address : addresses) endpoints.emplace_back(address, port);
  co_return co_await AwaitCallback<Connected>(
      io_, [this, &endpoints](absl::AnyInvocable<void(Connected)> done) {
        race_->Start(std::move(endpoints), std::move(done));
      });
}

}  // namespace grid::internal
