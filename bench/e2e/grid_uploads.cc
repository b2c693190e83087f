// bench_grid_uploads: a client uploads one object after another to three servers, with the default
// options: over plain streams that it writes in turn, or to a quorum of two, beside a server that may hang.
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <cstdint>
#include <ctime>
#include <fstream>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "bench/common/address.h"
#include "bench/common/insecure.h"
#include "bench/common/program.h"
#include "bench/common/stop.h"
#include "grid/quorum_stream.h"

namespace grid::bench {
namespace {

// It opens each stream.
struct HangPlan {
  std::string server;  // empty: none hangs
  size_t after = 0;    // messages
  MSGPACK_DEFINE_MAP(server, after);
};
constexpr StreamHandler<HangPlan, WithAttachment<>, NoPayload> kObject{HandlerId{9}};
constexpr size_t kUploadServers = 3;

// Discards the messages. A hung stream is kept until its caller cancels it.
void Receive(const std::shared_ptr<decltype(kObject)::HandlerStream>& stream,
             RequestContext& context, size_t until_hang) {
  if (until_hang == 0)
    return context.OnCancel([stream] { stream->Finish(absl::CancelledError()); });
  stream->Read([stream, &context, until_hang](const auto& message) {
    if (!message.ok() || !message->has_value()) return stream->Finish(message.status());
    Receive(stream, context, until_hang - 1);
  });
}

double ResidentMegabytes() {
  double size = 0, resident = 0;
  std::ifstream("/proc/self/statm") >> size >> resident;
  return resident * static_cast<double>(sysconf(_SC_PAGESIZE)) / 1e6;
}

struct UploadFlags {
  bool plain = false;
  size_t messages = 1;
  std::optional<size_t> hang_after;
};

class UploadClient final : public Client {
 public:
  UploadClient(const UploadFlags& flags, const Workload& workload)
      : flags_(flags), workload_(workload) {}

  absl::Status Start(const std::vector<std::string>& hosts) {
    absl::StatusOr<PeerGroup> group = PeerGroup::Of(manager_, hosts);
    if (!group.ok()) return group.status();
    group_ = *std::move(group);
    for (const std::string& host : hosts) servers_.push_back(manager_.Connection(host));
    if (flags_.hang_after.has_value()) plan_ = {hosts.back(), *flags_.hang_after};
    if (absl::Status started = manager_.Start(); !started.ok()) return started;
    return group_->WaitConnectedBlocking(hosts.size(), std::chrono::seconds(10));
  }

  Tally Run(const Window& window) override {
    asio::io_context io;
    auto tally = asio::co_spawn(io, Measure(window), asio::use_future);
    io.run();
    return tally.get();
  }
  std::string MoreOfReport() const override {
    return absl::StrFormat(",\"cpu_per_upload_us\":%.1f,\"late_growth_mb\":%.1f", cpu_us_,
                           late_growth_mb_);
  }

 private:
  // An upload that ends after the window counts too, because a large one may take longer than that.
  asio::awaitable<Tally> Measure(Window window) {
    Tally tally;
    std::clock_t cpu = 0;
    std::optional<double> halfway_mb;
    for (Clock::time_point begun = Clock::now(); begun < window.end; begun = Clock::now()) {
      if (!halfway_mb.has_value() && begun - window.begin >= window.end - begun)
        halfway_mb = ResidentMegabytes();
      const std::clock_t cpu_before = std::clock();
      auto upload = flags_.plain ? WriteInTurn() : WriteToQuorum();
      tally.first_error = co_await std::move(upload);
      if (!tally.first_error.ok()) {
        ++tally.errors;
        break;
      }
      if (Clock::now() < window.begin) continue;
      ++tally.requests;
      tally.latency.Record(Clock::now() - begun);
      cpu += std::clock() - cpu_before;
    }
    cpu_us_ = 1e6 * static_cast<double>(cpu) / CLOCKS_PER_SEC /
              static_cast<double>(std::max<uint64_t>(tally.requests, 1));
    if (halfway_mb.has_value()) late_growth_mb_ = std::max(ResidentMegabytes() - *halfway_mb, 0.0);
    co_return tally;
  }

