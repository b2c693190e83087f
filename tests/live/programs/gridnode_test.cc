// gridnode by itself: its flags, configuration, signals, tokens, TLS, and the operator's pages.
#include <sys/stat.h>

#include <boost/json.hpp>

#include "bench/common/make_certificate.h"
#include "grid/base/escape.h"
#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

namespace json = boost::json;
using ::testing::HasSubstr;
using ::testing::StartsWith;

TEST(Gridnode, SaysReadyAndEndsOnSignals) {
  for (const int signal : {SIGTERM, SIGINT}) {
    const Names names;
    const std::unique_ptr<Process> node = StartNode({"--local", names.node});
    ASSERT_NE(node, nullptr);
    EXPECT_EQ(node->out(), "ready " + names.node + "\n");
    node->Signal(signal);
    EXPECT_EQ(node->Wait(kLimit), 0) << node->err();
  }
}

TEST(Gridnode, SecondSignalEndsItAtOnce) {
  const Names names;
  const std::unique_ptr<Process> node = StartNode(
      {"--local", names.node, "--peer", names.dialler, "--admin", AddressOf(names.other)});
  ASSERT_NE(node, nullptr);
  // A request that runs keeps the node draining.
  Process call(
      {kGridctl, "call", "10", "--payload", "60000", "--timeout", "50s", "--remote", names.node});
  ASSERT_TRUE(WaitUntilServing(names.other));
  const auto begin = std::chrono::steady_clock::now();
  node->Signal(SIGTERM);
  ASSERT_TRUE(node->WaitForStderr("draining: ", kLimit));
  ASSERT_EQ(kill(node->pid(), 0), 0);
  node->Signal(SIGTERM);
  EXPECT_EQ(node->Wait(kLimit), 1);
  EXPECT_LT(std::chrono::steady_clock::now() - begin, seconds(15)) << "draining may take 30 s";
}

TEST(Gridnode, BadArgumentsExitWithTwo) {
  const Names names;
  const TempDir dir;
  WriteFile(dir.File("unknown.yaml"), "local: " + names.node + "\ncolour: blue\n");
  WriteFile(dir.File("nested.yaml"), "local: {a: b}\n");
  WriteFile(dir.File("broken.yaml"), "local: [\n");
  for (const Arguments& arguments :
       std::vector<Arguments>{{},
                              {"--local", "nonsense"},
                              {"--local", names.node, "--unknown"},
                              {"--local", names.node, "--io-threads", "257"},
                              {"--local", names.node, "--workers", "many"},
                              {"--local", names.node, "--log-level", "loud"},
                              {"--local", names.node, "--peer", "nonsense"},
                              {"--local", names.node, "--route", "no-slash"},
                              {"--local", names.node, "--token-file", "/no/such/file"},
                              {"--local", names.node, "--tls-key", "k"},
                              {"--config", "/no/such/file"},
                              {"--config", "/dev/zero"},
                              {"--local", names.node, "--mutual-tls", "on"},
                              {"--local", names.node, "--access-rules", "/no/such/file"},
                              {"--config", dir.File("unknown.yaml")},
                              {"--config", dir.File("nested.yaml")},
                              {"--config", dir.File("broken.yaml")}}) {
    const Result result = RunProgram(Arguments{kGridnode} + arguments);
    EXPECT_EQ(result.status, 2) << ::testing::PrintToString(arguments) << result.err;
    EXPECT_THAT(result.err, OneLineWith("gridnode: "));
    EXPECT_EQ(result.out, "");
  }
}

TEST(Gridnode, SettingsThatAreWrongAreNamedWithTheirLine) {
  const Names names;
  const TempDir dir;
  const std::string file = dir.File("node.yaml");
  const auto why = [&](const std::string& text) {
    WriteFile(file, text);
    const Result result = RunProgram({kGridnode, "--config", file});
    EXPECT_EQ(result.status, 2);
    return result.err;
  };
  EXPECT_EQ(why("local: " + names.node + "\nio-thread: 2\n"),
            "gridnode: --config: " + file + ":2: io-thread: unknown; did you mean io-threads?\n");
  EXPECT_THAT(why("local: “" + names.node + "”\n"), OneLineWith("typographic quotes"));
  for (const char* later :
       {"\n---\nmutual-tsl: on\n", "\n---\nmutual-tls: [on\n", "\n---\ntoken-fle: t\n",
        "\n---\ntls-cert: [c\n", "\nmutual-tls: off\nmutual-tls: on\n"}) {
    EXPECT_THAT(why("local: " + names.node + later), HasSubstr("gridnode: --config: " + file));
  }
  // Nothing is passed over: not a second document, nor what follows a comment and a lone CR.
  for (const char* between : {"\n---\n", "\n\uFEFF", "\npeer: []\nwithout:\n# secret\r"}) {
    EXPECT_THAT(why("local: " + names.node + between + "token-file: /no/such/file\n"),
                OneLineWith("gridnode: --token-file: "));
  }
}

