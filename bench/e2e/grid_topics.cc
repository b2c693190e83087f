// bench_grid_topics_sends: one member publishes to subscribers on another one, with the default
// options. Like the publishers of other systems, it asks for no report.
#include <iostream>
#include <optional>
#include <string>
#include <vector>

#include "bench/common/topics.h"
#include "bench/e2e/node_pair.h"
#include "grid/actor/publisher.h"

namespace grid::bench {
namespace {

constexpr MessageType<std::string> kNews{"bench.news"};

class GridTopics final : public TopicSystem {
 public:
  const char* name() const override { return "grid_topics"; }

  absl::Status Start() override {
    absl::Status status = nodes_.emplace(port_).Start();
    for (const std::string& topic : Names("bench/news")) {
      for (size_t i = 0; i < subscribers_ && status.ok(); ++i) {
        status = nodes_->host.Subscribe(topic, kNews, [this](const std::string&) { heard_.Add(1); })
                     .status();
      }
      // Not Node::Topic, because this program is also built with the last release.
      publishers_.emplace_back(
          nodes_->caller.To(Selector::Under(*Path::Parse(topic)), Routing::All()));
    }
    return status.ok() ? WarmUpTopics() : status;
  }

 private:
  void Publish(size_t topic, const std::string& message) override {
    publishers_[topic].Send(kNews, message, [](const absl::Status& status) {
      // The last burst may still wait for its acknowledgement when the nodes stop.
      if (!status.ok() && !absl::IsCancelled(status) && !absl::IsUnavailable(status)) {
        std::cerr << "a publication failed: " << status << "\n";
      }
    });
  }

  std::optional<NodePair> nodes_;
  std::vector<Publisher> publishers_;
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::GridTopics topics;
  return grid::bench::MainOfSends(topics, argc, argv);
}
