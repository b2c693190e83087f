// Calls of handlers over HTTP, with the bytes that clients send.
#include "grid/http_calls.h"

#include <gmock/gmock.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/steady_timer.hpp>
#include <future>
#include <random>

#include "grid/authenticator.h"
#include "grid/authorization.h"
#include "grid/http/gateway.h"
#include "grid/manager.h"
#include "grid/node/reports/offered_handlers.h"
#include "grid/testing/capture_log.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/live/http/http_caller.h"
#include "tests/live/outside_program.h"
#include "tests/live/tools_fixture.h"

namespace grid::http_calls_test {

using live::FreePort;
using live::HttpCaller;
using live::HttpPost;
using live::HttpReply;
using live::kLimit;
using live::Result;
using live::RunProgram;
using live::TempDir;
using live::WaitUntil;
using live::WriteFile;
using std::chrono::seconds;
using ::testing::HasSubstr;

struct Order {
  std::string item;
  int64_t count = 0;
  std::vector<Order> parts;
  MSGPACK_DEFINE_MAP(item, count, parts);
};

constexpr SingleHandler<Order, Order> kEcho{HandlerId{1}, "echo"};
constexpr SingleHandler<int, NoPayload> kFail{HandlerId{2}, "fail"};
constexpr SingleHandler<NoPayload, StringMap> kContext{HandlerId{3}, "context"};
constexpr SingleHandler<NoPayload, NoPayload> kHold{HandlerId{4}, "hold"};
// Sends as many numbers as it is asked for, and then fails if that was a negative count.
constexpr StreamHandler<int, NoPayload, int> kCount{HandlerId{5}, "count"};
constexpr StreamHandler<std::string, std::string, std::string> kPrefix{HandlerId{6}, "prefix"};
constexpr StreamHandler<NoPayload, NoPayload, int> kWatch{HandlerId{7}, "watch"};

class HttpCallsTest : public ::testing::Test {
 protected:
  void Start() {
    options_.local = absl::StrCat("http://127.0.0.1:", port_);
    manager_ = std::make_unique<Manager>(options_);
    absl::Status status = kEcho.Register(*manager_, [](const Order& order) { return order; });
    status.Update(kEcho.Register(*manager_,
                                 [](const Order&) {
                                   return Order{"on a subroute", 0, {}};
                                 },
                                 {.subroute = "disks/a b%23"}));
    status.Update(kFail.Register(*manager_, [](int code) {
      absl::Status error(static_cast<absl::StatusCode>(code), "bad \xff\n");
      error.SetPayload("example.com/why", absl::Cord("ab"));
      return error;
    }));
    status.Update(kContext.Register(
        *manager_, [this](NoPayload, RequestContext& context) { return Describe(context); }));
    status.Update(kHold.Register(
        *manager_, [this](NoPayload, RequestContext& context) { return Hold(context); },
        {.limits = {.max_concurrent = 1, .max_queued = 0}}));
    status.Update(kCount.Register(*manager_, [](int count, auto& stream, RequestContext&) {
      for (int i = 1; i <= std::abs(count) % 1'000'000 && stream.WriteBlocking(i).ok();) ++i;
      return count < 0 ? absl::DataLossError("lost") : absl::OkStatus();
    }));
    status.Update(
        kPrefix.Register(*manager_, [](const std::string& prefix, auto& stream, RequestContext&) {
          return stream.ResultsBlocking(
              [&](const std::string& text) { return stream.WriteBlocking(prefix + text); });
        }));
    status.Update(kWatch.Register(
        *manager_, [this](auto&, RequestContext& context) { return Hold(context); }));
    status.Update(manager_->RegisterSingle(
        {.id = HandlerId{300}},
        SingleFunction([](BytesView bytes, RequestContext&) { return Buffer::CopyOf(bytes); })));
    status.Update(manager_->StartListening().status());
    if (enable_) status.Update(EnableHttpCalls(*manager_, http_));
    ASSERT_EQ(status, absl::OkStatus());
  }
  StringMap Describe(RequestContext& context) const {
    const auto left = std::chrono::ceil<seconds>(context.deadline() - context.received());
    StringMap seen = {
        {"seconds", absl::StrCat(left.count())},
        {"trace", context.trace().ToString() + " " + std::string(context.trace_state())},
        {"caller", absl::StrCat(std::string(CallerRoleName(context.caller().identity.role)), " ",
                                context.caller().identity.subject)},
        {"call back",
         absl::StatusCodeToString(
             kEcho.CallBlocking(manager_->Connection(context.caller().host), {}).status().code())}};
    for (const auto [key, value] : context.metadata()) {
      seen[std::string(key)] = value;
      context.response_metadata().Add(key, value).IgnoreError();
    }
    return seen;
  }
  absl::Status Hold(RequestContext& context) {
    ++held_;
    WaitUntil([&] { return context.cancelled() || released_; });
    cancelled_ += context.cancelled();
    return absl::OkStatus();
  }
  HttpReply Post(const std::string& path, const std::string& body,
                 const std::string& fields = "") const {
    return HttpCaller(port_).Post(path, body, fields);
  }
  HttpReply Get(const std::string& path, const std::string& fields = "Host: 127.0.0.1\r\n") const {
    return HttpCaller(port_).Exchange("GET " + path + " HTTP/1.1\r\n" + fields + "\r\n");
  }
  uint64_t Refused(const std::string& reason) const { return manager_->Stats().refused[reason]; }

