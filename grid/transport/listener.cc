#include "grid/transport/listener.h"

#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/error.hpp>
#include <boost/asio/ip/address.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <boost/asio/socket_base.hpp>
#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "grid/base/descriptors.h"
#include "grid/base/host_url.h"
#include "grid/base/log_limit.h"
#include "grid/base/uninherited.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/loop_timer.h"
#include "grid/transport/channel.h"
#include "grid/transport/server_handshake.h"
#include "grid/transport/socket_options.h"
#include "grid/transport/unix_socket.h"

namespace grid::internal {
namespace {

using asio::ip::tcp;
using Acceptor = asio::basic_socket_acceptor<tcp, Channel::executor_type>;

// After accept has failed for want of descriptors or memory: trying again at once would only burn
// the processor that could free some.
constexpr auto kAcceptPause = std::chrono::milliseconds(100);

// Listens on one address. Belongs to the first I/O thread, except for the handshakes.
class ListenerCore final : public std::enable_shared_from_this<ListenerCore> {
 public:
  ListenerCore(std::shared_ptr<const BeastConfig> config,
               std::shared_ptr<const ListenRequest> request)
      : config_(std::move(config)),
        request_(std::move(request)),
        acceptor_(request_->ios[0]->get_executor()),
        pause_(*request_->ios[0], *config_->clock, [this] { AcceptNext(); }) {}

  error_code Open(const tcp::endpoint& endpoint) {
    error_code ec;
    protocol_ = endpoint.protocol();
    acceptor_.open(protocol_, ec);
    if (ec) return ec;
    acceptor_.set_option(asio::socket_base::reuse_address(true), ec);
    if (ec) return ec;
    if (endpoint.address().is_v6() && endpoint.address().is_unspecified()) {
      acceptor_.set_option(asio::ip::v6_only(false), ec);
      if (ec) return ec;
    }
    ApplyBeforeConnect(acceptor_, config_->sockets);
    acceptor_.bind(endpoint, ec);
    if (!ec) acceptor_.listen(asio::socket_base::max_listen_connections, ec);
    if (!ec) uninherited_.emplace(acceptor_.native_handle());
    return ec;
  }

  absl::Status OpenUnix(const std::string& path) {
    const absl::StatusOr<int> fd = file_.emplace().Listen(path);
    if (!fd.ok()) return fd.status();
    error_code ec;
    acceptor_.assign(protocol_, *fd, ec);
    if (ec) {
      close(*fd);
      return absl::UnavailableError(ec.message());
    }
    uninherited_.emplace(*fd);
    return absl::OkStatus();
  }

  uint16_t port() const {
    if (file_.has_value()) return 0;
    error_code ignored;
    return acceptor_.local_endpoint(ignored).port();
  }

  bool is_loopback() const {
    error_code ignored;
    return !file_.has_value() && IsLoopback(acceptor_.local_endpoint(ignored));
  }

  // One connection for each pass of the loop, in which all handshakes that have begun take their next step.
  void Accept() {
    asio::io_context& io = *request_->ios[0];
    IoStrand::Of(io).Begin(
        [self = shared_from_this()](const error_code& ec, Channel::Socket socket) {
          self->OnAccept(ec, std::move(socket));
        },
        [&](auto handler) { acceptor_.async_accept(io.get_executor(), std::move(handler)); });
  }

  // Both work from any thread, and more than once.
  void Stop() {
    StopAccepting();
    handshakes_.Stop();
  }
  void StopAccepting() {
    PostTo(*request_->ios[0], [self = shared_from_this()] {
      error_code ignored;
      self->uninherited_.reset();
      self->file_.reset();
      // A child that was forked a moment ago has the socket too, until it gets to cover it or to
      // run another program. Shut down, the socket listens for neither process, and the port is
      // free.
      shutdown(self->acceptor_.native_handle(), SHUT_RDWR);
      self->acceptor_.close(ignored);
      self->pause_.Clear();
    });
  }

 private:
  void OnAccept(const error_code& ec, Channel::Socket socket) {
    if (!acceptor_.is_open()) return;
    if (ec && ec != asio::error::connection_aborted) return Pause(ec);
    if (!ec) Admit(std::move(socket));
    AcceptNext();
  }

  void AcceptNext() {
    AreDescriptorsShort(kLastDescriptors) ? Pause(asio::error::no_descriptors) : Accept();
  }

