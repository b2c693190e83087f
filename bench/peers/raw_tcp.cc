// Raw TCP for large messages: no framing, no checksum, and no copy outside the kernel. Each message
// is received whole into memory of its own. The server returns an echo from there, and answers a put
// with one byte.
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>
#include <cerrno>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "bench/common/address.h"
#include "bench/common/pages.h"
#include "bench/common/poll_loop.h"
#include "bench/common/program.h"
#include "bench/common/stop.h"

namespace grid::bench {
namespace {

using boost::asio::ip::tcp;

// One end of a connection whose messages have one size in each direction.
class RawEnd {
 public:
  RawEnd(tcp::socket socket, size_t out_size, size_t in_size, size_t inflight)
      : socket_(std::move(socket)),
        out_size_(out_size),
        in_size_(in_size),
        ring_size_(in_size * inflight),
        ring_(ring_size_) {
    socket_.set_option(tcp::no_delay(true));
  }

  uint64_t received() const { return received_ / in_size_; }  // messages

  // Moves bytes in both directions, or waits until it can. `messages` are to be sent in all: each is
  // `payload`, or without one, the message that was received with the same number.
  absl::Status Step(uint64_t messages, const char* payload) {
    const int fd = socket_.native_handle();
    ssize_t written = 0;
    if (sent_ < messages * out_size_) {
      const char* const from = payload != nullptr ? payload + sent_ % out_size_ : At(sent_);
      written = ::send(fd, from, Portion(sent_, out_size_), MSG_DONTWAIT);
      if (written < 0 && errno != EAGAIN) return absl::ErrnoToStatus(errno, "send");
      if (written > 0) sent_ += static_cast<uint64_t>(written);
    }
    const ssize_t got = ::recv(fd, At(received_), Portion(received_, in_size_), MSG_DONTWAIT);
    if (got == 0) return absl::UnavailableError("the peer has closed the connection");
    if (got < 0 && errno != EAGAIN) return absl::ErrnoToStatus(errno, "recv");
    if (got > 0) received_ += static_cast<uint64_t>(got);
    if (got > 0 || written > 0) return absl::OkStatus();
    pollfd ready{.fd = fd, .events = POLLIN, .revents = 0};
    if (written < 0) ready.events |= POLLOUT;
    ::poll(&ready, 1, -1);
    return absl::OkStatus();
  }

 private:
  // Measured: smaller portions cost system calls, and larger ones fall out of the cache.
  static constexpr size_t kPortion = size_t{256} << 10;

  char* At(uint64_t position) { return ring_.data() + position % ring_size_; }
  static size_t Portion(uint64_t position, size_t size) {
    return std::min(kPortion, size - position % size);
  }

  tcp::socket socket_;
  const size_t out_size_, in_size_;
  const size_t ring_size_;
  Pages ring_;
  uint64_t sent_ = 0, received_ = 0;  // bytes
};

// The sizes of a request and of a response, and how many requests are in flight.
using RawGreeting = std::array<uint64_t, 3>;

size_t ResponseSize(const Workload& workload) {
  return workload.mode == Mode::kPut ? 1 : workload.size;
}

class RawClient final : public Client {
 public:
  RawClient(tcp::socket socket, const Workload& workload)
      : workload_(workload),
        payload_(workload.size),
        end_(std::move(socket), workload.size, ResponseSize(workload), workload.inflight) {}

  Tally Run(const Window& window) override { return RunPollLoop(*this, workload_, window); }

  void Send(size_t count) { begun_ += count; }
  absl::StatusOr<size_t> Receive(Clock::time_point /*until*/) {
    const uint64_t before = end_.received();
    if (absl::Status status = end_.Step(begun_, payload_.data()); !status.ok()) return status;
    return end_.received() - before;
  }

 private:
  const Workload workload_;
  Pages payload_;
  RawEnd end_;
  uint64_t begun_ = 0;
};

class RawTcp final : public System {
 public:
  std::string name() const override { return "raw_tcp"; }
  std::set<Mode> modes() const override { return {Mode::kEcho, Mode::kPut}; }

  absl::Status Serve(const Place& place) override {
    ExitOnStop();
    const auto endpoint = ParseEndpoint(place.address);
    if (!endpoint.ok()) return endpoint.status();
    tcp::acceptor acceptor(io_, *endpoint);
    PrintReady(place.address);
    for (;;) {
      tcp::socket socket = acceptor.accept();
      RawGreeting greeting{};
      boost::asio::read(socket, boost::asio::buffer(greeting));
      const auto [request, response, inflight] = greeting;
      RawEnd end(std::move(socket), response, request, inflight);
      while (end.Step(end.received(), response == request ? nullptr : "k").ok()) {
      }
    }
  }

  absl::StatusOr<std::unique_ptr<Client>> Connect(const Place& place,
                                                  const Workload& workload) override {
    if (workload.size == 0 || workload.rate > 0) {
      return absl::InvalidArgumentError("only a closed loop with a payload is supported");
    }
    const auto endpoint = ParseEndpoint(place.address);
    if (!endpoint.ok()) return endpoint.status();
    tcp::socket socket(io_);
    socket.connect(*endpoint);
    const RawGreeting greeting = {workload.size, ResponseSize(workload), workload.inflight};
    boost::asio::write(socket, boost::asio::buffer(greeting));
    return std::make_unique<RawClient>(std::move(socket), workload);
  }

 private:
  boost::asio::io_context io_{1};
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::RawTcp tcp;
  return grid::bench::Main(tcp, argc, argv);
}
