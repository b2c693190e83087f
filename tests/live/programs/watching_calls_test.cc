// What an operator sees of calls: gridctl handlers, top and trace, on two nodes.
#include <boost/json.hpp>

#include "absl/cleanup/cleanup.h"
#include "grid/admin/report/span_output.h"
#include "grid/manager.h"
#include "grid/version.h"
#include "tests/live/outside_program.h"
#include "tests/live/programs/terminal.h"
#include "tests/live/raw_socket.h"
#include "tests/live/tools_fixture.h"
#include "tests/sanitized.h"

namespace grid::live {
namespace {

namespace json = boost::json;
using ::testing::HasSubstr;
using ::testing::Not;

class WatchingCalls : public ToolsTest {
 protected:
  void SetUp() override {
    ToolsTest::SetUp();
    other_ = StartNode({"--local", names_.dialler, "--peer", names_.node, "--kinds", "demo"});
    ASSERT_NE(other_, nullptr);
    // Until both know each other.
    for (bool joined = false; !joined;) {
      const Result members = Gridctl({"members"});
      joined = members.out.find(names_.dialler + "  up") != std::string::npos;
    }
  }
  Arguments NodeArguments() override { return {"--local", names_.node, "--peer", names_.dialler}; }

  void Echo(const std::string& text) {
    EXPECT_EQ(Gridctl({"call", "78", "--payload", text}).status, 0);
  }
  Arguments At(const Arguments& arguments) {
    return Arguments{kGridctl} + arguments + Arguments{"--remote", names_.node};
  }

