// The console of --admin, in a browser. Its screenshots are kept in build/<preset>/screenshots.
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_future.hpp>
#include <boost/asio/write.hpp>
#include <future>
#include <mutex>

#include "grid/admin.h"
#include "grid/node.h"
#include "handlers/single_handler.h"
#include "tests/live/etcd_process.h"
#include "tests/live/programs/browser.h"
#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;

// An expression for the page. It lists the labels of the map that are cut off or that overlap a node or
// another label, and is empty if there are none.
constexpr char kMapFaults[] = R"js((() => {
  const box = element => element.getBoundingClientRect(), map = box($('map')), faults = [];
  for (const label of document.querySelectorAll('#map text')) {
    const a = box(label), text = label.textContent;
    if (a.left < map.left || a.right > map.right || a.top < map.top || a.bottom > map.bottom ||
        text.includes('\u2026')) faults.push(`${text} is cut off`);
    for (const other of document.querySelectorAll('#map text, #map circle')) {
      const b = box(other);
      if (other !== label && a.left < b.right && b.left < a.right && a.top < b.bottom &&
          b.top < a.bottom) faults.push(`${text} overlaps ${other.textContent || 'a node'}`);
    }
  }
  const names = document.querySelectorAll('#map .name').length;
  if (names !== cluster.members.length) faults.push(`only ${names} members have a label`);
  return faults.join('; ');
})())js";

// Lists the visible texts whose contrast with their background is below 4.5 to 1.
constexpr char kFaintTexts[] = R"js((() => {
  const canvas = new OffscreenCanvas(1, 1).getContext('2d', {willReadFrequently: true});
  const luminance = colours => {
    for (canvas.fillStyle of colours) canvas.fillRect(0, 0, 1, 1);
    const [r, g, b] = [...canvas.getImageData(0, 0, 1, 1).data].map(part => part / 255)
      .map(part => part <= .04045 ? part / 12.92 : ((part + .055) / 1.055) ** 2.4);
    return .2126 * r + .7152 * g + .0722 * b + .05;
  };
  const grounds = element =>
    element ? [...grounds(element.parentElement), getComputedStyle(element).backgroundColor] : [];
  return [...document.body.querySelectorAll('*')].filter(element => {
    const has_text = [...element.childNodes].some(node => node.data?.trim());
    if (!element.checkVisibility() || !(has_text || element.placeholder)) return false;
    const style = getComputedStyle(element, element.placeholder && '::placeholder');
    const ink = element instanceof SVGElement ? style.fill : style.color;
    const ratio = luminance([...grounds(element), ink]) / luminance(grounds(element));
    return Math.max(ratio, 1 / ratio) < 4.5;
  }).map(element => element.placeholder || element.textContent).join('; ');
})())js";

// Waits until the page has shown two more responses of the node.
bool AwaitUpdates(Browser& browser) {
  for (int i = 0; i < 2; ++i) {
    browser.Evaluate("void (window.earlier = cluster)");
    if (!browser.Until("cluster !== earlier", kLimit)) return false;
  }
  return true;
}

// An expression for the visible text of the first row of a table that contains `text`.
std::string RowWith(const std::string& table, const std::string& text) {
  return absl::StrCat("([...$('", table, "').rows].map(one => one.innerText).find(one => ",
                      "one.includes('", text, "')) ?? '')");
}

