// bench_default: calls in the form that the README teaches. The handlers are typed, the managers and
// the handlers have their default options, and the program's own threads make the calls.
//
//   bench_default serve ADDRESS
//   bench_default run ADDRESS --caller blocking --inflight 1 --size 512 --server-pid PID
//   bench_default run ADDRESS --mode put --inflight 4 --size 1048576 --small-calls-every 2ms
//
// `serve --io-thread` and `run --caller callback` move the same calls to the I/O threads.
//
// tools/bench also builds this program with the last release, so newer API needs a check for its header.
#include <CLI/CLI.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <cstdint>
#include <future>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "bench/common/flags.h"
#include "bench/common/insecure.h"
#include "bench/common/listing.h"
#include "bench/common/pages.h"
#include "bench/common/program.h"
#include "bench/common/report.h"
#include "bench/common/stop.h"
#include "bench/e2e/callers.h"
#include "bench/e2e/grid_reused.h"
#include "bench/e2e/grid_wire_echo.h"
#include "bench/e2e/item_streams.h"
#include "bench/e2e/repeated_call.h"
#include "grid/manager.h"
#include "grid/peer_group.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"

namespace grid::bench {
namespace {

using namespace std::chrono_literals;  // NOLINT(google-build-using-namespace)

constexpr uint16_t kEchoId = 9;
constexpr SingleHandler<std::string, std::string> kEcho{HandlerId{kEchoId}};
constexpr SingleHandler<std::string, std::string> kComputeAndEcho{HandlerId{10}};
constexpr SingleHandler<Block, Block> kEchoBlock{HandlerId{11}};
constexpr SingleHandler<Block, uint64_t> kPut{HandlerId{12}};  // responds with the size
constexpr SingleHandler<std::string, std::string> kSleepAndEcho{HandlerId{13}};
constexpr SingleHandler<std::string, std::string> kLockAndEcho{HandlerId{14}};
constexpr SingleHandler<std::string, uint64_t> kPutString{HandlerId{15}};
constexpr SingleHandler<uint64_t, Listing> kList{HandlerId{16}};  // is told the number of entries
constexpr StreamHandler<std::string, NoPayload, std::string> kDownload{HandlerId{17}};
constexpr StreamHandler<NoPayload, std::string, NoPayload> kUpload{HandlerId{18}};
constexpr SingleHandler<uint64_t, Block> kGetBlock{HandlerId{19}};  // the request is the size

constexpr auto kLockTime = 1ms;
constexpr auto kComputeTime = 200us;
constexpr size_t kSmallCallBytes = 512;
constexpr auto kConnectLimit = 10s;

// Uses kComputeTime of the CPU. The thread's CPU clock would cost system calls, so this reads the
// wall clock, and leaves out the gaps in which another thread had the CPU.
void Compute() {
  constexpr auto kGap = 5us;
  Clock::duration used{0};
  for (Clock::time_point last = Clock::now(); used < kComputeTime;) {
    const Clock::time_point now = Clock::now();
    if (now - last < kGap) used += now - last;
    last = now;
  }
}

struct ServerFlags {
  bool io_thread = false;
  bool shared_response = false;
};

absl::Status RegisterListing(Manager& manager, bool shared, const RegisterOptions& options) {
  const auto stored = std::make_shared<const Listing>(MakeListing());
  const auto share = [stored](uint64_t) -> absl::StatusOr<SharedResponse<Listing>> {
    return stored;
  };
  const auto build = [stored](uint64_t) { return Listing(stored->begin(), stored->end()); };
  return shared ? kList.Register(manager, share, options) : kList.Register(manager, build, options);
}

absl::StatusOr<Block> GetBlock(uint64_t size) {
  static const uint64_t first_size = size;
  static Pages stored(size);
  if (size > first_size) return absl::OutOfRangeError("--mode get reads no more than at first");
  return Block{size, Attachment(AsBytes(std::string_view(stored.data(), size)), nullptr)};
}

absl::Status RegisterHandlers(Manager& manager, const ServerFlags& flags) {
  RegisterOptions quick;  // for the handlers that respond from memory
  if (flags.io_thread) quick.run_on = RunOn::kIoThread;
  absl::Status status = kEcho.Register(
      manager, [](const std::string& text) { return text; }, quick);
  status.Update(kComputeAndEcho.Register(manager, [](const std::string& text) {
    Compute();
    return text;
  }));
  status.Update(kEchoBlock.Register(
      manager, [](const Block& block) { return block; }, quick));
  status.Update(kPut.Register(
      manager, [](const Block& block) { return uint64_t{block.attachment.size()}; }, quick));
  status.Update(kSleepAndEcho.Register(manager, [](const std::string& text) {
    std::this_thread::sleep_for(kSleepTime);
    return text;
  }));
  status.Update(kLockAndEcho.Register(
      manager, [mutex = std::make_shared<std::mutex>()](const std::string& text) {
        const std::lock_guard lock(*mutex);
        std::this_thread::sleep_for(kLockTime);
        return text;
      }));
  status.Update(
      kPutString.Register(manager, [](const std::string& text) { return uint64_t{text.size()}; }));
  status.Update(RegisterListing(manager, flags.shared_response, quick));
  status.Update(RegisterReusedListing(manager, quick));
  status.Update(kGetBlock.Register(manager, GetBlock, quick));
  status.Update(kDownload.Register(manager, WriteItems));
  status.Update(kUpload.Register(manager, ReadItems));
  return status;
}

// Reads a block into the caller's memory. Each call in flight has memory of its own.
struct BlockRead {
  asio::awaitable<absl::Status> Awaited() const {
    Pages memory = std::move(unused.back());
    unused.pop_back();
    RequestOptions options;
    options.attachment_into = MutableBytes(reinterpret_cast<uint8_t*>(memory.data()), get.request);
    const absl::StatusOr<Block> block = co_await get.handler.Call(get.server, get.request, options);
    unused.push_back(std::move(memory));
    co_return get.Check(block);
  }
  static absl::Status Check(const absl::Status& status) { return status; }

