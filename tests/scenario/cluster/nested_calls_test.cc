// What a nested call inherits from its parent. Node 0 calls node 1, whose handler calls node 2.
#include <gmock/gmock.h>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <deque>

#include "grid/peer_group.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/testing/simulation.h"
#include "handlers/stream_handler.h"
#include "tests/directory/parsed_name.h"
#include "tests/scenario/checked_simulation.h"
#include "tests/scenario/scenario.h"

namespace grid {
namespace {

constexpr char kOuterTrace[] = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
constexpr HandlerId kOuter{120};
constexpr SingleHandler<NoPayload, NoPayload> kInner{HandlerId{121}};
constexpr StreamHandler<NoPayload, NoPayload, int> kInnerStream{HandlerId{122}};
constexpr MessageType<int, int> kInnerMessage{"nested.inner"};

enum class Nesting { kRequest, kRetried, kStream, kAny, kQuorum, kActor };

// What the innermost handler, which never responds, has seen.
struct Seen {
  TimePoint deadline;
  Priority priority = Priority::kDefault;
  std::string meta;
  bool cancelled = false;

  void Take(const Inheritance& call) {
    deadline = call.deadline;
    priority = call.priority;
    meta = call.meta.trace.ToString();
    for (const auto [key, value] : call.meta.metadata)
      meta += " " + std::string(key) + "=" + std::string(value);
    call.cancellation->OnCancel([this] { cancelled = true; });
  }
};

class Innermost final : public Actor {
 public:
  Innermost(Seen& seen, testing::Cluster& cluster) {
    On(kInnerMessage,
       [&](const int&, ActorContext& context) -> asio::awaitable<absl::StatusOr<int>> {
         seen.Take(context.ForNestedCall());
         asio::awaitable<void> pause = cluster.Sleep(seconds(20));
         co_await std::move(pause);
         co_return 0;
       });
  }
};

class NestedCallsTest : public ::testing::TestWithParam<Nesting> {
 protected:
  void SetUp() override {
    simulation_.RunFor(seconds(10));
    Manager& inner = cluster().manager(2);
    ASSERT_TRUE(inner
                    .RegisterSingle(
                        {.id = kInner.id()},
                        SingleStarter([this](Buffer, RequestContext& context, SingleReply reply) {
                          seen_.Take(context.ForNestedCall());
                          replies_.push_back(std::move(reply));
                        }))
                    .ok());
    ASSERT_TRUE(kInnerStream
                    .Register(inner,
                              [this](decltype(kInnerStream)::HandlerStream stream,
                                     RequestContext& context) {
                                seen_.Take(context.ForNestedCall());
                                streams_.push_back(std::move(stream.raw()));
                              })
                    .ok());
    testing::Probe<absl::StatusOr<ActorHandle>> started;
    simulation_.actors(2).Start(
        N("n/k/inner"), [this] { return std::make_unique<Innermost>(seen_, cluster()); }, {},
        started.Handler());
    ASSERT_TRUE(cluster().RunUntil([&] { return started.done(); }, seconds(10)));
    ASSERT_TRUE(cluster()
                    .manager(1)
                    .RegisterSingle(
                        {.id = kOuter},
                        SingleStarter([this](Buffer, RequestContext& context, SingleReply reply) {
                          context_ = &context;
                          outer_reply_ = std::move(reply);
                        }))
                    .ok());
  }
  void TearDown() override {
    replies_.clear();
    streams_.clear();
    outer_reply_ = {};
    cluster().RunFor(seconds(30));
  }
  testing::Cluster& cluster() { return simulation_.cluster(); }

  // Returns once the outer handler has its context.
  void CallOuter(const RequestOptions& options) {
    cluster().Peer(0, 1).Request(
        kOuter, {}, options, asio::bind_cancellation_slot(cancel_.slot(), [](const RawReply&) {}));
    ASSERT_TRUE(cluster().RunUntil([&] { return context_ != nullptr; }, seconds(1)));
  }
  void CallInner(MetadataView own = {}) {
    const auto done = [this](const auto& result) { inner_ = result.status(); };
    const RequestOptions options{.metadata = own,
                                 .retry = {.attempts = GetParam() == Nesting::kRetried ? 3u : 1u},
                                 .parent = *context_};
    const PeerGroup group = PeerGroup::Of(cluster().manager(1), {cluster().name(2)}).value();
    if (GetParam() == Nesting::kActor) {
      simulation_.actors(1).To("n/k/inner").With(*context_).Call(kInnerMessage, 0, done);
    } else if (GetParam() == Nesting::kStream) {
      auto stream = kInnerStream.Open(cluster().Peer(1, 2), {.metadata = own, .parent = *context_});
      if (!stream.ok()) return done(stream);
      streams_.emplace_back(std::move(stream->raw())).Read(done);
    } else if (GetParam() == Nesting::kAny) {
      kInner.Call(group.Any(), {}, options, done);
    } else if (GetParam() == Nesting::kQuorum) {
      group.Quorum(kInner, {}, {}, options, done);
    } else {
      kInner.Call(cluster().Peer(1, 2), {}, options, done);
    }
  }
  absl::Status AwaitInner() {
    EXPECT_TRUE(cluster().RunUntil([&] { return inner_.has_value(); }, minutes(2)));
    return inner_.value_or(absl::OkStatus());
  }

