// What the console shows of a cluster, and how its page updates.
#include "grid/manager.h"
#include "handlers/single_handler.h"
#include "tests/live/programs/console_fixture.h"

namespace grid::live {
namespace {

using ::testing::IsEmpty;

TEST_F(ConsoleTest, FitsItsWindow_InBothThemes_WithoutErrors) {
  // Empty tables fit any window.
  ASSERT_TRUE(WaitUntil([&] { return Gridctl({"start", "demo/counter/1"}).status == 0; }));
  EXPECT_EQ(Gridctl({"ask", "demo/counter/1", "1"}).status, 0);
  const Process load(
      {kGridctl, "bench", "--rate", "50", "--duration", "2m", "--remote", names_.node});
  for (const int width : {1280, 390}) {
    for (const bool dark : {false, true}) {
      browser_.Open(Url(), {.width = width, .dark = dark});
      ASSERT_TRUE(
          Until("document.querySelectorAll('#map .member').length === 2 && "
                "$('handlers').textContent.includes('demo/counter demo.message') && "
                "document.querySelector('#names details')"));
      EXPECT_LE(browser_.Evaluate("document.documentElement.scrollWidth").to_number<int>(), width);
      EXPECT_EQ(browser_.Evaluate(kFaintTexts), "") << (dark ? "dark" : "light");
      browser_.SaveScreenshot(
          ProgramPath(absl::StrCat("../screenshots/console-", width, dark ? "-dark" : "", ".png")));
    }
  }
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

TEST_F(ConsoleTest, HidesTheLibrarysHandlers_UntilTheyAreAskedFor) {
  ASSERT_TRUE(WaitUntil([&] { return Gridctl({"start", "demo/counter/1"}).status == 0; }));
  EXPECT_EQ(Gridctl({"ask", "demo/counter/1", "1"}).status, 0);
  browser_.Open(Url());
  const std::string actor = "$('handlers').textContent.includes('demo/counter demo.message')";
  const std::string library = "$('handlers').textContent.includes('gossip')";
  ASSERT_TRUE(Until(actor));
  EXPECT_EQ(browser_.Evaluate(library), false);
  browser_.Evaluate("$('upkeep').click()");
  EXPECT_TRUE(Until(library + " && " + actor));
  browser_.Evaluate("$('upkeep').click()");
  EXPECT_EQ(browser_.Evaluate(library), false);
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

TEST_F(ConsoleTest, ListsClients_AsText) {
  browser_.Open(Url(), {.width = 390});
  ASSERT_TRUE(Until("$('clients').textContent.includes('No clients')"));
  const Process client(
      {kGridctl, "bench", "--rate", "5", "--duration", "4m", "--remote", names_.node});
  ASSERT_TRUE(
      Until("$('clients').textContent.includes('gridctl') && "
            "$('clients').textContent.includes('127.0.0.1')"));
  // One expression, so that no refresh comes between the change and the check.
  const std::string markup = R"js((() => {
    const text = '<b>' + 'x'.repeat(300) + '</b>';
    cluster.clients = [{name: text, address: text, role: 'client', subject: text}];
    cluster.more_clients = 7;
    show();
    return [[...$('clients').rows[1].cells].filter(cell => cell.textContent === text).length,
            document.querySelectorAll('#clients b').length, parseInt($('connected').textContent),
            document.documentElement.scrollWidth <= 390].join();
  })())js";
  EXPECT_EQ(browser_.Evaluate(markup), "3,0,8,true");
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

TEST_F(ConsoleTest, NamesTheActorWhoseLettersWait) {
  ASSERT_TRUE(WaitUntil([&] { return Gridctl({"start", "demo/sleeper/7"}).status == 0; }));
  const Arguments ask = {kGridctl,    "ask", "demo/sleeper/7", "200000",
                         "--timeout", "4m",  "--remote",       names_.node};
  const Process first(ask), second(ask), third(ask);
  browser_.Open(Url());
  EXPECT_TRUE(Until("$('mailboxes').innerText.includes('demo/sleeper/7\\t2\\t')"));
  browser_.SaveScreenshot(ProgramPath("../screenshots/console-mailboxes.png"));
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

TEST_F(ConsoleTest, ShowsAbsentMembers_AndBusyOnesInAmberAfterThem) {
  browser_.Open(Url());
  ASSERT_TRUE(Until("document.querySelector('#map .member')"));
  const std::string tones = R"js((() => {
    const finding = severity => name => ({text: '<b>any words</b>', severity, members: [name]});
    accept({...cluster, absent: ['e'], members: [...'abcd'].map(name => ({name, state: 'up'})),
            findings: [...[...'bcd'].map(finding('warning')), ...[...'de'].map(finding('problem'))]});
    show();
    show();
    return [...[...$('members').rows].slice(1).map(({cells: [name, state]}) =>
              `${name.textContent} ${state.textContent} ${name.firstChild.className}`),
            $('verdict').textContent, $('target').options.length,
            document.querySelectorAll('main b').length].join('; ');
  })())js";
  EXPECT_EQ(browser_.Evaluate(tones),
            "d up bad; e absent bad; b up warn; c up warn; a up good; 4 of 5 members up, 2 "
            "problems; 5; 0");
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

TEST_F(ConsoleTest, MarksTheOddMember_AndNotThoseThatItRefuses) {
  browser_.Open(Url());
  ASSERT_TRUE(Until("document.querySelector('#map .member')"));
  const std::string tones = R"js((() => {
    cluster.members = [{name: 'a', state: 'up'}, {name: 'b', state: 'up'}, {name: 'c', state: 'up'},
                       {name: 'd', state: 'joining', differs_in: ['directory']},
                       {name: 'e', state: 'down'}];
    cluster.findings = [{text: 'e has left in good order', severity: 'warning', members: ['e']},
                        {text: "a can't connect to c: no", severity: 'problem', members: ['c']},
                        {text: 'members differ', severity: 'problem', members: ['d']}];
    show();
    return [...document.querySelectorAll('#map .member')]
      .map(mark => `${mark.dataset.key} ${mark.classList[1]}`).sort().join('; ');
  })())js";
  EXPECT_EQ(browser_.Evaluate(tones), "a good; b good; c bad; d bad; e warn");
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