  std::unique_ptr<Process> other_;
};

TEST_F(WatchingCalls, Handlers_OfOneAndOfAll) {
  Echo("hello");
  Echo("again");
  const Result one = Gridctl({"handlers"});
  EXPECT_EQ(one.status, 0) << one.err;
  EXPECT_THAT(one.out, HasSubstr("\n78 "));
  EXPECT_THAT(one.out, Not(HasSubstr(names_.dialler)));
  const Result all = Gridctl({"handlers", "--all", "--json"});
  EXPECT_EQ(all.status, 0) << all.err;
  const json::value members = json::parse(all.out).at("members");
  ASSERT_EQ(members.as_array().size(), 2u);
  const json::value& echo = members.at(0).at("served").at(0);
  EXPECT_EQ(echo.at("handler"), 78);
  EXPECT_EQ(echo.at("calls"), 2);
  EXPECT_EQ(echo.at("request_bytes"), 10);
  EXPECT_EQ(members.at(1).at("member").as_string(), names_.dialler);
  EXPECT_EQ(members.at(1).at("error"), "");
}

TEST_F(WatchingCalls, Top_SortsByKeys_AndLeavesTheTerminalAsItWas) {
  for (const bool interrupted : {false, true}) {
    Terminal top(At({"top"}));
    ASSERT_TRUE(top.Shows("sorted by calls", kLimit)) << top.shown();
    EXPECT_FALSE(top.Echoes());
    top.Press("9");
    EXPECT_TRUE(top.Shows("sorted by 99", kLimit)) << top.shown();
    top.Press("l");
    EXPECT_TRUE(top.Shows(names_.dialler.substr(names_.dialler.find("127.")), kLimit))
        << top.shown();
    top.Press(interrupted ? "\x03" : "q");
    EXPECT_EQ(top.Wait(kLimit), interrupted ? 128 + SIGINT : 0);
    EXPECT_TRUE(top.Echoes());
  }
}

TEST_F(WatchingCalls, Top_OutlastsARestartOfItsNode) {
  Terminal top({kGridctl, "top", "--remote", names_.dialler});
  ASSERT_TRUE(top.Shows("sorted by calls", kLimit)) << top.shown();
  other_->Signal(SIGKILL);
  other_->Wait(kLimit);
  ASSERT_TRUE(top.Shows("still trying", kLimit)) << top.shown();
  other_ = StartNode({"--local", names_.dialler});
  EXPECT_TRUE(top.Shows("counted from now on", kLimit)) << top.shown();
}

TEST_F(WatchingCalls, Trace_ShowsCallsAsTheyEnd) {
  Process trace(At({"trace", "--all", "--larger", "20", "--count", "1"}));
  Process spans(At({"trace", "--otlp", dir_.File("spans"), "--count", "1"}));
  const std::string large(30, 'x');
  while (trace.running() || spans.running()) {
    Echo("small");
    Echo(large);
    for (Process* each : {&trace, &spans}) {
      if (each->running() && each->WaitForOutput("OK", std::chrono::milliseconds(200))) {
        EXPECT_EQ(each->Wait(kLimit), 0) << each->err();
      }
    }
    if (spans.running() && !ReadWholeFile(dir_.File("spans")).empty()) spans.Wait(kLimit);
  }
  EXPECT_THAT(trace.out(), HasSubstr("  78  " + names_.node + " < "));
  EXPECT_THAT(trace.out(), HasSubstr("  30 B, 30 B  OK\n"));
  const json::value written = json::parse(ReadWholeFile(dir_.File("spans")));
  EXPECT_EQ(written.at("resourceSpans").at(0).at("scopeSpans").at(0).at("spans").at(0).at("name"),
            "78");
}

TEST_F(WatchingCalls, Trace_ShowsOnlyTheCallsOfTheNamedPeer) {
  Manager chosen({.local = "chosen", .client = true}), other({.local = "other", .client = true});
  for (Manager* client : {&chosen, &other})
    ASSERT_TRUE(client->AddPeer(names_.node).ok() && client->Start().ok());
  Process trace(At({"trace", "--peer", "hose", "--count", "2"}));
  const auto echo = [this](Manager& client) {
    EXPECT_TRUE(client.Connection(names_.node)
                    .RequestBlocking(HandlerId{78}, AsBytes("x"), {.wait_for_ready = true})
                    .ok());
  };
  ASSERT_TRUE(WaitUntil([&] {
    for (Manager* client : {&other, &chosen, &other, &chosen}) echo(*client);
    return trace.WaitForOutput("OK", std::chrono::milliseconds(200));
  })) << trace.err();
  echo(chosen);
  EXPECT_EQ(trace.Wait(kLimit), 0) << trace.err();
  EXPECT_THAT(trace.out(), HasSubstr(" < chosen"));
  EXPECT_THAT(trace.out(), Not(HasSubstr("other")));
}

// Returns the spans of the next request. Without a status the collector hangs up.
std::string AnswerExport(RawServer& collector, const std::string& status,
                         const std::string& reply) {
  RawSocket post = collector.Accept();
  const std::string head = post.ReadUntil("\r\n\r\n"), length = "Content-Length: ";
  EXPECT_THAT(head, ::testing::StartsWith("POST /v1/traces "));
  EXPECT_THAT(head, HasSubstr("Content-Type: application/json"));
  std::string body = post.Read(std::stoul(head.substr(head.find(length) + length.size())));
  if (status.empty()) return body;
  post.Send(absl::StrCat("HTTP/1.1 ", status, "\r\nConnection: close\r\n", length, reply.size(),
                         "\r\n\r\n", reply));
  return body;
}

TEST(ServerSpanExport, WarnsOnceOfEachKind_AndCountsEveryLostSpan) {
  RawServer collector;
  std::vector<std::string> warnings;
  const auto output =
      admin::SpanOutput::Open(
          collector.url(),
          {.warn = [&](const std::string& what) { warnings.push_back(what); }, .best_effort = true})
          .value();
  const std::vector<internal::TracedCall> ten(10);
  for (int round = 0; round < 3; ++round) {
    ASSERT_EQ(output->Write(ten), absl::OkStatus());
    AnswerExport(collector, "400 Bad Request", "no tenant");
    ASSERT_EQ(output->Write(ten), absl::OkStatus());
    AnswerExport(collector, "200 OK", R"({"partialSuccess": {"rejectedSpans": "1"}})");
  }
  ASSERT_EQ(output->Write(ten), absl::OkStatus());
  AnswerExport(collector, "429 Too Many Requests\r\nretry-after: 200", "");
  ASSERT_EQ(output->Write(std::vector<internal::TracedCall>(20'100)),
            absl::OkStatus());  // overflows the queue
  EXPECT_FALSE(output->Finish().ok());
  using ::testing::EndsWith;
  EXPECT_THAT(warnings,
              ::testing::ElementsAre(EndsWith("400: no tenant; spans lost so far: 10"),
                                     EndsWith("rejected 1 spans; spans lost so far: 11"),
                                     EndsWith("retrying in 200000 ms; spans lost so far: 33"),
                                     EndsWith("spans lost in all: 20143")));
}

TEST(ServerSpanExport, SendsABacklogInFullRequestsBelowOneMegabyte) {
  RawServer collector;
  const auto output = admin::SpanOutput::Open(collector.url(), {.warn = [](auto&) {}}).value();
  std::vector<internal::TracedCall> backlog(5'000);
  for (size_t i = 0; i < backlog.size(); ++i) backlog[i].subroute = std::string(i / 5, 'x');
  ASSERT_EQ(output->Write(backlog), absl::OkStatus());
  for (size_t spans = 0; spans < backlog.size();) {
    const std::string body = AnswerExport(collector, "200 OK", "{}");
    spans += json::parse(body).at_pointer("/resourceSpans/0/scopeSpans/0/spans").as_array().size();
    ASSERT_LE(spans, backlog.size());
    EXPECT_LT(body.size(), 1'000'000u);
    EXPECT_TRUE(body.size() > 500'000 || spans == backlog.size()) << body.size();
  }
  EXPECT_EQ(output->Finish(), absl::OkStatus());
}

TEST(ServerSpanExport, NamesItsService_AndWarnsOfAFileThatIsNamedLikeACollector) {
  const TempDir dir;
  const Names names;
  Process node({"env", "-C", dir.File(""), "OTEL_SERVICE_NAME=store", kGridnode, "--local",
                names.node, "--otlp", "localhost:4318"});
  EXPECT_TRUE(node.WaitForStderr("for a collector, use http://localhost:4318", kLimit))
      << node.err();
  ASSERT_TRUE(node.WaitForOutput("ready", kLimit));
  ASSERT_EQ(RunProgram({kGridctl, "call", "78", "--remote", names.node}).status, 0);
  node.Signal(SIGTERM);
  ASSERT_EQ(node.Wait(kLimit), 0);
  EXPECT_THAT(ReadWholeFile(dir.File("localhost:4318")),
              HasSubstr(R"("service.name","value":{"stringValue":"store"})"));
}

TEST_F(WatchingCalls, Top_ReportsANodeThatHangs) {
  Terminal top({kGridctl, "top", "--remote", names_.dialler});
  ASSERT_TRUE(top.Shows("sorted by calls", kLimit)) << top.shown();
  ASSERT_TRUE(other_->Pause());
  EXPECT_TRUE(top.Shows("still trying", kLimit)) << top.shown();
  other_->Resume();
  EXPECT_TRUE(top.Shows("counted from now on", kLimit)) << top.shown();
}

TEST_F(WatchingCalls, Trace_RetriesSpansWhileTheCollectorIsBusy_AndEndsWhenItRefuses) {
  RawServer collector;
  const Process load(At({"bench", "--rate", "20", "--duration", "2m"}));
  Process trace(At({"trace", "--otlp", collector.url()}));
  const auto answer = [&](const std::string& status, const std::string& reply) {
    return AnswerExport(collector, status, reply);
  };
  const std::string spans = answer("429 Too Many Requests\r\nretry-after: 1", "");
  EXPECT_EQ(json::parse(spans).at_pointer("/resourceSpans/0/scopeSpans/0/spans/0/name"), "78");
  EXPECT_THAT(spans, HasSubstr(R"("network.peer.address","value":{"stringValue":"127.)"));
  EXPECT_EQ(answer("", ""), spans);
  EXPECT_EQ(
      answer("200 OK", R"({"partialSuccess": {"rejectedSpans": "1", "errorMessage": "old"}})"),
      spans);
  EXPECT_NE(answer("400 Bad Request", R"({"code": 3, "message": "no such tenant"})"), spans);
  EXPECT_EQ(trace.Wait(kLimit), 1);
  EXPECT_THAT(trace.err(), HasSubstr("answered with 429; retrying in 1000 ms"));
  EXPECT_THAT(trace.err(), HasSubstr("rejected 1 spans: old"));
  EXPECT_THAT(trace.err(), HasSubstr("answered with 400: no such tenant"));
}

TEST_F(WatchingCalls, Trace_ShowsTheIdOfAHandlerThatDoesNotExist) {
  Process trace(At({"trace", "--errors"}));
  ASSERT_TRUE(WaitUntil([&] {
    Gridctl({"call", "173", "--payload", "x"});
    return trace.WaitForOutput("UNIMPLEMENTED", std::chrono::milliseconds(200));
  }));
  EXPECT_THAT(trace.out(), HasSubstr("  173  " + names_.node + " < "));
}

TEST_F(WatchingCalls, Trace_WhoseReaderStandsStill_HoldsUpNoCall_AndSaysWhatItMissed) {
  if (kSanitized) GTEST_SKIP() << "too few calls to fill the stream's window";
  Process trace(At({"trace"}));
  ASSERT_TRUE(WaitUntil([&] {
    Echo("first");
    return trace.WaitForOutput("OK", std::chrono::milliseconds(200));
  }));
  ASSERT_TRUE(trace.Pause());
  const Result load = Gridctl({"bench", "--rate", "5000", "--duration", "3s"});
  EXPECT_EQ(load.status, 0) << load.err;
  trace.Resume();
  EXPECT_TRUE(trace.WaitForStderr("calls missed", kLimit)) << trace.err();
}

TEST_F(WatchingCalls, Handlers_OfActors_ByKindAndType) {
  ASSERT_TRUE(WaitUntil([&] { return Gridctl({"start", "demo/counter/1"}).status == 0; }));
  EXPECT_EQ(Gridctl({"ask", "demo/counter/1", "2"}).status, 0);
  EXPECT_THAT(Gridctl({"handlers", "--all"}).out,
              ::testing::ContainsRegex("demo/counter demo.message +1 +0 "));
}

TEST_F(WatchingCalls, OfferedHandlers_HaveTypes_ByWhichCallReadsJson) {
  const std::string offered = Gridctl({"handlers", "--offered"}).out;
  EXPECT_THAT(offered,
              ::testing::ContainsRegex("\n3 [^\n]*bytes, stream of bytes -> stream of bytes"));
  EXPECT_THAT(offered, ::testing::ContainsRegex("\n79 [^\n]*std::map<std::string, std::string>"));
  const std::string payload = R"({"a": "b"})";
  EXPECT_THAT(Gridctl({"call", "79", "--payload", payload}).out, HasSubstr(R"("a":"b")"));
  EXPECT_EQ(Gridctl({"call", "78", "--payload", payload}).out, payload + "\n");
}

TEST_F(WatchingCalls, AHandlersName_IsAcceptedAndShown) {
  Process trace(At({"trace"}));
  ASSERT_TRUE(WaitUntil([&] {
    EXPECT_THAT(Gridctl({"call", "echo.map", "--payload", R"({"a": "b"})"}).out,
                HasSubstr(R"("a":"b")"));
    return trace.WaitForOutput("  79 echo.map  ", std::chrono::milliseconds(200));
  }));
  EXPECT_THAT(Gridctl({"handlers"}).out, HasSubstr("\n79 echo.map "));
  EXPECT_THAT(Gridctl({"handlers", "--offered"}).out, HasSubstr("\n79 echo.map "));
  EXPECT_THAT(Gridctl({"call", "echo.mop"}).err, HasSubstr("has no handler named echo.mop"));
}

// tmux shows what the escape sequences make of the screen. At this width the median does not fit,
// however short the handlers' names and figures are.
TEST_F(WatchingCalls, Top_KeepsItsHead_InAWindowThatIsTooSmall) {
  NeedProgram("tmux");
  const Arguments tmux = {"tmux", "-u", "-f", "/dev/null", "-S", dir_.File("tmux")};
  const Result begun = RunProgram(tmux + Arguments{"new-session", "-d", "-x", "55", "-y", "6"} +
                                  At({"top", "--library"}));
  ASSERT_EQ(begun.status, 0) << begun.err;
  const absl::Cleanup end = [&] { RunProgram(tmux + Arguments{"kill-server"}); };
  std::vector<std::string> screen;
  const auto shows = [&](const std::string& head) {
    return WaitUntil([&] {
      screen = Lines(RunProgram(tmux + Arguments{"capture-pane", "-p"}).out);
      return screen.size() == 6 && screen[0].starts_with(head) && screen[4].starts_with("127.");
    });
  };
  ASSERT_TRUE(shows("calls served, sorted by calls")) << ::testing::PrintToString(screen);
  RunProgram(tmux + Arguments{"send-keys", "se"});
  ASSERT_TRUE(shows("calls made, sorted by errors")) << ::testing::PrintToString(screen);
  EXPECT_THAT(screen[1], ::testing::StartsWith("q quits"));
  EXPECT_THAT(screen[2], ::testing::ContainsRegex("^member +handler +calls/s +errors/s +p99$"));
}

TEST_F(WatchingCalls, Trace_ShowsSlowLetters_AtAnotherMember) {
  ASSERT_TRUE(WaitUntil([&] { return Gridctl({"start", "demo/sleeper/1"}).status == 0; }));
  Process trace(At({"trace", "--all", "--slower", "100ms", "--peer", "gridctl", "--count", "1"}));
  ASSERT_TRUE(WaitUntil([&] {
    EXPECT_EQ(Gridctl({"ask", "demo/sleeper/1", "150"}).status, 0);
    return trace.WaitForOutput("OK", std::chrono::milliseconds(300));
  }));
  EXPECT_THAT(trace.out(),
              HasSubstr("  231 demo/sleeper/1 demo.message  " + names_.dialler + " < "));
}

TEST_F(WatchingCalls, Status_HasWhatTheOtherMemberTells) {
  EXPECT_EQ(
      RunProgram({kGridctl, "call", "1", "--payload", "no", "--remote", names_.dialler}).status, 1);
  EXPECT_TRUE(WaitUntil([&] {
    json::value status = json::parse(Gridctl({"status", "--json"}).out);
    for (json::value& member : status.at("members").as_array()) {
      json::object& of = member.as_object();
      if (of["name"].as_string() == names_.dialler)
        return of["version"] == GRID_VERSION && of["errors"] == 1;
    }
    return false;
  }));
}

TEST_F(WatchingCalls, Bench_SendsJsonToAHandlerWithTypes_OnSeveralNodes) {
  const Arguments bench = {"bench", "--handler",  "79", "--also",   names_.dialler, "--rate",
                           "100",   "--duration", "2s", "--output", "yaml",         "--payload"};
  for (const char* payload : {R"({"a": "b"})", R"({"a": "{n}"})"}) {
    const Result run = Gridctl(bench + Arguments{payload});
    EXPECT_EQ(run.status, 0) << run.err;
    EXPECT_THAT(run.out, HasSubstr("\nerrors: 0\n"));
  }
  EXPECT_THAT(RunProgram({kGridctl, "handlers", "--remote", names_.dialler}).out,
              HasSubstr("\n79 "));
  EXPECT_THAT(Gridctl(bench + Arguments{"{a}"}).err,
              HasSubstr("is not valid JSON in UTF-8 at line 1, column 2"));
}

}  // namespace
}  // namespace grid::live