  Seen seen_;
  std::optional<absl::Status> inner_;
  asio::cancellation_signal cancel_;
  CheckedSimulation simulation_{{.nodes = 3, .drift = 0}};
  RequestContext* context_ = nullptr;
  SingleReply outer_reply_;
  std::vector<SingleReply> replies_;
  std::deque<Stream> streams_;
};

TEST_P(NestedCallsTest, InheritsDeadlinePriorityTraceAndMetadata) {
  Metadata outer, own;
  ASSERT_TRUE(outer.Add("id", "7").ok() && outer.Add("hop", "1").ok() && own.Add("hop", "2").ok());
  CallOuter({.timeout = milliseconds(100),
             .priority = Priority::kBulk,
             .trace = *TraceContext::Parse(kOuterTrace),
             .metadata = outer});
  const TimePoint deadline = context_->deadline();
  CallInner(own);
  EXPECT_TRUE(absl::IsDeadlineExceeded(AwaitInner())) << *inner_;
  EXPECT_LT(std::chrono::abs(cluster().Now() - deadline), milliseconds(5));
  EXPECT_LT(std::chrono::abs(seen_.deadline - deadline), milliseconds(5));
  EXPECT_EQ(seen_.priority, Priority::kBulk);
  EXPECT_EQ(seen_.meta, kOuterTrace + std::string(GetParam() == Nesting::kActor ? " id=7 hop=1"
                                                                                : " hop=2 id=7"));
}

TEST_P(NestedCallsTest, ShortCallLosesOnlyASixteenthAtEachHop) {
  // Let the actor respond to a first call, so that the second needs no lookup.
  CallOuter({.timeout = seconds(25)});
  CallInner();
  cluster().RunFor(seconds(30));
  context_ = nullptr;
  seen_ = {};
  CallOuter({.deadline = cluster().Now() + microseconds(768)});
  EXPECT_EQ(context_->deadline() - context_->received(), milliseconds(1));
  EXPECT_EQ(context_->ForNestedCall().deadline - context_->received(), microseconds(720));
  CallInner();
  ASSERT_TRUE(cluster().RunUntil([&] { return seen_.deadline != TimePoint(); }, seconds(1)));
  EXPECT_EQ(seen_.deadline - cluster().Now(), microseconds(675));
}

TEST_P(NestedCallsTest, WhereSpansAreExported_TheHandlersSpanIsTheParent) {
  const TraceContext outer = *TraceContext::Parse(kOuterTrace);
  uint64_t span = 0;
  CallWatch& watch = internal::CoreAccess::Of(cluster().manager(1))->context().calls->watch();
  const uint64_t watcher = watch.Add(
      [&](const EndedCall& call) {
        if (call.served && call.trace == outer) span = call.span;
      },
      /*exports_spans=*/true);
  CallOuter({.timeout = milliseconds(100), .trace = outer});
  EXPECT_EQ(context_->trace(), outer);
  CallInner();
  cluster().RunFor(milliseconds(50));
  outer_reply_ = {};
  cluster().RunFor(seconds(1));
  watch.Remove(watcher);
  EXPECT_NE(span, 0u);
  EXPECT_EQ(seen_.meta, outer.Child(span).ToString());
}

TEST_P(NestedCallsTest, LessThanAMillisecondLeft_IsNotTheDefaultTimeout) {
  CallOuter({.timeout = milliseconds(100)});
  cluster().RunFor(context_->deadline() - cluster().Now() - microseconds(200));
  const TimePoint start = cluster().Now();
  CallInner();
  EXPECT_TRUE(absl::IsDeadlineExceeded(AwaitInner())) << *inner_;
  EXPECT_LT(cluster().Now() - start, milliseconds(5));
}

TEST_P(NestedCallsTest, AfterTheParentsDeadline_NothingIsSent) {
  CallOuter({.timeout = milliseconds(100)});
  cluster().RunFor(seconds(1));
  CallInner();
  EXPECT_TRUE(absl::IsDeadlineExceeded(AwaitInner())) << *inner_;
  EXPECT_EQ(DeliveryOf(*inner_), Delivery::kNotSent);
}

TEST_P(NestedCallsTest, IsCancelledWithItsParent_AlsoIfThatCameFirst) {
  CallOuter({});
  CallInner();
  cluster().RunFor(seconds(1));
  cancel_.emit(asio::cancellation_type::terminal);
  cluster().RunFor(milliseconds(100));
  EXPECT_TRUE(absl::IsCancelled(inner_.value_or(absl::OkStatus())));
  EXPECT_TRUE(seen_.cancelled);

  inner_.reset();
  CallInner();
  EXPECT_TRUE(absl::IsCancelled(AwaitInner())) << *inner_;
  EXPECT_EQ(DeliveryOf(*inner_), Delivery::kNotSent);
}

TEST_P(NestedCallsTest, GoesOnWhenTheHandlerHasFinished) {
  CallOuter({.timeout = seconds(10)});
  CallInner();
  outer_reply_(Buffer());
  cluster().RunFor(seconds(5));
  EXPECT_FALSE(inner_.has_value());
  EXPECT_TRUE(absl::IsDeadlineExceeded(AwaitInner())) << *inner_;
}

INSTANTIATE_TEST_SUITE_P(Each, NestedCallsTest,
                         ::testing::Values(Nesting::kRequest, Nesting::kRetried, Nesting::kStream,
                                           Nesting::kAny, Nesting::kQuorum, Nesting::kActor));

// It sends the next number to itself, as a nested call.
class Countdown final : public Actor {
 public:
  explicit Countdown(std::vector<std::weak_ptr<Cancellation>>& parents, int& last) {
    On(kInnerMessage, [&](int left, ActorContext& context) {
      parents.push_back(context.ForNestedCall().cancellation);
      std::erase_if(parents, [](const auto& parent) { return parent.expired(); });
      if (left > 0) {
        context.system()
            .To("n/k/countdown")
            .With(context)
            .Send(kInnerMessage, left - 1, [](const absl::Status&) {});
      }
      return last = left;
    });
  }
};

TEST(NestedActorCalls, AChainDoesNotKeepItsAncestors) {
  std::vector<std::weak_ptr<Cancellation>> parents;
  int last = -1;
  CheckedSimulation simulation({.nodes = 1});
  simulation.RunFor(seconds(10));
  simulation.actors(0).Start(
      N("n/k/countdown"), [&] { return std::make_unique<Countdown>(parents, last); }, {},
      [](const auto&) {});
  simulation.RunFor(seconds(1));
  simulation.actors(0).To("n/k/countdown").Send(kInnerMessage, 1000, [](const absl::Status&) {});
  simulation.RunFor(seconds(1));
  EXPECT_EQ(last, 0);
  EXPECT_LE(parents.size(), 3u) << "alive while the last message was handled";
}

class DeadlinesTest : public ScenarioTest {};

TEST_F(DeadlinesTest, TheEarlierOfTimeoutAndDeadlineCounts_AndTheDefaultOnlyWithoutBoth) {
  MakeAndStart();
  const auto takes = [&](milliseconds timeout, Duration deadline) {
    const TimePoint start = cluster().Now();
    const RawReply reply =
        cluster().Call(0, 1, kHang, {}, {.timeout = timeout, .deadline = start + deadline});
    EXPECT_TRUE(absl::IsDeadlineExceeded(reply.status()));
    return std::chrono::round<seconds>(cluster().Now() - start);
  };
  EXPECT_EQ(takes(seconds(3), seconds(5)), seconds(3));
  EXPECT_EQ(takes(seconds(7), seconds(5)), seconds(5));
  EXPECT_EQ(takes({}, seconds(90)), seconds(90));
  EXPECT_EQ(takes({}, -seconds(90)), seconds(0));
}

TEST_F(DeadlinesTest, BlockingReadsAndWrites_TimeOutAndLeaveTheStreamOpen) {
  constexpr StreamHandler<NoPayload, int, int> kSlowCaller{HandlerId{123},
                                                           {.window = {.messages = 1}}};
  std::vector<std::string> events;
  MakeAndStart({.setup = [&](int, Manager& manager) {
    const auto serve = [&](decltype(kSlowCaller)::HandlerStream& stream, RequestContext&) {
      const TimePoint start = cluster().Now();
      const auto note = [&](const absl::Status& status) {
        events.push_back(absl::StrCat(absl::StatusCodeToString(status.code()), " ",
                                      (cluster().Now() - start) / seconds(1)));
      };
      note(stream.ReadBlocking(seconds(2)).status());
      note(stream.ReadBlocking(milliseconds(0)).status());
      EXPECT_EQ(stream.ReadBlocking(seconds(10)).value(), 5);
      note(stream.WriteBlocking(1, seconds(1)));
      note(stream.WriteBlocking(2, seconds(1)));
      note(stream.WriteBlocking(3, minutes(1)));
      return absl::OkStatus();
    };
    ASSERT_TRUE(kSlowCaller.Register(manager, serve).ok());
  }});
  auto stream = kSlowCaller.Open(cluster().Peer(0, 1)).value();
  cluster().RunFor(milliseconds(4100));
  stream.Write(5, [](const absl::Status&) {});
  cluster().RunFor(seconds(5));
  std::vector<int> read;
  for (int i = 0; i < 3; ++i) {
    stream.Read([&](const absl::StatusOr<std::optional<int>>& value) {
      read.push_back(value.value().value_or(0));
    });
    cluster().RunFor(milliseconds(100));
  }
  EXPECT_THAT(read, ::testing::ElementsAre(1, 3, 0));
  EXPECT_THAT(events, ::testing::ElementsAre("DEADLINE_EXCEEDED 2", "DEADLINE_EXCEEDED 2", "OK 4",
                                             "DEADLINE_EXCEEDED 5", "OK 9"));
}

}  // namespace
}  // namespace grid