// Two members; the first serves the page.
class ConsoleTest : public ToolsTest {
 protected:
  void SetUp() override {
    ToolsTest::SetUp();
    StartOther();
    ASSERT_NE(other_, nullptr);
    // Before that the page asks for names in vain, and the browser counts that as an error.
    ASSERT_TRUE(WaitUntil([&] {
      return Http(names_.other, "GET", "/names.json").find(names_.dialler) != std::string::npos;
    }));
  }
  Arguments NodeArguments() override {
    WriteFile(dir_.File("token"), "s\u00e9same\n");
    return Cluster(names_.dialler) + Arguments{"--local",
                                               names_.node,
                                               "--admin",
                                               "127.0.0.1:" + PortOf(names_.other),
                                               "--admin-token-file",
                                               dir_.File("token")};
  }
  // The flags by which a member finds the other one.
  virtual Arguments Cluster(const std::string& peer) { return {"--peer", peer}; }
  void StartOther() {
    other_ = StartNode(Cluster(names_.node) + Arguments{"--local", names_.dialler, "--kinds",
                                                        "demo", "--register", "shop/till/1"});
  }
  std::string Url() const { return names_.other + "/console"; }
  bool Until(const std::string& condition) { return browser_.Until(condition, kLimit); }
  bool Shows(const std::string& id, const std::string& text) {
    return Until("$('" + id + "').innerText.includes('" + text + "')");
  }
  bool OpenUnlocked() {
    browser_.Open(Url());
    if (!Until("$('target').textContent.includes('" + AddressOf(names_.dialler) + "')"))
      return false;
    Unlock("s\u00e9same");
    return Until("$('drain').checkVisibility()");
  }
  bool Says(const std::string& text) {
    return Until("$('said').textContent.includes('" + text + "')");
  }
  void Unlock(const std::string& token) {
    browser_.Evaluate("$('token').value = '" + token + "'; $('unlock').requestSubmit()");
  }
  bool StartActor(const std::string& name) {
    return WaitUntil([&] { return Gridctl({"start", name}).status == 0; });
  }
  // Waits for the actor's button, and presses it by keyboard. The page keeps its question in `asked`.
  bool PressStop(const std::string& actor) {
    const std::string button = "$('names').querySelector('[aria-label=\"Stop " + actor + "\"]')";
    if (!Until(button)) return false;
    browser_.Evaluate("window.confirm = text => window.asked = text; " + button + ".focus()");
    browser_.Press(Browser::kEnter);
    return true;
  }
  void EndOther() {
    other_->Signal(SIGTERM);
    other_->Wait(kLimit);
  }

  std::unique_ptr<Process> other_;
  Browser browser_;
};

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

