// What becomes of calls is counted, by handler, at both ends.
#include "grid/mux/call_ledger.h"

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/unit/mux/stream_fixture.h"
#include "tests/unit/stepping_clock.h"

namespace grid {
namespace {

using namespace std::chrono_literals;  // NOLINT(google-build-using-namespace)
using test::CallProbe;
using test::SteppingClock;
using test::StreamProbe;
using test::TestHost;
using Code = absl::StatusCode;

// Before the sessions that count in it.
struct WithLedger {
  std::shared_ptr<CalledNames> names = std::make_shared<CalledNames>();
  std::shared_ptr<CallWatch> watch = std::make_shared<CallWatch>();
  CallLedger ledger{names, watch};

  SessionConfig Config() {
    SessionConfig config = test::TestConfig();
    config.calls = &ledger;
    config.peer = "http://b:1";
    return config;
  }
};

// Both ends count in one ledger: a what it calls, b what it serves.
class CountedCalls : public WithLedger, public test::StreamPairTest {
 protected:
  CountedCalls() : StreamPairTest(Config()) {}

  const CallCounters& Served(uint16_t handler, const std::string& subroute = "") {
    return Line(true, handler, subroute);
  }
  const CallCounters& Called(uint16_t handler, const std::string& subroute = "") {
    return Line(false, handler, subroute);
  }
  // What both ends count of one handler.
  void ExpectBoth(uint16_t handler, uint64_t begun, uint64_t running) {
    for (const bool served : {true, false}) {
      EXPECT_EQ(Line(served, handler, "").begun(), begun) << served;
      EXPECT_EQ(Line(served, handler, "").running(), running) << served;
    }
  }
  static uint64_t Errors(const CallCounters& counters, Code code) {
    return counters.errors(static_cast<size_t>(code));
  }
  static Durations Took(const CallCounters& counters) {
    Durations took;
    counters.duration().AddTo(&took);
    return took;
  }

