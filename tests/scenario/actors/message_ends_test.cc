// Each message to an actor ends once in the counters and in the trace, whoever sends it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <boost/asio/detached.hpp>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/publisher.h"
#include "grid/node/node_parts.h"
#include "grid/node/reports/member_report.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/sleep.h"
#include "grid/testing/seeds.h"
#include "tests/scenario/checked_simulation.h"

namespace grid::message_ends {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using Counts = std::map<std::string, uint64_t>;  // by kind and status

// The request is a Behaviour. kDefer hands the Reply to the handler.
constexpr MessageType<int, int> kDo{"do"}, kDefer{"defer"}, kAwait{"await"}, kUnhandled{"unknown"};
constexpr MessageType<std::string, int> kUndecodable{"do"};
constexpr MessageType<int, int> kRelay{"relay"};
enum Behaviour { kSucceed, kFail, kThrow, kHang, kBehaviours };

absl::StatusOr<int> Act(int behaviour) {
  if (behaviour == kThrow) throw std::runtime_error("a bug");
  if (behaviour == kFail) return absl::DataLossError("the disk");
  return 1;
}

struct Worker final : Actor {
  Worker() {
    On(kDo, [](int behaviour, ActorContext&) { return Act(behaviour); });
    On(kDefer, [](int behaviour, Reply<int> reply, ActorContext&) { reply(Act(behaviour)); });
    On(kAwait, [](int behaviour, ActorContext&) -> asio::awaitable<absl::StatusOr<int>> {
      (co_await Sleep(behaviour == kHang ? seconds(8) : milliseconds(1))).IgnoreError();
      co_return Act(behaviour);
    });
    On(kRelay, [](int, ActorContext& context) -> asio::awaitable<absl::StatusOr<int>> {
      const Recipients inner = context.system().To("t/worker/inner").With(context);
      co_return (co_await inner.Call(kDo, kSucceed)).status().ok() ? 1 : 0;
    });
  }
};

class MessageEndsTest : public ::testing::Test {
 protected:
  static constexpr int kMembers = 3, kClient = 3;

  void Begin(uint64_t seed) {
    simulation_ = nullptr;
    rows_.clear();
    simulation_ = std::make_unique<CheckedSimulation>(
        testing::SimulationOptions{.nodes = 4,
                                   .seed = seed,
                                   .drift = 0,
                                   .kinds = [this] { return Kinds(); },
                                   .members = {0, 1, 2},
                                   .clients = {kClient}});
    simulation_->Start(kClient);
    simulation_->RunFor(seconds(15));
    for (int node = 0; node < kMembers; ++node) {
      internal::CoreAccess::Of(simulation_->cluster().manager(node))
          ->context()
          .calls->watch()
          .Add([this](const EndedCall& call) { rows_.push_back(call); }, /*exports_spans=*/true);
    }
  }
  KindTable Kinds() {
    KindTable kinds;
    const auto add = [&](const char* path, size_t capacity, bool needs_database) {
      Kind kind{.path = *Path::Parse(path)};
      kind.factory =
          [this, needs_database](const StartArguments&) -> absl::StatusOr<std::unique_ptr<Actor>> {
        if (needs_database && !database_) return absl::Status(fault_, "no database");
        return std::make_unique<Worker>();
      };
      kind.activation = Activation::OnCall();
      kind.options.mailbox.capacity = capacity;
      EXPECT_TRUE(kinds.Add(std::move(kind)).ok());
    };
    add("t/worker", 100, false);
    add("t/small", 1, false);
    add("t/broken", 100, true);
    return kinds;
  }

  Counts Counted() {
    Counts counts;
    for (int node = 0; node < kMembers; ++node) {
      for (const HandlerStats& of : simulation_->actors(node).Stats().handlers) {
        for (const auto& [status, count] : of.errors) counts[of.kind + " " + status] += count;
      }
    }
    return counts;
  }
  // With the successes, under "OK".
  Counts Traced() {
    Counts counts;
    for (const EndedCall& row : rows_) {
      if (!row.served || row.message_type.empty()) continue;
      ++counts[row.code == absl::StatusCode::kOk ? "OK" : KeyOf(row.actor, row.code)];
    }
    return counts;
  }
  static std::string KeyOf(const std::string& actor, absl::StatusCode code) {
    return absl::StrCat(actor.substr(0, actor.rfind('/')), " ", absl::StatusCodeToString(code));
  }
  // Returns the status that the sender gets.
  template <typename Request>
  absl::Status Send(int node, const std::string& actor, const CallPolicy& policy,
                    const MessageType<Request, int>& type,
                    const std::type_identity_t<Request>& request, bool gather) {
    std::optional<absl::Status> result;
    ActorSystem& actors = simulation_->actors(node);
    const Recipients to =
        gather ? actors.To(Selector::Of({*Name::Parse(actor)}), Routing::All(), policy)
               : actors.To(actor, policy);
    to.Send(type, request, [&](const absl::Status& sent) { result = sent; });
    EXPECT_TRUE(simulation_->RunUntil([&] { return result.has_value(); }, seconds(60)));
    return result.value_or(absl::UnknownError("no result"));
  }