TEST(SecuredConsole, AsksForTheAdminToken_AndThenShowsNamesAndCalls) {
  Browser browser;
  const TempDir dir;
  const Names names;
  WriteFile(dir.File("token"), "members\n");
  WriteFile(dir.File("admin"), "sesame\n");
  const auto node = StartNode({"--local", names.node, "--token-file", dir.File("token"), "--admin",
                               ":" + PortOf(names.other), "--admin-token-file", dir.File("admin"),
                               "--register", "shop/till/1", "--start-timeout", "1m"});
  browser.Open(names.other + "/console");
  const std::string locked = "$('verdict').textContent.includes('needs the admin token')";
  ASSERT_TRUE(browser.Until(locked + " && $('token').offsetWidth > 0", kLimit));
  browser.Evaluate("$('token').value = 'sesame'; $('unlock').requestSubmit()");
  ASSERT_TRUE(browser.Until("$('names').textContent.includes('till')", kLimit));
  browser.Evaluate("watch(true)");
  EXPECT_TRUE(WaitUntil([&] {
    RunProgram({kGridctl, "call", "78", "--remote", names.node, "--token-file", dir.File("token")});
    return browser.Evaluate("$('calls').textContent.includes('gridctl@')") == true;
  }));
  browser.Evaluate("$('lock').click()");
  EXPECT_TRUE(browser.Until(locked, kLimit));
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

TEST_F(ConsoleTest, SaysSinceWhenItIsStale_AndThatTheCallsCannotBeListed) {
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
  other_->Signal(SIGSTOP);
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

TEST_F(ConsoleTest, ChangesTheLogLevelOnlyAtTheButton_ByKeyboard) {
  browser_.Open(Url(), {.width = 400});
  ASSERT_TRUE(Until("$('token').checkVisibility()"));
  browser_.Evaluate(
      "window.changes = 0; const send = fetch; "
      "window.fetch = (url, more) => (changes += url === 'operate', send(url, more)); "
      "$('token').focus()");
  browser_.Type("s\u00e9same");
  browser_.Press(Browser::kEnter);
  ASSERT_TRUE(Until("$('level').checkVisibility()"));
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

TEST_F(ConsoleTest, ClearsTheChoiceOfAMemberThatHasGone) {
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

TEST_F(ConsoleTest, MarksTheLeader) {
  browser_.Open(Url());
  const std::string leader = AddressOf(std::min(names_.node, names_.dialler));
  EXPECT_TRUE(Until(RowWith("members", "leader") + ".includes('" + leader + "')"));
  EXPECT_EQ(browser_.Evaluate("$('members').innerText.match(/leader/g)?.length"), 1);
}

TEST_F(ConsoleTest, SaysThatAStopNeedsTheToken_AndOffersItOnlyForActors) {
  ASSERT_TRUE(WaitUntil([&] { return Gridctl({"start", "demo/counter/1"}).status == 0; }));
  ASSERT_TRUE(WaitUntil(
      [&] { return Http(names_.other, "GET", "/names.json").find("till") != std::string::npos; }));
  browser_.Open(Url());
  ASSERT_TRUE(Shows("names", "till"));
  const std::string hint = "$('names').parentNode.innerText.includes('needs the admin token')";
  EXPECT_EQ(browser_.Evaluate(hint), true);
  Unlock("s\u00e9same");
  ASSERT_TRUE(Shows("names", "stop"));
  EXPECT_EQ(browser_.Evaluate(hint), false);
  EXPECT_EQ(browser_.Evaluate("[...$('names').querySelectorAll('button')].map(one => "
                              "one.ariaLabel).join()"),
            "Stop demo/counter/1");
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

TEST_F(ConsoleTest, ListsTheActorAndTheMessageTypeOfACallInFlight) {
  ASSERT_TRUE(WaitUntil([&] { return Gridctl({"start", "demo/sleeper/7"}).status == 0; }));
  const Process ask(
      {kGridctl, "ask", "demo/sleeper/7", "200000", "--timeout", "4m", "--remote", names_.node});
  ASSERT_TRUE(OpenUnlocked());
  EXPECT_TRUE(WaitUntil([&] {
    browser_.Evaluate("refreshInFlight()");
    return browser_.Evaluate(RowWith("inflight", "demo/sleeper/7") + ".includes('demo.message')") ==
           true;
  }));
}

TEST_F(ConsoleTest, ChangesAnotherMember_OnlyWithTheToken) {
  EXPECT_THAT(Http(names_.other, "POST", "/operate"), HasSubstr(" 403 "));
  EXPECT_THAT(Http(names_.other, "GET", "/operate"), HasSubstr(" 405 "));
  ASSERT_TRUE(WaitUntil([&] { return Gridctl({"start", "demo/counter/1"}).status == 0; }));
  browser_.Open(Url(), {.width = 390});
  ASSERT_TRUE(Until("$('target').options.length === 3 && document.querySelector('#names button')"));
  Unlock("sesame");
  EXPECT_TRUE(Says("wrong admin token"));
  EXPECT_EQ(browser_.Evaluate("$('drain').checkVisibility()"), false);
  Unlock("s\u00e9same");
  ASSERT_TRUE(Until("$('drain').checkVisibility()"));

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
TEST_F(ConsoleTest, ListsAndStopsActors_AfterItsOwnMemberWasDrained) {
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

TEST_F(ConsoleTest, TracesAnActorsFailure_WithTheActor) {
  ASSERT_TRUE(StartActor("demo/crasher/1"));
  browser_.Open(Url());
  ASSERT_TRUE(Shows("names", "crasher"));
  browser_.Evaluate("$('errors').checked = true; watch(true)");
  Process trace({kGridctl, "trace", "--errors", "--remote", names_.dialler});
  EXPECT_TRUE(WaitUntil([&] {
    EXPECT_EQ(Gridctl({"ask", "demo/crasher/1", "1"}).status, 0);
    EXPECT_NE(Gridctl({"ask", "demo/crasher/1", "crash"}).status, 0);
    return browser_.Evaluate(RowWith("calls", "231 demo/crasher/1 demo.message")) != "" &&
           trace.WaitForOutput("231 demo/crasher/1 demo.message", std::chrono::milliseconds(100));
  }));
  EXPECT_EQ(browser_.Evaluate("seen.some(call => call.status === 'OK')"), false);
}

TEST_F(ConsoleTest, WarnsOfTheLimitOfAStop_AndShowsAKillAsAFailure) {
  ASSERT_TRUE(StartActor("demo/sleeper/7"));
  const Arguments ask = {kGridctl,    "ask", "demo/sleeper/7", "200000",
                         "--timeout", "4m",  "--remote",       names_.node};
  const Process first(ask), second(ask);
  ASSERT_TRUE(OpenUnlocked());
  ASSERT_TRUE(Shows("mailboxes", "demo/sleeper/7"));
  ASSERT_TRUE(PressStop("demo/sleeper/7"));
  EXPECT_TRUE(Until("/30 s.*dropped/.test(window.asked)"));
  ASSERT_TRUE(Says("killed"));
  EXPECT_EQ(browser_.Evaluate("$('said').className"), "bad tone");
  node_->Signal(SIGTERM);
  EXPECT_EQ(node_->Wait(kLimit), 0);
  EXPECT_THAT(node_->err(), HasSubstr(": failed: demo/sleeper/7 was killed"));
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

TEST_F(ConsoleTest, MovesTheFocusToTheNextRow_AfterAStopByKeyboard) {
  for (const char* actor : {"demo/counter/1", "demo/counter/2"}) ASSERT_TRUE(StartActor(actor));
  ASSERT_TRUE(OpenUnlocked());
  ASSERT_TRUE(PressStop("demo/counter/1"));
  ASSERT_TRUE(Until("!names.names.some(({name}) => name === 'demo/counter/1')"));
  EXPECT_EQ(browser_.Evaluate("document.activeElement.ariaLabel"), "Stop demo/counter/2");
}

TEST_F(ConsoleTest, BlamesItsOwnNode_IfThatIsDownDuringAnAction) {
  ASSERT_TRUE(OpenUnlocked());
  browser_.Evaluate("$('target').value = '" + names_.dialler + "'");
  node_->Signal(SIGKILL);
  node_->Wait(kLimit);
  browser_.Evaluate("$('level').value = 'debug'; $('set').click()");
  EXPECT_TRUE(Says(AddressOf(names_.node) + ", which serves this page: no response"));
}

// The members know each other only through etcd.
class ConsoleOnEtcdTest : public ConsoleTest {
 protected:
  Arguments Cluster(const std::string&) override {
    return {"--directory", "etcd://" + etcd_.address()};
  }

  EtcdProcess etcd_;
};

TEST_F(ConsoleOnEtcdTest, StopsAnActor_AndKeepsItsNamesWhileEtcdIsDown) {
  const Arguments start = Arguments{kGridctl, "start", "demo/counter/1"} + Cluster("");
  ASSERT_TRUE(WaitUntil([&] { return RunProgram(start).status == 0; }));
  ASSERT_TRUE(OpenUnlocked());
  const std::string sound =
      "$('verdict').innerText.startsWith('2 members') && $('problems').hidden";
  ASSERT_TRUE(Until(sound));
  EXPECT_EQ(browser_.Evaluate("$('members').innerText.includes('leader')"), false);
  ASSERT_TRUE(PressStop("demo/counter/1"));
  ASSERT_TRUE(Until("!names.names.some(({name}) => name === 'demo/counter/1')"));
  EXPECT_THAT(browser_.errors(), IsEmpty());
  etcd_.Kill();
  EXPECT_TRUE(Shows("problems", "etcd is unreachable"));
  EXPECT_TRUE(Shows("names", "till"));
  etcd_.Start();
  EXPECT_TRUE(Until(sound));
}

class ConsoleWithoutDirectoryTest : public ToolsTest {
 protected:
  void SetUp() override {
    ToolsTest::SetUp();
    for (const std::string& name : members_) {
      if (name == names_.node) continue;
      others_.push_back(StartNode(ArgumentsOf(name)));
      ASSERT_NE(others_.back(), nullptr);
    }
  }
  Arguments NodeArguments() override {
    WriteFile(dir_.File("token"), "sesame\n");
    return ArgumentsOf(names_.node) +
           Arguments{"--admin", AddressOf(names_.other), "--admin-token-file", dir_.File("token")};
  }
  Arguments ArgumentsOf(const std::string& local) const {
    Arguments arguments = {"--local", local, "--directory", "none"};
    for (const std::string& name : members_) {
      if (name != local) arguments = arguments + Arguments{"--peer", name};
    }
    return arguments;
  }
  std::string Url() const { return names_.other + "/console"; }
  bool Until(const std::string& condition) { return browser_.Until(condition, kLimit); }

  const std::vector<std::string> members_ = {names_.node, names_.dialler, names_.dialled,
                                             absl::StrCat("http://127.0.0.1:", FreePort())};
  std::vector<std::unique_ptr<Process>> others_;
  Browser browser_;
};

TEST_F(ConsoleWithoutDirectoryTest, KeepsTheLabelsOfTheMapApart) {
  for (const int width : {800, 1400}) {
    browser_.Open(Url(), {.width = width});
    // Four names and the round trips of six links.
    ASSERT_TRUE(Until("document.querySelectorAll('#map text').length === 10"));
    EXPECT_EQ(browser_.Evaluate(kMapFaults), "") << width << " px";
    browser_.SaveScreenshot(
        ProgramPath(absl::StrCat("../screenshots/console-map-", width, ".png")));
    // Other sizes and longer names are made up in the page, in one expression with their check.
    for (const int count : {1, 2, 3, 4, 5, 6, 12, 30}) {
      const std::string invent =
          absl::StrCat("cluster.members = Array.from({length: ", count, R"js(},
          (_, i) => ({name: `http://storage-${10 + i}.example.test:7420`, state: 'up'}));
        cluster.reports = cluster.members.map(({name}) => ({...cluster.reports[0], member: name,
          links: cluster.members.filter(peer => peer.name !== name).map(peer => ({peer: peer.name,
            state: 'connected', round_trip_us: 250, bytes_in: 0, bytes_out: 0}))}));
        showMap();)js");
      EXPECT_EQ(browser_.Evaluate(invent + kMapFaults), "")
          << count << " members, " << width << " px";
    }
  }
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

// These members report no load, so a busy machine causes no warning.
TEST_F(ConsoleWithoutDirectoryTest, SaysHealthy_WithTheTimeOfItsFigures) {
  browser_.Open(Url());
  EXPECT_TRUE(
      Until("$('verdict').innerText === '4 members, healthy' && $('verdict').matches('.good') && "
            "!$('problems').checkVisibility() && $('age').innerText.startsWith('as of ') && "
            "$('rate').parentNode.querySelector('.caveat').innerText === ''"));
}

TEST_F(ConsoleWithoutDirectoryTest, OffersNoNamesAndNoDrain) {
  browser_.Open(Url());
  ASSERT_TRUE(Until("$('target').options.length === 5"));
  browser_.Evaluate("$('token').value = 'sesame'; $('unlock').requestSubmit()");
  ASSERT_TRUE(Until("$('level').checkVisibility()"));
  EXPECT_EQ(browser_.Evaluate("['names', 'kinds', 'drain'].some(id => $(id).checkVisibility())"),
            false);
  // A request for names.json would show here as a 404.
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

TEST_F(ConsoleWithoutDirectoryTest, ShowsTheProgramAsText_AndOmitsEmptyColumns) {
  browser_.Open(Url());
  ASSERT_TRUE(Until("$('members').rows[0]?.textContent === 'memberstatelog levelprogram'"));
  EXPECT_EQ(browser_.Evaluate("$('metrics').checkVisibility()"), false);
  EXPECT_EQ(browser_.Evaluate("cluster.members[0].metrics = {'<b>keys</b>': '7'}; show(); "
                              "$('metrics').rows[1].cells[0].textContent"),
            "<b>keys</b>");
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

// A program with its own HTTP server, which has the pages below /admin/.
class MountedConsoleTest : public ::testing::Test {
 protected:
  using Tcp = boost::asio::ip::tcp;
  static constexpr SingleHandler<int, int> kSync{HandlerId{1001}, "disk.sync"};

  void SetUp() override {
    WriteFile(dir_.File("token"), "sesame\n");
    const auto sync = [this](const int& number) {
      const std::lock_guard lock(disk_);
      return number;
    };
    ASSERT_EQ(kSync.Register(node_.manager(), sync), absl::OkStatus());
    admin_ = Admin::Start(node_, {.token_file = dir_.File("token"), .log = log_}).value();
    ASSERT_EQ(node_.Start(), absl::OkStatus());
    boost::asio::co_spawn(server_, AcceptAll(), boost::asio::detached);
  }
  void TearDown() override {
    server_.stop();
    server_.join();
  }
  void Open(const BrowserWindow& window = {}) {
    browser_.Open(absl::StrCat("http://127.0.0.1:", port_, "/admin/"), window);
  }
  bool Until(const std::string& condition) { return browser_.Until(condition, kLimit); }
  absl::Status Sync() {
    return kSync.CallBlocking(node_.manager().Connection(names_.node), 1, {.timeout = 2 * kLimit})
        .status();
  }

  boost::asio::awaitable<void> AcceptAll() {
    for (;;) {
      auto socket = std::make_shared<Tcp::socket>(server_);
      co_await acceptor_.async_accept(*socket, boost::asio::use_awaitable);
      boost::asio::co_spawn(server_, Serve(socket), boost::asio::detached);
    }
  }
  boost::asio::awaitable<void> Serve(std::shared_ptr<Tcp::socket> socket) {
    namespace http = boost::beast::http;
    boost::beast::flat_buffer buffer;
    http::request<http::string_body> read;
    co_await http::async_read(*socket, buffer, read, boost::asio::use_awaitable);
    const std::string target(read.target());
    if (!target.starts_with("/admin/")) co_return;
    AdminRequest request;
    request.method = std::string(read.method_string());
    request.target = target.substr(std::string_view("/admin").size());
    request.body = read.body();
    for (const auto& field : read) request.headers.emplace_back(field.name_string(), field.value());
    admin_->Respond(std::move(request), [socket, first = true](const AdminResponse& part) mutable {
      std::string head;
      if (std::exchange(first, false)) {
        head = absl::StrCat("HTTP/1.1 ", part.status, " -\r\nConnection: close\r\n");
        for (const auto& [name, value] : part.headers)
          absl::StrAppend(&head, name, ": ", value, "\r\n");
        head += "\r\n";
      }
      boost::system::error_code error;
      boost::asio::write(*socket, boost::asio::buffer(head + part.body), error);
      return !error;
    });
  }

  TempDir dir_;
  Names names_;
  std::mutex disk_;  // kSync takes as long as the test holds this
  const std::shared_ptr<LeveledLog> log_ = std::make_shared<LeveledLog>(NullLog(), LogLevel::kInfo);
  Node node_{NodeOptions{.local = names_.node, .members = {names_.node}, .start_timeout = kLimit}};
  boost::asio::thread_pool server_{1};
  Tcp::acceptor acceptor_{server_, Tcp::endpoint(boost::asio::ip::address_v4::loopback(), 0)};
  const uint16_t port_ = acceptor_.local_endpoint().port();
  std::unique_ptr<Admin> admin_;
  Browser browser_;
};

TEST_F(MountedConsoleTest, ShowsTracesAndChanges) {
  Open();
  ASSERT_TRUE(Until("$('names').innerText.includes('sys')"));
  browser_.Evaluate("$('token').value = 'sesame'; $('unlock').requestSubmit(); $('watch').click()");
  EXPECT_TRUE(WaitUntil([&] {
    return Sync().ok() && browser_.Evaluate("$('calls').innerText.includes('disk.sync')") == true;
  }));
  ASSERT_TRUE(Until("$('level').checkVisibility()"));
  browser_.Evaluate("$('level').value = 'debug'; $('set').click()");
  EXPECT_TRUE(WaitUntil([&] { return log_->level() == LogLevel::kDebug; }));
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

TEST_F(MountedConsoleTest, NamesASlowHandler_AndKeepsItsLatency_InANarrowWindow) {
  Open({.width = 400});
  const auto cell = [](const std::string& column) {
    return "[...$('handlers').rows].find(one => one.innerText.includes('disk.sync'))?.cells["
           "[...$('handlers').rows[0].cells].findIndex(one => one.textContent === '" +
           column + "')]";
  };
  std::future<absl::Status> call;
  std::unique_lock slow(disk_);
  const auto began = std::chrono::steady_clock::now();
  call = std::async(std::launch::async, [this] { return Sync(); });
  ASSERT_TRUE(Until(cell("in flight") + "?.textContent === '1'"));
  EXPECT_EQ(
      browser_.Evaluate(cell("in flight") + ".checkVisibility() && $('handlers').offsetWidth <= "
                                            "$('handlers').parentNode.offsetWidth"),
      true);
  ASSERT_TRUE(AwaitUpdates(browser_));
  slow.unlock();
  ASSERT_EQ(call.get(), absl::OkStatus());
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;

  // The figure stays in the periods without a call, and that of one call is exact.
  ASSERT_TRUE(Until(R"(/^[\d.]+ s\s+\d+ s ago/.test()" + cell("p99") + "?.innerText)"));
  const double shown =
      browser_.Evaluate("parseFloat(" + cell("p99") + ".innerText)").to_number<double>();
  EXPECT_GE(shown, 2);
  EXPECT_LE(shown, took.count() * 1.05);  // it is rounded
  EXPECT_EQ(browser_.Evaluate(R"(/^[\d.]+ s.*ago/.test($('time').innerText))"), true);
  browser_.SaveScreenshot(ProgramPath("../screenshots/console-slow.png"));
  EXPECT_TRUE(WaitUntil([&] {
    return Sync().ok() && browser_.Evaluate(cell("p99") + "?.innerText[0]") == "\u2248";
  }));
}

TEST_F(MountedConsoleTest, FindsOneNameAmongThousands) {
  constexpr size_t kCarts = 5'000;
  std::vector<std::future<absl::StatusOr<Registration>>> held;
  for (size_t i = 0; i < kCarts; ++i) {
    held.push_back(node_.directory().Register(*Name::Parse(absl::StrCat("shop/Cart/", i, "-eu")),
                                              Holding::kExclusive, {}, kLimit,
                                              boost::asio::use_future));
  }
  for (const auto& one : held) one.wait();
  Open({.width = 400});
  ASSERT_TRUE(Until("/5,00\\d names; the first 2,000 shown/.test($('held').innerText)"));
  EXPECT_EQ(browser_.Evaluate("$('names').innerText.includes('Cart \u2265 2,000')"), true);
  browser_.Evaluate("$('search').focus()");
  browser_.Type("aRT/4711-");
  EXPECT_TRUE(
      Until("$('held').innerText.startsWith('1 of 5,00') && "
            "$('names').innerText.includes('4711-eu')"));
  browser_.Type("<b>&%\u00e9");
  EXPECT_TRUE(Until("$('names').innerText === 'No name matches.'"));
  const std::string matches =
      "fetch('names.json?search=late/1').then(got => got.json()).then(all => all.matches)";
  EXPECT_EQ(browser_.Evaluate(matches), 0);
  const auto late = node_.directory()
                        .Register(*Name::Parse("shop/late/1"), Holding::kExclusive, {}, kLimit,
                                  boost::asio::use_future)
                        .get();
  EXPECT_EQ(browser_.Evaluate(matches), 1);
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

}  // namespace
}  // namespace grid::live
