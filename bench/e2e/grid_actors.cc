// bench_grid_actors: a client Node calls an actor on a member, in two processes.
#include <boost/asio/post.hpp>
#include <latch>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "bench/common/insecure.h"
#include "bench/common/program.h"
#include "bench/common/stop.h"
#include "bench/e2e/grid_lane.h"
#include "bench/e2e/grid_place.h"
#include "bench/e2e/io_threads.h"
#include "grid/base/log.h"
#include "grid/node.h"

namespace grid::bench {
namespace {

class EchoActor final : public Actor {
 public:
  EchoActor() {
    On(kActorEcho,
       [](const std::string& text, ActorContext&) -> absl::StatusOr<std::string> { return text; });
  }
};

class ActorClient final : public Client {
 public:
  explicit ActorClient(const std::string& server)
      : node_({.members = {server},
               .client = true,
               .manager = {.log = NullLog(), .io_contexts = {&threads_.at(0)}}}) {}

  absl::Status Start(const Workload& workload) {
    if (absl::Status started = node_.Start(); !started.ok()) return started;
    const Recipients echo = node_.To("bench/echo/1");
    lane_ = MakeEchoLane({.io = &threads_.at(0), .actor = echo}, workload);
    return echo.CallBlocking(kActorEcho, "activate").status();
  }

  Tally Run(const Window& window) override {
    std::latch done(1);
    boost::asio::post(threads_.at(0),
                      [&] { lane_->Start(window, [&done] { done.count_down(); }); });
    done.wait();
    return lane_->tally();
  }

 private:
  IoThreads threads_{1};
  std::unique_ptr<Lane> lane_;  // outlives the calls that the node cancels
  Node node_;
};

class ActorBenchmark final : public System {
 public:
  std::string name() const override { return "grid actor"; }
  std::set<Mode> modes() const override { return {Mode::kEcho}; }

  absl::Status Serve(const Place& place) override {
    BlockStop();
    Node node({.local = ServerName(place.address),
               .actor_threads = 1,
               .manager = Insecure(ManagerOptions{.log = NullLog()})});
    node.Host({.path = *Path::Parse("bench/echo"),
               .factory = KindFactory([] { return std::make_unique<EchoActor>(); }),
               .activation = Activation::OnCall(),
               .options = {.mailbox = {.capacity = 100'000}}});
    if (absl::Status started = node.Start(); !started.ok()) return started;
    PrintReady(place.address);
    WaitForStop();
    return absl::OkStatus();
  }

  absl::StatusOr<std::unique_ptr<Client>> Connect(const Place& place,
                                                  const Workload& workload) override {
    auto client = std::make_unique<ActorClient>(ServerName(place.address));
    if (absl::Status started = client->Start(workload); !started.ok()) return started;
    return client;
  }
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::ActorBenchmark benchmark;
  return grid::bench::Main(benchmark, argc, argv);
}
