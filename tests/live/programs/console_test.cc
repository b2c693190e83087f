// The console of --admin, in a browser. Its screenshots are kept in build/<preset>/screenshots.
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

// Two members; the first serves the page.
class ConsoleTest : public ToolsTest {
 protected:
  void SetUp() override {
    ToolsTest::SetUp();
    other_ = StartNode({"--local", names_.dialler, "--peer", names_.node, "--kinds", "demo"});
    ASSERT_NE(other_, nullptr);
    // Before that the page asks for names in vain, and the browser counts that as an error.
    ASSERT_TRUE(WaitUntil([&] {
      return Http(names_.other, "GET", "/names.json").find(names_.dialler) != std::string::npos;
    }));
  }
  Arguments NodeArguments() override {
    WriteFile(dir_.File("token"), "s\u00e9same\n");
    return {"--local",
            names_.node,
            "--peer",
            names_.dialler,
            "--admin",
            "127.0.0.1:" + PortOf(names_.other),
            "--admin-token-file",
            dir_.File("token")};
  }
  std::string Url() const { return names_.other + "/console"; }
  bool Until(const std::string& condition) { return browser_.Until(condition, kLimit); }
  bool Says(const std::string& text) {
    return Until("$('said').textContent.includes('" + text + "')");
  }
  void Unlock(const std::string& token) {
    browser_.Evaluate("$('token').value = '" + token + "'; $('unlock').requestSubmit()");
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
    cluster.members = ['a', 'b', 'c', 'd'].map(name => ({name, state: 'up'}));
    cluster.warnings = ['b has high CPU usage on its machine; see gridctl top',
                        'd has high CPU usage on its machine; see gridctl top'];
    cluster.problems = ['c: an I/O thread is saturated; if it serves several peers',
                        'd has a blocked I/O thread', 'e is absent, although a lists it'];
    show();
    show();
    return [...[...$('members').rows].slice(1).map(({cells: [name, state]}) =>
              `${name.textContent} ${state.textContent} ${name.firstChild.className}`),
            $('verdict').textContent, $('target').options.length].join('; ');
  })())js";
  EXPECT_EQ(
      browser_.Evaluate(tones),
      "d up bad; e absent bad; b up warn; c up warn; a up good; 4 of 5 members up, 2 problems; 4");
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

TEST_F(ConsoleTest, MarksTheOddMember_AndNotThoseThatItRefuses) {
  browser_.Open(Url());
  ASSERT_TRUE(Until("document.querySelector('#map .member')"));
  const std::string tones = R"js((() => {
    cluster.members = [{name: 'a', state: 'up'}, {name: 'b', state: 'up'}, {name: 'c', state: 'up'},
                       {name: 'd', state: 'joining', differs_in: ['directory']},
                       {name: 'e', state: 'down'}];
    cluster.warnings = ['e has left in good order'];
    cluster.problems = ["a can't connect to c: no", "b can't connect to c: no"];
    show();
    return [...document.querySelectorAll('#map .member')]
      .map(mark => `${mark.dataset.key} ${mark.classList[1]}`).sort().join('; ');
  })())js";
  EXPECT_EQ(browser_.Evaluate(tones), "a good; b good; c bad; d bad; e warn");
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

TEST_F(ConsoleTest, WrapsLongNames) {
  browser_.Open(Url(), {.width = 390});
  ASSERT_TRUE(Until("document.querySelector('#map .member') && cluster.reports.length"));
  const std::string too_wide = R"js((() => {
    const name = 'x'.repeat(200);
    cluster.local = chosen = name;
    cluster.members = [{name, state: 'up', metrics: {[name]: '1'}}];
    Object.assign(cluster.reports[0], {member: name, waiting_by_name: {[name]: 1}});
    show();
    return [document.documentElement, $('members'), $('metrics'), $('mailboxes')]
      .filter(part => part.scrollWidth > 390).map(part => part.id || 'page').join();
  })())js";
  EXPECT_EQ(browser_.Evaluate(too_wide), "");
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

TEST_F(ConsoleTest, SaysWhenTheNodeHasGone) {
  browser_.Open(Url());
  ASSERT_TRUE(Until("document.querySelector('#map .member')"));
  node_->Signal(SIGTERM);
  EXPECT_EQ(node_->Wait(kLimit), 0);
  EXPECT_TRUE(Until("document.querySelector('#verdict').textContent.includes('no response')"));
}

TEST_F(ConsoleTest, ChangesAnotherMember_OnlyWithTheToken) {
  EXPECT_THAT(Http(names_.other, "POST", "/operate"), HasSubstr(" 403 "));
  EXPECT_THAT(Http(names_.other, "GET", "/operate"), HasSubstr(" 405 "));
  ASSERT_TRUE(WaitUntil([&] { return Gridctl({"start", "demo/counter/1"}).status == 0; }));
  browser_.Open(Url(), {.width = 390});
  ASSERT_TRUE(Until("$('target').options.length === 2 && document.querySelector('#names button')"));
  Unlock("sesame");
  EXPECT_TRUE(Says("wrong admin token"));
  EXPECT_EQ(browser_.Evaluate("$('drain').checkVisibility()"), false);
  Unlock("s\u00e9same");
  ASSERT_TRUE(Until("$('drain').checkVisibility()"));

  browser_.Evaluate("window.confirm = () => true; $('target').value = '" + names_.dialler + "'");
  browser_.Evaluate("$('level').value = 'error'; $('level').dispatchEvent(new Event('change'))");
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

TEST_F(ConsoleWithoutDirectoryTest, OffersNoNamesAndNoDrain) {
  browser_.Open(Url());
  ASSERT_TRUE(Until("$('target').options.length === 4"));
  browser_.Evaluate("$('token').value = 'sesame'; $('unlock').requestSubmit()");
  ASSERT_TRUE(Until("$('level').checkVisibility()"));
  EXPECT_EQ(browser_.Evaluate("['names', 'kinds', 'drain'].some(id => $(id).checkVisibility())"),
            false);
  // A request for names.json would show here as a 404.
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

TEST_F(ConsoleWithoutDirectoryTest, ShowsTheProgramAsText_AndOmitsEmptyColumns) {
  browser_.Open(Url());
  ASSERT_TRUE(Until("$('members').rows[0]?.textContent === 'memberstateprogram'"));
  EXPECT_EQ(browser_.Evaluate("$('metrics').checkVisibility()"), false);
  EXPECT_EQ(browser_.Evaluate("cluster.members[0].metrics = {'<b>keys</b>': '7'}; show(); "
                              "$('metrics').rows[1].cells[0].textContent"),
            "<b>keys</b>");
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

}  // namespace
}  // namespace grid::live
