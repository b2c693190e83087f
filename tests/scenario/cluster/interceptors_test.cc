// Interceptors of requests, streams and actor messages, at both ends.
#include <gmock/gmock.h>

#include <stdexcept>

#include "absl/strings/str_cat.h"
#include "grid/actor/publisher.h"
#include "grid/testing/simulation.h"
#include "tests/scenario/checked_simulation.h"
#include "tests/scenario/scenario.h"

namespace grid {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::UnorderedElementsAre;

constexpr HandlerId kTenant{110};  // responds with that entry of the metadata

// Records each call when it ends, as "ACTION ROUTE: CODE".
Interceptor Recorder(std::vector<std::string>* seen) {
  return [seen](InterceptedCall& call) {
    const CallRoute& route = call.route();
    if (route.action == CallAction::kDiscover || route.action == CallAction::kRegister) {
      return absl::OkStatus();
    }
    std::string text(CallActionName(route.action));
    if (route.action == CallAction::kCall) absl::StrAppend(&text, " ", route.handler.value());
    if (route.kind == CallRoute::Kind::kStream) text += " stream";
    for (const std::string_view part : {route.subroute, route.target, route.message_type}) {
      if (!part.empty()) text.append(" ").append(part);
    }
    call.OnOutcome([seen, text](const absl::Status& outcome) {
      seen->push_back(absl::StrCat(text, ": ", absl::StatusCodeToString(outcome.code())));
    });
    return absl::OkStatus();
  };
}

// Node 0 calls node 1.
class InterceptorsTest : public ScenarioTest {
 protected:
  void Start(const Interceptor& client = nullptr, const Interceptor& server = nullptr) {
    MakeAndStart({.adjust = [this, client, server](int node, ManagerOptions& options) {
      auto& list = node == 0 ? options.client_interceptors : options.server_interceptors;
      list.push_back(Recorder(node == 0 ? &sent_ : &served_));
      if (const Interceptor& second = node == 0 ? client : server) list.push_back(second);
    }});
  }
  absl::Status ReadToEnd(HandlerId handler, const char* initial) {
    absl::StatusOr<Stream> stream = cluster().Peer(0, 1).OpenStream(handler, AsBytes(initial), {});
    while (stream.ok()) {
      testing::Probe<ReadResult> read;
      stream->Read(read.Handler());
      EXPECT_TRUE(cluster().RunUntil([&] { return read.done(); }, seconds(5)));
      if (!read.value().ok() || !read.value()->has_value()) return read.value().status();
    }
    return stream.status();
  }
  void TearDown() override {
    ScenarioTest::TearDown();
    cluster_.reset();  // before the records
  }

