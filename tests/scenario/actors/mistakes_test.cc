// Guesses of a user about actors and the test kit: each works, or its error or the log names the remedy.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <boost/asio/detached.hpp>
#include <chrono>
#include <functional>
#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

#include "grid/actor/producer.h"
#include "grid/actor/subscriber.h"
#include "grid/sleep.h"
#include "grid/testing/probe.h"
#include "grid/testing/simulation.h"
#include "handlers/delivery.h"

namespace grid::mistakes_test {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr MessageType<int> kNote{"mistakes.note"};
constexpr MessageType<int, std::string> kAsk{"mistakes.ask"};
constexpr char kName[] = "app/news/1";

struct OpenActor final : Actor {
  using Actor::On;
  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    auto base = Actor::OnStart(context);
    const absl::Status status = co_await std::move(base);
    set_up(*this, context);
    co_return status;
  }
  void OnStop(const absl::Status&) override { ++*stops; }

  std::function<void(OpenActor&, ActorContext&)> set_up;
  int* stops = nullptr;
};

class ActorMistakesTest : public ::testing::Test {
 protected:
  template <typename Result>
  Result Await(const auto& start) {
    testing::Probe<Result> result;
    start(result.Handler());
    simulation_.RunUntil([&] { return result.done(); }, Duration::max());
    return std::move(result.value());
  }
  void Start(const ActorFactory& factory, int node = 1, const char* name = kName,
             const ActorOptions& options = {}) {
    ASSERT_TRUE(Await<absl::StatusOr<ActorHandle>>([&](auto done) {
                  simulation_.actors(node).Start(*Name::Parse(name), factory, options, done);
                }).ok());
  }
  ActorFactory With(const std::function<void(OpenActor&, ActorContext&)>& set_up) {
    return [this, set_up] {
      auto actor = std::make_unique<OpenActor>();
      actor->set_up = set_up;
      actor->stops = &stops_;
      return actor;
    };
  }
  absl::Status Publish(int number) {
    return Await<absl::Status>(
        [&](auto done) { simulation_.actors(0).Topic("app/news").Send(kNote, number, done); });
  }
  std::string Ask(milliseconds deadline = seconds(30)) {
    const auto answer = Await<absl::StatusOr<Answer<std::string>>>([&](auto done) {
      simulation_.actors(0).To(kName, {.deadline = deadline}).Call(kAsk, 0, done);
    });
    return answer.ok() ? answer->value : answer.status().ToString();
  }
  size_t Warnings(std::string_view text) {
    return simulation_.cluster().log(1).Count(text, LogLevel::kWarning);
  }

  int stops_ = 0;
  std::vector<int> events_;
  testing::Simulation simulation_{{.nodes = 2,
                                   .network = {.min_latency = std::chrono::microseconds(10),
                                               .max_latency = std::chrono::microseconds(20),
                                               .max_write = std::chrono::microseconds(1)},
                                   .drift = 0}};
};

TEST_F(ActorMistakesTest, AnActorThatAwaitsItselfIsNamedOnce) {
  Start(With([](OpenActor& actor, ActorContext&) {
    actor.On(kNote, [](int left, ActorContext& context) -> asio::awaitable<absl::Status> {
      const Recipients self = context.system().To(kName);
      if (left == 0) co_return absl::OkStatus();
      co_return co_await self.Send(kNote, left - 1);
    });
  }));
  simulation_.actors(0).To(kName).Send(kNote, 1, [](const absl::Status&) {});
  simulation_.RunFor(seconds(9));
  EXPECT_EQ(Warnings("in a circle"), 0u);
  simulation_.RunFor(seconds(60));
  EXPECT_EQ(Warnings("actor app/news/1 has awaited for 10 s while 1 messages queue"), 1u);
  EXPECT_EQ(Warnings("in a circle"), 1u);
}

TEST_F(ActorMistakesTest, ALongWaitWithoutAQueue_AndAQueueWithoutALongWait_AreNotNamed) {
  Start(Hears(kNote, [](const int& time) -> asio::awaitable<absl::Status> {
    co_return co_await grid::Sleep(seconds(time));
  }));
  EXPECT_EQ(Publish(30), absl::OkStatus());
  for (int i = 0; i < 5; ++i)
    simulation_.actors(0).To(kName).Send(kNote, 8, [](const absl::Status&) {});
  simulation_.RunFor(seconds(60));
  EXPECT_EQ(Warnings("has awaited"), 0u);
}

