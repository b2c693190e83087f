// TopicSystem: publishes messages of 128 bytes in bursts, and begins the next burst when every
// subscriber has had the last one. The messages go to the topics in turn.
//
//   bench_<system>_sends --inflight 256 --subscribers 10 --port 9001
#ifndef GRID_BENCH_COMMON_TOPICS_H_
#define GRID_BENCH_COMMON_TOPICS_H_

#include <CLI/CLI.hpp>
#include <cstddef>
#include <string>
#include <vector>

#include "bench/common/deliveries.h"
#include "bench/common/sends.h"

namespace grid::bench {

class TopicSystem : public SendingSystem {
 public:
  static constexpr size_t kBytes = 128;

  size_t bytes() const override { return kBytes; }
  void AddFlags(CLI::App& app) override {
    app.add_option("--port", port_, "the first of two that it listens on")->required();
    app.add_option("--subscribers", subscribers_, "that each get every message")
        ->check(CLI::Range(1, 1'000));
    app.add_option("--topics", topics_, "that each have those subscribers")
        ->check(CLI::Range(1, 100'000));
  }
  Tally Run(const Workload& workload, const Window& window) override {
    Load load(workload, window);
    const std::string message(kBytes, 'x');
    for (Clock::time_point now = Clock::now(); !load.Over(now); now = Clock::now()) {
      if (!Burst(workload.inflight, message)) {
        load.Failed(absl::DataLossError("messages did not come"));
        break;
      }
      load.Arrived(Clock::now(), workload.inflight);
    }
    return load.tally();
  }

 protected:
  virtual void Publish(size_t topic, const std::string& message) = 0;
  // What was published leaves now.
  virtual void Flush() {}

  // Returns whether all subscribers have had the messages.
  bool Burst(size_t messages, const std::string& message) {
    for (size_t i = 0; i < messages; ++i) Publish(published_++ % topics_, message);
    Flush();
    return heard_.WaitFor(published_ * subscribers_);
  }
  // Uses each of many topics once, because the usual warm-up is too short for that.
  absl::Status WarmUpTopics() {
    while (topics_ > 1 && published_ < topics_) {
      if (!Burst(250, std::string(kBytes, 'x')))
        return absl::DataLossError("messages did not come");
    }
    return absl::OkStatus();
  }
  // The topics' names, which all have one length.
  std::vector<std::string> Names(const std::string& prefix) const {
    std::vector<std::string> names(topics_, prefix);
    for (size_t i = 0; topics_ > 1 && i < topics_; ++i) names[i] += std::to_string(100'000 + i);
    return names;
  }

  int port_ = 0;
  size_t subscribers_ = 1, topics_ = 1, published_ = 0;
  Deliveries heard_;
};

}  // namespace grid::bench

#endif  // GRID_BENCH_COMMON_TOPICS_H_
