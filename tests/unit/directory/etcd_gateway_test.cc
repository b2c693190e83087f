// What etcd's JSON gateway answers besides what was asked for, as its releases write it.
#include "grid/directory/internal/etcd/etcd_gateway.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <boost/json/serialize.hpp>
#include <string>
#include <utility>
#include <vector>

#include "grid/loop/io_strand.h"
#include "grid/testing/virtual_clock.h"
#include "tests/unit/directory/fake_http.h"

namespace grid::internal {
namespace {

using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

class EtcdGatewayTest : public ::testing::Test {
 protected:
  explicit EtcdGatewayTest(std::string user = "root") {
    IoStrand::Of(io_).DriveByThisThread();
    auto http = std::make_unique<FakeHttp>();
    http_ = http.get();
    gateway_ = std::make_unique<EtcdGateway>(
        io_, clock_,
        EtcdOptions{.endpoints = {"http://a:1", "http://b:1"}, .user = user, .password = "p"},
        std::move(http));
  }

  void Request(std::string target, json::object body, Duration limit,
               absl::AnyInvocable<void(EtcdAnswer)> done) {
    gateway_->Run(gateway_->Ask(std::move(target), std::move(body), clock_->Now() + limit),
                  std::move(done));
    testing::Drain(io_);
  }
  // Asks, and lets etcd say these one after the other. The last answer.
  absl::Status Ask(const std::vector<Said>& answers) {
    absl::Status last = absl::UnknownError("no answer");
    Request("/v3/kv/range", {}, seconds(5),
            [&last](const absl::StatusOr<json::object>& answer) { last = answer.status(); });
    for (const Said& said : answers) {
      if (Http().waiting.empty()) return absl::InternalError("nothing was asked");
      auto answer = std::move(Http().waiting.front());
      Http().waiting.pop_front();
      answer(said);
    }
    EXPECT_TRUE(Http().waiting.empty());
    return last;
  }
  std::vector<std::string> Targets() {
    std::vector<std::string> targets;
    for (const HttpPost& post : Http().asked) targets.push_back(post.target);
    return targets;
  }

  void Begin(Duration limit) {
    Request("/v3/kv/range", {}, limit,
            [this](const auto& answer) { results_.push_back(answer.status().code()); });
  }
  // Responds to one request, by its position in `asked`. Not to be mixed with Ask.
  void RespondTo(size_t request, const Said& said) {
    std::exchange(Http().waiting.at(request), nullptr)(said);
  }
  void Wait(Duration time) { testing::RunFor(io_, *clock_, time); }

  // Lets the coroutines begin that the test has started from outside of the loop.
  FakeHttp& Http() {
    testing::Drain(io_);
    return *http_;
  }

