// bench_http: a node's handlers, called with HTTP and JSON over one connection. The figure is the
// server's CPU time.
//
//   bench_http serve ADDRESS
//   bench_http run ADDRESS --mode echo --size 2097152 --server-pid PID
//   bench_http run ADDRESS --mode oneway --size 200 --server-pid PID
#include <algorithm>
#include <boost/asio/connect.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/read.hpp>
#include <boost/beast/http/string_body.hpp>
#include <boost/beast/http/write.hpp>
#include <cstdint>
#include <limits>
#include <memory>
#include <set>
#include <string>

#include "absl/status/status.h"
#include "bench/common/insecure.h"
#include "bench/common/program.h"
#include "bench/common/stop.h"
#include "bench/e2e/item_streams.h"
#include "grid/http_calls.h"
#include "grid/manager.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"

namespace grid::bench {
namespace {

namespace http = boost::beast::http;
using boost::asio::ip::tcp;

constexpr SingleHandler<std::string, std::string> kEcho{HandlerId{9}, "echo"};
constexpr StreamHandler<std::string, NoPayload, std::string> kItems{HandlerId{10}, "items"};
constexpr size_t kReadBytes = 64 << 10;

// Errors of the socket are exceptions, which Main reports.
class HttpClient final : public Client {
 public:
  HttpClient(const Place& place, const Workload& workload)
      : workload_(workload),
        request_(http::verb::post, workload.mode == Mode::kEcho ? "/call/echo" : "/call/items", 11,
                 '"' + std::string(workload.size, 'x') + '"') {
    request_.set(http::field::host, place.address);
    request_.prepare_payload();
    input_.reserve(kReadBytes);
    const size_t colon = place.address.rfind(':');
    boost::asio::connect(socket_, tcp::resolver(io_).resolve(place.address.substr(0, colon),
                                                             place.address.substr(colon + 1)));
    socket_.set_option(tcp::no_delay(true));
  }

  Tally Run(const Window& window) override {
    Load load(workload_, window);
    workload_.mode == Mode::kEcho ? Echo(load) : ReadLines(load);
    return load.tally();
  }

 private:
  void Echo(Load& load) {
    for (Clock::time_point sent = Clock::now(); !load.Over(sent); sent = Clock::now()) {
      http::write(socket_, request_);
      http::response<http::string_body> response;
      http::read(socket_, input_, response);
      if (!response.body().starts_with(request_.body()))
        return load.Failed(absl::DataLossError("not the echo: " + response.body().substr(0, 200)));
      load.Answered(sent, Clock::now());
    }
  }

  void ReadLines(Load& load) {
    http::write(socket_, request_);
    http::response_parser<http::string_body> parser;
    parser.body_limit(std::numeric_limits<uint64_t>::max());
    parser.eager(true);
    while (!load.Over(Clock::now())) {
      http::read_some(socket_, input_, parser);
      std::string& lines = parser.get().body();
      if (parser.is_done()) return load.Failed(absl::DataLossError("the stream ended: " + lines));
      load.Arrived(Clock::now(), static_cast<uint64_t>(std::ranges::count(lines, '\n')));
      lines.clear();
    }
  }

  const Workload workload_;
  http::request<http::string_body> request_;
  boost::asio::io_context io_;
  tcp::socket socket_{io_};
  boost::beast::flat_buffer input_;
};

class HttpSystem final : public System {
 public:
  std::string name() const override { return "http"; }
  std::set<Mode> modes() const override { return {Mode::kEcho, Mode::kOneWay}; }

  absl::Status Serve(const Place& place) override {
    BlockStop();
    Manager manager(Insecure(ManagerOptions{.local = "http://" + place.address, .log = NullLog()}));
    absl::Status status = kEcho.Register(manager, [](const std::string& text) { return text; });
    status.Update(kItems.Register(manager, WriteItems));
    status.Update(EnableHttpCalls(manager));
    status.Update(manager.StartListening(place.address).status());
    if (!status.ok()) return status;
    PrintReady(place.address);
    WaitForStop();
    return absl::OkStatus();
  }

  absl::StatusOr<std::unique_ptr<Client>> Connect(const Place& place,
                                                  const Workload& workload) override {
    if (workload.inflight != 1 || workload.rate > 0)
      return absl::InvalidArgumentError("it makes one call at a time, in a closed loop");
    return std::make_unique<HttpClient>(place, workload);
  }
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::HttpSystem system;
  return grid::bench::Main(system, argc, argv);
}