TEST_F(ConsoleTest, WrapsLongNames) {
  browser_.Open(Url(), {.width = 390});
  ASSERT_TRUE(Until(
      "document.querySelector('#map .member') && !!(window.sampleReport = cluster.reports[0])"));
  const std::string too_wide = R"js((() => {
    const name = 'x'.repeat(200);
    cluster.local = chosen = name;
    cluster.members = [{name, state: 'up', metrics: {[name]: '1'}}];
    cluster.reports = [{...sampleReport, member: name, error: '', waiting_by_name: {[name]: 1}}];
    show();
    return [document.documentElement, $('members'), $('metrics'), $('mailboxes')]
      .filter(part => part.scrollWidth > 390).map(part => part.id || 'page').join();
  })())js";
  EXPECT_EQ(browser_.Evaluate(too_wide), "");
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

TEST_F(ConsoleTest, NamesAKilledMember_WhileTextIsSelected) {
  browser_.Open(Url());
  const std::string member = AddressOf(names_.dialler);
  ASSERT_TRUE(Until(RowWith("members", member) + ".includes('up')"));
  // This row moves to the top once its member has a problem.
  browser_.Evaluate(
      "getSelection().selectAllChildren([...$('members').rows].at(-1).cells[0]); "
      "window.selected = getSelection().toString().trim().match(/[\\d.:]+/)[0]");
  other_->Signal(SIGKILL);
  EXPECT_TRUE(Shows("problems", member));
  EXPECT_TRUE(Until("/suspect|down|absent/.test(" + RowWith("members", member) + ")"));
  EXPECT_EQ(browser_.Evaluate("getSelection().toString().includes(selected)"), true);
}

TEST_F(ConsoleTest, AnUpdateKeepsTheSelection_InRowsThatMoveAndChange) {
  browser_.Open(Url());
  ASSERT_TRUE(Until("document.querySelector('#map .member')"));
  const std::string selections = R"js((() => {
    const table = document.body.appendChild(make('table')), results = new Set();
    const put = (keys, round) => update(table, ...[...keys].map(key => row(key, [key + round])));
    for (const keys of ['abc', 'acb', 'bac', 'bca', 'cab', 'cba', 'xb', 'bxa']) {
      put('abc', 9);
      getSelection().selectAllChildren(table.rows[1].cells[0]);
      getSelection().extend(table.rows[1].cells[0].firstChild, 2);
      put(keys, 10);
      results.add(`${getSelection()} ${table.textContent.replaceAll('10', '') === keys}`);
    }
    return [...results].join();
  })())js";
  EXPECT_EQ(browser_.Evaluate(selections), "b10 true");
}

TEST_F(ConsoleTest, CountsRejectedCallsAsErrors) {
  constexpr SingleHandler<int, int> kUnknown{HandlerId{999}};
  Manager client({.client = true});
  ASSERT_EQ(client.AddPeer(names_.dialler), absl::OkStatus());
  ASSERT_EQ(client.Start(), absl::OkStatus());
  browser_.Open(Url());
  EXPECT_TRUE(WaitUntil([&] {
    EXPECT_FALSE(kUnknown.CallBlocking(client.Connection(names_.dialler), 1).ok());
    return browser_.Evaluate("/[1-9]/.test($('failed').firstChild.data) && " +
                             RowWith("handlers", "rejected: unknown-handler") + " !== ''") == true;
  }));
}

TEST_F(ConsoleTest, MarksSumsThatLackAMember) {
  ASSERT_TRUE(other_->Pause());
  browser_.Open(Url());
  EXPECT_TRUE(Until("/\u2265[^]*no data from " + AddressOf(names_.dialler) +
                    "/.test($('rate').parentNode.innerText)"));
  EXPECT_TRUE(
      Until("$('rates').querySelector('.partial') && "
            "$('rates').textContent.includes('incomplete')"));
  const std::string lines = R"js((() => {
    const work = calls => ({calls, errors: calls, median_us: calls, p99_us: calls});
    cluster.history = {seconds: 10, complete: [true, true, false, true, true],
                       members: {a: work([5, 5, 5, 5, 5]), b: work([5, 5, null, 5, 5])}};
    show();
    return [...$('rates').querySelectorAll('.line')]
      .map(line => `${line.getAttribute('class')} ${line.getBBox().height}`).join();
  })())js";
  EXPECT_EQ(browser_.Evaluate(lines), "line 0,line partial 0,line 0");
}