  std::vector<std::string> sent_, served_;
};

TEST_F(InterceptorsTest, BothEndsSeeEachCallOnce_WithItsOutcome) {
  Start();
  EXPECT_EQ(Text(cluster().Call(0, 1, kEcho, AsBytes("a"))), "a");
  EXPECT_EQ(Text(cluster().Call(0, 1, kWorkerEcho, AsBytes("b"))), "b");
  EXPECT_FALSE(cluster().Call(0, 1, kError, {}).ok());
  EXPECT_FALSE(cluster().Call(0, 1, kThrow, {}).ok());
  ReplyProbe subrouted;
  cluster().Peer(0, 1).Subroute("sub/route").Request(kSubrouted, {}, {}, subrouted.Handler());
  ASSERT_TRUE(cluster().RunUntil([&] { return subrouted.done(); }, seconds(1)));
  EXPECT_TRUE(ReadToEnd(kNumbers, "3").ok());
  EXPECT_FALSE(ReadToEnd(kStreamError, "").ok());
  EXPECT_THAT(sent_,
              ElementsAre("call 78: OK", "call 100: OK", "call 1: UNKNOWN", "call 11: INTERNAL",
                          "call 2 sub/route: OK", "call 5 stream: OK", "call 6 stream: UNKNOWN"));
  EXPECT_EQ(served_, sent_);
  ExpectIdle();
}

TEST_F(InterceptorsTest, ACallThatIsCutOffHasAnOutcomeToo) {
  Start();
  ReplyProbe hanging;
  cluster().Peer(0, 1).Request(kHang, {}, {}, hanging.Handler());
  cluster().RunFor(seconds(1));
  EXPECT_THAT(served_, IsEmpty());
  cluster().Kill(1);
  cluster().RunFor(seconds(1));
  EXPECT_FALSE(cluster().Peer(0, 1).OpenStream(kNumbers, {}, {}).ok());
  EXPECT_THAT(sent_, ElementsAre("call 101: UNAVAILABLE", "call 5 stream: UNAVAILABLE"));
  EXPECT_THAT(served_, ElementsAre("call 101: CANCELLED"));
}

TEST_F(InterceptorsTest, AServerRefusesBeforeTheHandlerRuns) {
  Start(nullptr, [this](InterceptedCall& call) {
    EXPECT_EQ(call.peer().host, cluster().name(0));
    EXPECT_EQ(call.peer().identity.role, CallerRole::kMember);
    if (call.route().handler == kEcho) throw std::runtime_error("broken");
    return absl::PermissionDeniedError("not today");
  });
  for (const absl::Status& refused :
       {cluster().Call(0, 1, kHang, {}).status(), ReadToEnd(kNumbers, "3")}) {
    EXPECT_EQ(refused.code(), absl::StatusCode::kPermissionDenied);
    EXPECT_EQ(refused.message(), "not today");
    EXPECT_EQ(DeliveryOf(refused), Delivery::kRejected);
  }
  EXPECT_TRUE(absl::IsInternal(cluster().Call(0, 1, kEcho, {}).status()));
  EXPECT_EQ(record(1).hangs_started, 0);
  EXPECT_EQ(Drops(1, 0, "intercepted"), 3u);
  EXPECT_EQ(served_, sent_);
  EXPECT_EQ(cluster().log(1).Count("call 101, requested by http://node0:9000 (member",
                                   LogLevel::kWarning),
            1u);
  EXPECT_EQ(cluster().log(1).Count("refused"), 1u) << "once a minute for each caller and action";
  ExpectIdle();
}

TEST_F(InterceptorsTest, AClientRefusesBeforeAnythingIsSent) {
  Start([](InterceptedCall&) { return absl::FailedPreconditionError("no"); });
  EXPECT_EQ(DeliveryOf(cluster().Call(0, 1, kEcho, {}).status()), Delivery::kNotSent);
  EXPECT_EQ(DeliveryOf(ReadToEnd(kNumbers, "3")), Delivery::kNotSent);
  EXPECT_THAT(sent_,
              ElementsAre("call 78: FAILED_PRECONDITION", "call 5 stream: FAILED_PRECONDITION"));
  EXPECT_THAT(served_, IsEmpty());
}

absl::Status AddBlue(InterceptedCall& call) { return call.SetMetadata("tenant", "blue"); }
absl::Status MarkChecked(InterceptedCall& call) {
  return call.SetMetadata("tenant", std::string(call.metadata().Find("tenant").value_or("")) + "!");
}

TEST_F(InterceptorsTest, MetadataReachesTheHandler) {
  Start(AddBlue, MarkChecked);
  ASSERT_TRUE(
      cluster()
          .manager(1)
          .RegisterSingle({.id = kTenant}, SingleFunction([](BytesView, RequestContext& context) {
                            EXPECT_EQ(context.metadata().Find("own"), "kept");
                            return absl::StatusOr<Buffer>(
                                Buffer::CopyOf(*context.metadata().Find("tenant")));
                          }))
          .ok());
  Metadata own;
  ASSERT_TRUE(own.Add("own", "kept").ok() && own.Add("tenant", "forged").ok());
  EXPECT_EQ(Text(cluster().Call(0, 1, kTenant, {}, {.metadata = own})), "blue!");
}

constexpr MessageType<int, std::string> kAskTenant{"test.tenant"};

TEST(ActorInterceptorsTest, EachTargetIsInterceptedByItself) {
  struct Tenant : Actor {
    Tenant() {
      On(kAskTenant, [](int, ActorContext& context) {
        return std::string(context.sender().meta->view().metadata.Find("tenant").value_or(""));
      });
    }
  };
  std::vector<std::string> sent, served;
  const auto spare = [](const char* name) {
    return [name](InterceptedCall& call) {
      return call.route().target == name ? absl::PermissionDeniedError("no") : absl::OkStatus();
    };
  };
  testing::SimulationOptions options{.nodes = 2};
  options.node.manager.client_interceptors = {Recorder(&sent), AddBlue, spare("r/k/unsent")};
  options.node.manager.server_interceptors = {Recorder(&served), MarkChecked, spare("r/k/denied")};
  CheckedSimulation simulation(options);
  simulation.RunFor(seconds(10));
  std::vector<ActorHandle> actors;
  for (const char* name : {"r/k/a", "r/k/b", "r/k/unsent", "r/k/denied"}) {
    simulation.actors(1).Start(
        *Name::Parse(name), [] { return std::make_unique<Tenant>(); }, {},
        [&](absl::StatusOr<ActorHandle> started) { actors.push_back(std::move(started).value()); });
  }
  simulation.RunFor(seconds(1));

  testing::Probe<absl::StatusOr<Answer<std::string>>> answer;
  simulation.actors(0).To("r/k/a").Call(kAskTenant, 0, answer.Handler());
  simulation.RunFor(seconds(1));
  ASSERT_TRUE(answer.value().ok()) << answer.value().status();
  EXPECT_EQ(answer.value()->value, "blue!");
  EXPECT_THAT(sent, ElementsAre("send r/k/a test.tenant: OK"));
  EXPECT_EQ(served, sent);

  sent.clear();
  served.clear();
  Publisher publisher(simulation.actors(0).To(Selector::Under(*Path::Parse("r/k")), Routing::All(),
                                              {.attempts = 1}));
  testing::Probe<absl::StatusOr<PublishReport>> report;
  publisher.Publish(kAskTenant, 0, report.Handler());
  simulation.RunFor(seconds(1));
  ASSERT_TRUE(report.value().ok()) << report.value().status();
  EXPECT_EQ(report.value()->reached.size(), 2u);
  EXPECT_THAT(served,
              UnorderedElementsAre("publish r/k/a test.tenant: OK", "publish r/k/b test.tenant: OK",
                                   "publish r/k/denied test.tenant: PERMISSION_DENIED"));
  served.emplace_back("publish r/k/unsent test.tenant: PERMISSION_DENIED");
  EXPECT_THAT(sent, ::testing::UnorderedElementsAreArray(served));
}

}  // namespace
}  // namespace grid
