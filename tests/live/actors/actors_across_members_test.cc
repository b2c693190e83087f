// Every feature of actors, tried from another member than their host: with an actor among the
// others of its host, and with one in a process of its own. Nobody who calls sees a difference.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <future>
#include <string>
#include <vector>

#include "grid/actor/producer.h"
#include "grid/actor/publisher.h"
#include "handlers/delivery.h"
#include "tests/live/actors/calling_member.h"
#include "tests/live/actors/feature_kinds.h"
#include "tests/live/own_address.h"
#include "tests/paths.h"

namespace grid::live::features {
namespace {

using internal::StartAnswer;
using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

const std::string kProgram = ProgramPath("isolated_host");

// A call that is answered only once it is given up.
class Endless {
 public:
  explicit Endless(const Recipients& to)
      : answer_(
            to.Call(kWait, "", asio::bind_cancellation_slot(signal_.slot(), asio::use_future))) {}

  void GiveUp() {
    signal_.emit(asio::cancellation_type::terminal);
    const absl::Status status = answer_.get().status();
    EXPECT_EQ(status.code(), absl::StatusCode::kCancelled) << status;
  }

 private:
  asio::cancellation_signal signal_;
  std::future<absl::StatusOr<Answer<std::string>>> answer_;
};

// The first member calls, the second one hosts. The parameter: in a process of its own.
class ActorsAcrossMembersTest : public ::testing::TestWithParam<bool> {
 protected:
  template <typename Resp>
  using Asked = std::future<absl::StatusOr<Answer<Resp>>>;