TEST_F(ConsoleTest, MarksTheLeader) {
  browser_.Open(Url());
  const std::string leader = AddressOf(std::min(names_.node, names_.dialler));
  EXPECT_TRUE(Until(RowWith("members", "leader") + ".includes('" + leader + "')"));
  EXPECT_EQ(browser_.Evaluate("$('members').innerText.match(/leader/g)?.length"), 1);
}

TEST_F(ConsoleTest, NamesFollowTheDirectory_AndARestart) {
  browser_.Open(Url());
  ASSERT_TRUE(Shows("names", "sys"));
  ASSERT_TRUE(WaitUntil([&] { return Gridctl({"start", "demo/counter/1"}).status == 0; }));
  ASSERT_TRUE(Shows("names", "counter"));
  EXPECT_EQ(Gridctl({"stop", "demo/counter/1"}).status, 0);
  EXPECT_TRUE(Until("!$('names').innerText.includes('counter')"));
  node_->Signal(SIGTERM);
  EXPECT_EQ(node_->Wait(kLimit), 0);
  browser_.Evaluate("$('search').focus()");
  browser_.Type("till");
  ASSERT_TRUE(Shows("unnamed", "no response"));
  node_ = StartNode(NodeArguments());
  EXPECT_TRUE(Until("$('unnamed').textContent === '' && $('names').innerText.includes('till')"));
}

TEST_F(ConsoleTest, UpdatesKeepTheScrollPositionAndTheFocus) {
  browser_.Open(Url(), {.height = 400});
  ASSERT_TRUE(
      Until("$('handlers').querySelector('button') && $('names').innerText.includes('sys')"));
  browser_.Evaluate("$('handlers').querySelector('button').focus()");
  browser_.Press(Browser::kEnter);
  browser_.Evaluate("window.focused = document.activeElement; scrollTo(0, 0)");
  ASSERT_TRUE(AwaitUpdates(browser_));
  EXPECT_EQ(browser_.Evaluate("scrollY"), 0);
  EXPECT_EQ(browser_.Evaluate("focused.matches('[aria-sort] :focus')"), true);
  browser_.Evaluate("$('map').querySelector('.member').focus()");
  browser_.Press(Browser::kEnter);
  for (const std::string control : {"#map .chosen", "#scope button", "#names summary"}) {
    EXPECT_EQ(browser_.Evaluate("focused = document.querySelector('" + control +
                                "'); focused.focus(); show(); "
                                "refreshNames().then(() => focused === document.activeElement)"),
              true)
        << control;
  }
}

TEST_F(ConsoleTest, KeepsTheCountOfASingleError_AndNamesTheMissingHandler) {
  ASSERT_TRUE(StartActor("demo/crasher/1"));
  EXPECT_NE(Gridctl({"ask", "demo/crasher/1", "crash"}).status, 0);
  EXPECT_NE(Gridctl({"call", "999"}).status, 0);
  browser_.Open(Url());
  ASSERT_TRUE(Until(RowWith("handlers", "demo/crasher")));
  ASSERT_TRUE(AwaitUpdates(browser_));
  EXPECT_TRUE(Until(RowWith("handlers", "unknown-handler 999") + ".includes('1 in all')"));
  EXPECT_TRUE(Until(RowWith("handlers", "demo/crasher") + ".includes('1 in all')"));
}

TEST_F(ConsoleTest, CutsOffNoValue_InTheNarrowestWindow) {
  const std::string actor = "demo/sleeper/an-actor-with-a-rather-long-name";
  ASSERT_TRUE(StartActor(actor));
  const Arguments ask = {kGridctl,    "ask", actor,      "200000",
                         "--timeout", "4m",  "--remote", names_.node};
  const Process first(ask), second(ask),
      load({kGridctl, "bench", "--rate", "20", "--duration", "2m", "--remote", names_.node});
  browser_.Open(Url(), {.width = 360});
  ASSERT_TRUE(Shows("mailboxes", "sleeper"));
  browser_.Evaluate("$('errors').checked = true; watch(true)");
  ASSERT_TRUE(WaitUntil([&] {
    Gridctl({"call", "999"});
    return browser_.Evaluate(RowWith("calls", "UNIMPLEMENTED") + " && " +
                             RowWith("handlers", "in all")) != "";
  }));
  browser_.SaveScreenshot(ProgramPath("../screenshots/console-360.png"));
  EXPECT_EQ(
      browser_.Evaluate("['members', 'handlers', 'calls', 'kinds', 'mailboxes'].filter(id => "
                        "$(id).parentNode.scrollWidth > $(id).parentNode.clientWidth).join()"),
      "");
}

}  // namespace
}  // namespace grid::live