  asio::awaitable<absl::Status> WriteToQuorum() {
    auto upload = group_->OpenQuorum(kObject, plan_);
    if (!upload.ok()) co_return upload.status();
    for (size_t i = 0; i < flags_.messages; ++i) {
      const absl::Status written = co_await upload->Write(message_);
      if (!written.ok()) co_return written;
    }
    const auto acks = co_await upload->Finish();
    co_return acks.status();
  }

  asio::awaitable<absl::Status> WriteInTurn() {
    std::vector<decltype(kObject)::CallerStream> streams;
    for (const Connection& server : servers_) {
      auto stream = kObject.Open(server, plan_);
      if (!stream.ok()) co_return stream.status();
      streams.push_back(*std::move(stream));
    }
    for (size_t i = 0; i < flags_.messages * streams.size(); ++i) {
      const absl::Status written = co_await streams[i % streams.size()].Write(message_);
      if (!written.ok()) co_return written;
    }
    for (auto& stream : streams) stream.CloseSend();
    for (auto& stream : streams) {
      const auto end = co_await stream.Read();
      if (!end.ok()) co_return end.status();
    }
    co_return absl::OkStatus();
  }

  const UploadFlags flags_;
  const Workload workload_;
  const std::string bytes_ = std::string(workload_.size, 'x');
  const WithAttachment<> message_{{}, Attachment(AsBytes(bytes_), nullptr)};
  HangPlan plan_;
  Manager manager_{{.client = true, .log = NullLog()}};
  std::optional<PeerGroup> group_;
  std::vector<Connection> servers_;
  double cpu_us_ = 0;
  double late_growth_mb_ = 0;  // of the resident memory, in the second half of the window
};

class GridUploads final : public System {
 public:
  std::string name() const override { return "grid_uploads"; }
  std::set<Mode> modes() const override { return {Mode::kUpload}; }

  void AddRunFlags(CLI::App& run) override {
    run.add_option("--messages", flags_.messages, "of --size bytes in each object");
    CLI::Option* const plain = run.add_flag("--plain", flags_.plain, "write plain streams in turn");
    run.add_option("--hang-after", flags_.hang_after,
                   "messages that the last server reads of each object")
        ->excludes(plain);
  }

  absl::Status Serve(const Place& place) override {
    BlockStop();
    Manager manager(Insecure(ManagerOptions{.local = "http://" + place.address, .log = NullLog()}));
    using HandlerStream = decltype(kObject)::HandlerStream;
    absl::Status status = kObject.Register(
        manager, [&](const HangPlan& plan, HandlerStream stream, RequestContext& context) {
          Receive(std::make_shared<HandlerStream>(std::move(stream)), context,
                  plan.server == manager.local() ? plan.after : SIZE_MAX);
        });
    status.Update(manager.StartListening().status());
    if (!status.ok()) return status;
    PrintReady(place.address);
    WaitForStop();
    return absl::OkStatus();
  }

  // The servers are at the address and at the next two ports.
  absl::StatusOr<std::unique_ptr<Client>> Connect(const Place& place,
                                                  const Workload& workload) override {
    const auto first = ParseEndpoint(place.address);
    if (!first.ok()) return first.status();
    std::vector<std::string> hosts(kUploadServers);
    for (size_t i = 0; i < hosts.size(); ++i)
      hosts[i] = absl::StrCat("http://", first->address().to_string(), ":", first->port() + i);
    auto client = std::make_unique<UploadClient>(flags_, workload);
    if (absl::Status started = client->Start(hosts); !started.ok()) return started;
    return client;
  }

 private:
  UploadFlags flags_;
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::GridUploads uploads;
  return grid::bench::Main(uploads, argc, argv);
}