  RepeatedCall<uint64_t, Block> get;
  std::vector<Pages>& unused;
};

// Waits for all replicas, because the calls to a slower one would otherwise pile up.
struct QuorumPut {
  auto Blocking() const { return replicas.QuorumBlocking(kPutString, request, all); }
  auto Awaited() const { return replicas.Quorum(kPutString, request, all); }
  static absl::Status Check(const PeerGroup::Responses<uint64_t>& responses) {
    return responses.status();
  }

  PeerGroup replicas;
  QuorumOptions all;
  std::string request;
};

struct DefaultFlags {
  std::string caller = "coroutine";
  bool attachment = false;
  bool unchecked = false;
  bool reused = false;
  bool batched = false;
  bool many_connections = false;
  std::string handler = "echo";
  size_t replicas = 0;
  std::chrono::nanoseconds small_calls_every{0};
};

std::string ServerName(const Place& place) {
  return (place.certificate.empty() ? "http://" : "https://") + place.address;
}

ManagerOptions ClientOptions(const Place& place) {
  ManagerOptions options{.client = true, .log = NullLog()};
  options.tls.ca_file = place.certificate;
  return options;
}

class DefaultClient final : public Client {
 public:
  DefaultClient(DefaultFlags flags, const Place& place, const Workload& workload)
      : flags_(std::move(flags)),
        workload_(workload),
        server_(ServerName(place)),
        pages_(workload.size),
        manager_(ClientOptions(place)) {}

  absl::Status Connect() {
    block_.attachment =
        Attachment(AsBytes(std::string_view(pages_.data(), workload_.size)), nullptr);
    if (flags_.unchecked) block_.attachment = block_.attachment.Unchecked();
    absl::Status status = manager_.Start();
    for (const std::string& server : Servers()) {
      status.Update(manager_.AddPeer(server));
      if (status.ok())
        status = manager_.Connection(server).WaitConnected(kConnectLimit, asio::use_future).get();
    }
    return status;
  }

  Tally Run(const Window& window) override {
    if (flags_.small_calls_every == 0ns) return RunLoad(window);
    auto beside = std::async(std::launch::async, [&] { return RunSmallCalls(window); });
    Tally tally = RunLoad(window);
    small_calls_ = beside.get();
    tally.errors += small_calls_.errors;
    tally.first_error.Update(small_calls_.first_error);
    return tally;
  }