  bool database_ = false;
  absl::StatusCode fault_ = absl::StatusCode::kUnknown;
  std::vector<EndedCall> rows_;
  std::unique_ptr<CheckedSimulation> simulation_;
};

TEST_F(MessageEndsTest, FailuresThatActorsAndCallersSeeEqualThoseCountedAndTraced) {
  enum Fault { kInHandler, kUnknownType, kBadBody, kFullMailbox, kFailedStart, kNoKind, kFaults };
  for (const uint64_t seed : testing::Seeds(10)) {
    SCOPED_TRACE(seed);
    Begin(seed);
    testing::Random random(seed);
    Counts expected;
    for (int step = 0; step < 60; ++step) {
      const auto fault = static_cast<Fault>(random.OneIn(2) ? 0 : random.Below(kFaults));
      // Members do not see the end of a client's message that finds no actor.
      const int sender = static_cast<int>(random.Below(fault < kFailedStart ? 4 : kMembers));
      CallPolicy policy{.deadline = seconds(5),
                        .attempts = sender == kClient ? 1U : 3U,
                        .acknowledge = static_cast<Acknowledgement>(random.Below(3))};
      const bool waits = policy.acknowledge == Acknowledgement::kProcessed;
      const bool gather = fault < kFailedStart && random.OneIn(4);
      const char* const kinds[] = {"worker", "worker", "worker", "small", "broken", "none"};
      const std::string actor = absl::StrCat("t/", kinds[fault], "/", step);
      const auto expect = [&](absl::StatusCode code) {
        ++expected[code == absl::StatusCode::kOk ? "OK" : KeyOf(actor, code)];
      };
      const auto prepare = [&](int behaviour, Acknowledgement level) {
        ASSERT_TRUE(Send(0, actor, {.acknowledge = level}, kAwait, behaviour, false).ok());
        simulation_->RunFor(milliseconds(100));
        expect(absl::StatusCode::kOk);
      };
      if (fault < kFailedStart) prepare(kSucceed, Acknowledgement::kProcessed);

      absl::Status got;
      using enum absl::StatusCode;
      absl::StatusCode code = kOk;
      if (fault == kInHandler) {
        const int behaviour = static_cast<int>(random.Below(kBehaviours));
        const MessageType<int, int> types[] = {kAwait, kDo, kDefer};
        const size_t type = behaviour == kHang ? 0 : random.Below(3);
        got = Send(sender, actor, policy, types[type], behaviour, gather);
        code = std::array{kOk, kDataLoss, kInternal, waits ? kDeadlineExceeded : kOk}.at(
            static_cast<size_t>(behaviour));
      } else if (fault == kUnknownType) {
        got = Send(sender, actor, policy, kUnhandled, 0, gather);
        code = kUnimplemented;
      } else if (fault == kBadBody) {
        got = Send(sender, actor, policy, kUndecodable, std::string("text"), gather);
        code = kInvalidArgument;
      } else if (fault == kFullMailbox) {
        prepare(kHang, Acknowledgement::kDelivered);
        prepare(kSucceed, Acknowledgement::kDelivered);
        got = Send(sender, actor, policy, kDo, 0, gather);
        code = kResourceExhausted;
      } else {
        got = Send(sender, actor, policy, kDo, 0, gather);
        // An acknowledged message is in the mailbox when the start fails, and is dropped with it.
        code = fault == kNoKind ? kNotFound : got.ok() ? kUnavailable : kUnknown;
      }
      ASSERT_EQ(got.code(), waits || !got.ok() ? code : kOk) << step << ": " << got;
      expect(code);
      simulation_->RunFor(seconds(9));
      ASSERT_EQ(Traced(), expected) << "step " << step << ", fault " << fault << ", from " << sender
                                    << ", " << policy.ToString() << (gather ? ", gather" : "");
    }
    expected.erase("OK");
    EXPECT_EQ(Counted(), expected);
  }
}

TEST_F(MessageEndsTest, EachPublicationOfARunEndsAtItsSubscriber) {
  Begin(1);
  constexpr MessageType<int, NoPayload> kNews{"news"};
  struct Reader final : Actor {
    explicit Reader(const MessageType<int, NoPayload>& type) {
      On(type, [](int behaviour, ActorContext&) { return Act(behaviour).status(); });
    }
  };
  simulation_->actors(1).Start(
      *Name::Parse("t/topic/reader"), [&] { return std::make_unique<Reader>(kNews); }, {},
      [](const absl::StatusOr<ActorHandle>& started) { EXPECT_TRUE(started.ok()); });
  simulation_->RunFor(seconds(1));
  Publisher publisher(simulation_->actors(0).To(Selector::Under(*Path::Parse("t/topic")),
                                                Routing::All(), CallPolicy()));
  for (int i = 0; i < 20; ++i)
    publisher.Publish(kNews, i % 5 == 4 ? kFail : kSucceed, asio::detached);
  simulation_->RunFor(seconds(5));
  EXPECT_EQ(Traced(), (Counts{{"OK", 16}, {"t/topic DATA_LOSS", 4}}));
  EXPECT_EQ(Counted(), (Counts{{"t/topic DATA_LOSS", 4}}));

  for (int node = 0; node <= kClient; ++node) {
    simulation_->actors(node).Topic("t/topic").Send(MessageType<int>{"other"}, 0, asio::detached);
    simulation_->RunFor(seconds(5));
    const uint64_t attempts = static_cast<uint64_t>(node + 1) * CallPolicy().attempts;
    EXPECT_EQ(Counted()["t/topic UNIMPLEMENTED"], attempts);
    EXPECT_EQ(Traced()["t/topic UNIMPLEMENTED"], attempts);
  }
}

TEST_F(MessageEndsTest, TheSpanOfALocalMessageIsTheParentOfItsNestedCalls) {
  Begin(1);
  const TraceContext trace =
      *TraceContext::Parse("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01");
  for (int node = 0; node < kMembers; ++node) {
    rows_.clear();
    simulation_->actors(node)
        .To("t/worker/outer")
        .With(CallMeta{.trace = trace})
        .Call(kRelay, 0, asio::detached);
    simulation_->RunFor(seconds(1));
    std::erase_if(rows_, [](const EndedCall& row) { return !row.served || row.actor.empty(); });
    ASSERT_EQ(rows_.size(), 2u);
    EXPECT_NE(rows_[1].span, 0u);
    EXPECT_EQ(rows_[0].trace, trace.Child(rows_[1].span));
  }
}

TEST_F(MessageEndsTest, AKindIsReportedWhileItsStartsKeepFailing) {
  Begin(1);
  const auto reported = [&] {
    std::set<std::string> texts;
    for (int node = 0; node < kMembers; ++node) {
      const internal::MemberReport report =
          internal::ReportOf(simulation_->cluster().manager(node), &simulation_->actors(node));
      EXPECT_EQ(simulation_->actors(node).Stats().kinds_failing, report.failing_kinds.size());
      for (const auto& of : report.failing_kinds) texts.insert(of.kind + ": " + of.error);
    }
    return texts;
  };
  const auto call = [&](int key) {
    return Send(kClient, absl::StrCat("t/broken/", key), {}, kDo, 0, false);
  };
  EXPECT_FALSE(call(0).ok());
  EXPECT_THAT(reported(), IsEmpty());
  for (int key = 1; key < 5; ++key) EXPECT_FALSE(call(key).ok());
  EXPECT_THAT(reported(), ElementsAre("t/broken: no database"));
  uint64_t failed = 0;
  for (int node = 0; node < kMembers; ++node)
    failed += simulation_->actors(node).Stats().start_failed;
  EXPECT_EQ(failed, 15u);
  EXPECT_EQ(std::ranges::count(rows_, "start", &EndedCall::name), 15);

  database_ = true;
  for (int key = 5; key < 40; ++key) EXPECT_TRUE(call(key).ok());
  EXPECT_THAT(reported(), IsEmpty());
  database_ = false;
  for (int key = 40; key < 45; ++key) EXPECT_FALSE(call(key).ok());
  simulation_->RunFor(seconds(61));
  EXPECT_THAT(reported(), IsEmpty());

  fault_ = absl::StatusCode::kNotFound;
  for (int key = 45; key < 60; ++key) EXPECT_FALSE(call(key).ok());
  EXPECT_THAT(reported(), IsEmpty()) << "callers have named unknown keys";
}

TEST_F(MessageEndsTest, AllCallersOfAStopLearnOfItsKill) {
  Begin(1);
  ASSERT_TRUE(
      Send(0, "t/worker/1", {.acknowledge = Acknowledgement::kDelivered}, kAwait, kHang, false)
          .ok());
  std::vector<bool> killed;
  for (int node = 0; node < kMembers; ++node) {
    for (const seconds limit : {seconds(2), seconds(30)}) {
      const StopRequest request{.name = *Name::Parse("t/worker/1"),
                                .member = simulation_->cluster().name(node),
                                .limit = limit};
      simulation_->parts(0).starter().Stop(request, [&](const absl::StatusOr<StopResult>& end) {
        if (end.ok()) killed.push_back(end->killed);
      });
    }
  }
  simulation_->RunFor(seconds(5));
  EXPECT_THAT(killed, ElementsAre(true, true));
}

}  // namespace
}  // namespace grid::message_ends
