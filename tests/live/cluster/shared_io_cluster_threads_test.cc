// A cluster's names, members and actors on one io_context that several threads run. For the thread
// sanitizer as much as for what it checks.
#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "grid/actor/actor_system.h"
#include "grid/actor/internal/supervise/kind_host.h"
#include "grid/actor/internal/supervise/patrol.h"
#include "grid/actor/internal/supervise/starter_access.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/actor/kind_starter.h"
#include "grid/actor/producer.h"
#include "tests/directory/hosted_by_hand.h"
#include "tests/directory/registered_members.h"
#include "tests/live/embedding_kit.h"
#include "tests/live/own_address.h"
#include "tests/live/shared_io_kit.h"

namespace grid::live {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr MessageType<int64_t, int64_t> kAddOne{"add"};
constexpr MessageType<std::vector<int64_t>> kAddAll{"add-all"};

// An actor that counts, and is on one thread at a time.
class Adder final : public Actor {
 public:
  Adder() {
    On(kAddOne, [this](int64_t by, ActorContext&) -> absl::StatusOr<int64_t> {
      turns_.Take();
      return total_ += by;
    });
    On(kAddAll, [this](const std::vector<int64_t>& items, ActorContext&) {
      turns_.Take();
      for (const int64_t item : items) total_ += item;
      return absl::OkStatus();
    });
  }

 private:
  Turns turns_;
  int64_t total_ = 0;
};

KindTable Kinds() {
  KindTable kinds;
  EXPECT_TRUE(
      kinds
          .Add({.path = *Path::Parse("live/adder"),
                .factory = [](const StartArguments&) -> absl::StatusOr<std::unique_ptr<Actor>> {
                  return std::make_unique<Adder>();
                }})
          .ok());
  return kinds;
}

// One member, all of it on `io`.
struct SharedIoMember {
  SharedIoMember(asio::io_context& io, const std::vector<std::string>& hosts, size_t number,
                 int threads) {
    ManagerOptions options = NodeOptions(hosts[number]);
    options.io_contexts = {&io};
    manager = std::make_unique<Manager>(options);
    for (const std::string& host : hosts) {
      if (host == manager->local()) continue;
      EXPECT_TRUE(manager->AddPeer(host).ok());
    }
    const std::shared_ptr<LogSink> log = NullLog();
    DirectoryOptions directory;
    directory.io = &io;
    directory.log = log;
    names = *MakeHostedDirectory(*manager, hosts, directory);
    system = *internal::SystemCore::MakeSystem(*manager, *names.directory,
                                               {.io = &io, .threads = threads, .log = log});
    kinds = std::make_unique<KindHost>(Kinds(), internal::SystemCore::Of(*system),
                                       KindHostOptions{.io = &io, .log = log});
    EXPECT_TRUE(kinds->Serve(*manager).ok());
    members = std::make_unique<RegisteredMembers>(
        *names.directory,
        internal::DirectoryMemberOptions{.io = &io,
                                         .member = manager->local(),
                                         .attributes = {{Member::kKinds, kinds->kinds()->Paths()}},
                                         .log = log});
    starter = internal::StarterAccess::Make(*names.directory, *members, *manager,
                                            {.io = &io, .host = kinds.get()});
    EXPECT_TRUE(manager->Start().ok());
    EXPECT_TRUE(manager->Listen(manager->local().substr(7)).ok());
    patrol = *Patrol::Make(*names.directory, *members, *starter,
                           {.io = &io,
                            .path = *Path::Parse("live/adder"),
                            .count = Activation::Count(4).count(),
                            .period = milliseconds(20),
                            .log = log});
    producer = *Producer<int64_t>::Make(Adders(), kAddAll, {.io = &io, .log = log});
  }
  Recipients Adders() { return system->To(Selector::Under(*Path::Parse("live/adder"))); }
  // Its parts, while everything goes on.
  void Drop() {
    producer.reset();
    patrol.reset();
    starter.reset();
    kinds.reset();
    system.reset();
    members.reset();
    names.directory.reset();
    names.server.reset();
  }

  std::unique_ptr<Manager> manager;
  HostedDirectory names;
  std::unique_ptr<ActorSystem> system;
  std::unique_ptr<KindHost> kinds;
  std::unique_ptr<Membership> members;
  std::unique_ptr<KindStarter> starter;
  std::unique_ptr<Patrol> patrol;
  std::unique_ptr<Producer<int64_t>> producer;
};

// The number of the actors' own threads; 0: those of the io_context.
class SharedIoClusterThreads : public ::testing::TestWithParam<int> {};
INSTANTIATE_TEST_SUITE_P(OwnActorThreads, SharedIoClusterThreads, ::testing::Values(0, 2));

TEST_P(SharedIoClusterThreads, ActorsAreFoundStartedAndCalled_AndAllOfItEndsUnderLoad) {
  const std::vector<std::string> hosts = {OwnHost(210), OwnHost(211)};
  for (int round = 0; round < 3; ++round) {
    SCOPED_TRACE("round " + std::to_string(round));
    Turns told;  // completions without an executor of their own
    std::atomic<int> begun{0}, completed{0}, added{0};
    SharedIo host;
    SharedIoMember first(host.io(), hosts, 0, GetParam()), second(host.io(), hosts, 1, GetParam());
    const auto done = [&](const auto& result) {
      told.Take();
      if (result.ok()) ++added;
      ++completed;
    };
    const auto add = [&](SharedIoMember& from, int count) {
      for (int i = 0; i < count; ++i) {
        begun += 3;
        from.starter->Start({.name = *Name::Parse("live/adder/own" + std::to_string(i % 8))},
                            [&](const absl::StatusOr<StartResult>& started) { done(started); });
        from.producer->Produce(i, [&](const absl::Status& sent) {
          told.Take();
          if (sent.ok()) ++added;
          ++completed;
        });
        from.names.directory->Resolve(
            Selector::Under(Path::Root()), seconds(20),
            [&](const absl::StatusOr<Resolution>& found) { done(found); });
      }
    };
    // The patrols' own.
    EXPECT_TRUE(WaitFor(
        [&] { return first.system->Stats().residents + second.system->Stats().residents >= 4; }));
    std::thread other([&] { add(second, 100); });
    add(first, 100);
    other.join();
    EXPECT_TRUE(WaitFor([&] { return completed == begun; })) << completed << " of " << begun;
    EXPECT_GT(added, 0);
    for (SharedIoMember* member : {&first, &second}) {
      auto total = member->Adders().Call(kAddOne, 1, asio::use_future).get();
      EXPECT_TRUE(total.ok()) << total.status();
    }
    // In the middle of the next ones.
    add(first, 20);
    add(second, 20);
    if (round == 0) {
      for (SharedIoMember* member : {&first, &second}) member->manager->StopAsync([] {});
    }
    host.Run([&] { second.Drop(); });
    host.Run([&] { first.Drop(); });
    first.manager->Stop();
    second.manager->Stop();
  }
}

}  // namespace
}  // namespace grid::live