TEST(Gridnode, ASettingsFileOfVersion1Starts_AndNoFileHarmsARunningNode) {
  const Names names;
  const TempDir dir;
  const std::string file = dir.File("node.yaml");
  WriteFile(file, absl::StrCat("{local: '", names.node, "', peer: '", names.dialler, "',\n",
                               " zone: a, zone: b,\n peer: '", names.dialled,
                               "'},\n---\nlater: key\n", "io-threads: abc\n"));
  const std::unique_ptr<Process> node =
      StartNode({"--config", file, "--admin", AddressOf(names.other)});
  ASSERT_NE(node, nullptr);
  for (const char* warning : {":2: zone is listed twice; the first value counts",
                              ":3: peer is listed twice; all its values count", ":3: stray \",\"",
                              ":5: later: unknown", ":6: io-threads: "}) {
    EXPECT_TRUE(node->WaitForStderr("warning: " + file + warning, kLimit)) << node->err();
  }
  const json::value status = json::parse(Body(Http(names.other, "GET", "/status.json")));
  EXPECT_TRUE(status.at("peers").as_object().contains(names.dialler));
  EXPECT_TRUE(status.at("peers").as_object().contains(names.dialled));

  WriteFile(file, std::string(100'000, '['));
  EXPECT_THAT(RunProgram({kGridctl, "reload", "--remote", names.node}).err,
              HasSubstr("too many values"));
  ASSERT_TRUE(unlink(file.c_str()) == 0 && mkfifo(file.c_str(), 0600) == 0);
  EXPECT_THAT(RunProgram({kGridctl, "reload", "--remote", names.node}).err,
              HasSubstr("not a regular file"));
  EXPECT_THAT(Http(names.other, "GET", "/healthz"), StartsWith("HTTP/1.1 200"));
}

TEST(Gridnode, JwtsFromFlags) {
  const Names names;
  const TempDir dir;
  WriteFile(dir.File("secret"), "a secret\n");
  const Arguments jwt = {"--jwt-secret-file", dir.File("secret"), "--jwt-audience"};
  const auto node = StartNode(Arguments{"--local", names.node} + jwt + Arguments{"shop"});
  ASSERT_NE(node, nullptr);
  const Arguments list =
      Arguments{kGridctl, "connections", "--local", "bob", "--remote", names.node} + jwt;
  EXPECT_THAT(RunProgram(list + Arguments{"shop"}).out, ::testing::ContainsRegex("jwt +bob\n"));
  EXPECT_EQ(RunProgram(list + Arguments{"bank"}).status, 1);
  EXPECT_TRUE(node->WaitForStderr("127.0.0.1: wrong token: token: aud is not shop", kLimit));
}

TEST(Gridnode, ACallersTextStaysText) {
  const Names names;
  const auto node = StartNode({"--local", names.node, "--kinds", "demo", "--log-level", "debug",
                               "--admin", AddressOf(names.other)});
  ASSERT_NE(node, nullptr);
  const auto gridctl = [&](const Arguments& arguments) {
    const Result result =
        RunProgram(Arguments{kGridctl} + arguments + Arguments{"--remote", names.node});
    return result.out + result.err;
  };
  const std::string text = "a\x1b[2J\xc2\x9b\xed\xa0\x80\nFORGED";
  ASSERT_TRUE(WaitUntil([&] {
    return gridctl({"start", "demo/echo/1"}).starts_with("demo/echo/1");
  }));
  std::vector<std::string> outputs = {
      gridctl({"start", "demo/counter/1", "--param", "from=" + text}),
      gridctl({"gather", "demo/echo", "1", "--type", text}),
      gridctl({"gather", "demo/echo", "1", "--type", text, "--json"}),
      gridctl({"call", "1", "--payload", text, "--output", "yaml"}),
      gridctl({"call", "1", "--payload", text}),
      gridctl({"handlers"}),
      Body(Http(names.other, "GET", "/metrics")),
      Body(Http(names.other, "GET", "/status.json"))};
  node->Signal(SIGTERM);
  EXPECT_EQ(node->Wait(kLimit), 0);
  outputs.push_back(node->err());
  EXPECT_THAT(node->err(), HasSubstr("FORGED"));
  for (const std::string& output : outputs) {
    EXPECT_EQ(internal::Escaped(output, "\n"), output);
    EXPECT_THAT(output, ::testing::Not(HasSubstr("\nFORGED")));
  }
}

TEST(Gridctl, AContextTakesCommentsAndQuotes_AndKeepsThem) {
  const Names names;
  const TempDir dir;
  const std::string file = dir.File("gridctl/shop.env"), token = dir.File("token #1");
  WriteFile(token, "secret\n");
  const auto node = StartNode({"--local", names.node, "--token-file", token});
  ASSERT_NE(node, nullptr);
  const Arguments gridctl = {"env", "-u", "GRIDCTL_CONTEXT", "XDG_CONFIG_HOME=" + dir.File(""),
                             kGridctl};
  const auto call = [&] { return RunProgram(gridctl + Arguments{"call", "78", "--payload", "x"}); };
  ASSERT_EQ(RunProgram(gridctl +
                       Arguments{"context", "shop", "--remote", names.node, "--token-file", token})
                .status,
            0);
  EXPECT_EQ(call().out, "x\n");
  // The token's path without quotes is what version 1 wrote.
  for (const std::string& remote :
       {"\"" + names.node + "\"", "'" + names.node + "' # why", names.node + " # why"}) {
    WriteFile(file, absl::StrCat("# the shop\r\nexport GRIDCTL_REMOTE = ", remote,
                                 "\r\n\r\nGRIDCTL_TOKEN_FILE=", token));
    EXPECT_EQ(call().out, "x\n") << remote;
  }
  ASSERT_EQ(RunProgram(gridctl + Arguments{"context", "shop", "--timeout", "9s"}).status, 0);
  EXPECT_THAT(ReadWholeFile(file), StartsWith("# the shop\n"));
  EXPECT_EQ(call().out, "x\n");
  WriteFile(file, "\nGRIDCTL_REMOTE=\"open\n");
  EXPECT_THAT(call().err, HasSubstr("shop.env:2: "));
  const std::string former = "GRIDCTL_REMOTE=" + names.other + "\n";
  WriteFile(file, former + "GRIDCTL_REMOTE=" + names.node);
  EXPECT_THAT(call().err, HasSubstr("shop.env:2: GRIDCTL_REMOTE is listed twice, with different"));
  WriteFile(file, former + former + "GRIDCTL_TOKEN_FILE=" + token);
  ASSERT_EQ(RunProgram(gridctl + Arguments{"context", "shop", "--remote", names.node}).status, 0);
  EXPECT_EQ(call().out, "x\n");
}

TEST(Gridnode, StartedTwiceItFails_AndThePeersHearNothing) {
  const Names names;
  const std::unique_ptr<Process> peer = StartNode(
      {"--local", names.node, "--peer", names.dialler, "--admin", AddressOf(names.other)});
  ASSERT_NE(peer, nullptr);
  const Arguments twice = {"--local", names.dialler, "--peer", names.node};
  const std::unique_ptr<Process> node = StartNode(twice);
  ASSERT_NE(node, nullptr);
  const std::string connected = "grid_connects_total{peer=\"" + names.dialler + "\"} 1\n";
  const auto metrics = [&] { return Http(names.other, "GET", "/metrics"); };
  EXPECT_TRUE(WaitUntil([&] { return metrics().find(connected) != std::string::npos; }));
  const Result second = RunProgram(Arguments{kGridnode} + twice);
  EXPECT_EQ(second.status, 1);
  EXPECT_THAT(second.err, HasSubstr("gridnode: can't listen on "));
  // Only its admin port is taken.
  const Result third =
      RunProgram(Arguments{kGridnode} + twice +
                 Arguments{"--listen", "127.0.0.1:0", "--admin", AddressOf(names.other)});
  EXPECT_EQ(third.status, 1);
  EXPECT_THAT(third.err, OneLineWith("gridnode: --admin: can't listen on "));
  EXPECT_THAT(metrics(), HasSubstr(connected));
}

TEST(Gridnode, MessagesNameTheFlag) {
  const Names names;
  const auto why = [&](const Arguments& arguments) {
    return RunProgram(Arguments{kGridnode, "--local", names.node} + arguments).err;
  };
  EXPECT_THAT(why({"--listen", "9000"}), OneLineWith("gridnode: --listen: "));
  const Arguments etcd = {"--directory", "etcds://127.0.0.1:1", "--etcd-ca", "/no/such/file"};
  EXPECT_THAT(why(etcd), OneLineWith("gridnode: --etcd-ca \"/no/such/file\": "));
  EXPECT_THAT(RunProgram(Arguments{kGridctl, "names"} + etcd).err,
              OneLineWith("gridctl: --etcd-ca \"/no/such/file\": "));
}

TEST(Gridnode, OfTwoProcessesWithOneName_TheOlderIsToldAndNotReady) {
  const Names names;
  const Names more;
  const std::unique_ptr<Process> peer = StartNode({"--local", names.node, "--peer", names.dialler});
  ASSERT_NE(peer, nullptr);
  const std::unique_ptr<Process> older = StartNode(
      {"--local", names.dialler, "--peer", names.node, "--admin", AddressOf(names.other)});
  ASSERT_NE(older, nullptr);
  const auto ready = [&] { return Http(names.other, "GET", "/readyz"); };
  const std::string connected = "grid_connected{peer=\"" + names.node + "\"} 1\n";
  EXPECT_TRUE(WaitUntil(
      [&] { return Http(names.other, "GET", "/metrics").find(connected) != std::string::npos; }));
  EXPECT_TRUE(WaitUntil([&] { return ready().starts_with("HTTP/1.1 200"); }));
  const std::unique_ptr<Process> younger = StartNode(
      {"--local", names.dialler, "--peer", names.node, "--listen", AddressOf(more.other)});
  ASSERT_NE(younger, nullptr);
  EXPECT_TRUE(WaitUntil([&] { return !ready().starts_with("HTTP/1.1 200"); }));
  EXPECT_THAT(ready(), HasSubstr("another process has this node's name"));
  for (Process* told : {older.get(), peer.get()}) {
    told->Signal(SIGTERM);
    EXPECT_EQ(told->Wait(kLimit), 0);
    EXPECT_THAT(told->err(), HasSubstr("another process has the same name"));
  }
}

TEST(Gridnode, HangUpReadsItsSettingsAnew) {
  const Names names;
  const TempDir dir;
  const std::string file = dir.File("node.yaml");
  WriteFile(file, "local: " + names.node + "\npeer: [" + names.dialler + "]\n");
  const std::unique_ptr<Process> node =
      StartNode({"--config", file, "--admin", AddressOf(names.other), "--directory", "none"});
  ASSERT_NE(node, nullptr);
  WriteFile(file, "local: " + names.node + "\npeer: [" + names.dialled + ", " + names.node +
                      "]\nworkers: 3\n");
  node->Signal(SIGHUP);
  const auto status = [&] { return Body(Http(names.other, "GET", "/status.json")); };
  EXPECT_TRUE(WaitUntil([&] { return status().find(names.dialled) != std::string::npos; }));
  EXPECT_TRUE(WaitUntil([&] { return status().find(names.dialler) == std::string::npos; }));
  node->Signal(SIGTERM);
  EXPECT_EQ(node->Wait(kLimit), 0);
  EXPECT_THAT(node->err(), HasSubstr("--workers has changed; restart the node to apply it"));
}

TEST(Gridnode, ReloadRefusesAFileWithoutSettingsIfItWouldDropPeers) {
  const Names names;
  const TempDir dir;
  const std::string file = dir.File("node.yaml");
  WriteFile(file, "peer: [" + names.dialler + "]\n");
  const std::unique_ptr<Process> node =
      StartNode({"--config", file, "--local", names.node, "--directory", "none"});
  ASSERT_NE(node, nullptr);
  const auto reload = [&](const std::string& text) {
    WriteFile(file, text);
    return RunProgram({kGridctl, "reload", "--remote", names.node});
  };
  for (const char* text :
       {"", " \r\n", "# peer: []\n", "---\n...\n", "{}", "null\n", "\xEF\xBB\xBF"}) {
    const Result refused = reload(text);
    EXPECT_EQ(refused.status, 1) << text;
    EXPECT_THAT(refused.err, HasSubstr("has no settings")) << text;
  }
  EXPECT_THAT(reload("peer: []\n").out, HasSubstr(names.dialler + " is no longer a peer"));
  EXPECT_EQ(reload("").status, 0);
}

TEST(Gridctl, NamesWhatItDoesNotKnow) {
  const auto why = [](const Arguments& arguments) {
    const Result result = RunProgram(Arguments{kGridctl} + arguments);
    EXPECT_EQ(result.status, 2);
    return result.err;
  };
  EXPECT_EQ(why({"nams"}), "gridctl: unknown command nams; did you mean names?\n");
  EXPECT_EQ(why({"call", "78", "--remot", "x"}),
            "gridctl: unknown flag --remot; did you mean --remote?\n");
  const Result version = RunProgram({kGridctl, "--version"});
  EXPECT_EQ(version.status, 0);
  EXPECT_THAT(version.out, StartsWith("gridctl 0."));
}

TEST(Gridnode, ReadsItsFlagsFromYamlAndTheCommandLineWins) {
  const Names names;
  const TempDir dir;
  WriteFile(dir.File("node.yaml"),
            "local: " + names.other + "\npeer:\n  - " + names.dialler + "\n  - " + names.dialled +
                "\nio-threads: 2\nroute: /from/yaml\nwithout:\n  - meta\n  - credits\n");
  const std::unique_ptr<Process> node =
      StartNode({"--config", dir.File("node.yaml"), "--local", names.node});
  ASSERT_NE(node, nullptr);
  EXPECT_EQ(node->out(), "ready " + names.node + "\n");
  const Result call = RunProgram({kGridctl, "call", "78", "--payload", "x", "--route", "/from/yaml",
                                  "--local", names.dialler, "--remote", names.node});
  EXPECT_EQ(call.out, "x\n") << call.err;
}

TEST(Gridnode, TokenMustMatch) {
  const Names names;
  const TempDir dir;
  WriteFile(dir.File("good"), "secret\n");
  WriteFile(dir.File("bad"), "guess\n");
  const std::unique_ptr<Process> node =
      StartNode({"--local", names.node, "--peer", names.dialler, "--token-file", dir.File("good")});
  ASSERT_NE(node, nullptr);
  const Arguments call = {kGridctl,  "call",        "78",       "--payload", "x",
                          "--local", names.dialler, "--remote", names.node};
  const Result good = RunProgram(call + Arguments{"--token-file", dir.File("good")});
  EXPECT_EQ(good.status, 0) << good.err;
  EXPECT_EQ(good.out, "x\n");
  for (const Arguments& token : std::vector<Arguments>{{"--token-file", dir.File("bad")}, {}}) {
    const Result bad = RunProgram(call + token);
    EXPECT_EQ(bad.status, 1);
    EXPECT_EQ(bad.out, "");
    EXPECT_THAT(bad.err, OneLineWith("403"));
  }
}

TEST(Gridnode, NotReadyWhileItJoins) {
  const Names names;
  // Of three members two are missing: nobody keeps the names.
  const std::unique_ptr<Process> node =
      StartNode({"--local", names.node, "--peer", names.dialler, "--peer", "127.0.0.9:9", "--admin",
                 AddressOf(names.other)});
  ASSERT_NE(node, nullptr);
  const std::string answer = Http(names.other, "GET", "/readyz");
  EXPECT_THAT(answer, StartsWith("HTTP/1.1 503"));
  EXPECT_EQ(Body(answer), "not ready: joining\n");
}

TEST(Gridnode, AdminPages) {
  const Names names;
  const std::unique_ptr<Process> node =
      StartNode({"--local", names.node, "--peer", names.dialler, "--directory", "local", "--admin",
                 AddressOf(names.other)});
  ASSERT_NE(node, nullptr);
  ASSERT_EQ(RunProgram({kGridctl, "call", "78", "--member", "--local", names.dialler, "--remote",
                        names.node})
                .status,
            0);
  EXPECT_THAT(Http(names.other, "GET", "/healthz"), StartsWith("HTTP/1.1 200"));
  EXPECT_TRUE(
      WaitUntil([&] { return Body(Http(names.other, "GET", "/readyz?verbose")) == "ready\n"; }));
  const std::string metrics = Http(names.other, "GET", "/metrics");
  EXPECT_THAT(metrics, HasSubstr("text/plain; version=0.0.4"));
  EXPECT_THAT(metrics, HasSubstr("grid_connects_total{peer=\"" + names.dialler + "\"} 1\n"));
  const json::value status = json::parse(Body(Http(names.other, "GET", "/status.json")));
  EXPECT_EQ(status.at("local"), json::string_view(names.node));
  EXPECT_GE(status.at("peers").as_object().at(names.dialler).at("messages_in").to_number<int>(), 1);
  EXPECT_THAT(Http(names.other, "GET", "/console"), HasSubstr("cluster.json"));
  EXPECT_THAT(Http(names.other, "GET", "/status.json"), HasSubstr("\"members\":[{\"name\":"));
  EXPECT_THAT(Http(names.other, "GET", names.other + "/healthz"), StartsWith("HTTP/1.1 200"));
  EXPECT_THAT(Http(names.other, "GET", "/nothing"), StartsWith("HTTP/1.1 404"));
  EXPECT_THAT(Http(names.other, "POST", "/healthz"), StartsWith("HTTP/1.1 405"));
  const std::string head = Http(names.other, "HEAD", "/healthz");
  EXPECT_THAT(head, StartsWith("HTTP/1.1 200"));
  EXPECT_EQ(Body(head), "");
  node->Signal(SIGTERM);
  EXPECT_EQ(node->Wait(kLimit), 0) << node->err();
}

// A CA, an RSA certificate for 127.0.0.1 that it signed, and an unrelated CA.
class TlsTest : public ToolsTest {
 protected:
  void SetUp() override {
    const auto make = [this](const bench::CertificateRequest& request) {
      bench::CertifiedKey made = bench::MakeCertificate(request);
      EXPECT_TRUE(made.Write(dir_.File(request.name + ".pem"), dir_.File(request.name + ".key")));
      return made;
    };
    const bench::CertifiedKey ca = make({.name = "ca", .authority = true, .rsa = true});
    make({.name = "node", .alternative_names = "IP:127.0.0.1", .issuer = &ca, .rsa = true});
    make({.name = "other", .authority = true});
  }

  Arguments Tls() const {
    return {"--tls-cert", dir_.File("node.pem"), "--tls-key", dir_.File("node.key"),
            "--tls-ca",   dir_.File("ca.pem")};
  }

  const Names https_{"https"};
};

TEST_F(TlsTest, TheBattery_InBothDirections_AndAsAClient) {
  node_ = StartNode(
      Arguments{"--local", https_.node, "--peer", https_.dialler, "--peer", https_.dialled} +
      Tls());
  ASSERT_NE(node_, nullptr);
  for (const Arguments& as : {Arguments{"--member", "--local", https_.dialler},
                              Arguments{"--member", "--local", https_.dialled}, Arguments{}}) {
    const Result battery =
        RunProgram(Arguments{kGridctl, "conformance", "--remote", https_.node} + as + Tls());
    EXPECT_EQ(battery.status, 0) << battery.out << battery.err;
  }
}

TEST_F(TlsTest, UnknownAuthorityIsRefusedByName) {
  node_ = StartNode(Arguments{"--local", https_.node, "--peer", https_.dialler} + Tls());
  ASSERT_NE(node_, nullptr);
  const Arguments call = {kGridctl,       "call",     "78",       "--local",
                          https_.dialler, "--remote", https_.node};
  for (const Arguments& trust : std::vector<Arguments>{{"--tls-ca", dir_.File("other.pem")}, {}}) {
    const Result refused = RunProgram(call + trust);
    EXPECT_EQ(refused.status, 1);
    EXPECT_THAT(refused.err, OneLineWith("certificate"));
  }
}

}  // namespace
}  // namespace grid::live
