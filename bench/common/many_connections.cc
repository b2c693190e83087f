#include "bench/common/many_connections.h"

#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <array>
#include <cerrno>
#include <deque>
#include <optional>
#include <span>
#include <thread>
#include <utility>

#include "bench/common/address.h"

namespace grid::bench {
namespace {

class ManyConnections final : public Client {
 public:
  // An echo of this size fits one frame of each protocol, and the socket's buffer.
  static constexpr size_t kMaxSize = 4096;

  explicit ManyConnections(const Workload& workload) : workload_(workload) {}
  ManyConnections(const ManyConnections&) = delete;
  ManyConnections& operator=(const ManyConnections&) = delete;
  ~ManyConnections() override {
    for (const Socket& each : sockets_) close(each.fd);
    close(epoll_);
  }

  absl::Status Dial(const boost::asio::ip::tcp::endpoint& server,
                    std::unique_ptr<WireEcho> protocol) {
    const int fd = socket(server.protocol().family(), SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return LastError("socket");
    sockets_.push_back({fd, std::move(protocol)});
    Socket& added = sockets_.back();
    const int on = 1;
    epoll_event event{.events = EPOLLIN, .data = {.ptr = &added}};
    if (connect(fd, server.data(), static_cast<socklen_t>(server.size())) != 0 ||
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0 ||
        epoll_ctl(epoll_, EPOLL_CTL_ADD, fd, &event) != 0) {
      return LastError("connect");
    }
    ++handshakes_;
    added.protocol->StartHandshake(out_);
    return Flush(added);
  }

  absl::Status AwaitHandshakes(size_t may_remain) {
    const Clock::time_point end = Clock::now() + std::chrono::seconds(10);
    while (handshakes_ > may_remain) {
      if (Clock::now() > end) return absl::DeadlineExceededError("a handshake took over 10 s");
      if (absl::Status status = Poll(); !status.ok()) return status;
    }
    return absl::OkStatus();
  }

  Tally Run(const Window& window) override {
    Load& load = load_.emplace(workload_, window);
    absl::Status status;
    for (Socket& each : sockets_) {
      each.sent = Clock::now();
      each.protocol->StartCall(out_);
      status.Update(Flush(each));
    }
    while (status.ok() && !load.Over(Clock::now())) status = Poll();
    if (!status.ok()) load.Failed(status);
    return load.tally();
  }

 private:
  struct Socket {
    int fd;
    std::unique_ptr<WireEcho> protocol;
    std::string partial_frame = {};
    Clock::time_point sent = {};
  };

  static absl::Status LastError(const char* what) {
    return SocketError(what, {errno, boost::system::system_category()});
  }

  // It never blocks on the sockets, because on loopback the server would pay for waking it.
  absl::Status Poll() {
    const int count = epoll_wait(epoll_, events_.data(), static_cast<int>(events_.size()), 0);
    if (count < 0) return LastError("epoll_wait");
    if (count == 0) std::this_thread::sleep_for(std::chrono::microseconds(100));
    for (const epoll_event& event : std::span(events_).first(static_cast<size_t>(count))) {
      if (absl::Status status = Read(*static_cast<Socket*>(event.data.ptr)); !status.ok())
        return status;
    }
    return absl::OkStatus();
  }

  absl::Status Read(Socket& from) {
    const ssize_t size = recv(from.fd, in_.data(), in_.size(), 0);
    if (size < 0) return LastError("recv");
    if (size == 0) return absl::UnavailableError("the server has closed a connection");
    std::string_view in(in_.data(), static_cast<size_t>(size));
    if (!from.partial_frame.empty()) in = from.partial_frame.append(in);
    const absl::StatusOr<bool> completed = from.protocol->Receive(in, out_);
    if (!completed.ok()) return completed.status();
    from.partial_frame = std::string(in);
    if (*completed && load_) {
      const Clock::time_point now = Clock::now();
      load_->Answered(std::exchange(from.sent, now), now);
      from.protocol->StartCall(out_);
    } else if (*completed) {
      --handshakes_;
    }
    return Flush(from);
  }

  absl::Status Flush(const Socket& to) {
    const bool sent = out_.empty() || send(to.fd, out_.data(), out_.size(), 0) == std::ssize(out_);
    out_.clear();
    return sent ? absl::OkStatus() : LastError("send");
  }

  const Workload workload_;
  const int epoll_ = epoll_create1(EPOLL_CLOEXEC);
  std::deque<Socket> sockets_;
  size_t handshakes_ = 0;     // in flight
  std::optional<Load> load_;  // after the handshakes
  std::array<epoll_event, 256> events_{};
  std::array<char, 2 * kMaxSize> in_{};
  std::string out_;
};

}  // namespace

void AddManyConnectionsFlag(CLI::App& run, bool* value) {
  run.add_flag("--many-connections", *value,
               "one plain socket for each call in flight, to measure the server alone");
}

absl::StatusOr<std::unique_ptr<Client>> ConnectMany(
    const Place& place, const Workload& workload,
    const std::function<std::unique_ptr<WireEcho>(size_t)>& protocol) {
  if (workload.mode != Mode::kEcho || workload.size > ManyConnections::kMaxSize ||
      workload.rate > 0 || !place.certificate.empty()) {
    return absl::InvalidArgumentError(
        "--many-connections needs an echo of at most 4096 bytes, without --rate and --tls");
  }
  const auto server = ParseEndpoint(place.address);
  if (!server.ok()) return server.status();
  constexpr size_t kHandshakesAtOnce = 100;  // fewer than a listener's backlog
  auto client = std::make_unique<ManyConnections>(workload);
  for (size_t i = 0; i < workload.inflight; ++i) {
    absl::Status status = client->Dial(*server, protocol(i));
    if (status.ok())
      status = client->AwaitHandshakes(i + 1 < workload.inflight ? kHandshakesAtOnce : 0);
    if (!status.ok()) return status;
  }
  return client;
}

}  // namespace grid::bench
