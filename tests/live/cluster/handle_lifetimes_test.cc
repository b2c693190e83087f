// Every public handle may be destroyed before or after its Node, and fails with a status once the
// Node has gone. AddressSanitizer finds what a plain build may survive.
#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/deferred.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "grid/actor/kind_starter.h"
#include "grid/actor/producer.h"
#include "grid/actor/publisher.h"
#include "grid/actor/subscriber.h"
#include "grid/loop/call_gate.h"
#include "grid/node.h"
#include "grid/sleep.h"
#include "handlers/internal/wake_batch.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/live/own_address.h"

namespace grid {
namespace {

using namespace std::chrono_literals;

constexpr SingleHandler<int, int> kEchoNumber{HandlerId{100}};
constexpr StreamHandler<NoPayload, int, int> kSilentStream{HandlerId{101}};
constexpr MessageType<int, int> kKeptQuestion{"lifetime.question"};
constexpr MessageType<std::vector<int>> kNumberBatch{"lifetime.batch"};

// Uses the handle that it holds. Handles whose use has no outcome return an error.
using UseHandle = std::function<absl::Status()>;

template <typename Handle, typename Use>
UseHandle Keep(Handle handle, Use use) {
  return [held = std::make_shared<Handle>(std::move(handle)), use] { return use(*held); };
}

template <typename Watcher>
UseHandle KeepWatcher(absl::StatusOr<Watcher> watcher) {
  return Keep(std::move(watcher).value(),
              [](Watcher& held) { return held.Next(asio::use_future).get().status(); });
}

class HandleLifetimesTest : public ::testing::Test {
 protected:
  // Passes on the Reply of its first message.
  class ReplyForwarder final : public Actor {
   public:
    explicit ReplyForwarder(std::promise<Reply<int>>& kept) {
      On(kKeptQuestion,
         [&kept](int, Reply<int> reply, ActorContext&) { kept.set_value(std::move(reply)); });
    }
  };

  void TearDown() override {
    work_.reset();
    thread_.join();
  }
  std::unique_ptr<Node> Start(size_t member) const {
    NodeOptions options{.local = members_[member], .members = members_, .start_timeout = 0s};
    options.manager.log = NullLog();
    options.drain_timeout = 100ms;
    auto node = std::make_unique<Node>(std::move(options));
    EXPECT_TRUE(
        kEchoNumber.Register(node->manager(), [](int number, RequestContext&) { return number; })
            .ok());
    EXPECT_TRUE(kSilentStream
                    .Register(node->manager(),
                              [](auto& stream, RequestContext&) -> asio::awaitable<absl::Status> {
                                const auto read = co_await stream.Read();
                                co_return read.status();
                              })
                    .ok());
    EXPECT_TRUE(node->Start().ok());
    return node;
  }

  std::map<std::string, UseHandle> HandlesOf(Node& node, const std::string& realm) {
    const auto name = [&](const char* key) { return *Name::Parse(realm + "/k/" + key); };
    const auto call = [](const auto& to) { return kEchoNumber.CallBlocking(to, 1).status(); };
    const auto no_outcome = [](const auto&) { return absl::UnknownError("it has no outcome"); };
    const Selector all = Selector::Under(*Path::Parse(realm + "/k"));
    const Connection peer = node.manager().Connection(members_[1]);
    EXPECT_TRUE(peer.WaitConnected(60s, asio::use_future).get().ok());

    std::map<std::string, UseHandle> handles;
    handles["connection"] = Keep(peer, call);
    handles["subroute"] = Keep(peer.Subroute("disk"), call);
    handles["group"] =
        Keep(node.Group().value(), [=](const PeerGroup& group) { return call(group.Any()); });
    handles["listed group"] = Keep(PeerGroup::Of(node.manager(), {members_[1]}).value(),
                                   [=](const PeerGroup& group) { return call(group.Hedged()); });
    handles["stream"] = Keep(kSilentStream.Open(peer, {}).value(), [](auto& stream) {
      return stream.Read(asio::use_future).get().status();
    });
    handles["peer watch"] = Keep(node.manager().WatchPeers([](const PeerEvent&) {}), no_outcome);
    handles["watcher of members"] = KeepWatcher(node.members().Watch());
    handles["watcher of state"] = KeepWatcher(node.state().Watch("key"));
    handles["watcher of names"] = KeepWatcher(node.directory().Watch(all));
    handles["registration"] =
        Keep(node.directory()
                 .Register(name("plain"), Holding::kExclusive, {}, 60s, asio::use_future)
                 .get()
                 .value(),
             [](Registration& held) { return held.Update({}, 1s, asio::use_future).get(); });
    handles["mailbox"] =
        Keep(node.actors().OpenMailbox(name("box"), {}, asio::use_future).get().value(),
             [](Mailbox& box) { return box.Receive(asio::use_future).get().status(); });

    std::promise<Reply<int>>& kept = replies_[realm];
    handles["actor"] =
        Keep(node.actors()
                 .Start(
                     name("forwarder"), [&kept] { return std::make_unique<ReplyForwarder>(kept); },
                     {}, asio::use_future)
                 .get()
                 .value(),
             [](const ActorHandle& actor) {
               actor.Stop(StopMode::kKill, asio::use_future).wait();
               return actor.Update({}, 1s, asio::use_future).get();
             });
    const Recipients forwarder = node.To(name("forwarder").text());
    forwarder.Call(kKeptQuestion, 1, [](const absl::StatusOr<Answer<int>>&) {});
    handles["reply"] = Keep(kept.get_future().get(), [=](Reply<int>& reply) {
      reply(1);
      return no_outcome(reply);
    });
    handles["recipients"] = Keep(forwarder, [](const Recipients& to) {
      return to.Call(kKeptQuestion, 1, asio::use_future).get().status();
    });
    const Publisher publisher(node.To(all, Routing::All()));
    handles["publisher"] = Keep(publisher, [](const Publisher& to) {
      return to.Send(kNumberBatch, {1}, asio::use_future).get();
    });
    handles["producer"] =
        Keep(Producer<int>::Make(publisher, kNumberBatch, {.io = &io_, .log = NullLog()}).value(),
             [](const auto& producer) { return producer->Produce(1, asio::use_future).get(); });
    return handles;
  }