  void Pause(const error_code& ec) {
    if (warnings_.Due(ec.message(), config_->clock->Now())) {
      config_->log->Log(LogLevel::kWarning,
                        absl::StrCat("can't accept connections on ", request_->address, ": ",
                                     ec.message(), "; check the limit on open files"));
    }
    pause_.Set(config_->clock->Now() + kAcceptPause);
  }

  void Admit(Channel::Socket socket) {
    if (!request_->gate->TryEnter()) {
      if (request_->on_refuse) {
        request_->on_refuse(HttpRefusal::kTooMany, "too many connections before their handshake");
      }
      error_code ignored;
      socket.close(ignored);
      return;
    }
    ApplyToConnection(socket, config_->sockets);
    Admission admission(request_->gate);
    asio::io_context& io = request_->choose_io ? request_->choose_io(admission)
                                               : *request_->ios[next_++ % request_->ios.size()];
    if (&io != request_->ios[0] && !MoveTo(io, socket)) return;
    PostTo(io, [self = shared_from_this(), &io, socket = std::move(socket),
                admission = std::move(admission)]() mutable {
      auto handshake = std::make_shared<ServerHandshake>(self->config_, self->request_, io,
                                                         std::move(socket), std::move(admission));
      if (self->handshakes_.Remember(handshake)) handshake->Start();
    });
  }

  // False: the system has refused, and the socket is closed.
  bool MoveTo(asio::io_context& io, Channel::Socket& socket) {
    error_code ec;
    const int fd = socket.release(ec);
    socket = Channel::Socket(io);
    if (!ec) socket.assign(protocol_, fd, ec);
    if (!ec) return true;
    close(fd);
    if (request_->on_refuse) request_->on_refuse(HttpRefusal::kBadRequest, ec.message());
    return false;
  }

  const std::shared_ptr<const BeastConfig> config_;
  const std::shared_ptr<const ListenRequest> request_;
  Acceptor acceptor_;
  tcp protocol_ = tcp::v4();
  std::optional<UnixSocketFile> file_;
  std::optional<Uninherited> uninherited_;
  LoopTimer pause_;
  LogLimit warnings_{std::chrono::minutes(1), 8};
  size_t next_ = 0;
  HandshakeSet handshakes_;
};

class BeastListener final : public Listener {
 public:
  explicit BeastListener(std::vector<std::shared_ptr<ListenerCore>> cores)
      : cores_(std::move(cores)),
        port_(cores_[0]->port()),
        only_loopback_(std::all_of(cores_.begin(), cores_.end(),
                                   [](const auto& core) { return core->is_loopback(); })) {}
  ~BeastListener() override {
    for (const auto& core : cores_) core->Stop();
  }
  uint16_t port() const override { return port_; }
  bool only_loopback() const override { return only_loopback_; }
  void StopAccepting() override {
    for (const auto& core : cores_) core->StopAccepting();
  }