  const uint16_t port_ = FreePort();
  ManagerOptions options_{.log = NullLog()};
  HttpCallOptions http_;
  bool enable_ = true;
  std::atomic<int> held_{0}, cancelled_{0};
  std::atomic<bool> released_{false}, removed_{false};
  std::unique_ptr<Manager> manager_;
};

TEST_F(HttpCallsTest, AreOffByDefault) {
  enable_ = false;
  Start();
  EXPECT_THAT(Post("/call/echo", "{}").body, HasSubstr("calls over HTTP must be enabled"));
  EXPECT_THAT(EnableHttpCalls(*manager_, {.max_depth = 0}).message(), HasSubstr("max_depth"));
  ASSERT_EQ(EnableHttpCalls(*manager_), absl::OkStatus());
  EXPECT_EQ(Post("/call/echo", "{}").status, 200);
  EXPECT_TRUE(absl::IsAlreadyExists(EnableHttpCalls(*manager_)));
}

TEST_F(HttpCallsTest, AreEnabledByOnlyOneOfConcurrentCalls) {
  enable_ = false;
  Start();
  std::array<std::future<absl::Status>, 8> calls;
  for (auto& call : calls) {
    call = std::async(std::launch::async, [&] { return EnableHttpCalls(*manager_); });
  }
  EXPECT_EQ(std::ranges::count_if(calls, [](auto& call) { return call.get().ok(); }), 1);
  EXPECT_EQ(Post("/call/echo", "{}").status, 200);
}

TEST_F(HttpCallsTest, FindAHandlerByNameOrIdAndSubroute) {
  Start();
  HttpCaller caller(port_);
  const HttpReply reply = caller.Post("/call/echo", R"({"item": "a", "count": 9007199254740993})");
  EXPECT_EQ(reply.body, "{\"item\":\"a\",\"count\":\"9007199254740993\",\"parts\":[]}\n");
  EXPECT_EQ(reply.Field("Content-Type"), "application/json");
  EXPECT_THAT(caller.Post("/call/1/disks/a%20b%2523", "").body, HasSubstr("on a subroute"));
  EXPECT_THAT(caller.Post("/call/echo/disks%2Fa%20b%2523", "").body, HasSubstr("on a subroute"));
  const std::string bytes("\0\xff{", 3);
  EXPECT_EQ(caller.Post("/call/300", bytes).body, bytes);
  for (const char* path : {"/call/nope", "/call/", "/call/echo/other", "/call/250", "/call/01",
                           "/call/65537", "/other", "/actor/a/b/c/m"}) {
    EXPECT_EQ(caller.Post(path, "").status, 404) << path;
  }
  EXPECT_EQ(caller.Post("/call/%zz", "").status, 400);
  EXPECT_EQ(caller.Post("/call/echo?item=a", "").status, 400);
  EXPECT_EQ(Get("/call/echo").Field("Allow"), "POST");
  // A proxy names the whole URL.
  EXPECT_EQ(caller.Post("http://node/call/300", "a").body, "a");
  EXPECT_EQ(caller.Post("http://node/openapi.json", "").Field("Allow"), "GET, HEAD");

  const ManagerStats stats = manager_->Stats();
  EXPECT_EQ(stats.served.front().calls, 1u);
  EXPECT_THAT(stats.called, ::testing::IsEmpty());
}

TEST_F(HttpCallsTest, ErrorsHaveAStatusACodeAndADeliveryClass) {
  Start();
  const int statuses[] = {200, 499, 500, 400, 504, 404, 409, 403, 429,
                          400, 409, 400, 501, 500, 503, 500, 401};
  HttpCaller caller(port_);
  for (int code = 0; code < 17; ++code)
    EXPECT_EQ(caller.Post("/call/fail", absl::StrCat(code)).status, statuses[code]);
  EXPECT_EQ(caller.Post("/call/fail", "5").body,
            R"({"error":{"code":"NOT_FOUND","message":"bad \\xff\\n","delivery":"executed",)"
            R"("details":{"example.com/why":"YWI="}}})"
            "\n");
  const HttpReply wrong = caller.Post("/call/echo", R"({"parts": [{"count": true}]})");
  EXPECT_EQ(wrong.status, 400);
  EXPECT_THAT(wrong.Error("message"), HasSubstr("field \"parts[0].count\""));
  EXPECT_EQ(wrong.Error("delivery"), "rejected");
  const HttpReply late = caller.Post("/call/hold", "", "Grid-Timeout: 20ms\r\n");
  EXPECT_EQ(late.status, 504);
  EXPECT_EQ(late.Error("delivery"), "maybe-executed");
}

TEST_F(HttpCallsTest, FieldsBecomeTheTimeoutTheTraceAndTheMetadata) {
  Start();
  const std::string trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
  const HttpReply reply = Post("/call/context", "",
                               "grid-timeout: 1m30s\r\ntraceparent: " + trace +
                                   "\r\ntracestate: a=1\r\nGRID-META-Tenant: blue "
                                   "50%\r\nGrid-Meta-%41: x%0D%0Ay\r\nOther: \xe6\r\n");
  EXPECT_EQ(reply.body,
            R"({"A":"x\r\ny","call back":"NOT_FOUND","caller":"client ","seconds":"90",)"
            R"("tenant":"blue 50%","trace":")" +
                trace + " a=1\"}\n");
  EXPECT_EQ(reply.Field("Grid-Meta-tenant"), "blue 50%25");
  EXPECT_EQ(reply.Field("Grid-Meta-%41"), "x%0D%0Ay");
  EXPECT_EQ(
      Post("/call/context", "", "Grid-Timeout: 9223372036854775807h\r\ntraceparent: x\r\n").status,
      200);
  for (const std::string timeout : {"-1s", "0", "5", "soon"}) {
    EXPECT_THAT(Post("/call/echo", "", "Grid-Timeout: " + timeout + "\r\n").body,
                HasSubstr("Grid-Timeout must"));
  }
  EXPECT_EQ(Post("/call/echo", "", "Grid-Meta-a: 1\r\nGrid-Meta-A: 2\r\n").status, 400);
}