  boost::asio::io_context io_;
  const std::shared_ptr<testing::VirtualClock> clock_ = std::make_shared<testing::VirtualClock>();
  std::vector<absl::StatusCode> results_;
  FakeHttp* http_ = nullptr;
  std::unique_ptr<EtcdGateway> gateway_;
};

constexpr char kLogin[] = "/v3/auth/authenticate";
constexpr char kRange[] = "/v3/kv/range";
const Said kToken{200, R"({"token":"t"})"};
const Said kDone{200, "{}"};

TEST_F(EtcdGatewayTest, ATokenThatIsOver_IsReplaced_HoweverThatIsSaid) {
  for (const Said& over :
       {Said{401, R"({"error":"etcdserver: invalid auth token","code":16})"},
        Said{400, R"({"error":"etcdserver: revision of auth store is old","code":3})"},
        Said{200, R"({"error":{"grpc_code":16,"message":"etcdserver: invalid auth token"}})"},
        Said{200, R"({"error":{"code":16,"message":"etcdserver: invalid auth token"}})"}}) {
    EXPECT_TRUE(Ask({kToken, kDone}).ok());
    Http().asked.clear();
    EXPECT_TRUE(Ask({over, kToken, kDone}).ok()) << over.body;
    EXPECT_THAT(Targets(), ElementsAre(kRange, kLogin, kRange));
    gateway_.reset();
    auto http = std::make_unique<FakeHttp>();
    http_ = http.get();
    gateway_ = std::make_unique<EtcdGateway>(
        io_, clock_, EtcdOptions{.endpoints = {"http://a:1"}, .user = "root", .password = "p"},
        std::move(http));
  }
}

TEST_F(EtcdGatewayTest, RequestsShareALogin_AlsoIfOneIsRejectedAfterIt) {
  const Said over{401, R"({"error":"etcdserver: invalid auth token","code":16})"};
  EXPECT_TRUE(Ask({kToken, kDone}).ok());
  for (int i = 0; i < 2; ++i) {
    Request(kRange, {}, seconds(5), [](const auto& answer) { EXPECT_TRUE(answer.ok()); });
  }
  auto late = std::move(Http().waiting.front());
  Http().waiting.pop_front();
  EXPECT_TRUE(Ask({over, over, {200, R"({"token":"new"})"}, kDone, kDone}).ok());
  late(over);
  EXPECT_EQ(Http().asked.back().authorization, "new");
  EXPECT_TRUE(Ask({kDone, kDone}).ok());
  EXPECT_TRUE(absl::IsUnavailable(Ask({over, kToken, over}))) << "a retry may help";
}

TEST_F(EtcdGatewayTest, ASlowLoginOutlastsItsRequests_AndServesLaterOnes) {
  for (const char* origin : {"http://a:1", "http://b:1", "http://a:1", "http://b:1"}) {
    EXPECT_EQ(gateway_->options().endpoints[gateway_->endpoint()], origin);
    Begin(seconds(2));
    Wait(seconds(2));
  }
  EXPECT_EQ(results_, std::vector(4, absl::StatusCode::kDeadlineExceeded));
  ASSERT_THAT(Targets(), ElementsAre(kLogin, kLogin));
  EXPECT_EQ(Http().asked[0].limit, seconds(30));
  EXPECT_EQ(Http().asked[0].connect_limit, seconds(2));
  RespondTo(0, kToken);
  Begin(seconds(2));
  EXPECT_THAT(Targets(), ElementsAre(kLogin, kLogin, kRange));
  EXPECT_EQ(Http().asked.back().authorization, "t");
}

TEST_F(EtcdGatewayTest, RequestsThatAwaitALoginKeepTheirDeadlines_AndTakeAnyEndpointsToken) {
  Begin(seconds(5));
  Begin(seconds(1));
  Wait(seconds(1));
  EXPECT_THAT(results_, ElementsAre(absl::StatusCode::kDeadlineExceeded));
  Begin(seconds(9));
  RespondTo(1, kToken);
  ASSERT_THAT(Targets(), ElementsAre(kLogin, kLogin, kRange, kRange));
  EXPECT_EQ(Http().asked[2].limit, seconds(4));
  EXPECT_EQ(Http().asked[3].limit, seconds(9));
}

TEST_F(EtcdGatewayTest, AFailedLoginFailsOnlyItsOwnRequests_AndATimeoutLengthensTheNext) {
  const Said away{503, R"({"error":"etcdserver: request timed out","code":14})"};
  Begin(seconds(60));
  gateway_->LeaveEndpoint(0);
  Begin(seconds(60));
  Wait(seconds(30));
  RespondTo(1, away);
  EXPECT_THAT(results_, ElementsAre(absl::StatusCode::kUnavailable));
  RespondTo(0, away);
  Begin(seconds(2));
  EXPECT_GT(Http().asked.at(2).limit, seconds(30));
}

TEST_F(EtcdGatewayTest, ALostLoginAtTheOnlyEndpointEndsWithinTheLease_AndTheNextMayBeSlow) {
  auto http = std::make_unique<FakeHttp>();
  http_ = http.get();
  gateway_ = std::make_unique<EtcdGateway>(
      io_, clock_, EtcdOptions{.endpoints = {"http://a:1"}, .user = "root", .password = "p"},
      std::move(http));
  Begin(seconds(2));
  EXPECT_EQ(Http().asked.at(0).limit, seconds(5));
  Wait(seconds(5));
  RespondTo(0, {504, "timeout"});
  Begin(seconds(2));
  ASSERT_THAT(Targets(), ElementsAre(kLogin, kLogin));
  EXPECT_EQ(Http().asked[1].limit, seconds(30));
  EXPECT_TRUE(Http().asked[0].may_reuse);
  EXPECT_FALSE(Http().asked[1].may_reuse) << "an idle connection may be as dead as the first";
}

TEST_F(EtcdGatewayTest, ATokenThatEtcdIgnoresIsReplaced) {
  EXPECT_TRUE(Ask({kToken, kDone}).ok());
  EXPECT_TRUE(absl::IsDeadlineExceeded(Ask({kTimedOut, kDone, kTimedOut})));
  EXPECT_EQ(Http().asked.at(3).authorization, "");
  EXPECT_FALSE(Http().asked[3].may_reuse) << "a renewal may need the idle connection";
  EXPECT_EQ(Http().asked.at(4).authorization, "t");
  EXPECT_TRUE(Ask({{200, R"({"token":"new"})"}, kDone}).ok());
  EXPECT_EQ(Http().asked.back().authorization, "new");
}

TEST_F(EtcdGatewayTest, AHungOrRecoveredEtcdGetsFewChecksAndNoLogin) {
  EXPECT_TRUE(Ask({kToken, kDone}).ok());
  for (const auto& answers : {std::vector{kTimedOut, kTimedOut}, {kTimedOut, kDone, kDone}}) {
    EXPECT_TRUE(absl::IsDeadlineExceeded(Ask(answers)));
    EXPECT_TRUE(absl::IsDeadlineExceeded(Ask({kTimedOut})));
    Wait(seconds(6));
  }
  EXPECT_TRUE(Ask({kDone}).ok());
  EXPECT_THAT(Targets(), ::testing::Contains(kLogin).Times(1));
}

TEST_F(EtcdGatewayTest, TheCheckOfATokenStaysAtOneEndpoint_AndAllowsForItsSlowness) {
  Begin(seconds(2));
  RespondTo(0, kToken);
  RespondTo(1, kTimedOut);
  Wait(seconds(1));
  gateway_->LeaveEndpoint(gateway_->endpoint());
  RespondTo(2, kDone);
  EXPECT_EQ(Http().asked.at(3).origin, Http().asked[2].origin);
  EXPECT_EQ(Http().asked[3].limit, seconds(6));
}

TEST_F(EtcdGatewayTest, WithoutUsersItGoesOnWithoutAToken) {
  const Said off{400, R"({"error":"etcdserver: authentication is not enabled","code":9})"};
  EXPECT_TRUE(Ask({off, kDone}).ok());
  EXPECT_TRUE(Ask({kDone}).ok()) << "and does not ask for one each time";
  EXPECT_EQ(Http().asked.back().authorization, "");
  // Until there are some.
  const Said on{400, R"({"error":"etcdserver: user name is empty","code":3})"};
  EXPECT_TRUE(Ask({on, kToken, kDone}).ok());
  EXPECT_EQ(Http().asked.back().authorization, "t");
}

TEST_F(EtcdGatewayTest, WhatPassesIsUnavailable_AndTheNextMemberIsAsked) {
  EXPECT_TRUE(Ask({kToken, kDone}).ok());
  for (const Said& passes :
       {Said{429, R"({"error":"etcdserver: too many requests","code":8})"},
        Said{503, R"({"error":"etcdserver: rpc not supported for learner","code":14})"},
        Said{400, R"({"error":"etcdserver: rpc not supported for learner","code":9})"},
        Said{503, R"({"error":"etcdserver: no leader","code":14})"}}) {
    const std::string before = Http().asked.back().origin;
    EXPECT_EQ(Ask({passes}).code(), absl::StatusCode::kUnavailable) << passes.body;
    EXPECT_TRUE(Ask({kDone}).ok());
    EXPECT_NE(Http().asked.back().origin, before);
  }
  const Said full{400, R"({"error":"etcdserver: mvcc: database space exceeded","code":8})"};
  EXPECT_EQ(Ask({full}).code(), absl::StatusCode::kResourceExhausted);
}

TEST_F(EtcdGatewayTest, AMissingGateway_IsNamedAsTheCause) {
  const absl::Status missing = Ask({{404, "404 page not found\n"}});
  EXPECT_TRUE(absl::IsUnavailable(missing)) << "another endpoint may have one";
  EXPECT_THAT(std::string(missing.message()), HasSubstr("enable-grpc-gateway"));
}

TEST_F(EtcdGatewayTest, ACertificateWithACommonName_IsNamedAsTheCause) {
  const absl::Status refused =
      Ask({{400, "CommonName of client sending a request against gateway"}});
  EXPECT_TRUE(absl::IsUnauthenticated(refused)) << refused;
  EXPECT_THAT(std::string(refused.message()), HasSubstr("common name (CN): use one without"));
}

TEST_F(EtcdGatewayTest, ADeniedKeyIsNamed) {
  Request(kRange, {{"key", EtcdBase64("grid/shop")}}, seconds(5), [this](const auto& answer) {
    EXPECT_EQ(answer.status().message(), "etcd: permission denied for grid/shop");
    results_.push_back(answer.status().code());
  });
  RespondTo(0, kToken);
  RespondTo(1, {403, R"({"error":"permission denied","code":7})"});
  EXPECT_THAT(results_, ElementsAre(absl::StatusCode::kPermissionDenied));
}

TEST_F(EtcdGatewayTest, AWatchAsksForAMemberThatHasALeader) {
  std::string why;
  const auto stream = gateway_->Open(
      "/v3/watch", {}, seconds(5), /*duplex=*/true, [](const json::object&) {},
      [&why](const absl::Status& status) { why = status.ToString(); });
  EXPECT_THAT(Http().asked.back().fields,
              ElementsAre(std::pair("Grpc-Metadata-hasleader", "true")));
  Http().waiting.front()({200, "{\"error\":{\"grpc_code\":14,\"message\":\"no leader\"}}\n"});
  EXPECT_THAT(why, HasSubstr("UNAVAILABLE: etcd: no leader"));
}

TEST_F(EtcdGatewayTest, SeveralFailuresOfOneMember_LeadToTheNext_NotBackToIt) {
  EXPECT_TRUE(Ask({kToken, kDone}).ok());
  Request(kRange, {}, seconds(5), [](const auto&) {});
  const Said away{503, R"({"error":"etcdserver: no leader","code":14})"};
  EXPECT_FALSE(Ask({away, away}).ok());
  EXPECT_TRUE(Ask({kDone}).ok());
  EXPECT_EQ(Http().asked.back().origin, "http://b:1");
}

TEST_F(EtcdGatewayTest, WatchesFallBackToPlainRequests_OnlyAfterRepeatedFailures) {
  gateway_->OnWatchStart(true, false);
  gateway_->OnWatchStart(true, true);
  gateway_->OnWatchStart(true, false);
  EXPECT_TRUE(gateway_->duplex_watches());
  gateway_->OnWatchStart(true, false);
  EXPECT_FALSE(gateway_->duplex_watches());
  // If that form fails too, the proxy was not the cause.
  for (int i = 0; i < 2; ++i) gateway_->OnWatchStart(false, false);
  EXPECT_TRUE(gateway_->duplex_watches());
}

TEST_F(EtcdGatewayTest, AnOversizedEventEndsTheWatch) {
  auto http = std::make_unique<FakeHttp>();
  http_ = http.get();
  gateway_ = std::make_unique<EtcdGateway>(
      io_, clock_, EtcdOptions{.endpoints = {"http://a:1"}, .max_answer_bytes = 13},
      std::move(http));
  int events = 0;
  std::vector<absl::StatusCode> ends;
  const auto stream = gateway_->Open(
      "/v3/watch", {}, seconds(5), /*duplex=*/true, [&events](const json::object&) { ++events; },
      [&ends](const absl::Status& status) { ends.push_back(status.code()); });
  const std::string fits = "{\"result\":{}}\n";  // exactly
  Http().waiting.front()({200, fits + fits + " " + fits + fits});
  EXPECT_EQ(events, 2);
  EXPECT_THAT(ends, ElementsAre(absl::StatusCode::kResourceExhausted));
  EXPECT_EQ(gateway_->answers_too_large(), 1u);
}

}  // namespace
}  // namespace grid::internal
