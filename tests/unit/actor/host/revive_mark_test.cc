// The order in which the directory gets the mark "started" of a revivable actor, and its release.
#include <gtest/gtest.h>

#include <boost/asio/detached.hpp>
#include <chrono>
#include <memory>
#include <utility>

#include "grid/actor/actor_system.h"
#include "grid/actor/internal/host/actor_host.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/directory/internal/client/directory_client.h"
#include "grid/testing/cluster.h"
#include "tests/directory/answering_backend.h"

namespace grid::revive_mark {
namespace {

// As with etcd, a later request can overtake an update.
struct SlowUpdates final : AnsweringBackend {
  using AnsweringBackend::AnsweringBackend;
  void Renew(LeaseCall, Duration, Done<LeaseGrant> done) override {
    Answer(std::move(done), LeaseGrant());
  }
  void Register(RegisterCall call, Duration, Done<Entry> done) override {
    Answer(std::move(done), Entry{.name = call.name, .epoch = 1, .attributes = call.attributes});
  }
  void Update(UpdateCall, Duration, StatusDone done) override { update = std::move(done); }
  void Deregister(DeregisterCall, Duration, StatusDone done) override {
    released = true;
    Answer(std::move(done));
  }
  void FinishUpdate() { Answer(std::move(update)); }

  StatusDone update;
  bool released = false;
};

TEST(ReviveMarkTest, ReleaseOfAStoppedActorFollowsItsMark) {
  testing::Cluster cluster({.nodes = 1});
  ASSERT_TRUE(cluster.StartAll());
  auto owned = std::make_unique<SlowUpdates>(cluster.io());
  SlowUpdates& backend = *owned;
  const auto directory = MakeDirectory({.io = &cluster.io(),
                                        .member = cluster.name(0),
                                        .clock = cluster.shared_clock(),
                                        .process = std::make_shared<ProcessId>()},
                                       std::move(owned))
                             .value();
  const auto system = internal::SystemCore::MakeSystem(
                          cluster.manager(0), *directory,
                          {.io = &cluster.io(), .threads = 0, .clock = cluster.shared_clock()})
                          .value();
  struct Job final : Actor {};
  system->Start(
      *Name::Parse("work/job/1"), [] { return std::make_unique<Job>(); },
      {.attributes = {{internal::kReviveMark, internal::kMarkStarting}}},
      [](const absl::StatusOr<ActorHandle>& job) {
        job.value().Stop(StopMode::kAfterCurrent, asio::detached);
      });
  cluster.RunFor(std::chrono::seconds(1));
  ASSERT_TRUE(backend.update != nullptr);
  EXPECT_FALSE(backend.released);
  backend.FinishUpdate();
  cluster.RunFor(std::chrono::milliseconds(1));
  EXPECT_TRUE(backend.released);
}

}  // namespace
}  // namespace grid::revive_mark