 private:
  const CallCounters& Line(bool served, uint16_t handler, const std::string& subroute) {
    const CallCounters* found = nullptr;
    ledger.ForEach([&](const CallCounters& counters) {
      const bool is_served = counters.side() == CallCounters::Side::kServed;
      if (is_served != served || counters.handler() != handler) return;
      if (counters.subroute() != subroute) return;
      EXPECT_EQ(found, nullptr);
      found = &counters;
    });
    static const CallCounters none(CallCounters::Side::kServed, 0, "");
    EXPECT_NE(found, nullptr) << handler << " " << subroute;
    return found == nullptr ? none : *found;
  }
};

TEST_F(CountedCalls, AnsweredAtOnce) {
  CallProbe probe;
  ASSERT_TRUE(a_.Call(&probe, "hello").ok());
  EXPECT_EQ(Called(test::kSingle).running(), 1u);
  Pump();
  ExpectBoth(test::kSingle, 1, 0);
  for (const CallCounters* counters : {&Served(test::kSingle), &Called(test::kSingle)}) {
    EXPECT_EQ(counters->request_bytes(), 5u);
    EXPECT_EQ(counters->response_bytes(), 5u);
  }
  EXPECT_EQ(Took(Called(test::kSingle)).count(), 1u);
}

TEST_F(CountedCalls, ATimeThatIsWaitedFor) {
  b_.host.mode = TestHost::Mode::kHold;
  CallProbe probe;
  ASSERT_TRUE(a_.Call(&probe, "held").ok());
  Pump();
  ExpectBoth(test::kSingle, 1, 1);
  Advance(3s);
  TestHost::Held& held = b_.host.requests.back();
  b_.session.AnswerError(held.request, &held.running, absl::NotFoundError("none"), now_);
  Pump();
  ExpectBoth(test::kSingle, 1, 0);
  EXPECT_EQ(Took(Served(test::kSingle)).sum, 3s);
  EXPECT_EQ(Took(Called(test::kSingle)).sum, 3s);
  EXPECT_EQ(Errors(Served(test::kSingle), Code::kNotFound), 1u);
}

TEST_F(CountedCalls, GivenUp_ByTheCallerAndByTheClock) {
  b_.host.mode = TestHost::Mode::kHold;
  CallProbe cancelled, late;
  const absl::StatusOr<uint64_t> id = a_.Call(&cancelled, "a");
  ASSERT_TRUE(id.ok() && a_.Call(&late, "b", 2s).ok());
  Pump();
  a_.session.CancelCall(*id);
  Advance(2s);
  // The handlers end later, and nobody waits.
  for (TestHost::Held& held : b_.host.requests) {
    b_.session.Answer(held.request, &held.running, AsBytes("x"), now_);
  }
  ExpectBoth(test::kSingle, 2, 0);
  for (const CallCounters* counters : {&Served(test::kSingle), &Called(test::kSingle)}) {
    EXPECT_EQ(Errors(*counters, Code::kCancelled), 1u);
    EXPECT_EQ(Errors(*counters, Code::kDeadlineExceeded), 1u);
    EXPECT_EQ(counters->response_bytes(), 0u);
  }
}

TEST_F(CountedCalls, Refused_TakesNoTime) {
  CallProbe probe;
  EXPECT_FALSE(a_.Call(&probe, "x", 0s).ok());
  EXPECT_EQ(Errors(Called(test::kSingle), Code::kDeadlineExceeded), 1u);
  EXPECT_EQ(Called(test::kSingle).running(), 0u);
  EXPECT_EQ(Took(Called(test::kSingle)).count(), 0u);

  b_.host.mode = TestHost::Mode::kRefuse;
  ASSERT_TRUE(a_.Call(&probe, "x").ok());
  Pump();
  EXPECT_EQ(Errors(Served(test::kSingle), Code::kResourceExhausted), 1u);
  EXPECT_EQ(Served(test::kSingle).running(), 0u);
  EXPECT_EQ(Took(Served(test::kSingle)).count(), 0u);
}

TEST_F(CountedCalls, NothingRunsOnceTheConnectionIsLost) {
  b_.host.mode = TestHost::Mode::kHold;
  CallProbe call;
  StreamProbe stream;
  ASSERT_TRUE(a_.Call(&call, "x").ok());
  Open(&stream, test::kStreamOne);
  for (test::SessionEndpoint* end : {&a_, &b_}) {
    end->session.Shutdown(absl::UnavailableError("lost"));
  }
  TestHost::Held& held = b_.host.requests.back();
  b_.session.Answer(held.request, &held.running, AsBytes("late"), now_);
  b_.session.Finish(served().mux, absl::OkStatus());
  for (const uint16_t handler : {test::kSingle, test::kStreamOne}) {
    ExpectBoth(handler, 1, 0);
    EXPECT_EQ(Errors(Served(handler), Code::kUnavailable), 1u);
    EXPECT_EQ(Errors(Called(handler), Code::kUnavailable), 1u);
  }
}

// What the peer asks for next takes the place of what has ended.
TEST_F(CountedCalls, EndsOnce_WhateverTakesItsPlace) {
  b_.host.mode = TestHost::Mode::kHold;
  CallProbe call;
  StreamProbe stream;
  ASSERT_TRUE(a_.Call(&call, "x").ok());
  Pump();
  TestHost::Held& held = b_.host.requests.back();
  b_.session.Answer(held.request, &held.running, AsBytes("y"), now_);
  Pump();
  Open(&stream, test::kStreamOne);
  b_.session.Shutdown(absl::UnavailableError("lost"));
  EXPECT_EQ(Served(test::kSingle).running(), 0u);
  EXPECT_EQ(Errors(Served(test::kSingle), Code::kUnavailable), 0u);
  EXPECT_EQ(Errors(Served(test::kStreamOne), Code::kUnavailable), 1u);
}

TEST_F(CountedCalls, StreamsAreCalls_AndTheirMessagesBytes) {
  StreamProbe probe;
  StreamMux* mux = Open(&probe, test::kStreamSixteen);  // with "init"
  ExpectBoth(test::kStreamSixteen, 1, 1);
  SendA(mux, "123");
  Pump();
  SendB("12345");
  Advance(1s);
  b_.session.SetTime(now_);
  b_.session.Finish(served().mux, absl::AbortedError("enough"));
  Pump();
  ExpectBoth(test::kStreamSixteen, 1, 0);
  for (const CallCounters* counters :
       {&Served(test::kStreamSixteen), &Called(test::kStreamSixteen)}) {
    EXPECT_EQ(counters->request_bytes(), 7u);
    EXPECT_EQ(counters->response_bytes(), 5u);
    EXPECT_EQ(Took(*counters).sum, 1s);
  }
  EXPECT_EQ(Errors(Served(test::kStreamSixteen), Code::kAborted), 1u);
  EXPECT_EQ(Errors(Called(test::kStreamSixteen), Code::kUnknown), 1u);  // without `status`
}

TEST_F(CountedCalls, SubroutesHaveTheirOwn_WhereTheirNamesAreKnown) {
  const SubrouteId id = MakeSubrouteId(test::kSubroute, test::kSubrouted);
  const auto call = [&] {
    CallProbe probe;
    ASSERT_TRUE(
        a_.session
            .StartCall({.handler = test::kSubrouted, .subroute = &id, .deadline = now_ + 1s},
                       &probe, now_)
            .ok());
    Pump();
  };
  call();
  EXPECT_EQ(Called(test::kSubrouted).begun(), 1u);
  const std::string path(test::kSubroute);
  names->Add(MakeSubrouteId(path, 0), path);
  call();
  EXPECT_EQ(Called(test::kSubrouted).begun(), 1u);
  EXPECT_EQ(Called(test::kSubrouted, path).begun(), 1u);
  EXPECT_EQ(Served(test::kSubrouted, path).begun(), 2u);
}

TEST_F(CountedCalls, ThatNeverLeft) {
  ledger.AddUnsent("http://b:1", test::kSingle, nullptr, Code::kUnavailable);
  EXPECT_EQ(Called(test::kSingle).begun(), 1u);
  EXPECT_EQ(Called(test::kSingle).running(), 0u);
  EXPECT_EQ(Errors(Called(test::kSingle), Code::kUnavailable), 1u);
  EXPECT_EQ(Took(Called(test::kSingle)).count(), 0u);
}

TEST_F(CountedCalls, TimeInTheHandler_IsWithoutTheWaitForAWorker) {
  b_.host.mode = TestHost::Mode::kHold;
  CallProbe call;
  ASSERT_TRUE(a_.Call(&call, "x").ok());
  Pump();
  Advance(50ms);
  TestHost::Held& held = b_.host.requests.back();
  held.running.queued = 48ms;
  b_.session.Answer(held.request, &held.running, AsBytes("answer"), now_);
  Pump();
  Durations in_handler;
  Served(test::kSingle).in_handler().AddTo(&in_handler);
  EXPECT_EQ(in_handler.sum, 2ms);
  EXPECT_EQ(in_handler.counts[Durations::BucketOf(2ms)], 1u);
  EXPECT_EQ(Took(Served(test::kSingle)).sum, 50ms);
}

TEST(CalledNamesTest, AreBounded) {
  CalledNames names;
  const auto id = [](size_t i) { return MakeSubrouteId(std::to_string(i), 0); };
  for (size_t i = 0; i <= CalledNames::kMost; ++i) names.Add(id(i), std::to_string(i));
  EXPECT_EQ(names.Find(id(7)), "7");
  EXPECT_EQ(names.Find(id(CalledNames::kMost)), "");
}

TEST_F(CountedCalls, WhoWatchesIsToldOfWhatBeginsFromThenOn) {
  std::vector<EndedCall> seen;
  b_.host.mode = TestHost::Mode::kHold;
  CallProbe before, watched;
  const auto answer = [&](TestHost::Held& held) {
    held.running.queued = 2ms;
    b_.session.Answer(held.request, &held.running, AsBytes("answer"), now_);
    Pump();
  };
  ASSERT_TRUE(a_.Call(&before, "x").ok());
  Pump();
  const uint64_t number = watch->Add([&](const EndedCall& call) { seen.push_back(call); });
  answer(b_.host.requests.back());
  EXPECT_TRUE(seen.empty());

  const auto trace = TraceContext::Parse("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01");
  ASSERT_TRUE(a_.session
                  .StartCall({.handler = test::kSingle,
                              .payload = AsBytes("hello"),
                              .deadline = now_ + 1h,
                              .meta = {.trace = *trace}},
                             &watched, now_)
                  .ok());
  Pump();
  Advance(1s);
  answer(b_.host.requests.back());
  ASSERT_EQ(seen.size(), 2u);  // the handler's end first
  for (const EndedCall& call : seen) {
    EXPECT_EQ(call.served, &call == &seen.front());
    EXPECT_EQ(call.peer, "http://b:1");
    EXPECT_EQ(call.handler, test::kSingle);
    EXPECT_EQ(call.code, Code::kOk);
    EXPECT_EQ(call.took, 1s);
    EXPECT_EQ(call.queued, call.served ? Duration(2ms) : Duration(0));
    EXPECT_EQ(call.request_bytes, 5u);
    EXPECT_EQ(call.response_bytes, 6u);
  }
  EXPECT_EQ(seen.back().trace, *trace);

  watch->Remove(number);
  EXPECT_FALSE(watch->active());
  ASSERT_TRUE(a_.Call(&before, "x", 0s).status().code() == Code::kDeadlineExceeded);
  EXPECT_EQ(seen.size(), 2u);
}

// --- QuickCall ---

Durations TimesOf(SteppingClock& clock, int calls) {
  CallCounters counters(CallCounters::Side::kServed, 1, "");
  for (int i = 0; i < calls; ++i) {
    CountedCall call{.counters = &counters};
    QuickCall quick(&call, clock);
    call.EndUntimed(Code::kOk);
    quick.Answered();
  }
  Durations took;
  counters.duration().AddTo(&took);
  return took;
}

TEST(QuickCallTest, OneOfSixteenStandsForThoseBeforeIt) {
  SteppingClock clock;
  clock.step = 1500ns;
  const Durations took = TimesOf(clock, 40);
  EXPECT_EQ(clock.reads, 2 * 3);
  EXPECT_EQ(took.count(), 33u);
  EXPECT_EQ(took.counts[Durations::BucketOf(1500ns)], 33u);
  EXPECT_EQ(took.sum, 33 * 1500ns);
}

TEST(QuickCallTest, SlowOnesAreAllTimed) {
  SteppingClock clock;
  clock.step = 5us;
  const Durations took = TimesOf(clock, 40);
  EXPECT_EQ(clock.reads, 2 * 40);
  EXPECT_EQ(took.sum, 40 * 5us);
}

TEST(QuickCallTest, CallsThatAreAnsweredLaterReadNoClock_AndTheNextQuickOneIsTimed) {
  SteppingClock clock;
  clock.step = 5us;
  CallCounters counters(CallCounters::Side::kServed, 1, "");
  CountedCall call{.counters = &counters, .begun = clock.Now()};
  for (int i = 0; i < 40; ++i) QuickCall(&call, clock).NotAnswered();
  EXPECT_EQ(clock.reads, 2);

  call.begun = clock.Now();
  QuickCall(&call, clock).Answered();
  QuickCall(&call, clock).Answered();  // from a reading of its own again
  Durations took;
  counters.duration().AddTo(&took);
  EXPECT_EQ(took.sum, 2 * 5us);
}

TEST(QuickCallTest, NobodyCounts) {
  SteppingClock clock;
  QuickCall(nullptr, clock).Answered();
  EXPECT_EQ(clock.reads, 0);
}

}  // namespace
}  // namespace grid
