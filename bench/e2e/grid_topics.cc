// bench_grid_topics_sends: one member publishes to subscribers on another one, over a connection.
#include <boost/asio/use_future.hpp>
#include <iostream>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "bench/common/topics.h"
#include "bench/e2e/io_threads.h"
#include "grid/actor/actor_system.h"
#include "grid/actor/publisher.h"
#include "grid/actor/subscriber.h"
#include "grid/base/log.h"
#include "grid/directory/local_directory.h"
#include "grid/manager.h"

namespace grid::bench {
namespace {

constexpr MessageType<std::string> kNews{"bench.news"};

class GridTopics final : public TopicSystem {
 public:
  const char* name() const override { return "grid_topics"; }

  absl::Status Start() override {
    for (size_t i = 0; i < 2; ++i) {
      if (absl::Status status = Make(i); !status.ok()) return status;
    }
    absl::Status status = ends_[0].manager->AddPeer(ends_[1].manager->local());
    status.Update(ends_[1].manager->AddPeer(ends_[0].manager->local()));
    for (End& end : ends_) {
      status.Update(end.manager->Start());
      status.Update(end.manager->Listen().status());
    }
    ActorOptions subscriber{.holding = Holding::kShared};
    subscriber.mailbox.capacity = 1'000'000;  // any burst
    for (size_t i = 0; i < subscribers_ && status.ok(); ++i) {
      status = ends_[1]
                   .actors
                   ->Start(*Name::Parse(absl::StrCat("bench/news/", i)),
                           Hears(kNews, [this](const std::string&) { heard_.Add(1); }), subscriber,
                           asio::use_future)
                   .get()
                   .status();
    }
    if (!status.ok()) return status;
    CallPolicy policy;
    policy.acknowledge = Acknowledgement::kDelivered;
    topic_.emplace(
        ends_[0].actors->To(Selector::Under(*Path::Parse("bench/news")), Routing::All(), policy),
        PublisherOptions{.max_under_way = 1'000, .max_queue = 1'000'000});
    return ends_[0]
        .manager->Connection(ends_[1].manager->local())
        .WaitConnected(std::chrono::seconds(10), asio::use_future)
        .get();
  }

 private:
  struct End {
    std::unique_ptr<Manager> manager;
    std::unique_ptr<Directory> names;
    std::unique_ptr<ActorSystem> actors;
  };

  absl::Status Make(size_t number) {
    End& end = ends_[number];
    asio::io_context& io = threads_.at(number);
    ManagerOptions options;
    options.local = absl::StrCat("http://127.0.0.1:", port_ + static_cast<int>(number));
    options.log = NullLog();
    options.io_contexts = {&io};
    end.manager = std::make_unique<Manager>(options);
    DirectoryOptions member;
    member.io = &io;
    member.member = options.local;
    auto names = table_.Join(std::move(member));
    if (!names.ok()) return names.status();
    end.names = *std::move(names);
    auto actors =
        ActorSystem::Make(*end.manager, *end.names, {.io = &io, .threads = 0, .log = NullLog()});
    if (!actors.ok()) return actors.status();
    end.actors = *std::move(actors);
    return absl::OkStatus();
  }
  void Publish(const std::string& message) override {
    topic_->Publish(kNews, message, [](const absl::StatusOr<PublishReport>& report) {
      const absl::Status status = report.ok() ? report->status() : report.status();
      if (!status.ok()) std::cerr << "a publication failed: " << status << "\n";
    });
  }

  IoThreads threads_{2};
  LocalDirectory table_{LocalDirectoryOptions{.io = &threads_.at(0)}};
  End ends_[2];
  std::optional<Publisher> topic_;
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::GridTopics topics;
  return grid::bench::MainOfSends(topics, argc, argv);
}
