// The console's live calls, and its calls in flight.
#include "tests/live/programs/console_fixture.h"

namespace grid::live {
namespace {

using ::testing::IsEmpty;

TEST_F(ConsoleTest, ShowsWhatHappens) {
  browser_.Open(Url());
  ASSERT_TRUE(Until("document.querySelector('#verdict').textContent.includes('2 members')"));
  EXPECT_EQ(browser_.Evaluate(
                "[number(100000), number(2.34), number(3e8), time(1234), bytes(9e6)].join()"),
            "100 k,2.3,300 M,1.2 ms,9 MB");
  // A call that fails shows among the calls, and its handler in the table.
  browser_.Evaluate("document.querySelector('#errors').checked = true; watch(true)");
  const std::string failed = "document.querySelector('#calls').textContent.includes('UNKNOWN')";
  for (int i = 0; i < 100 && !browser_.Until(failed, std::chrono::milliseconds(200)); ++i) {
    EXPECT_EQ(Gridctl({"call", "1", "--payload", "<b>no</b>"}).status, 1);
  }
  EXPECT_TRUE(Until(failed));
  EXPECT_EQ(browser_.Evaluate(
                "[...document.querySelectorAll('#calls th')].map(cell => cell.textContent).join()"),
            "ended,handler,member and peer,duration,waited,request,response,status");
  EXPECT_TRUE(Until("document.querySelector('#calls td').parentElement.cells.length === 8"));
  EXPECT_TRUE(Until(
      "[...document.querySelectorAll('#handlers td:first-child')].some(cell => cell.textContent "
      "=== '1')"));
  // One member alone.
  browser_.Evaluate("document.querySelector('#map .member').dispatchEvent(new Event('click'))");
  EXPECT_TRUE(Until("document.querySelectorAll('#map .chosen').length === 1"));
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

TEST_F(GuardedConsoleTest, SaysSinceWhenItIsStale_AndThatTheCallsCannotBeListed) {
  ASSERT_TRUE(OpenUnlocked());
  node_->Signal(SIGKILL);
  node_->Wait(kLimit);
  ASSERT_TRUE(Shows("verdict", "no response"));
  EXPECT_EQ(browser_.Evaluate(R"(/stale since \d\d:\d\d:\d\d/.test(document.body.innerText))"),
            true);
  browser_.Evaluate("$('list').click()");
  EXPECT_TRUE(Shows("inflight", "list the calls: no response"));
  browser_.SaveScreenshot(ProgramPath("../screenshots/console-stale.png"));
}

TEST_F(GuardedConsoleTest, ListsTheActorAndTheMessageTypeOfACallInFlight) {
  ASSERT_TRUE(WaitUntil([&] { return Gridctl({"start", "demo/sleeper/7"}).status == 0; }));
  const Process ask(
      {kGridctl, "ask", "demo/sleeper/7", "200000", "--timeout", "4m", "--remote", names_.node});
  ASSERT_TRUE(OpenUnlocked());
  EXPECT_TRUE(WaitUntil([&] {
    browser_.Evaluate("refreshInFlight()");
    return browser_.Evaluate(RowWith("inflight", "demo/sleeper/7") + ".includes('demo.message')") ==
           true;
  }));
  browser_.Open(Url(), {.width = 360});
  ASSERT_TRUE(Until("!token && $('token').checkVisibility()"));
  Unlock("s\u00e9same");
  ASSERT_TRUE(Shows("inflight", "running"));
  EXPECT_EQ(browser_.Evaluate(R"js({
    inFlight.calls = inFlight.calls.map(call => ({...call, stuck: true, ended: true}));
    seen = [{...inFlight.calls[0], key: 1, ended_ms: 0, took_us: 9, status: 'RESOURCE_EXHAUSTED'}];
    show();
    const word = new Range();
    word.selectNode($('calls').querySelector('.status').firstChild);
    [$('inflight'), $('calls')].every(table => table.offsetWidth <= table.parentNode.offsetWidth) &&
      word.getClientRects().length === 1
  })js"),
            true);
}

TEST_F(ConsoleTest, TracesTheFailureOfAnAcknowledgedMessage_AlsoInAProcessOfItsOwn) {
  ASSERT_TRUE(StartActor("demo/crasher/near"));
  ASSERT_EQ(Gridctl({"start", "demo/crasher/apart", "--placement", "isolated(spread)"}).status, 0);
  browser_.Open(Url());
  ASSERT_TRUE(Shows("names", "crasher"));
  browser_.Evaluate("watch(true)");
  ASSERT_TRUE(WaitUntil([&] {
    Gridctl({"send", "demo/crasher/near", "1"});
    return browser_.Evaluate(RowWith("calls", "demo/crasher/near")) != "";
  }));
  for (const std::string actor : {"demo/crasher/near", "demo/crasher/apart"}) {
    EXPECT_EQ(Gridctl({"send", actor, "crash", "--ack", "delivered"}).status, 0);
    EXPECT_TRUE(Until("seen.some(call => call.actor === '" + actor + "' && call.status !== 'OK')"));
  }
  EXPECT_TRUE(Until(RowWith("handlers", "demo/crasher") + ".includes('2 in all')"));

  browser_.Evaluate("$('text').focus()");
  browser_.Type("crasher/APART");
  EXPECT_TRUE(Until("$('calls').rows.length === 2 && $('calls').innerText.includes('apart')"));
  browser_.Type("ment");
  EXPECT_TRUE(Shows("calls", "The filter hides all"));
}

TEST_F(ConsoleTest, TracesAnActorsFailure_WithTheActor) {
  ASSERT_TRUE(StartActor("demo/crasher/1"));
  browser_.Open(Url());
  ASSERT_TRUE(Shows("names", "crasher"));
  browser_.Evaluate("$('errors').checked = true; watch(true)");
  Process trace({kGridctl, "trace", "--errors", "--remote", names_.dialler});
  // Wait for both traces with another error, because repeated crashes would end the actor.
  ASSERT_TRUE(WaitUntil([&] {
    RunProgram({kGridctl, "call", "999", "--remote", names_.dialler});
    return browser_.Evaluate(RowWith("calls", "UNIMPLEMENTED")) != "" &&
           trace.WaitForOutput("UNIMPLEMENTED", std::chrono::milliseconds(100));
  }));
  EXPECT_EQ(Gridctl({"ask", "demo/crasher/1", "1"}).status, 0);
  EXPECT_NE(Gridctl({"ask", "demo/crasher/1", "crash"}).status, 0);
  EXPECT_TRUE(Until(RowWith("calls", "231 demo/crasher/1 demo.message") + ".includes('INTERNAL')"));
  EXPECT_TRUE(trace.WaitForOutput("231 demo/crasher/1 demo.message", kLimit));
  EXPECT_EQ(browser_.Evaluate("seen.some(call => call.status === 'OK')"), false);
}

TEST_F(ConsoleTest, SaysThatAMemberIsNotWatched_UntilItIsBack) {
  browser_.Open(Url());
  ASSERT_TRUE(Shows("verdict", "2 members"));
  browser_.Evaluate("watch(true)");
  other_->Signal(SIGKILL);
  other_->Wait(kLimit);
  ASSERT_TRUE(Shows("missed", AddressOf(names_.dialler)));
  StartOther();
  EXPECT_TRUE(Until("$('missed').textContent === ''"));
}

TEST_F(ConsoleTest, DrawsLiveCallsInAPartOfTheTime_HoweverSlowlyItDraws) {
  const Process load(
      {kGridctl, "bench", "--rate", "25", "--duration", "2m", "--remote", names_.node});
  browser_.Open(Url());
  ASSERT_TRUE(Shows("verdict", "2 members"));
  browser_.Evaluate(R"js({
    const drawCalls = showCalls;
    [window.draws, window.began] = [0, Date.now()];
    showCalls = () => {
      ++draws;
      for (const end = Date.now() + 150; Date.now() < end;);
      drawCalls();
    };
    watch(true);
  })js");
  ASSERT_TRUE(Until("numbered > 125 && $('calls').rows.length > 50"));
  EXPECT_LT(browser_.Evaluate("draws * 150 / (Date.now() - began)").to_number<double>(), 0.5);
}

}  // namespace
}  // namespace grid::live
