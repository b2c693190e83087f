// bench_grid_calls_sends: one member calls another in one of the forms that the README teaches, with
// the default options. Each completion begins the next call.
#include <CLI/CLI.hpp>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/common/deliveries.h"
#include "bench/common/sends.h"
#include "bench/e2e/node_pair.h"
#include "grid/actor/publisher.h"
#include "handlers/single_handler.h"

namespace grid::bench {
namespace {

constexpr SingleHandler<std::string, std::string> kPlainEcho{HandlerId{9}};
constexpr MessageType<std::string, std::string> kEcho{"bench.echo"};
constexpr MessageType<std::string> kNews{"bench.news"};
constexpr size_t kBytes = 128;
constexpr size_t kStartsInFlight = 64;

class Echo final : public Actor {
 public:
  Echo() {
    On(kEcho, [](const std::string& text, ActorContext&) { return text; });
  }
};

class GridCalls final : public SendingSystem {
 public:
  const char* name() const override { return "grid_calls"; }
  size_t bytes() const override { return kBytes; }
  void AddFlags(CLI::App& app) override {
    app.add_option("--port", port_, "the first of two that it listens on")->required();
    app.add_option("--to", form_, "a plain handler, a kept handle, actors by name, or a topic")
        ->check(CLI::IsMember({"plain", "kept", "names", "topic"}));
    app.add_option("--targets", targets_, "actors, or subscribers")->check(CLI::Range(1, 100'000));
  }

  absl::Status Start() override {
    Node& host = nodes_.emplace(port_).host;
    host.Host("bench/echo", [] { return std::make_unique<Echo>(); });
    absl::Status status =
        kPlainEcho.Register(host.manager(), [](const std::string& text) { return text; });
    if (status.ok()) status = nodes_->Start();
    for (size_t i = 0; i < targets_ && status.ok(); ++i) {
      names_.push_back(absl::StrCat("bench/echo/", i));
      if (form_ == "topic")
        status = host.Subscribe("bench/news", kNews, [](const std::string&) {}).status();
    }
    if (!status.ok()) return status;
    if (form_ == "plain") peer_ = nodes_->caller.manager().Connection(host.name());
    if (form_ == "kept") kept_ = nodes_->caller.To(names_[0]);
    if (form_ == "topic") {
      topic_.emplace(
          nodes_->caller.To(Selector::Under(*Path::Parse("bench/news")), Routing::All()));
    }
    // All actors run before the measurement begins.
    Begin(kStartsInFlight, targets_);
    while (!AllEnded() && !failed_) continue;
    return failed_ ? absl::UnavailableError("a call has failed") : absl::OkStatus();
  }

  Tally Run(const Workload& workload, const Window& window) override {
    Load load(workload, window);
    Begin(workload.inflight, UINT64_MAX);
    uint64_t counted = 0;
    for (Clock::time_point now = Clock::now(); !load.Over(now); now = Clock::now()) {
      std::this_thread::sleep_for(std::chrono::milliseconds(5));
      const uint64_t begun = next_;
      load.Arrived(Clock::now(), begun - std::exchange(counted, begun));
    }
    last_ = 0;
    if (!AllEnded() || failed_) load.Failed(absl::UnavailableError("a call has failed"));
    return load.tally();
  }

 private:
  void Begin(size_t lanes, uint64_t calls) {
    next_ = 0;
    last_ = calls;
    lanes_ += lanes;
    for (size_t i = 0; i < lanes; ++i) Next(true);
  }
  bool AllEnded() { return ended_.WaitFor(lanes_); }

  void Next(bool succeeded) {
    if (!succeeded) failed_ = true;
    const uint64_t number = next_++;
    if (!succeeded || number >= last_) return ended_.Add(1);
    const auto done = [this](const auto& result) { Next(result.ok()); };
    if (peer_.has_value()) return kPlainEcho.Call(*peer_, text_, {}, done);
    if (kept_.has_value()) return kept_->Call(kEcho, text_, done);
    if (!topic_.has_value())
      return nodes_->caller.To(names_[number % names_.size()]).Call(kEcho, text_, done);
    topic_->Publish(kNews, text_, [this](const absl::StatusOr<PublishReport>& report) {
      Next(report.ok() && report->reached.size() == targets_);
    });
  }

  int port_ = 0;
  std::string form_ = "names";
  size_t targets_ = 1;
  const std::string text_ = std::string(kBytes, 'x');
  std::vector<std::string> names_;
  std::atomic<uint64_t> next_{0}, last_{0};
  std::atomic<bool> failed_{false};
  uint64_t lanes_ = 0;  // chains of calls that were begun
  Deliveries ended_;
  std::optional<NodePair> nodes_;
  std::optional<Connection> peer_;
  std::optional<Recipients> kept_;
  std::optional<Publisher> topic_;
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::GridCalls calls;
  return grid::bench::MainOfSends(calls, argc, argv);
}