TEST_F(HttpCallsTest, AStreamIsOneLineForEachMessage) {
  Start();
  HttpCaller caller(port_);
  const HttpReply three = caller.Post("/call/count", "3");
  EXPECT_EQ(three.body, "1\n2\n3\n");
  EXPECT_EQ(three.Field("Content-Type"), "application/x-ndjson");
  EXPECT_TRUE(three.complete);
  EXPECT_EQ(caller.Post("/call/count", "0").status, 200);
  EXPECT_EQ(caller.Post("/call/count", "-1000000").status, 500);
  EXPECT_EQ(caller.Post("/call/prefix", "\"> \"\r\n\r\n\"a\"\r\n\"b\"").body, "\"> a\"\n\"> b\"\n");

  // More than the windows and the sockets hold, so that both directions must run at once.
  std::string lines;
  for (int i = 0; i < 3000; ++i)
    lines += "\"" + std::string(i % 100 == 0 ? 20'000 : 1000, 'x') + "\"\n";
  EXPECT_TRUE(caller.Post("/call/prefix", "\"\"\n" + lines).body == lines);
  EXPECT_EQ(
      HttpCaller(port_).Exchange("POST /call/count HTTP/1.0\r\nContent-Length: 1\r\n\r\n2").body,
      "1\n2\n");
}

TEST_F(HttpCallsTest, WaitingLinesShareAWrite_AndDoNotWaitForLaterOnes) {
  live::NeedProgram("ss");
  Start();
  static constexpr int kLines = 1000;
  constexpr StreamHandler<NoPayload, NoPayload, int> kBurst{HandlerId{20}, "burst"};
  const auto burst = [](decltype(kBurst)::HandlerStream& stream,
                        RequestContext& context) -> asio::awaitable<absl::Status> {
    absl::Status status;
    for (int i = 1; i <= kLines && status.ok(); ++i) status = co_await stream.Write(-i);
    asio::steady_timer timer(co_await asio::this_coro::executor);
    while (!context.cancelled()) {
      timer.expires_after(std::chrono::milliseconds(1));
      co_await timer.async_wait(asio::use_awaitable);
    }
    co_return status;
  };
  ASSERT_EQ(kBurst.Register(*manager_, burst), absl::OkStatus());
  HttpCaller caller(port_);
  caller.Send(HttpPost("/call/burst", ""));
  const std::string last = absl::StrCat(-kLines, "\n\r\n");
  ASSERT_THAT(caller.ReadUntil(last), ::testing::EndsWith(last));
  const std::string socket = RunProgram({"ss", "-tni", "sport", absl::StrCat(":", port_)}).out;
  constexpr std::string_view kSegments = "data_segs_out:";
  EXPECT_LT(std::stoi(socket.substr(socket.find(kSegments) + kSegments.size())), kLines / 10);
}

TEST_F(HttpCallsTest, AStalledStreamTakesLittleOfTheBudget) {
  live::NeedProgram("ss");
  http_.max_request_bytes = http_.max_buffered_bytes = 32 << 10;
  Start();
  constexpr StreamHandler<NoPayload, NoPayload, std::string> kFlood{HandlerId{20}, "flood"};
  std::atomic<int> written = 0;
  const auto flood = [&](decltype(kFlood)::HandlerStream& stream, RequestContext&) {
    while (stream.WriteBlocking(std::string(1000, 'x')).ok()) ++written;
    return absl::OkStatus();
  };
  ASSERT_EQ(kFlood.Register(*manager_, flood), absl::OkStatus());
  HttpCaller stalled(port_);
  stalled.Send(HttpPost("/call/flood", ""));
  EXPECT_TRUE(WaitUntil([&] {
    const int before = written;
    const std::string socket = RunProgram({"ss", "-tno", "sport", absl::StrCat(":", port_)}).out;
    return socket.find("persist") != std::string::npos && written == before;
  }));
  EXPECT_EQ(Post("/call/echo", "{}").status, 200);
  manager_.reset();  // the handler uses `written`
}

TEST_F(HttpCallsTest, AStreamThatFailsLaterEndsWithItsError_AndStaysIncomplete) {
  Start();
  const HttpReply failed = Post("/call/count", "-2");
  EXPECT_THAT(failed.body, ::testing::StartsWith("1\n2\n{\"error\":"));
  EXPECT_EQ(failed.Error("code"), "DATA_LOSS");
  EXPECT_FALSE(failed.complete);
  const HttpReply bad_line = Post("/call/prefix", "\"\"\n\"a\"\n5\n");
  EXPECT_EQ(bad_line.Error("message"), "request: line 3: the value must be a string, not 5");
  EXPECT_EQ(bad_line.Error("delivery"), "maybe-executed");
}

TEST_F(HttpCallsTest, AClosedConnectionCancelsItsCall) {
  Start();
  int calls = 0;
  for (const std::string& bytes :
       {HttpPost("/call/watch", ""), HttpPost("/call/watch", "{}") + HttpPost("/call/echo", ""),
        HttpPost("/call/hold", "")}) {
    HttpCaller caller(port_);
    caller.Send(bytes);
    ++calls;
    ASSERT_TRUE(WaitUntil([&] { return held_ == calls; }));
    caller.Close();
    ASSERT_TRUE(WaitUntil([&] { return cancelled_ == calls; }));
  }
  EXPECT_TRUE(WaitUntil([&] { return manager_->Stats().clients == 0; }));
}

TEST_F(HttpCallsTest, ARunningCallIsListedOnce) {
  Start();
  HttpCaller caller(port_);
  caller.Send(HttpPost("/call/hold", ""));
  ASSERT_TRUE(WaitUntil([&] { return held_ == 1; }));
  CallsInFlight calls;
  ASSERT_TRUE(WaitUntil([&] {
    const auto listed = std::make_shared<std::promise<CallsInFlight>>();
    std::future<CallsInFlight> result = listed->get_future();
    manager_->ListCalls(10, [listed](CallsInFlight all) { listed->set_value(std::move(all)); });
    calls = result.get();
    return calls.silent_io_threads == 0;
  }));
  ASSERT_EQ(calls.total, 1u);
  EXPECT_TRUE(calls.oldest[0].incoming);
  EXPECT_EQ(calls.oldest[0].handler_name, "hold");
  EXPECT_THAT(calls.oldest[0].peer, HasSubstr("http #"));
}

TEST_F(HttpCallsTest, ARunningCallRespondsAfterItsHandlerIsUnregistered) {
  Start();
  HttpCaller caller(port_);
  caller.Send(HttpPost("/call/hold", ""));
  ASSERT_TRUE(WaitUntil([&] { return held_ == 1; }));
  ASSERT_EQ(manager_->Unregister(kHold.id(), "", [this] { removed_ = true; }), absl::OkStatus());
  for (const char* path : {"/call/hold", "/call/4"}) EXPECT_EQ(Post(path, "").status, 404) << path;
  EXPECT_FALSE(removed_.load());
  released_ = true;
  EXPECT_EQ(caller.Receive().body, "{}\n");
  EXPECT_TRUE(WaitUntil([&] { return removed_.load(); }));
  EXPECT_EQ(cancelled_, 0);
}

TEST_F(HttpCallsTest, AStreamEndsWhenItsHandlerIsUnregistered) {
  Start();
  HttpCaller caller(port_);
  caller.Send(HttpPost("/call/watch", ""));
  ASSERT_TRUE(WaitUntil([&] { return held_ == 1; }));
  ASSERT_EQ(manager_->Unregister(kWatch.id(), "", [this] { removed_ = true; }), absl::OkStatus());
  EXPECT_EQ(caller.Receive().Error("code"), "UNAVAILABLE");
  EXPECT_TRUE(WaitUntil([&] { return removed_.load(); }));
  EXPECT_EQ(cancelled_, 1);
}

TEST_F(HttpCallsTest, AnUnregisteredHandlerLeavesOpenApiAndTheHandlerList) {
  Start();
  ASSERT_EQ(internal::ServeOfferedHandlers(*manager_), absl::OkStatus());
  const auto listed_echoes = [&] {
    const auto list =
        internal::kOfferedHandlers.CallBlocking(manager_->Connection(manager_->local()), {});
    return std::ranges::count_if(list.value().handlers,
                                 [](const auto& handler) { return handler.name == "echo"; });
  };
  const auto has_echo = HasSubstr("\"/call/echo\"");
  EXPECT_EQ(listed_echoes(), 2);
  EXPECT_THAT(Get("/openapi.json").body, has_echo);
  ASSERT_EQ(manager_->Unregister(kEcho.id()), absl::OkStatus());
  EXPECT_EQ(listed_echoes(), 1);
  EXPECT_THAT(Get("/openapi.json").body,
              ::testing::AllOf(::testing::Not(has_echo), HasSubstr("/call/echo/disks")));
  EXPECT_THAT(Post("/call/echo/disks/a%20b%2523", "").body, HasSubstr("on a subroute"));
}

TEST_F(HttpCallsTest, PipelinedRequestsAreServedInOrder) {
  Start();
  HttpCaller caller(port_);
  caller.Send(HttpPost("/call/hold", ""));
  ASSERT_TRUE(WaitUntil([&] { return held_ == 1; }));
  caller.Send("\r\n" + HttpPost("/call/count", "1") + HttpPost("/call/300", "last"));
  released_ = true;
  for (const char* body : {"{}\n", "1\n", "last"}) EXPECT_EQ(caller.Receive().body, body);
  EXPECT_EQ(cancelled_, 0);
}

TEST_F(HttpCallsTest, ABodyMayBeChunkedOrAwaitItsPermission) {
  Start();
  const std::string chunked =
      "POST /call/300 HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2;x=y\r\nab\r\n1\r\nc\r\n0\r\n"
      "Grid-Timeout: never\r\n\r\n";
  HttpCaller caller(port_);
  for (int round = 0; round < 2; ++round) {
    for (const char byte : chunked) caller.Send({&byte, 1});
    EXPECT_EQ(caller.Receive().body, "abc");
  }
  caller.Send("POST /call/300 HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n");
  EXPECT_EQ(caller.ReadUntil("\r\n\r\n"), "HTTP/1.1 100 Continue\r\n\r\n");
  EXPECT_EQ(caller.Exchange("ok").body, "ok");
  EXPECT_EQ(Post("/call/300", "x", "Content-Encoding: gzip\r\n").status, 415);
  EXPECT_EQ(Post("/call/300", "x", "Transfer-Encoding: gzip\r\n").status, 400);
}

TEST_F(HttpCallsTest, SizesAreLimited) {
  http_ = {.max_request_bytes = 1 << 20, .max_buffered_bytes = 3 << 19, .max_response_bytes = 1000};
  Start();
  const std::string most(1 << 20, ' ');
  EXPECT_EQ(Post("/call/echo", most).status, 200);
  EXPECT_THAT(Post("/call/echo", most + " ").Error("message"),
              HasSubstr("max_request_bytes is 1048576"));
  const std::string header = "POST /call/echo HTTP/1.1\r\nExpect: 100-continue\r\n";
  EXPECT_EQ(HttpCaller(port_).Exchange(header + "Content-Length: 99999999999\r\n\r\n").status, 413);
  EXPECT_EQ(
      HttpCaller(port_)
          .Exchange("POST /call/echo HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n100000\r\n" +
                    most + "\r\n1\r\n \r\n0\r\n\r\n")
          .status,
      413);
  EXPECT_EQ(Refused("http-body-too-large"), 3u);
  const HttpReply large = Post("/call/echo", "{\"item\": \"" + std::string(1000, 'x') + "\"}");
  EXPECT_THAT(large.Error("message"), HasSubstr("max_response_bytes is 1000"));
  EXPECT_EQ(large.Error("delivery"), "executed");

  HttpCaller holder(port_);
  holder.Send(HttpPost("/call/hold", most));
  ASSERT_TRUE(WaitUntil([&] { return held_ == 1; }));
  EXPECT_EQ(Post("/call/echo", most).status, 429);
  released_ = true;
  EXPECT_EQ(holder.Receive().status, 200);
  EXPECT_EQ(holder.Post("/call/echo", most).status, 200);
}

TEST_F(HttpCallsTest, TheLimitsOfHandlersAndClientsApply) {
  options_.limits.max_clients = 2;
  Start();
  HttpCaller first(port_), second(port_);
  first.Send(HttpPost("/call/hold", ""));
  ASSERT_TRUE(WaitUntil([&] { return held_ == 1; }));
  const HttpReply rejected = second.Post("/call/hold", "");
  EXPECT_EQ(rejected.status, 429);
  EXPECT_EQ(rejected.Error("delivery"), "rejected");
  EXPECT_THAT(Post("/call/echo", "").Error("message"), HasSubstr("max_clients is 2"));

  ASSERT_EQ(manager_->Disconnect(manager_->Connections().front().connection), absl::OkStatus());
  EXPECT_TRUE(WaitUntil([&] { return cancelled_ == 1; }));
  first.ReadAll();
  EXPECT_EQ(Post("/call/echo", "").status, 200);
}

TEST_F(HttpCallsTest, AnIdleConnectionIsClosed_ButNotOneThatWaitsForItsCall) {
  http_.idle_timeout = std::chrono::milliseconds(300);
  Start();
  HttpCaller waiting(port_), unfinished(port_);
  waiting.Send(HttpPost("/call/hold", ""));
  ASSERT_TRUE(WaitUntil([&] { return held_ == 1; }));
  EXPECT_EQ(unfinished.Exchange("POST /call/echo HTTP/1.1\r\nContent-Length: 5\r\n\r\n{").status,
            0);
  released_ = true;
  EXPECT_EQ(waiting.Receive().status, 200);
  EXPECT_EQ(waiting.ReadAll(), "");
}

TEST_F(HttpCallsTest, AConnectionThatIsNotReadAnyMoreIsClosed) {
  http_.idle_timeout = std::chrono::milliseconds(300);
  Start();
  HttpCaller(port_).Send(HttpPost("/call/watch", "") +
                         HttpPost("/call/300", std::string(100'000, 'x')));
  EXPECT_TRUE(WaitUntil(
      [&] { return manager_->Stats().former_clients.connects == 1 && cancelled_ == held_; }));
}

TEST_F(HttpCallsTest, StatisticsSumOpenAndClosedConnections) {
  Start();
  HttpCaller open(port_);
  ASSERT_EQ(open.Post("/call/300", "x").status, 200);
  ASSERT_EQ(HttpCaller(port_).Post("/call/300", "x").status, 200);
  ASSERT_TRUE(WaitUntil([&] { return manager_->Stats().former_clients.connects == 1; }));
  const ManagerStats stats = manager_->Stats();
  EXPECT_EQ(stats.http_clients.connects, 2u);
  EXPECT_EQ(stats.http_clients.bytes_in, stats.total.bytes_in);
  EXPECT_EQ(stats.http_clients.state, ConnectionState::kConnected);
}

TEST_F(HttpCallsTest, BytesCountInOneDirectionOnly) {
  Start();
  HttpCaller caller(port_);
  for (const size_t size : {10'000u, 300'000u})
    ASSERT_EQ(caller.Post("/call/300", std::string(size, 'x')).status, 200);
  const ConnectionStats stats = manager_->Stats().http_clients;
  EXPECT_EQ(stats.bytes_in / 10'000, 31u);
  EXPECT_EQ(stats.bytes_out / 10'000, 31u);
}

TEST_F(HttpCallsTest, AResponseThatIsNotReadKeepsNewCallsOut) {
  http_.max_buffered_bytes = 16 << 20;
  Start();
  const auto large = [](BytesView, RequestContext&) {
    return Buffer::CopyOf(std::string(30 << 20, 'x'));
  };
  ASSERT_TRUE(manager_->RegisterSingle({.id = HandlerId{8}}, SingleFunction(large)).ok());
  HttpCaller slow(port_);
  slow.Send(HttpPost("/call/8", ""));
  EXPECT_TRUE(WaitUntil([&] { return Post("/call/echo", "").status == 429; }));
  EXPECT_TRUE(slow.Receive().complete);
  EXPECT_EQ(slow.Post("/call/echo", "").status, 200);
}

TEST_F(HttpCallsTest, EachRequestHasTheIdentityOfItsOwnToken) {
  options_.token = "members";
  options_.client_authenticator = MakeStaticAuthenticator({"clients"});
  options_.server_interceptors = {
      MakeAuthorizer({{.caller = "operator"},
                      {.caller = "client", .actions = {CallAction::kCall}, .target = "3"}})
          .value()};
  Start();
  const std::string client = "Authorization: Bearer clients\r\n",
                    member = "Authorization: Bearer members\r\n";
  HttpCaller proxy(port_);
  EXPECT_EQ(proxy.Post("/call/echo", "", member).status, 200);
  EXPECT_THAT(proxy.Post("/call/context", "", client).body, HasSubstr("\"caller\":\"client \""));
  for (const char* body : {"{}", R"({"unknown": 1})"}) {
    const HttpReply denied = proxy.Post("/call/echo", body, client);
    EXPECT_EQ(denied.status, 403);
    EXPECT_EQ(denied.Error("delivery"), "rejected");
  }
  EXPECT_EQ(proxy.Post("/call/count", "1", client).status, 403);
  EXPECT_EQ(proxy.Post("/call/context", "").Field("WWW-Authenticate"), "Bearer");
  EXPECT_EQ(Post("/call/nope", "", "Authorization: Bearer wrong\r\n").status, 401);
  EXPECT_EQ(Post("/call/echo", "", member + client).status, 401);
  EXPECT_EQ(Refused("http-bad-token"), 3u);
  EXPECT_EQ(Get("/openapi.json", client).status, 403);
  EXPECT_EQ(Get("/openapi.json", member).status, 200);
}

TEST_F(HttpCallsTest, ARevokedTokenEndsItsStream) {
  TempDir folder;
  WriteFile(folder.File("tokens"), "ann\nbob\n");
  options_.token = "members";
  options_.client_authenticator = MakeFileAuthenticator({.file = folder.File("tokens")}).value();
  Start();
  HttpCaller caller(port_);
  caller.Send(HttpPost("/call/watch", "", "Authorization: Bearer ann\r\n"));
  ASSERT_TRUE(WaitUntil([&] { return held_ == 1; }));
  WriteFile(folder.File("tokens"), "bob\n");
  EXPECT_TRUE(WaitUntil([&] { return cancelled_ == 1; }));
  EXPECT_NE(caller.Receive().status, 200);
}

TEST_F(HttpCallsTest, PagesOfOtherSitesAreRefused) {
  options_.allowed_origins = {"https://app.example.com"};
  Start();
  for (const std::string origin : {"https://evil.example", "null", "http://127.0.0.1:1"}) {
    const HttpReply reply =
        Post("/call/hold", "", "Origin: " + origin + "\r\nContent-Type: text/plain\r\n");
    EXPECT_EQ(reply.status, 403);
    EXPECT_EQ(reply.Field("Access-Control-Allow-Origin"), "");
  }
  // A page whose name has been pointed at the node.
  EXPECT_EQ(HttpCaller(port_)
                .Exchange("POST /call/hold HTTP/1.1\r\nHost: evil.example\r\n"
                          "Origin: http://evil.example\r\n\r\n")
                .status,
            403);
  EXPECT_EQ(Get("/openapi.json", "Host: evil.example\r\n").status, 403);
  EXPECT_EQ(held_, 0);

  EXPECT_EQ(Get("/openapi.json", "Host: [::1]:7420\r\n").status, 200);
  EXPECT_EQ(HttpCaller(port_)
                .Exchange("POST /call/echo HTTP/1.1\r\nHost: balancer.internal\r\n\r\n")
                .status,
            200);
  const std::string listed = "Origin: https://app.example.com\r\n";
  EXPECT_EQ(Post("/call/echo", "", listed).Field("Access-Control-Allow-Origin"),
            "https://app.example.com");
  const HttpReply preflight =
      HttpCaller(port_).Exchange("OPTIONS /call/echo HTTP/1.1\r\n" + listed +
                                 "Access-Control-Request-Headers: authorization\r\n\r\n");
  EXPECT_EQ(preflight.Field("Access-Control-Allow-Headers"), "authorization");
}

TEST_F(HttpCallsTest, ADrainWaitsForTheResponse_ButNotForIdleConnections) {
  Start();
  HttpCaller idle(port_), busy(port_), late(port_);
  ASSERT_EQ(idle.Post("/call/echo", "").status, 200);
  ASSERT_EQ(late.Post("/call/echo", "").status, 200);
  busy.Send(HttpPost("/call/hold", ""));
  ASSERT_TRUE(WaitUntil([&] { return held_ == 1; }));
  std::promise<void> stopped;
  manager_->Drain(std::chrono::hours(1), [&] { stopped.set_value(); });
  const HttpReply refused = late.Post("/call/echo", "");
  EXPECT_EQ(refused.status, 503);
  EXPECT_EQ(refused.Error("delivery"), "rejected");
  released_ = true;
  EXPECT_EQ(busy.Receive().body, "{}\n");
  EXPECT_EQ(stopped.get_future().wait_for(kLimit), std::future_status::ready);
  EXPECT_EQ(idle.ReadAll(), "");
}

TEST_F(HttpCallsTest, DamagedRequestsAndAStopInBetweenDoNoHarm) {
  options_.io_threads = 2;
  Start();
  released_ = true;
  const std::string samples[] = {
      HttpPost("/call/echo", R"({"item": "a", "parts": [{"count": "1"}]})",
               "Grid-Meta-a: b\r\nGrid-Timeout: 1s\r\n"),
      HttpPost("/call/prefix", "\"a\"\n\"b\"\n\"" + std::string(9000, 'c') + "\"\n"),
      HttpPost("/call/count", "99999"),
      "POST /call/300 HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n0\r\n\r\n",
      "GET /openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n"};
  std::mt19937 random(1);
  std::deque<HttpCaller> open;
  for (int i = 0; i < 400; ++i) {
    std::string bytes = samples[random() % std::size(samples)];
    const size_t begin = bytes.size();
    bytes += samples[random() % std::size(samples)];
    for (unsigned faults = random() % 3; faults > 0; --faults) {
      bytes[begin + random() % std::min<size_t>(bytes.size() - begin, 150)] =
          static_cast<char>(random());
    }
    open.emplace_back(port_).Send(
        bytes.substr(0, random() % 2 == 0 ? bytes.size() : random() % bytes.size()));
    if (open.size() > random() % 20) open.pop_front();
  }
  EXPECT_EQ(Post("/call/echo", "").status, 200);
  manager_->Stop();
  EXPECT_EQ(manager_->Stats().clients, 0u);
}

TEST_F(HttpCallsTest, AValidatorAcceptsTheOpenApiDocument) {
  Start();
  using Odd = std::map<std::string,
                       std::variant<std::tuple<>, std::pair<float, Bytes>, std::optional<Order>>>;
  const auto offer = [&](int id, const char* name) {
    return SingleHandler<WithAttachment<Odd>, NoPayload>(HandlerId{id}, name)
        .Register(*manager_, [](const auto&) { return absl::OkStatus(); });
  };
  int id = 20;
  for (const char* name : {"twice", "twice", "a/{b}", "a__b_", "1", "..", "\xff"})
    ASSERT_TRUE(offer(++id, name).ok());
  const std::string text = Get("/openapi.json").body;
  TempDir folder;
  WriteFile(folder.File("openapi.json"), text);
  const std::string validator = SourcePath(".deps/npm/node_modules/.bin/validate-api");
  live::NeedProgram(validator);
  const Result validated = RunProgram({validator, folder.File("openapi.json")});
  EXPECT_EQ(validated.status, 0) << validated.out << validated.err;

  const boost::json::value document = boost::json::parse(text);
  std::set<std::string> ids;
  released_ = true;
  for (const auto& [path, item] : document.at("paths").as_object()) {
    EXPECT_TRUE(ids.insert(item.at("post").at("operationId").as_string().c_str()).second) << path;
    EXPECT_THAT(Post(std::string(path), "").body, ::testing::Not(HasSubstr("handler"))) << path;
  }
  EXPECT_EQ(ids.size(), 16u);
  EXPECT_THAT(Post("/call/twice", "").Error("message"), HasSubstr("several handlers"));
}

// nginx with nothing but proxy_pass. It speaks HTTP/1.0 to the node, and buffers responses.
class BehindNginxTest : public HttpCallsTest {
 protected:
  void SetUp() override {
    Start();
    constexpr StreamHandler<NoPayload, NoPayload, int> kQuiet{HandlerId{8}, "quiet"};
    ASSERT_TRUE(kQuiet
                    .Register(*manager_,
                              [this](auto& stream, RequestContext& context) {
                                stream.WriteBlocking(1).IgnoreError();
                                return Hold(context);
                              })
                    .ok());
    std::string paths;
    for (const char* kind : {"client_body", "proxy", "fastcgi", "uwsgi", "scgi"})
      absl::StrAppend(&paths, kind, "_temp_path ", folder_.File(kind), ";");
    WriteFile(folder_.File("nginx.conf"),
              absl::StrCat("daemon off; master_process off; pid ", folder_.File("pid"),
                           "; events {} http { access_log off; ", paths,
                           "server { listen 127.0.0.1:", proxy_,
                           "; location / { proxy_pass http://127.0.0.1:", port_, "; } } }"));
    live::NeedProgram("/usr/sbin/nginx");
    nginx_.emplace(live::Arguments{"/usr/sbin/nginx", "-e", folder_.File("log"), "-c",
                                   folder_.File("nginx.conf")});
    ASSERT_TRUE(nginx_->running());
    ASSERT_TRUE(WaitUntil([&] { return !live::ReadWholeFile(folder_.File("pid")).empty(); }));
  }

  const uint16_t proxy_ = FreePort();
  TempDir folder_;
  std::optional<live::Process> nginx_;
};

TEST_F(BehindNginxTest, CallsAndWholeStreamsAreComplete) {
  HttpCaller caller(proxy_);
  EXPECT_THAT(caller.Post("/call/echo", R"({"item": "pear"})").body, HasSubstr("pear"));
  EXPECT_EQ(caller.Post("/call/fail", "5").status, 404);
  EXPECT_EQ(caller.Post("/call/prefix", "\"a\"\n\"b\"\n").body, "\"ab\"\n");
  const HttpReply reply = caller.Post("/call/count", "5000");
  EXPECT_TRUE(reply.complete);
  EXPECT_EQ(std::count(reply.body.begin(), reply.body.end(), '\n'), 5000);
}

TEST_F(BehindNginxTest, AFailedStreamHasItsErrorAndIsIncomplete) {
  const HttpReply reply = HttpCaller(proxy_).Post("/call/count", "-3");
  EXPECT_EQ(reply.Error("code"), "DATA_LOSS");
  EXPECT_FALSE(reply.complete);
}

TEST_F(BehindNginxTest, AWatchArrivesAtOnce_AndIsIncompleteWhenTheNodeStops) {
  HttpCaller caller(proxy_);
  caller.Send(HttpPost("/call/quiet", ""));
  EXPECT_THAT(caller.ReadUntil("\r\n1\n"), HasSubstr("200 OK"));
  manager_.reset();
  EXPECT_THAT(caller.ReadAll(), ::testing::Not(::testing::EndsWith("\r\n0\r\n\r\n")));
}

TEST_F(HttpCallsTest, TheKernelProbesAQuietConnection) {
  live::NeedProgram("ss");
  Start();
  HttpCaller caller(port_);
  caller.Send(HttpPost("/call/watch", ""));
  ASSERT_TRUE(WaitUntil([&] { return held_ == 1; }));
  EXPECT_THAT(RunProgram({"ss", "-tno", "sport", absl::StrCat(":", port_)}).out,
              HasSubstr("keepalive"));
}

TEST_F(HttpCallsTest, AResponseAnnouncesADrainThatBeganDuringItsCall) {
  Start();
  HttpCaller caller(port_);
  caller.Send(HttpPost("/call/hold", ""));
  ASSERT_TRUE(WaitUntil([&] { return held_ == 1; }));
  manager_->Drain(kLimit, [] {});
  released_ = true;
  EXPECT_EQ(caller.Receive().Field("Connection"), "close");
}

TEST_F(HttpCallsTest, DeniedCallsAreNotConverted_AndShareOneAuditLine) {
  const auto log = std::make_shared<testing::CaptureLog>(RealClock());
  options_.audit_log = log;
  options_.server_interceptors = {MakeAuthorizer({{.caller = "member"}}).value()};
  Start();
  for (int i = 0; i < 20; ++i) EXPECT_EQ(Post("/call/echo", "{}").status, 403);
  EXPECT_EQ(Refused("http-denied"), 20u);
  EXPECT_EQ(log->Count("refused"), 1u) << log->Text();
}

TEST(HttpCallsWithoutAPort, AreWarnedOf) {
  const auto log = std::make_shared<testing::CaptureLog>(RealClock());
  Manager manager({.local = absl::StrCat("http://127.0.0.1:", FreePort()), .log = log});
  ASSERT_TRUE(EnableHttpCalls(manager).ok() && manager.Start().ok());
  EXPECT_TRUE(WaitUntil([&] { return log->Count("no port for them", LogLevel::kWarning) == 1; }));
}

TEST(ConversionQueue, StartsConversionsInOrderAsTheBudgetHasRoom) {
  asio::io_context io;
  const std::atomic<size_t> buffered{20};
  internal::ConversionQueue queue(100, buffered);
  std::vector<size_t> started;
  for (const size_t memory : {500, 30, 10, 1}) {
    queue.Reserve(memory,
                  Completion<absl::Status>(asio::bind_executor(
                      io, [&started, memory](const absl::Status&) { started.push_back(memory); })));
  }
  io.poll();
  EXPECT_THAT(started, ::testing::ElementsAre(500));
  queue.Release(500);
  io.poll();
  EXPECT_THAT(started, ::testing::ElementsAre(500, 30, 10));
}

}  // namespace grid::http_calls_test