  std::string MoreOfReport() const override {
    if (small_calls_.requests == 0) return "";
    const auto micros = [this](double percentile) {
      return static_cast<double>(small_calls_.latency.Percentile(percentile).count()) / 1e3;
    };
    return absl::StrFormat(
        R"(,"small_requests":%d,"small_p50_us":%.1f,"small_p99_us":%.1f,"small_tail_us":"%s")",
        small_calls_.requests, micros(50), micros(99), FormatTail(small_calls_.latency));
  }

 private:
  std::vector<std::string> Servers() const {
    std::vector<std::string> servers = {server_};
    const size_t port_at = server_.rfind(':') + 1;
    for (size_t i = 1; i < flags_.replicas; ++i) {
      servers.push_back(
          absl::StrCat(server_.substr(0, port_at), std::stoul(server_.substr(port_at)) + i));
    }
    return servers;
  }

  Tally RunLoad(const Window& window) {
    const std::string text(workload_.size, 'x');
    if (workload_.mode == Mode::kOneWay || workload_.mode == Mode::kUpload) {
      asio::io_context io;
      auto tally = asio::co_spawn(io, Stream(text, Load(workload_, window)), asio::use_future);
      io.run();
      return tally.get();
    }
    if (flags_.replicas > 0) {
      return Repeat(
          QuorumPut{PeerGroup::Of(manager_, Servers()).value(), {.count = flags_.replicas}, text},
          window);
    }
    if (workload_.mode == Mode::kGet) {
      std::vector<Pages> memory(workload_.inflight, pages_);
      const BlockRead read{{kGetBlock, manager_.Connection(server_), workload_.size}, memory};
      return CoroutineCallers(read, workload_, window).Run();
    }
    if (flags_.reused)
      return CallReusedListing(manager_.Connection(server_), flags_.caller, workload_, window);
    if (workload_.mode == Mode::kList) return Repeat(kList, uint64_t{kListedObjects}, window);
    if (workload_.mode == Mode::kPut) return Repeat(kPut, block_, window);
    if (flags_.attachment) return Repeat(kEchoBlock, block_, window);
    if (flags_.handler == "compute") return Repeat(kComputeAndEcho, text, window);
    if (flags_.handler == "sleep") return Repeat(kSleepAndEcho, text, window);
    return Repeat(flags_.handler == "lock" ? kLockAndEcho : kEcho, text, window);
  }

  asio::awaitable<Tally> Stream(std::string item, Load load) {
    const auto count = [&](const absl::Status& status) {
      const Clock::time_point now = Clock::now();
      status.ok() ? load.Arrived(now) : load.Failed(status);
      return status.ok() && !load.Over(now);
    };
    if (workload_.mode == Mode::kUpload) {
      auto stream = kUpload.Open(manager_.Connection(server_)).value();
      if (flags_.batched) stream.EnableBatching();
      for (bool more = true; more;) more = count(co_await stream.Write(item));
    } else {
      auto stream = kDownload.Open(manager_.Connection(server_), item).value();
      if (flags_.batched) stream.EnableBatching();
      for (bool more = true; more;) more = count(StatusOfItem(co_await stream.Read()));
    }
    co_return load.tally();
  }

  template <typename Req, typename Resp>
  Tally Repeat(SingleHandler<Req, Resp> handler, const Req& request, const Window& window) {
    const RepeatedCall<Req, Resp> call{handler, manager_.Connection(server_), request};
    return RepeatAs(flags_.caller, call, workload_, window);
  }
  template <typename Call>
  Tally Repeat(const Call& call, const Window& window) {
    if (flags_.caller == "blocking") return CallFromThreads(call, workload_, window);
    return CoroutineCallers(call, workload_, window).Run();
  }

  // The latency counts from the start of each call. A call that takes longer than the interval
  // delays the next one, because a thread that caught up would send calls without a pause.
  Tally RunSmallCalls(const Window& window) {
    const RepeatedCall<std::string, std::string> call{kEcho, manager_.Connection(server_),
                                                      std::string(kSmallCallBytes, 'x')};
    Load load({}, window);
    for (Clock::time_point sent = Clock::now(); !load.Over(sent); sent = Clock::now()) {
      if (const absl::Status status = call.Check(call.Blocking()); !status.ok())
        load.Failed(status);
      load.Answered(sent, Clock::now());
      std::this_thread::sleep_until(sent + flags_.small_calls_every);
    }
    return load.tally();
  }