  const std::vector<std::string> members_ = {live::OwnHost(0), live::OwnHost(1)};
  std::map<std::string, std::promise<Reply<int>>> replies_;
  asio::io_context io_;
  asio::executor_work_guard<asio::io_context::executor_type> work_{io_.get_executor()};
  std::thread thread_{[this] { io_.run(); }};
};

TEST_F(HandleLifetimesTest, HandlesEndBeforeOrAfterTheirNode) {
  std::unique_ptr<Node> node = Start(0);
  const std::unique_ptr<Node> peer = Start(1);
  HandlesOf(*node, "before").clear();
  std::map<std::string, UseHandle> unused = HandlesOf(*node, "unused");
  std::map<std::string, UseHandle> used = HandlesOf(*node, "used");
  node = nullptr;
  unused.clear();
  for (auto& [kind, use] : used) {
    SCOPED_TRACE(kind);
    EXPECT_FALSE(use().ok());
    use = nullptr;
  }
}

// A member that is destroyed without Stop. A destructor that hangs fails by the test's time limit.
class NodeDestructorTest : public ::testing::Test {
 protected:
  // Waits until it is cancelled: in OnStart if its key is "start", otherwise in its stop hook.
  class Sleeper final : public Actor {
   public:
    explicit Sleeper(std::promise<void>& asleep) : asleep_(asleep) {
      On(kNumberBatch, [](const std::vector<int>&, ActorContext&) { return absl::OkStatus(); });
      BeforeStop([this](ActorContext&) { return SleepUntilKilled(); });
    }
    asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
      if (context.name() == SleeperName("start")) return SleepUntilKilled();
      return {};
    }

   private:
    asio::awaitable<absl::Status> SleepUntilKilled() {
      asleep_.set_value();
      co_return co_await grid::Sleep(1h);
    }

    std::promise<void>& asleep_;
  };

  static Name SleeperName(const std::string& key) { return *Name::Parse("test/sleeper/" + key); }

  // A dropped completion makes `get` throw.
  template <typename Result>
  static void ExpectCompletion(std::future<Result>& result) {
    ASSERT_TRUE(result.wait_for(60s) == std::future_status::ready);
    result.get().IgnoreError();
  }

  std::unique_ptr<Node> StartMember(int actor_threads = -1) {
    NodeOptions options{.local = host_, .members = {host_}};
    options.actor_threads = actor_threads;
    options.manager.log = NullLog();
    auto node = std::make_unique<Node>(std::move(options));
    node->Host("test/sleeper", [this] { return std::make_unique<Sleeper>(asleep_); });
    EXPECT_TRUE(node->Start().ok());
    return node;
  }
  std::unique_ptr<Node> StartClient() const {
    NodeOptions options{.members = {host_}, .client = true};
    options.manager.log = NullLog();
    auto node = std::make_unique<Node>(std::move(options));
    EXPECT_TRUE(node->Start().ok());
    return node;
  }
  std::future<absl::StatusOr<ActorHandle>> StartSleeper(Node& node, const std::string& key) {
    const ActorFactory factory = [this] { return std::make_unique<Sleeper>(asleep_); };
    ActorOptions options;
    options.stop_timeout = 1h;
    return node.actors().Start(SleeperName(key), factory, options, asio::use_future);
  }

