// The console behind a token, on etcd, and without a directory.
#include "tests/live/etcd_process.h"
#include "tests/live/programs/console_fixture.h"

namespace grid::live {
namespace {

using ::testing::IsEmpty;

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

TEST(SecuredConsole, TracesAndStopsActors_BehindATlsProxy) {
  Browser browser;
  const TempDir dir;
  const Names names;
  WriteFile(dir.File("admin"), "sesame\n");
  ASSERT_EQ(RunProgram({kGridctl, "certificates", dir.File("tls"), "--member", "127.0.0.1"}).status,
            0);
  const std::string proxy = AddressOf(names.dialler), files = dir.File("tls/member-127.0.0.1");
  std::string paths;
  for (const char* kind : {"client_body", "proxy", "fastcgi", "uwsgi", "scgi"})
    absl::StrAppend(&paths, kind, "_temp_path ", dir.File(kind), ";");
  WriteFile(dir.File("nginx.conf"),
            absl::StrCat("daemon off; master_process off; pid ", dir.File("pid"),
                         "; events {} http { access_log off; ", paths, "server { listen ", proxy,
                         " ssl; ssl_certificate ", files, ".pem; ssl_certificate_key ", files,
                         ".key; location / { proxy_pass ", names.other, "; } } }"));
  NeedProgram("/usr/sbin/nginx");
  const Process nginx({"/usr/sbin/nginx", "-e", dir.File("log"), "-c", dir.File("nginx.conf")});
  const auto node = StartNode({"--local", names.node, "--kinds", "demo", "--admin",
                               AddressOf(names.other), "--admin-token-file", dir.File("admin"),
                               "--allow-origin", "https://" + proxy, "--start-timeout", "1m"});
  ASSERT_TRUE(WaitUntil([&] { return !ReadWholeFile(dir.File("pid")).empty(); }));
  ASSERT_EQ(RunProgram({kGridctl, "start", "demo/sleeper/1", "--remote", names.node}).status, 0);

  browser.TrustAnyCertificate();
  browser.Open("https://" + proxy + "/console");
  ASSERT_TRUE(browser.Until("$('token').checkVisibility()", kLimit));
  browser.Evaluate("$('token').value = 'sesame'; $('unlock').requestSubmit()");
  ASSERT_TRUE(browser.Until("document.querySelector('#names button')", kLimit));
  browser.Evaluate("watch(true)");
  EXPECT_TRUE(WaitUntil([&] {
    RunProgram({kGridctl, "ask", "demo/sleeper/1", "never", "--remote", names.node});
    return browser.Evaluate(RowWith("calls", "demo/sleeper/1") + ".includes('INVALID')") == true;
  }));
  browser.Evaluate("window.confirm = () => true; document.querySelector('#names button').click()");
  EXPECT_TRUE(browser.Until("$('said').innerText.includes('demo/sleeper/1 stopped')", kLimit));
}

// The members know each other only through etcd.
class ConsoleOnEtcdTest : public GuardedConsoleTest {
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
  EXPECT_THAT(browser_.errors(), OnlyRefusedWhileLocked());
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
    return ArgumentsOf(names_.node) + Arguments{"--admin", AddressOf(names_.other)};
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
  WriteFile(dir_.File("token"), "sesame\n");
  node_ = nullptr;
  node_ = StartNode(NodeArguments() + Arguments{"--admin-token-file", dir_.File("token")});
  browser_.Open(Url());
  ASSERT_TRUE(Until("$('token').checkVisibility()"));
  browser_.Evaluate("$('token').value = 'sesame'; $('unlock').requestSubmit()");
  ASSERT_TRUE(Until("$('target').options.length === 5 && $('level').checkVisibility()"));
  EXPECT_EQ(browser_.Evaluate("['names', 'kinds', 'drain'].some(id => $(id).checkVisibility())"),
            false);
  // A request for names.json would show here as a 404.
  EXPECT_THAT(browser_.errors(), OnlyRefusedWhileLocked());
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

}  // namespace
}  // namespace grid::live
