// The changes that an operator makes in the console.
#include "tests/live/programs/console_fixture.h"

namespace grid::live {
namespace {

using ::testing::HasSubstr;

TEST_F(GuardedConsoleTest, ChangesTheLogLevelOnlyAtTheButton_ByKeyboard) {
  browser_.Open(Url(), {.width = 400});
  ASSERT_TRUE(Until("$('token').checkVisibility()"));
  browser_.Evaluate(
      "window.changes = 0; const send = fetch; "
      "window.fetch = (url, more) => (changes += url === 'operate', send(url, more)); "
      "$('token').focus()");
  browser_.Type("s\u00e9same");
  browser_.Press(Browser::kEnter);
  ASSERT_TRUE(Until("$('level').checkVisibility() && $('target').value !== ''"));
  EXPECT_EQ(browser_.Evaluate("document.activeElement.id"), "target");
  browser_.Evaluate("$('level').focus()");
  for (int i = 0; i < 4; ++i) browser_.Press(Browser::kArrowDown);
  ASSERT_EQ(browser_.Evaluate("changes"), 0);
  EXPECT_TRUE(Shows("operate", "log level: info"));
  browser_.Press(Browser::kTab);
  browser_.Press(Browser::kEnter);
  EXPECT_TRUE(Shows("operate", "log level: error"));
  EXPECT_EQ(browser_.Evaluate("changes"), 1);
  EXPECT_TRUE(Until(RowWith("members", AddressOf(names_.node)) + ".includes('error') && " +
                    RowWith("members", AddressOf(names_.dialler)) + ".includes('info')"));
}

TEST_F(GuardedConsoleTest, ClearsTheChoiceOfAMemberThatHasGone) {
  ASSERT_TRUE(OpenUnlocked());
  browser_.Evaluate("$('target').value = '" + names_.dialler + "'");
  EndOther();
  ASSERT_TRUE(Says("has gone"));
  ASSERT_EQ(browser_.Evaluate("$('target').value"), "");
  StartOther();
  ASSERT_TRUE(Until("$('target').textContent.includes('" + AddressOf(names_.dialler) + "')"));
  EXPECT_EQ(browser_.Evaluate("$('said').textContent"), "");
  browser_.Evaluate("window.confirm = () => true; $('drain').click()");
  EXPECT_TRUE(Says("choose a member first"));
}

TEST_F(ConsoleTest, SaysThatAStopNeedsAnAdminToken) {
  ASSERT_TRUE(StartActor("demo/counter/1"));
  browser_.Open(Url());
  EXPECT_TRUE(Until("$('names').parentNode.innerText.includes('needs an admin token')"));
}

TEST_F(GuardedConsoleTest, OffersAStopOnlyForActors) {
  ASSERT_TRUE(StartActor("demo/counter/1"));
  ASSERT_TRUE(WaitUntil([&] { return NamesPage().contains("till"); }));
  ASSERT_TRUE(OpenUnlocked());
  ASSERT_TRUE(Shows("names", "till") && Shows("names", "stop"));
  EXPECT_EQ(browser_.Evaluate("$('names').parentNode.innerText.includes('admin token')"), false);
  EXPECT_EQ(browser_.Evaluate("[...$('names').querySelectorAll('button')].map(one => "
                              "one.ariaLabel).join()"),
            "Stop demo/counter/1");
}

TEST_F(GuardedConsoleTest, ChangesAnotherMember_OnlyWithTheToken) {
  EXPECT_THAT(Http(names_.other, "POST", "/operate"), HasSubstr(" 403 "));
  EXPECT_THAT(Http(names_.other, "GET", "/operate"), HasSubstr(" 405 "));
  ASSERT_TRUE(WaitUntil([&] { return Gridctl({"start", "demo/counter/1"}).status == 0; }));
  browser_.Open(Url(), {.width = 390});
  ASSERT_TRUE(Shows("verdict", "needs the admin token"));
  Unlock("sesame");
  EXPECT_TRUE(Says("wrong admin token"));
  EXPECT_EQ(browser_.Evaluate("$('drain').checkVisibility()"), false);
  Unlock("s\u00e9same");
  ASSERT_TRUE(Until("$('drain').checkVisibility()"));
  ASSERT_TRUE(Until("$('target').options.length === 3 && document.querySelector('#names button')"));

  browser_.Evaluate("window.confirm = () => true; $('target').value = '" + names_.dialler + "'");
  browser_.Evaluate("$('level').value = 'error'; $('set').click()");
  EXPECT_TRUE(Says("log level error"));
  EXPECT_THAT(Gridctl({"log-level", "--all"}).out, HasSubstr(names_.dialler + "  log level error"));
  EXPECT_LE(browser_.Evaluate("document.documentElement.scrollWidth").to_number<int>(), 390);
  browser_.SaveScreenshot(ProgramPath("../screenshots/console-unlocked.png"));

  browser_.Evaluate("document.querySelector('#names button').click()");
  EXPECT_TRUE(Says("demo/counter/1 stopped"));
  browser_.Evaluate("$('drain').click()");
  EXPECT_TRUE(Says("is draining, with its 0 actors"));
}

// Four members without a directory; the first serves the page.
TEST_F(GuardedConsoleTest, ListsAndStopsActors_AfterItsOwnMemberWasDrained) {
  ASSERT_TRUE(StartActor("demo/counter/1"));
  ASSERT_TRUE(OpenUnlocked());
  browser_.Evaluate("window.confirm = () => true; $('drain').click()");
  ASSERT_TRUE(Says("is draining"));
  ASSERT_TRUE(WaitUntil([&] { return Http(names_.other, "GET", "/readyz").contains(" 503 "); }));
  browser_.Evaluate("$('search').focus()");
  browser_.Type("counter");
  ASSERT_TRUE(Shows("held", "1 of "));
  ASSERT_TRUE(PressStop("demo/counter/1"));
  EXPECT_TRUE(Shows("names", "No name matches"));
  EXPECT_EQ(browser_.Evaluate("$('unnamed').textContent"), "");
}

TEST_F(GuardedConsoleTest, WarnsOfTheLimitOfAStop_AndShowsAKillForEachAction) {
  ASSERT_TRUE(StartActor("demo/sleeper/7"));
  const Arguments ask = {kGridctl,    "ask", "demo/sleeper/7", "200000",
                         "--timeout", "4m",  "--remote",       names_.node};
  const Process first(ask), second(ask);
  ASSERT_TRUE(OpenUnlocked());
  ASSERT_TRUE(Shows("mailboxes", "demo/sleeper/7"));
  ASSERT_TRUE(PressStop("demo/sleeper/7"));
  EXPECT_TRUE(Until("/30 s.*dropped/.test(window.asked)"));
  EXPECT_TRUE(Shows("names", "stopping"));
  ASSERT_TRUE(AwaitUpdates(browser_));
  ASSERT_TRUE(PressStop("demo/sleeper/7"));
  ASSERT_TRUE(Until("$('said').innerText.split('was killed').length === 3"));
  EXPECT_EQ(browser_.Evaluate("$('said').querySelectorAll('.bad').length"), 2);
  node_->Signal(SIGTERM);
  EXPECT_EQ(node_->Wait(kLimit), 0);
  EXPECT_THAT(node_->err(), HasSubstr(": failed: demo/sleeper/7 was killed"));
  EXPECT_THAT(node_->err(), ::testing::Not(HasSubstr(": done")));
}

TEST_F(GuardedConsoleTest, MovesTheFocusToTheNextRow_AfterAStopByKeyboard) {
  for (const char* actor : {"demo/counter/1", "demo/counter/2"}) ASSERT_TRUE(StartActor(actor));
  ASSERT_TRUE(OpenUnlocked());
  ASSERT_TRUE(PressStop("demo/counter/1"));
  ASSERT_TRUE(Until("!names.names.some(({name}) => name === 'demo/counter/1')"));
  EXPECT_EQ(browser_.Evaluate("document.activeElement.ariaLabel"), "Stop demo/counter/2");
}

TEST_F(ConsoleTest, KeepsTheFocus_WhenTheMemberFilterIsClearedByKeyboard) {
  browser_.Open(Url());
  ASSERT_TRUE(Shows("verdict", "2 members"));
  browser_.Evaluate("choose('" + names_.dialler + "'); $('scope').firstChild.focus()");
  browser_.Press(Browser::kEnter);
  EXPECT_EQ(browser_.Evaluate("chosen"), nullptr);
  EXPECT_EQ(browser_.Evaluate("document.activeElement.dataset.key"), names_.dialler.c_str());
}

TEST_F(GuardedConsoleTest, BlamesItsOwnNode_IfThatIsDownDuringAnAction) {
  ASSERT_TRUE(OpenUnlocked());
  browser_.Evaluate("$('target').value = '" + names_.dialler + "'");
  node_->Signal(SIGKILL);
  node_->Wait(kLimit);
  browser_.Evaluate("$('level').value = 'debug'; $('set').click()");
  EXPECT_TRUE(Says(AddressOf(names_.node) + ", which serves this page: no response"));
}

}  // namespace
}  // namespace grid::live