 private:
  const std::vector<std::shared_ptr<ListenerCore>> cores_;
  const uint16_t port_;
  const bool only_loopback_;
};

// The addresses that a name has.
absl::StatusOr<std::vector<tcp::endpoint>> Endpoints(const ListenAddress& address,
                                                     asio::io_context& io) {
  std::vector<tcp::endpoint> endpoints;
  error_code ec;
  const asio::ip::address numeric = asio::ip::make_address(address.host, ec);
  if (!ec) {
    endpoints.emplace_back(numeric, address.port);
    return endpoints;
  }
  tcp::resolver resolver(io);
  const auto results =
      resolver.resolve(address.host, std::to_string(address.port),
                       tcp::resolver::numeric_service | tcp::resolver::passive, ec);
  if (ec) {
    return absl::InvalidArgumentError(absl::StrCat("address ", address.host, ": ", ec.message()));
  }
  for (const auto& result : results) {
    const tcp::endpoint endpoint = result.endpoint();
    if (!std::ranges::contains(endpoints, endpoint)) {
      endpoints.push_back(endpoint);
    }
  }
  return endpoints;
}

// This machine has no such address now, or no IPv6 at all.
bool IsAbsent(const error_code& ec) {
  return ec == asio::error::address_family_not_supported ||
         ec == boost::system::errc::address_not_available;
}

using Cores = std::vector<std::shared_ptr<ListenerCore>>;

// Every address: IPv6 with IPv4 in it, where the system has that.
error_code OpenEverywhere(uint16_t port, const std::function<std::shared_ptr<ListenerCore>()>& make,
                          Cores* cores) {
  auto core = make();
  error_code ec = core->Open({tcp::v6(), port});
  if (ec) {
    core = make();
    ec = core->Open({tcp::v4(), port});
  }
  if (!ec) cores->push_back(std::move(core));
  return ec;
}

// Those of `endpoints` that this machine has, all with one port.
error_code OpenAll(const std::vector<tcp::endpoint>& endpoints,
                   const std::function<std::shared_ptr<ListenerCore>()>& make, Cores* cores) {
  error_code absent = asio::error::host_not_found;
  for (tcp::endpoint endpoint : endpoints) {
    if (endpoint.port() == 0 && !cores->empty()) endpoint.port(cores->front()->port());
    auto core = make();
    const error_code ec = core->Open(endpoint);
    if (!ec) {
      cores->push_back(std::move(core));
    } else if (IsAbsent(ec)) {
      absent = ec;
    } else {
      return ec;
    }
  }
  return cores->empty() ? absent : error_code();
}

absl::StatusOr<std::unique_ptr<Listener>> StartUnixListener(
    std::shared_ptr<const BeastConfig> config, ListenRequest request) {
  const absl::StatusOr<HostUrl> url = ParseHostUrl(request.address);
  if (!url.ok()) return url.status();
  const auto core = std::make_shared<ListenerCore>(
      std::move(config), std::make_shared<const ListenRequest>(std::move(request)));
  if (const absl::Status opened = core->OpenUnix(url->unix_path); !opened.ok()) {
    return absl::UnavailableError(
        absl::StrCat("can't listen on ", url->name, ": ", opened.message()));
  }
  core->Accept();
  return std::make_unique<BeastListener>(Cores{core});
}

}  // namespace

absl::StatusOr<std::unique_ptr<Listener>> StartListener(std::shared_ptr<const BeastConfig> config,
                                                        ListenRequest request) {
  if (request.tls && !config->certificates->has_own()) {
    return absl::FailedPreconditionError(
        "listening with TLS needs TlsOptions::certificate_file and key_file");
  }
  if (UnixPathOf(request.address).has_value())
    return StartUnixListener(std::move(config), std::move(request));
  absl::StatusOr<ListenAddress> address = ParseListenAddress(request.address);
  if (!address.ok()) return address.status();
  const auto shared = std::make_shared<const ListenRequest>(std::move(request));
  const auto make = [&] { return std::make_shared<ListenerCore>(config, shared); };
  Cores cores;
  error_code ec;
  if (address->host.empty()) {
    ec = OpenEverywhere(address->port, make, &cores);
  } else {
    const absl::StatusOr<std::vector<tcp::endpoint>> endpoints =
        Endpoints(*address, *shared->ios[0]);
    if (!endpoints.ok()) return endpoints.status();
    // A free port of the first address may be taken on the next one.
    for (int left = address->port == 0 ? 10 : 1; left > 0; --left) {
      cores.clear();
      ec = OpenAll(*endpoints, make, &cores);
      if (ec != asio::error::address_in_use) break;
    }
  }
  if (ec) {
    return absl::UnavailableError(
        absl::StrCat("can't listen on ", shared->address, ": ", ec.message()));
  }
  const bool certified = shared->tls && config->certificates->requires_client_certificate();
  if (!shared->if_exposed.ok() && !certified &&
      !std::ranges::all_of(cores, &ListenerCore::is_loopback)) {
    return shared->if_exposed;
  }
  for (const auto& core : cores) core->Accept();
  return std::make_unique<BeastListener>(std::move(cores));
}

bool IsLoopback(const tcp::endpoint& endpoint) {
  const asio::ip::address address = endpoint.address();
  if (address.is_v6() && address.to_v6().is_v4_mapped())
    return make_address_v4(asio::ip::v4_mapped, address.to_v6()).is_loopback();
  return address.is_loopback();
}

bool IsLocalAddress(const std::string& address) {
  if (UnixPathOf(address).has_value()) return true;
  const absl::StatusOr<ListenAddress> parsed = ParseListenAddress(address);
  if (!parsed.ok() || parsed->host.empty()) return false;
  asio::io_context io;
  const absl::StatusOr<std::vector<tcp::endpoint>> endpoints = Endpoints(*parsed, io);
  return endpoints.ok() && std::ranges::all_of(*endpoints, IsLoopback);
}

}  // namespace grid::internal
