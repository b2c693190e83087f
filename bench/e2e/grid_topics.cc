// bench_grid_topics_sends: one member publishes to subscribers on another one, with the default
// options. Like the publishers of other systems, it asks for no report.
#include <iostream>
#include <optional>
#include <string>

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
    for (size_t i = 0; i < subscribers_ && status.ok(); ++i) {
      status =
          nodes_->host.Subscribe("bench/news", kNews, [this](const std::string&) { heard_.Add(1); })
              .status();
    }
    topic_.emplace(nodes_->caller.To(Selector::Under(*Path::Parse("bench/news")), Routing::All()));
    return status;
  }

 private:
  void Publish(const std::string& message) override {
    topic_->Send(kNews, message, [](const absl::Status& status) {
      // The last burst may still wait for its acknowledgement when the nodes stop.
      if (!status.ok() && !absl::IsCancelled(status) && !absl::IsUnavailable(status)) {
        std::cerr << "a publication failed: " << status << "\n";
      }
    });
  }

  std::optional<NodePair> nodes_;
  std::optional<Publisher> topic_;
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::GridTopics topics;
  return grid::bench::MainOfSends(topics, argc, argv);
}