TEST_F(ActorMistakesTest, AConcurrentActorIsNamedOnceAllItsLanesAwait) {
  Start(With([](OpenActor& actor, ActorContext&) {
          actor.On(kNote, [](int, ActorContext&) -> asio::awaitable<absl::Status> {
            co_return co_await grid::Sleep(seconds(50));
          });
        }),
        1, kName, {.concurrency = 2});
  const auto send = [&] {
    simulation_.actors(0).To(kName).Send(kNote, 1, [](const absl::Status&) {});
  };
  send();
  simulation_.RunFor(seconds(15));
  send();
  send();
  simulation_.RunFor(seconds(9));
  EXPECT_EQ(Warnings("has awaited"), 0u);
  simulation_.RunFor(seconds(60));
  EXPECT_EQ(Warnings("has awaited"), 1u);
}

TEST_F(ActorMistakesTest, FailuresOfDetachedMessagesAreLoggedAtALimitedRate) {
  Start(With([](OpenActor&, ActorContext&) {}), 0);
  ActorSystem& system = simulation_.actors(1);
  const auto count = [&](const auto& send, std::string_view text) {
    simulation_.cluster().log(1).Clear();
    for (int i = 0; i < 50; ++i) send();
    simulation_.RunFor(seconds(30));
    return Warnings(text);
  };
  EXPECT_EQ(
      count([&] { system.To("app/none/1").Send(kNote, 1, asio::detached); },
            "message of type \"mistakes.note\" to names(app/none/1) has failed: no actor matches"),
      10u);
  EXPECT_EQ(count([&] { system.To("app/none/1").Send(kNote, 1, [](const absl::Status&) {}); },
                  "has failed"),
            0u);
  EXPECT_EQ(count([&] { system.Topic("app/news").Send(kNote, 1, asio::detached); },
                  "subscribers not reached"),
            10u);
  EXPECT_EQ(count([&] { system.Topic("app/news").Publish(kNote, 1, asio::detached); },
                  "subscribers not reached"),
            10u);
  EXPECT_EQ(count([&] { system.Topic("app/quiet").Send(kNote, 1, asio::detached); }, "has failed"),
            0u);
}

TEST_F(ActorMistakesTest, AProducerLogsRefusedAndAbandonedItems) {
  constexpr MessageType<std::vector<int>> kBatch{"mistakes.batch"};
  auto producer = Producer<int>::Make(simulation_.actors(1).To(kName), kBatch,
                                      {.io = &simulation_.cluster().io(),
                                       .linger = seconds(60),
                                       .max_queue = 3,
                                       .clock = simulation_.cluster().shared_clock()})
                      .value();
  for (int i = 0; i < 3; ++i) producer->Produce(i, [](const absl::Status&) {});
  producer->Produce(3, asio::detached);
  producer.reset();
  simulation_.RunFor(seconds(1));
  EXPECT_EQ(Warnings("to names(app/news/1) has failed: 3 items of"), 1u);
  EXPECT_EQ(Warnings("to names(app/news/1) has failed: it was destroyed with 3 unfinished items"),
            1u);
}

TEST_F(ActorMistakesTest, CoroutineSubscriberHandlesOneMessageAtATime) {
  Start(Hears(kNote, [this](const int& number) -> asio::awaitable<absl::Status> {
    events_.push_back(number);
    (void)co_await grid::Sleep(seconds(1));
    events_.push_back(-number);
    co_return absl::DataLossError("no disk");
  }));
  simulation_.actors(0).Topic("app/news").Send(kNote, 1, [](const absl::Status&) {});
  EXPECT_EQ(Publish(2).code(), absl::StatusCode::kDataLoss);
  EXPECT_THAT(events_, ElementsAre(1, -1, 2, -2));
}