  // test/<name>. Its epoch.
  uint64_t Start(const std::string& name) {
    StartArguments arguments{.name = *Name::Parse("test/" + name), .isolated = GetParam()};
    arguments.caller.host = "http://starter";
    const StartAnswer answer = host_.Start(std::move(arguments));
    EXPECT_EQ(answer.what, StartAnswer::kStarted) << answer.text;
    return answer.epoch;
  }
  static CallPolicy Policy(milliseconds deadline = seconds(20), uint32_t attempts = 1) {
    CallPolicy policy;
    policy.deadline = deadline;
    policy.attempts = attempts;
    return policy;
  }
  Recipients To(const std::string& path, Routing routing = {}, CallPolicy policy = Policy()) {
    return caller_.actors().To(Selector::Under(*Path::Parse("test/" + path)), std::move(routing),
                               policy);
  }
  template <typename Resp>
  Asked<Resp> Ask(const Recipients& to, const MessageType<std::string, Resp>& type,
                  const std::string& text = "") {
    return to.Call(type, text, asio::use_future);
  }
  // The answer of `to`, or why there is none.
  template <typename Resp>
  static absl::StatusOr<Resp> ValueOf(Asked<Resp> asked) {
    absl::StatusOr<Answer<Resp>> answer = asked.get();
    if (!answer.ok()) return answer.status();
    return std::move(answer->value);
  }
  template <typename Resp>
  absl::StatusOr<Resp> Get(const Recipients& to, const MessageType<std::string, Resp>& type,
                           const std::string& text = "") {
    return ValueOf<Resp>(Ask(to, type, text));
  }
  // Of `to`, once it is `count` or after 10 s.
  int64_t Eventually(const Recipients& to, const MessageType<std::string, int64_t>& type,
                     int64_t count) {
    int64_t seen = -1;
    for (int i = 0; i < 1000 && seen != count; ++i) {
      seen = Get(to, type).value_or(-1);
      if (seen != count) usleep(10'000);
    }
    return seen;
  }
  // Calls an actor that is ending, and must not answer, until its name is free or for 10 s. Returns
  // the last error.
  template <typename Resp>
  absl::Status UntilGone(const std::string& path, const MessageType<std::string, Resp>& type,
                         const std::string& text = "") {
    CallPolicy policy = Policy();
    policy.hand_over = milliseconds(0);
    absl::Status status;
    for (int i = 0; i < 1000; ++i) {
      status = Get(To(path, {}, policy), type, text).status();
      if (status.ok() || absl::IsNotFound(status)) break;
      usleep(10'000);
    }
    return status;
  }

  const std::vector<std::string> hosts_ = {OwnHost(0), OwnHost(1)};
  CallingMember caller_{hosts_, 0};
  CallingMember host_{hosts_, 1, FeatureKinds(), kProgram};
};

INSTANTIATE_TEST_SUITE_P(Isolated, ActorsAcrossMembersTest, ::testing::Bool(),
                         [](const auto& info) { return info.param ? "Isolated" : "Ordinary"; });

TEST_P(ActorsAcrossMembersTest, TraceAndMetadata_TravelWithCallsAndBroadcasts) {
  Start("features/1");
  constexpr char kTrace[] = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
  Metadata tags;
  ASSERT_TRUE(tags.Add("tenant", "blue").ok());
  const CallMeta meta{
      .trace = *TraceContext::Parse(kTrace), .metadata = tags, .trace_state = "a=b"};
  const std::string all = absl::StrCat(kTrace, " a=b tenant=blue");
  const Selector selector = Selector::Under(*Path::Parse("test/features"));
  for (CallingMember* const from : {&caller_, &host_}) {
    const Recipients to = from->actors().To(selector, {}, Policy());
    EXPECT_EQ(*Get(to.With(meta), kMeta), all);
    EXPECT_EQ(*Get(to, kMeta), " ") << "of this call alone";
    const Recipients every = from->actors().To(selector, Routing::All(), Policy());
    const auto told = every.With(meta).GatherAll(kMeta, "", asio::use_future).get();
    ASSERT_EQ(told.size(), 1u);
    EXPECT_EQ(*told.begin()->second, all);
  }
}

TEST_P(ActorsAcrossMembersTest, CallsGetTheirAnswers_WhateverIsSent) {
  Start("features/1");
  const Recipients to = To("features");
  for (const std::string& text : {std::string(), std::string("text"), std::string(3 << 20, 'x')}) {
    EXPECT_EQ(*Get(to, kSame, text), text);
  }
  const auto nothing = to.Call(kNothing, {}, asio::use_future).get();
  ASSERT_TRUE(nothing.ok()) << nothing.status();
  EXPECT_EQ(nothing->value, "nothing");
  const MessageType<std::string, std::string> unknown{"unknown"};
  const absl::Status refused = Get(to, unknown).status();
  EXPECT_EQ(refused.code(), absl::StatusCode::kUnimplemented);
  EXPECT_THAT(std::string(refused.message()), HasSubstr("messages of type \"unknown\""));
  const MessageType<int64_t, std::string> other{"same"};
  const absl::Status unread = to.Call(other, 5, asio::use_future).get().status();
  EXPECT_EQ(unread.code(), absl::StatusCode::kInvalidArgument) << unread;
  EXPECT_EQ(DeliveryOf(unread), Delivery::kRejected);
}

TEST_P(ActorsAcrossMembersTest, TheContextKnowsActorCallerAndDeadline) {
  const uint64_t epoch = Start("features/1");
  const Recipients to =
      caller_.actors().To(Selector::Of({*Name::Parse("test/features/1")}), {}, Policy());
  const absl::StatusOr<ContextSeen> seen = Get(to, kContext);
  ASSERT_TRUE(seen.ok()) << seen.status();
  EXPECT_EQ(seen->name, "test/features/1");
  EXPECT_EQ(seen->epoch, epoch);
  EXPECT_TRUE(seen->lease_valid);
  EXPECT_EQ(seen->host, hosts_[0]);
  EXPECT_NE(seen->instance, std::string(16, '\0'));
  EXPECT_GT(seen->left_ms, 0);
  EXPECT_LE(seen->left_ms, 20'000);
  EXPECT_EQ(seen->started_by, "http://starter");
  EXPECT_EQ(seen->pid != getpid(), GetParam());
}

TEST_P(ActorsAcrossMembersTest, AnIsolatedActorWithoutAClient_IsToldThatItHasNoSystem) {
  Start("features/1");
  const absl::Status asked = Get(To("features"), kMember).status();
  EXPECT_EQ(asked.ok(), !GetParam()) << asked;
  if (GetParam()) {
    EXPECT_THAT(asked.ToString(), HasSubstr("this isolated actor has no actor system"));
  }
}

TEST_P(ActorsAcrossMembersTest, SendsAreAcknowledgedAtEachLevel) {
  Start("features/1");
  for (const Acknowledgement level :
       {Acknowledgement::kAccepted, Acknowledgement::kDelivered, Acknowledgement::kProcessed}) {
    CallPolicy policy = Policy();
    policy.acknowledge = level;
    const absl::Status sent = To("features", {}, policy).Send(kCount, "", asio::use_future).get();
    EXPECT_TRUE(sent.ok()) << sent;
  }
  EXPECT_EQ(*Get(To("features"), kCount), 4) << "in their order";
}

TEST_P(ActorsAcrossMembersTest, GatherAsksEachOfThem) {
  for (const char* name : {"features/1", "features/2", "features/3"}) Start(name);
  const auto results =
      To("features", Routing::All()).GatherAll(kContext, "", asio::use_future).get();
  ASSERT_TRUE(results.status().ok()) << results.status();
  EXPECT_EQ(results.size(), 3u);
  for (const auto& [target, seen] : results) {
    ASSERT_TRUE(seen.ok()) << seen.status();
    EXPECT_EQ(seen->name, target.name.text());
    EXPECT_EQ(seen->host, hosts_[0]);
  }
  const absl::Status told = To("features", Routing::All()).Send(kCount, "", asio::use_future).get();
  EXPECT_TRUE(told.ok()) << told;
}

TEST_P(ActorsAcrossMembersTest, SubscribersSeeTheNumbers_AndBatchesComeWhole) {
  for (const char* name : {"shared/1", "shared/2"}) Start(name);
  const Recipients topic = To("shared", Routing::All());
  const Publisher publisher(topic);
  for (const int64_t item : {1, 2, 3}) {
    const auto report = publisher.Publish(kItems, {item}, asio::use_future).get();
    ASSERT_TRUE(report.ok()) << report.status();
    EXPECT_TRUE(report->status().ok()) << report->status();
    EXPECT_EQ(report->reached.size(), 2u);
  }
  EndingThread thread;
  auto producer = Producer<int64_t>::Make(topic, kItems, {.io = &thread.io(), .max_batch = 2});
  ASSERT_TRUE(producer.ok()) << producer.status();
  std::vector<std::future<absl::Status>> produced;
  for (const int64_t item : {4, 5, 6, 7}) {
    produced.push_back((*producer)->Produce(item, asio::use_future));
  }
  for (auto& one : produced) {
    const absl::Status sent = one.get();
    EXPECT_TRUE(sent.ok()) << sent;
  }
  thread.Stop();  // so that the producer may go
  for (const char* name : {"shared/1", "shared/2"}) {
    const Recipients one = caller_.actors().To(
        Selector::Of({*Name::Parse(absl::StrCat("test/", name))}), {}, Policy());
    EXPECT_THAT(*Get(one, kHeard), ElementsAre(1, 2, 3, 4, 5, 6, 7)) << name;
  }
}

TEST_P(ActorsAcrossMembersTest, AnAnswerMayComeLater_AndOthersAreHandledMeanwhile) {
  Start("features/1");
  const Recipients to = To("features");
  auto first = Ask(to, kLater, "a"), second = Ask(to, kLater, "b");
  int64_t answered = 0;
  while (answered < 2) {
    const absl::StatusOr<int64_t> now = Get(to, kNow);
    ASSERT_TRUE(now.ok()) << now.status();
    answered += *now;
  }
  EXPECT_EQ(*ValueOf<std::string>(std::move(first)), "a");
  EXPECT_EQ(*ValueOf<std::string>(std::move(second)), "b");
}

TEST_P(ActorsAcrossMembersTest, TimersAnswer) {
  Start("features/1");
  EXPECT_EQ(*Get(To("features"), kTimer, "tick"), "tick");
}

TEST_P(ActorsAcrossMembersTest, ACoroutineReadsSeveralLettersBeforeItAnswers_AndEndsTheActor) {
  Start("exchange/1");
  const Recipients to = To("exchange");
  auto first = Ask(to, kSame, "a"), second = Ask(to, kSame, "b");
  EXPECT_EQ(*ValueOf<std::string>(std::move(first)), "b");
  EXPECT_EQ(*ValueOf<std::string>(std::move(second)), "a");
  EXPECT_EQ(*Get(to, kSame, "end"), "end");
  const absl::Status gone = UntilGone("exchange", kSame, "end");
  EXPECT_TRUE(absl::IsNotFound(gone)) << "it is not restarted: " << gone;
}

TEST_P(ActorsAcrossMembersTest, GivingUpReachesTheActor) {
  Start("wide/1");
  const Recipients to = To("wide");
  Endless call(to);
  EXPECT_EQ(Eventually(to, kWaiting, 1), 1);
  call.GiveUp();
  EXPECT_EQ(Eventually(to, kGivenUp, 1), 1);

  // So does a deadline, which on a busy machine passes before the handler begins.
  int64_t given_up = 1;
  for (milliseconds deadline(100); given_up == 1 && deadline < seconds(20); deadline *= 2) {
    const absl::Status late = Get(To("wide", {}, Policy(deadline)), kWait).status();
    EXPECT_EQ(late.code(), absl::StatusCode::kDeadlineExceeded) << late;
    EXPECT_EQ(Eventually(to, kWaiting, 0), 0);
    given_up = *Get(to, kGivenUp);
  }
  EXPECT_EQ(given_up, 2);
}

TEST_P(ActorsAcrossMembersTest, AnExceptionIsAnAnswer_AndRestartsTheActorOrEndsIt) {
  Start("features/1");
  const Recipients to = To("features");
  EXPECT_EQ(*Get(to, kCount), 1);
  EXPECT_EQ(*Get(to, kCount), 2);
  const absl::Status thrown = Get(to, kThrow, "no luck").status();
  EXPECT_EQ(thrown.code(), absl::StatusCode::kInternal) << thrown;
  EXPECT_EQ(DeliveryOf(thrown), Delivery::kExecuted);
  EXPECT_THAT(std::string(thrown.message()), HasSubstr("throw threw an exception: no luck"));
  EXPECT_EQ(*Get(to, kCount), 1);
  // One more than max_restarts.
  for (int i = 0; i < 10; ++i) EXPECT_FALSE(Get(to, kThrow).ok());
  const absl::Status gone = UntilGone("features", kCount);
  EXPECT_TRUE(absl::IsNotFound(gone)) << gone;

  Start("fragile/1");
  EXPECT_FALSE(Get(To("fragile"), kThrow).ok());
  const absl::Status ended = UntilGone("fragile", kCount);
  EXPECT_TRUE(absl::IsNotFound(ended)) << ended;
}

TEST_P(ActorsAcrossMembersTest, AnActorEndsItself_AsItSays) {
  for (const char* mode : {"queue", "current", "kill"}) {
    Start(absl::StrCat("features/", mode));
    const Recipients to = caller_.actors().To(
        Selector::Of({*Name::Parse(absl::StrCat("test/features/", mode))}), {}, Policy());
    const absl::StatusOr<std::string> ended = Get(to, kEnd, mode);
    if (std::string_view(mode) == "kill") {
      EXPECT_EQ(ended.status().code(), absl::StatusCode::kAborted) << ended.status();
    } else {
      EXPECT_EQ(*ended, mode);
    }
    // Its name is free, and nobody has restarted it.
    StartAnswer again{.what = StartAnswer::kAlreadyRunning};
    for (int i = 0; i < 1000 && again.what == StartAnswer::kAlreadyRunning; ++i) {
      again = host_.Start({.name = *Name::Parse(absl::StrCat("test/features/", mode))});
      if (again.what == StartAnswer::kAlreadyRunning) usleep(10'000);
    }
    EXPECT_EQ(again.what, StartAnswer::kStarted) << mode << ": " << again.text;
  }
}

TEST_P(ActorsAcrossMembersTest, AFullMailboxRefuses) {
  Start("narrow/1");
  Endless call(To("narrow"));
  CallPolicy patient = Policy(seconds(20), 1000);
  patient.acknowledge = Acknowledgement::kDelivered;
  patient.back_off = {.first = milliseconds(5), .factor = 1, .most = milliseconds(5)};
  // There is room once the first one is handled.
  const absl::Status waits = To("narrow", {}, patient).Send(kCount, "", asio::use_future).get();
  EXPECT_TRUE(waits.ok()) << waits;
  const absl::Status full = Get(To("narrow"), kCount).status();
  EXPECT_EQ(full.code(), absl::StatusCode::kResourceExhausted) << full;
  EXPECT_THAT(std::string(full.message()), HasSubstr("the mailbox is full: 1 messages"));
  EXPECT_TRUE(full.GetPayload("grid/mailbox-full").has_value());
  EXPECT_EQ(DeliveryOf(full), Delivery::kRejected);
  call.GiveUp();
}

TEST_P(ActorsAcrossMembersTest, HandlersOverlapWhereTheyWait) {
  Start("wide/1");
  Endless call(To("wide"));
  EXPECT_EQ(Eventually(To("wide"), kWaiting, 1), 1);
  EXPECT_EQ(*Get(To("wide"), kCount), 1);
  call.GiveUp();
}

TEST_P(ActorsAcrossMembersTest, ACallThatIsRememberedRunsOnce) {
  Start("features/1");
  CallPolicy policy = Policy();
  policy.deduplicate = seconds(10);
  policy.retry_maybe_executed = true;
  EXPECT_EQ(*Get(To("features", {}, policy), kCount), 1);
  EXPECT_EQ(*Get(To("features", {}, policy), kCount), 2);
}

TEST_P(ActorsAcrossMembersTest, WhatWaitsIsHandledBeforeAStop_AndTheNextHolderGetsTheRest) {
  const uint64_t first = Start("features/1");
  const Recipients to = To("features");
  const Recipients patient = To("features", {}, Policy(seconds(20), 10));
  ASSERT_EQ(*Get(to, kCount), 1);
  ASSERT_EQ(*Get(patient, kCount), 2);
  std::vector<Asked<int64_t>> asked;
  for (int i = 0; i < 20; ++i) asked.push_back(Ask(patient, kCount));
  const internal::StopAnswer stopped = host_.Stop("test/features/1");
  EXPECT_EQ(stopped.code, 0) << stopped.text;
  EXPECT_FALSE(stopped.killed);
  auto later = Ask(to, kContext);
  const uint64_t second = Start("features/1");
  EXPECT_GT(second, first);
  const absl::StatusOr<ContextSeen> seen = ValueOf<ContextSeen>(std::move(later));
  ASSERT_TRUE(seen.ok()) << seen.status();
  EXPECT_EQ(seen->epoch, second);
  for (auto& one : asked) {
    const auto answer = one.get();
    EXPECT_TRUE(answer.ok()) << answer.status();
  }
}

TEST_P(ActorsAcrossMembersTest, OnlyTrustedCallersAreHeard) {
  Start("closed/1");
  const absl::Status refused = Get(To("closed"), kCount).status();
  EXPECT_EQ(refused.code(), absl::StatusCode::kPermissionDenied) << refused;
  EXPECT_EQ(DeliveryOf(refused), Delivery::kRejected);
}

// What an actor's own call has come to says nothing of the actor.
TEST_P(ActorsAcrossMembersTest, AnErrorThatIsPassedOnIsTheActorsOwn_AndItRunsOnce) {
  Start("features/1");
  const Recipients to = To("features", {}, Policy(seconds(20), 3));
  int64_t count = 0;
  for (const char* how : {"closed", "gone"}) {
    const absl::Status failed = Get(to, kPassOn, how).status();
    EXPECT_EQ(DeliveryOf(failed), Delivery::kExecuted) << failed;
    EXPECT_THAT(std::string(failed.message()), HasSubstr("another"));
    count += 2;
    EXPECT_EQ(*Get(to, kCount), count) << how;
  }
}

}  // namespace
}  // namespace grid::live::features
