// bench_grid_starts_sends: one member calls actors of another one that do not run yet, each of which
// starts for that.
#include <CLI/CLI.hpp>
#include <atomic>
#include <memory>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "bench/common/deliveries.h"
#include "bench/common/sends.h"
#include "bench/e2e/node_pair.h"

namespace grid::bench {
namespace {

constexpr MessageType<uint64_t, uint64_t> kAdd{"bench.add"};

class Adder final : public Actor {
 public:
  Adder() {
    On(kAdd, [this](uint64_t by, ActorContext&) { return total_ += by; });
  }

 private:
  uint64_t total_ = 0;
};

class GridStarts final : public SendingSystem {
 public:
  const char* name() const override { return "grid_starts"; }
  void AddFlags(CLI::App& app) override {
    app.add_option("--port", port_, "the first of two that it listens on")->required();
  }

  absl::Status Start() override {
    nodes_.emplace(port_);
    nodes_->host.Host("bench/fresh", [] { return std::make_unique<Adder>(); });
    return nodes_->Start();
  }

  Tally Run(const Workload& workload, const Window& window) override {
    Load load(workload, window);
    uint64_t started = 0;
    for (Clock::time_point now = Clock::now(); !load.Over(now); now = Clock::now()) {
      for (size_t i = 0; i < workload.inflight; ++i) {
        nodes_->caller.To(absl::StrCat("bench/fresh/", ++started))
            .Call(kAdd, 1, [this](const absl::StatusOr<Answer<uint64_t>>& answer) {
              if (!answer.ok()) ++failed_;
              answered_.Add(1);
            });
      }
      if (!answered_.WaitFor(started) || failed_ > 0) {
        load.Failed(absl::UnavailableError("some did not start"));
        break;
      }
      load.Arrived(Clock::now(), workload.inflight);
    }
    return load.tally();
  }

 private:
  int port_ = 0;
  Deliveries answered_;
  std::atomic<uint64_t> failed_{0};
  std::optional<NodePair> nodes_;
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::GridStarts starts;
  return grid::bench::MainOfSends(starts, argc, argv);
}