TEST_F(ActorMistakesTest, ErrorsOfTimersAreLogged) {
  Start(With([](OpenActor&, ActorContext& context) {
    const auto plain = [](ActorContext&) { return absl::DataLossError("plain"); };
    const auto awaited = [](ActorContext&) -> asio::awaitable<absl::StatusOr<int>> {
      co_return absl::DataLossError("awaited");
    };
    EXPECT_TRUE(context.Once(seconds(1), plain).ok() && context.Every(seconds(1), awaited).ok());
  }));
  simulation_.RunFor(milliseconds(2'500));
  EXPECT_EQ(Warnings("a timer has failed: DATA_LOSS: plain"), 1u);
  EXPECT_EQ(Warnings("a timer has failed: DATA_LOSS: awaited"), 2u);
}

TEST_F(ActorMistakesTest, ReplyAcceptsAnOkStatus) {
  Start(With([](OpenActor& actor, ActorContext&) {
    actor.On(kNote, [](int, Reply<NoPayload> reply, ActorContext&) { reply(absl::OkStatus()); });
    actor.On(kAsk, [](int, Reply<std::string> reply, ActorContext&) { reply(absl::OkStatus()); });
  }));
  EXPECT_EQ(Publish(1), absl::OkStatus());
  EXPECT_THAT(Ask(), HasSubstr("the handler gave no response"));
}

TEST_F(ActorMistakesTest, HandlerMayReplaceItself) {
  Start(With([](OpenActor& actor, ActorContext&) {
    actor.On(kAsk, [&actor, text = std::string(100, 'a')](int, ActorContext&) {
      actor.On(kAsk, [](int, ActorContext&) { return std::string("second"); });
      return text;
    });
  }));
  EXPECT_EQ(Ask(), std::string(100, 'a'));
  EXPECT_EQ(Ask(), "second");
}

// Programs pass these functions to std::bind or std::mem_fn, so they must not be overloaded.
using VoidCallback = absl::AnyInvocable<void()>;
static_assert(
    std::is_same_v<decltype(&RequestContext::OnCancel), void (RequestContext::*)(VoidCallback)>);
static_assert(
    std::is_same_v<decltype(&RequestContext::OnDrain), void (RequestContext::*)(VoidCallback)>);
static_assert(std::is_same_v<decltype(&Stream::OnDrain), void (Stream::*)(VoidCallback)>);
static_assert(
    std::is_same_v<decltype(&ActorContext::OnCancel), void (ActorContext::*)(VoidCallback)>);
static_assert(
    std::is_same_v<decltype(&LeaseToken::OnLost), void (LeaseToken::*)(VoidCallback) const>);
static_assert(std::is_same_v<decltype(&Manager::WatchPeers),
                             PeerWatch (Manager::*)(std::function<void(const PeerEvent&)>) const>);

TEST_F(ActorMistakesTest, TimeoutBehindARelayingActorMayHaveBeenExecuted) {
  std::vector<Reply<std::string>> hung;
  Start(With([&](OpenActor& actor, ActorContext&) {
    actor.On(kAsk, [&](int relays, Reply<std::string> reply, ActorContext& context) {
      if (relays == 0) return hung.push_back(std::move(reply));
      context.system().To(kName).With(context).Call(
          kAsk, 0,
          [reply = std::move(reply)](const auto& result) mutable { reply(result.status()); });
    });
  }));
  for (int i = 0; i < 10; ++i) {
    const auto answer = Await<absl::StatusOr<Answer<std::string>>>([&](auto done) {
      simulation_.actors(0).To(kName, {.deadline = milliseconds(50)}).Call(kAsk, 1, done);
    });
    EXPECT_EQ(DeliveryOf(answer.status()), Delivery::kMaybeExecuted) << answer.status();
  }
}

TEST_F(ActorMistakesTest, CallThatActorsForwardInACircleExpires) {
  for (const int node : {0, 1}) {
    Start(With([this, node](OpenActor& actor, ActorContext&) {
            actor.On(kAsk, [this, node](int, Reply<std::string> reply, ActorContext& context) {
              events_.push_back(node);
              context.system()
                  .To(node == 0 ? kName : "app/news/0")
                  .With(context)
                  .Call(kAsk, 0, [reply = std::move(reply)](const auto& result) mutable {
                    reply(result.status());
                  });
            });
          }),
          node, node == 0 ? "app/news/0" : kName);
  }
  EXPECT_THAT(Ask(milliseconds(50)), HasSubstr("DEADLINE_EXCEEDED"));
  simulation_.RunFor(seconds(5));
  EXPECT_GT(events_.size(), 10u);
  // A hop costs 1 ms, and the last 10 ms allow up to 80 hops.
  EXPECT_LE(events_.size(), 40u + 80u);
}

TEST_F(ActorMistakesTest, CallToAnUnhostedKindNamesHostAddedKinds) {
  EXPECT_THAT(Ask(), HasSubstr("HostAddedKinds"));
}

TEST_F(ActorMistakesTest, OnlyAnOrderlyStopRunsOnStop) {
  const ActorFactory plain = With([](OpenActor&, ActorContext&) {});
  Start(plain);
  simulation_.Crash(1);
  simulation_.Heal();
  Start(plain, 1, "app/news/2");
  simulation_.cluster().Kill(1);
  simulation_.Heal();
  Start(plain, 1, "app/news/3");
  EXPECT_EQ(stops_, 0);
  simulation_.Stop(1);
  EXPECT_EQ(stops_, 1);
}

TEST(KitMistakesTest, MisuseThrows) {
  testing::Simulation simulation({.nodes = 1});
  for (int i = 0; i < 30; ++i) simulation.ChangeFaults();
  simulation.Heal();
  EXPECT_THROW(simulation.actors(1), std::out_of_range);
  EXPECT_THROW(simulation.cluster().Peer(0, -1), std::out_of_range);
  simulation.Crash(0);
  EXPECT_THROW(simulation.actors(0), std::logic_error);
  EXPECT_THROW(simulation.Crash(0), std::logic_error);
  EXPECT_THROW(simulation.BeginStop(0, nullptr), std::logic_error);
  EXPECT_THROW(simulation.cluster().Peer(0, 0), std::logic_error);
  EXPECT_THROW(testing::Probe<int>().value(), std::logic_error);
}

TEST(KitMistakesTest, FailedStartCanBeRead) {
  testing::Cluster cluster({.names = {"alice", "bob"}, .add_peers = false});
  EXPECT_FALSE(cluster.StartAll());
  EXPECT_THAT(cluster.LogText(), HasSubstr("client = true"));
  const auto start = [] {
    const testing::Simulation simulation({.adjust = [](int node, NodeOptions& options) {
      if (node == 1) options.without = {"no-such-extension"};
    }});
  };
  EXPECT_THAT(start, ::testing::ThrowsMessage<std::runtime_error>(HasSubstr("no-such-extension")));
}

TEST(KitMistakesTest, SimulationRunsWithoutTheFilesOfADeployment_AndNamesThem) {
  const std::string file = "/missing/file";
  const std::vector<NodeOptions> cases = [&] {
    std::vector<NodeOptions> all(6);
    all[0].token_file = all[0].client_token_file = file;
    all[1].jwt_secret_file = file;
    all[1].jwt_audience = "shop";
    all[2].minio_credentials = all[3].operator_token_file = all[4].access_rules = file;
    all[5].dictionaries = {file};
    return all;
  }();
  for (const NodeOptions& options : cases) {
    testing::Simulation simulation({.nodes = 2, .node = options});
    simulation.RunFor(seconds(5));
    EXPECT_EQ(simulation.cluster().Peer(0, 1).state(), ConnectionState::kConnected);
    EXPECT_EQ(simulation.cluster().log(1).Count("can't read " + file), 1u);
  }
}

TEST(KitMistakesTest, SimulationAppliesOrLogsTheAdjustedOptions) {
  testing::Simulation simulation(
      {.drift = 0, .adjust = [](int node, NodeOptions& options) {
         options.manager.timeouts.request = seconds(2);
         if (node != 1) return;
         options.tls_ca = "/missing.pem";
         options.manager.client_interceptors.emplace_back([](InterceptedCall& call) {
           return call.route().handler == HandlerId{9} ? absl::PermissionDeniedError("no")
                                                       : absl::OkStatus();
         });
       }});
  testing::Cluster& cluster = simulation.cluster();
  simulation.RunFor(seconds(5));
  EXPECT_EQ(cluster.log(1).Count("ignores these options: tls_ca"), 1u);
  EXPECT_EQ(cluster.log(0).Count("ignores"), 0u);
  EXPECT_TRUE(absl::IsPermissionDenied(cluster.Call(1, 0, HandlerId{9}, {}).status()));
  simulation.SetCut(0, 2, true);
  const TimePoint begin = cluster.Now();
  EXPECT_TRUE(absl::IsDeadlineExceeded(cluster.Call(0, 2, HandlerId{9}, {}).status()));
  EXPECT_EQ((cluster.Now() - begin) / seconds(1), 2);
}

}  // namespace
}  // namespace grid::mistakes_test