  const DefaultFlags flags_;
  const Workload workload_;
  const std::string server_;
  Pages pages_;  // outlives the manager, so the attachment needs no release
  Block block_;
  Manager manager_;
  Tally small_calls_;
};

class DefaultSystem final : public System {
 public:
  std::string name() const override { return "default"; }
  std::set<Mode> modes() const override {
    return {Mode::kEcho, Mode::kPut, Mode::kOneWay, Mode::kUpload, Mode::kList, Mode::kGet};
  }
  bool encrypts() const override { return true; }

  void AddServeFlags(CLI::App& serve) override {
    serve.add_flag("--io-thread", server_flags_.io_thread,
                   "run the handlers that respond from memory on the I/O thread");
    serve.add_flag("--shared-response", server_flags_.shared_response,
                   "return one cached listing, instead of building it for each call");
  }

  void AddRunFlags(CLI::App& run) override {
    run.add_option(
           "--caller", flags_.caller,
           "for each call in flight a coroutine (the default), a blocking thread or a callback")
        ->check(CLI::IsMember({"coroutine", "blocking", "callback"}));
    run.add_flag("--attachment", flags_.attachment,
                 "echo an attachment and not a string; a put is always an attachment");
    run.add_flag("--reused", flags_.reused, "the listing is a grid::Reused at both ends");
    run.add_flag("--batched", flags_.batched, "the caller's end of the stream enables batching");
    run.add_flag("--unchecked", flags_.unchecked, "put without the library's checksum");
    run.add_option(
           "--handler", flags_.handler,
           "before it echoes, it computes for 200 us, sleeps for 5 ms, or holds one lock for 1 ms")
        ->check(CLI::IsMember({"echo", "compute", "sleep", "lock"}));
    run.add_option("--replicas", flags_.replicas,
                   "put a string to a quorum of this many servers, on consecutive ports");
    AddManyConnectionsFlag(run, &flags_.many_connections);
    AddDurationFlag(run, "--small-calls-every", &flags_.small_calls_every,
                    "beside the load, another thread makes blocking calls of 512 bytes, as 2ms");
  }

  absl::Status Serve(const Place& place) override {
    BlockStop();
    auto options = Insecure(ManagerOptions{.local = ServerName(place), .log = NullLog()});
    options.tls = {.certificate_file = place.certificate, .key_file = place.certificate};
    Manager manager(std::move(options));
    absl::Status status = RegisterHandlers(manager, server_flags_);
    status.Update(manager.StartListening(place.address).status());
    if (!status.ok()) return status;
    PrintReady(place.address);
    WaitForStop();
    return absl::OkStatus();
  }

  absl::StatusOr<std::unique_ptr<Client>> Connect(const Place& place,
                                                  const Workload& workload) override {
    const bool put = workload.mode == Mode::kPut;
    if (flags_.unchecked && !put) return absl::InvalidArgumentError("--unchecked needs --mode put");
    if (flags_.reused && workload.mode != Mode::kList) {
      return absl::InvalidArgumentError("--reused needs --mode list");
    }
    if (flags_.batched && workload.mode != Mode::kOneWay && workload.mode != Mode::kUpload) {
      return absl::InvalidArgumentError("--batched needs --mode oneway or upload");
    }
    if (flags_.handler != "echo" && (workload.mode != Mode::kEcho || flags_.attachment)) {
      return absl::InvalidArgumentError("--handler works only with an echo of a string");
    }
    if (workload.mode == Mode::kGet && flags_.caller != "coroutine") {
      return absl::InvalidArgumentError("--mode get needs --caller coroutine");
    }
    if (flags_.caller == "callback" && (workload.rate > 0 || flags_.replicas > 0)) {
      return absl::InvalidArgumentError("--caller callback excludes --rate and --replicas");
    }
    if (flags_.many_connections) {
      if (flags_.handler == "echo" && !flags_.attachment)
        return ConnectManyToGrid(place, workload, kEchoId);
      return absl::InvalidArgumentError("--many-connections excludes --handler and --attachment");
    }
    auto client = std::make_unique<DefaultClient>(flags_, place, workload);
    if (absl::Status status = client->Connect(); !status.ok()) return status;
    return client;
  }

 private:
  ServerFlags server_flags_;
  DefaultFlags flags_;
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::DefaultSystem system;
  return grid::bench::Main(system, argc, argv);
}