  const std::string host_ = live::OwnHost(0);
  std::promise<void> asleep_;
};

TEST_F(NodeDestructorTest, CancelsAStartThatAClientHasCaused) {
  std::unique_ptr<Node> member = StartMember();
  std::unique_ptr<Node> client = StartClient();
  while (client->members().View()->Find(member->name()) == nullptr) std::this_thread::yield();
  auto sent = client->To("test/sleeper/start").Send(kNumberBatch, {1}, asio::use_future);
  asleep_.get_future().wait();
  member = nullptr;
  client = nullptr;
  EXPECT_FALSE(sent.get().ok());
}

TEST_F(NodeDestructorTest, CancelsAStopThatAClientHasRequested) {
  std::unique_ptr<Node> member = StartMember();
  const std::unique_ptr<Node> client = StartClient();
  const ActorHandle actor = StartSleeper(*member, "hook").get().value();
  auto ended = actor.WaitStopped(asio::use_future);
  ASSERT_TRUE(client->manager().Connection(host_).WaitConnected(60s, asio::use_future).get().ok());
  const StopRequest request{.name = SleeperName("hook"), .member = host_, .limit = 1h};
  auto stopped = client->starter().Stop(request, asio::use_future);
  asleep_.get_future().wait();
  member = nullptr;
  EXPECT_FALSE(stopped.get().ok());
  ExpectCompletion(ended);
}

TEST_F(NodeDestructorTest, CompletesOperationsThatRunBesideIt) {
  for (int round = 0; round < 10; ++round) {
    std::unique_ptr<Node> member = StartMember();
    std::vector<ActorHandle> actors;
    std::vector<std::future<absl::Status>> waits;
    for (int i = 0; i < 20; ++i) {
      actors.push_back(StartSleeper(*member, "running" + std::to_string(i)).get().value());
      waits.push_back(actors.back().WaitStopped(asio::use_future));
    }
    Mailbox box =
        member->actors().OpenMailbox(SleeperName("box"), {}, asio::use_future).get().value();
    auto received = box.Receive(asio::use_future);
    const StopRequest request{.name = SleeperName("remote"), .member = live::OwnHost(1)};
    std::vector<std::future<absl::StatusOr<ActorHandle>>> starts;
    std::vector<std::future<absl::StatusOr<StopResult>>> stops;
    for (int i = 0; i < 20 * round; ++i) {
      starts.push_back(StartSleeper(*member, "starting" + std::to_string(i)));
      stops.push_back(member->starter().Stop(request, asio::use_future));
    }

    std::thread destroyer([&member] { member = nullptr; });
    for (const ActorHandle& actor : actors) {
      waits.push_back(actor.Stop(StopMode::kKill, asio::use_future));
      std::this_thread::yield();
    }
    box.Close();
    destroyer.join();

    for (auto& result : waits) ExpectCompletion(result);
    for (auto& result : starts) ExpectCompletion(result);
    for (auto& result : stops) ExpectCompletion(result);
    ExpectCompletion(received);
  }
}

TEST_F(NodeDestructorTest, FailsDeferredOperationsThatBeginAfterIt) {
  std::unique_ptr<Node> member = StartMember();
  const Name name = SleeperName("late");
  const ActorOptions options;
  const StartRequest start_request{.name = name};
  const StopRequest stop_request{.name = name, .member = host_};
  auto open = member->actors().OpenMailbox(name, options, asio::deferred);
  auto stop_all = member->actors().Stop(asio::deferred);
  auto start = member->starter().Start(start_request, asio::deferred);
  auto stop = member->starter().Stop(stop_request, asio::deferred);
  member = nullptr;
  EXPECT_TRUE(absl::IsFailedPrecondition(std::move(open)(asio::use_future).get().status()));
  EXPECT_TRUE(absl::IsFailedPrecondition(std::move(stop_all)(asio::use_future).get()));
  EXPECT_TRUE(absl::IsCancelled(std::move(start)(asio::use_future).get().status()));
  EXPECT_TRUE(absl::IsCancelled(std::move(stop)(asio::use_future).get().status()));
}

TEST_F(NodeDestructorTest, CompletesLocalSendsBesideItWithoutActorThreads) {
  for (int round = 0; round < 5; ++round) {
    std::unique_ptr<Node> member = StartMember(/*actor_threads=*/0);
    ASSERT_TRUE(StartSleeper(*member, "busy").get().ok());
    const Recipients actor = member->To("test/sleeper/busy");
    const auto send = [&] { return actor.Send(kNumberBatch, {1}, asio::use_future).get().ok(); };
    ASSERT_TRUE(send());
    std::thread destroyer([&member] { member = nullptr; });
    while (send()) std::this_thread::yield();
    destroyer.join();
  }
}

void PostForEver(const asio::any_io_executor& executor) {
  asio::post(executor, [executor] { PostForEver(executor); });
}

TEST_F(NodeDestructorTest, AbandonsAnEndlessChainOfPostsWithoutActorThreads) {
  std::promise<void> posting;
  std::unique_ptr<Node> member = StartMember(/*actor_threads=*/0);
  const ActorFactory factory = internal::SubscriberFactory(
      kNumberBatch, {}, [&posting](const std::vector<int>&, ActorContext& context) {
        PostForEver(context.executor());
        posting.set_value();
        return absl::OkStatus();
      });
  const ActorOptions options;
  ASSERT_TRUE(
      member->actors().Start(SleeperName("busy"), factory, options, asio::use_future).get().ok());
  ASSERT_TRUE(member->To("test/sleeper/busy").Send(kNumberBatch, {1}, asio::use_future).get().ok());
  posting.get_future().wait();
  member = nullptr;
}

// The open batch stands for an I/O thread of another manager.
TEST_F(NodeDestructorTest, LeavesNoWakeUpInABatchWithoutActorThreads) {
  std::promise<void> received;
  std::unique_ptr<Node> member = StartMember(/*actor_threads=*/0);
  const ActorFactory factory = Hears(kNumberBatch, [&received](const std::vector<int>& numbers) {
    if (numbers.at(0) == 2) received.set_value();
  });
  const ActorOptions options;
  ASSERT_TRUE(
      member->actors().Start(SleeperName("idle"), factory, options, asio::use_future).get().ok());
  const Recipients actor = member->To("test/sleeper/idle");
  ASSERT_TRUE(actor.Send(kNumberBatch, {1}, asio::use_future).get().ok());
  // This start uses the same thread, so the first actor is idle afterwards.
  ASSERT_TRUE(StartSleeper(*member, "other").get().ok());
  internal::WakeBatch::Begin();
  actor.Send(kNumberBatch, {2}, [](const absl::Status&) {});
  EXPECT_TRUE(received.get_future().wait_for(30s) == std::future_status::ready);
  std::thread([&member] { member = nullptr; }).join();
  internal::WakeBatch::End();
}

TEST_F(NodeDestructorTest, CompletionMayDestroyItsMailboxDuringReceive) {
  const std::unique_ptr<Node> member = StartMember();
  for (int round = 0; round < 100; ++round) {
    const Name name = SleeperName("box" + std::to_string(round));
    auto box = std::make_unique<Mailbox>(
        member->actors().OpenMailbox(name, {}, asio::use_future).get().value());
    box->Close();
    std::promise<void> destroyed;
    const std::future<void> done = destroyed.get_future();
    box->Receive([&box, destroyed = std::move(destroyed)](const absl::StatusOr<Letter>&) mutable {
      box = nullptr;
      destroyed.set_value();
    });
    done.wait();
  }
}

TEST(CallGateTest, CloseWaitsForACallOnAnotherThread) {
  using Pass = internal::CallGate::Pass;
  internal::CallGate gate;
  std::promise<void> entered, refused;
  std::atomic<bool> finished{false};
  std::thread caller([&] {
    const Pass pass(gate);
    entered.set_value();
    refused.get_future().wait();
    const Pass nested(gate);
    EXPECT_TRUE(static_cast<bool>(nested));
    finished = true;
  });
  entered.get_future().wait();
  std::thread closer([&] {
    gate.Close();
    EXPECT_TRUE(finished.load());
  });
  for (bool admitted = true; admitted; std::this_thread::yield()) {
    const Pass pass(gate);
    admitted = static_cast<bool>(pass);
  }
  refused.set_value();
  caller.join();
  closer.join();
}

TEST(CallGateTest, CallCanCloseAndDestroyItsOwnGate) {
  auto gate = std::make_unique<internal::CallGate>();
  internal::CallGate other;
  const internal::CallGate::Pass outer(*gate), unrelated(other), inner(*gate);
  gate->Close();
  gate = nullptr;
  EXPECT_FALSE(outer || inner);
  EXPECT_TRUE(static_cast<bool>(unrelated));
}

}  // namespace
}  // namespace grid
