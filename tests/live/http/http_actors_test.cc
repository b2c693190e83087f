// Calls to actors over HTTP, at a member that does not run them.
#include <gmock/gmock.h>

#include <deque>
#include <thread>

#include "absl/strings/match.h"
#include "grid/actor/internal/send/forwarding.h"
#include "grid/authenticator.h"
#include "grid/authorization.h"
#include "grid/http_calls.h"
#include "grid/node.h"
#include "handlers/internal/reserved_ids.h"
#include "tests/live/http/http_caller.h"
#include "tests/live/tools_fixture.h"

namespace grid::http_actors_test {

using live::Arguments;
using live::FreePort;
using live::HttpCaller;
using live::HttpPost;
using live::HttpReply;
using live::kGridctl;
using live::RunProgram;
using live::TempDir;
using live::WaitUntil;
using live::WriteFile;
using live::operator+;  // NOLINT(misc-unused-using-decls)
using ::testing::HasSubstr;

struct Deposit {
  int64_t cents = 0;
  MSGPACK_DEFINE_MAP(cents);
};

constexpr MessageType<Deposit, int64_t> kDeposit{"deposit"};
constexpr MessageType<NoPayload, std::string> kWho{"who"};  // not declared
constexpr MessageType<NoPayload> kWait{"wait"};

class HttpActorsTest : public ::testing::Test {
 protected:
  struct Account : Actor {
    explicit Account(HttpActorsTest& test) {
      On(kDeposit,
         [this](const Deposit& deposit, ActorContext&) { return cents += deposit.cents; });
      On(kWho, [](NoPayload, ActorContext& context) {
        return absl::StrCat(std::string(CallerRoleName(context.sender().process.identity.role)),
                            " ", std::string(context.meta().metadata.Find("tenant").value_or("")));
      });
      On(kWait, [&test](NoPayload, ActorContext& context) {
        ++test.waiting_;
        WaitUntil([&] { return context.cancelled() || test.released_; });
        test.cancelled_ += context.cancelled();
        return absl::OkStatus();
      });
    }
    int64_t cents = 0;
  };

  // Only the second member hosts the kinds, and only it has access rules.
  void Start(bool host_enables = true) {
    const std::vector<std::string> members = {absl::StrCat("127.0.0.1:", gateway_),
                                              absl::StrCat("127.0.0.1:", host_)};
    for (const std::string& member : members) {
      NodeOptions options{
          .local = member, .members = members, .manager = {.token = "members", .log = NullLog()}};
      options.manager.client_authenticator = MakeStaticAuthenticator({"clients"});
      options.manager.limits.max_clients = max_clients_;
      const bool hosts = member == members.back();
      if (hosts) {
        options.manager.server_interceptors = {
            MakeAuthorizer(
                {{.caller = "member"},
                 {.caller = "operator"},
                 {.caller = "client", .actions = {CallAction::kDiscover}},
                 {.caller = "client", .actions = {CallAction::kSend}, .target = "bank/account"},
                 {.caller = "client",
                  .actions = {CallAction::kActivate},
                  .target = "bank/account/own"}})
                .value(),
            [this](InterceptedCall& call) {
              descriptions_ += call.route().handler == internal::reserved::kListHandlers;
              const bool has_tenant = call.metadata().Find("tenant").has_value();
              const bool needs_one =
                  call.route().target == "bank/account/own" && call.peer().is_client;
              return has_tenant || !needs_one ? absl::OkStatus()
                                              : absl::PermissionDeniedError("no tenant");
            }};
      } else {
        options.manager.client_interceptors = {
            [](InterceptedCall& call) { return call.SetMetadata("tenant", "member"); }};
        options.start_timeout = {};
      }
      Node& node = nodes_.emplace_back(options);
      const auto make = [this] { return std::make_unique<Account>(*this); };
      if (hosts) {
        node.Host("bank/account", make, {kDeposit});
        node.Host({.path = *Path::Parse("bank/vault"),
                   .factory = KindFactory(make),
                   .activation = Activation::OnCall(),
                   .options = {.trusted_callers = {"http://" + members.front()}}});
      }
      ASSERT_EQ(!hosts || host_enables ? EnableHttpCalls(node) : absl::OkStatus(),
                absl::OkStatus());
      ASSERT_EQ(node.Start(), absl::OkStatus());
    }
    ASSERT_TRUE(nodes_.front().To("bank/account/1").CallBlocking(kDeposit, {}).ok());
  }
  static HttpReply Post(uint16_t port, const std::string& token, const std::string& path,
                        const std::string& body = "") {
    return HttpCaller(port).Post(
        "/actor/" + path, body,
        "Authorization: Bearer " + token + "\r\nGrid-Meta-tenant: blue\r\n");
  }

  const uint16_t gateway_ = FreePort(), host_ = FreePort();
  size_t max_clients_ = 100;
  std::atomic<bool> released_{false};
  std::atomic<int> waiting_{0}, cancelled_{0}, descriptions_{0};
  std::deque<Node> nodes_;
};

TEST_F(HttpActorsTest, EveryMemberConvertsByTheDeclaredFields) {
  Start();
  EXPECT_EQ(
      Post(gateway_, "clients", "bank/account/own/deposit", R"({"cents": "9007199254740993"})")
          .body,
      "\"9007199254740993\"\n");
  EXPECT_EQ(Post(host_, "clients", "bank/account/own/deposit", R"({"cents": 2})").body,
            "\"9007199254740995\"\n");
  for (const uint16_t port : {gateway_, host_}) {
    EXPECT_THAT(
        Post(port, "clients", "bank/account/own/deposit", R"({"cent": 1})").Error("message"),
        HasSubstr("field \"cent\" is unknown"));
    EXPECT_EQ(Post(port, "clients", "bank/account/own/who").body, "\"client blue\"\n");
    EXPECT_EQ(Post(port, "members", "bank/account/own/who").body, "\"operator blue\"\n");
    EXPECT_EQ(Post(port, "members", "bank/account/own/other").status, 501);
    EXPECT_EQ(Post(port, "members", "bank/nothing/1/who").status, 404);
    EXPECT_EQ(Post(port, "members", "who").status, 400);
  }
  const HttpReply document = HttpCaller(host_).Exchange(
      "GET /openapi.json HTTP/1.1\r\nAuthorization: Bearer members\r\n\r\n");
  EXPECT_THAT(document.body, HasSubstr("\"/actor/bank/account/{name}/deposit\""));

  TempDir folder;
  WriteFile(folder.File("token"), "members");
  const auto ask = [&](const Arguments& more) {
    return RunProgram(Arguments{kGridctl, "ask", "bank/account/2", "--type", "deposit",
                                "--token-file", folder.File("token"), "--remote",
                                nodes_.front().name()} +
                      more);
  };
  EXPECT_EQ(ask({R"({"cents": 3})"}).out, "3\n");
  EXPECT_EQ(ask({R"({"cents": "4"})", "--canonical"}).out, "\"7\"\n");
  EXPECT_THAT(ask({R"({"cents": "a lot"})"}).err, HasSubstr("field \"cents\" must be an integer"));
}

TEST_F(HttpActorsTest, TheFieldsOfAnotherMembersKindAreCachedUntilItRestarts) {
  Start();
  // The key of the cache has the host's incarnation. The gateway may first see the one of the host's
  // directory session, which gossip then replaces.
  const auto incarnation_at = [&](const Node& node) {
    const auto view = node.members().View();
    const Member* const host = view->Find(nodes_.back().name());
    return host != nullptr ? host->incarnation : 0;
  };
  ASSERT_TRUE(
      WaitUntil([&] { return incarnation_at(nodes_.front()) == incarnation_at(nodes_.back()); }));
  const auto complaint = [&](const std::string& key) {
    return Post(gateway_, "members", "bank/account/" + key + "/deposit", R"({"cents": "a lot"})")
        .Error("message");
  };
  for (const char* key : {"1", "2", "1"}) EXPECT_THAT(complaint(key), HasSubstr("an integer"));
  EXPECT_EQ(descriptions_, 1);

  const std::vector<std::string> members = {nodes_.front().name(), nodes_.back().name()};
  nodes_.pop_back();
  Node& next = nodes_.emplace_back(NodeOptions{.local = members.back(),
                                               .members = members,
                                               .manager = {.token = "members", .log = NullLog()}});
  next.Host("bank/account", [this] { return std::make_unique<Account>(*this); },
            {MessageType<bool, int64_t>("deposit")});
  ASSERT_EQ(next.Start(), absl::OkStatus());
  EXPECT_TRUE(WaitUntil([&] { return absl::StrContains(complaint("1"), "true or false"); }))
      << complaint("1");
}

TEST_F(HttpActorsTest, StayOffIfHandler252IsTaken) {
  const std::string local = absl::StrCat("127.0.0.1:", gateway_);
  Node& node = nodes_.emplace_back(NodeOptions{.local = local, .manager = {.log = NullLog()}});
  const SingleHandler<NoPayload, NoPayload> own(HandlerId{252});
  ASSERT_EQ(own.Register(node.manager(), [](NoPayload) { return absl::OkStatus(); }),
            absl::OkStatus());
  EXPECT_THAT(EnableHttpCalls(node).message(), HasSubstr("handler 252"));
  ASSERT_EQ(node.Start(), absl::OkStatus());
  EXPECT_THAT(Post(gateway_, "", "bank/account/1/who").body, HasSubstr("must be enabled"));
}

TEST_F(HttpActorsTest, TheActorsMemberJudgesTheClient_AndNotTheMemberThatForwards) {
  Start();
  ASSERT_TRUE(nodes_.front().To("bank/vault/1").CallBlocking(kWho, {}).ok());
  for (const uint16_t port : {gateway_, host_}) {
    EXPECT_EQ(Post(port, "clients", "bank/account/1/who").status, 200);
    const HttpReply not_started = Post(port, "clients", "bank/account/other/who");
    EXPECT_EQ(not_started.status, 403);
    EXPECT_THAT(not_started.Error("message"), HasSubstr("activate"));
    EXPECT_THAT(Post(port, "clients", "bank/vault/1/who").Error("message"),
                HasSubstr("no access rule allows send"));
    const HttpReply untrusted = Post(port, "members", "bank/vault/1/who");
    EXPECT_EQ(untrusted.status, 403);
    EXPECT_EQ(untrusted.Error("delivery"), "rejected");
  }

  Manager client({.client = true, .token = "clients", .log = NullLog()});
  ASSERT_TRUE(client.AddPeer(nodes_.back().name()).ok() && client.Start().ok());
  const Caller claimed{.identity = {.role = CallerRole::kOperator}};
  const absl::StatusOr<Buffer> forged =
      client.Connection(nodes_.back().name())
          .RequestBlocking(HandlerId{252}, internal::EncodeForwarded(claimed, HandlerId{231}, {}),
                           {.wait_for_ready = true});
  EXPECT_TRUE(absl::IsPermissionDenied(forged.status())) << forged.status();
}

TEST(ForwardedCalls, KeepTheWholeIdentity) {
  const Caller client{.identity = {.source = IdentitySource::kCertificate,
                                   .subject = "CN=proxy",
                                   .alternative_names = {"dns:proxy.test"},
                                   .jwt_subject = "mallory"}};
  Buffer request = internal::EncodeForwarded(client, HandlerId{231}, {});
  EXPECT_EQ(internal::DecodeForwarded(request).value().Identity(), client.identity);
}

TEST_F(HttpActorsTest, AMemberThatHasNotEnabledThemRefusesForwardedCalls) {
  Start(/*host_enables=*/false);
  for (const char* path : {"bank/account/1/who", "bank/account/own/who"}) {
    const HttpReply reply = Post(gateway_, "members", path);
    EXPECT_EQ(reply.status, 501);
    EXPECT_THAT(reply.Error("message"), HasSubstr("must enable calls over HTTP"));
  }
}

TEST_F(HttpActorsTest, AClosedConnectionCancelsTheMessage) {
  Start();
  HttpCaller caller(gateway_);
  caller.Send(HttpPost("/actor/bank/account/1/wait", "", "Authorization: Bearer clients\r\n"));
  ASSERT_TRUE(WaitUntil([&] { return waiting_ == 1; }));
  caller.Close();
  EXPECT_TRUE(WaitUntil([&] { return cancelled_ == 1; }));
  EXPECT_TRUE(WaitUntil([&] { return nodes_.back().manager().Connections().size() == 1; }));
}

TEST_F(HttpActorsTest, AForwardedCallHasOnlyTheClientsMetadata) {
  Start();
  const HttpReply reply = HttpCaller(gateway_).Post("/actor/bank/account/own/who", "",
                                                    "Authorization: Bearer clients\r\n");
  EXPECT_THAT(reply.Error("message"), ::testing::ContainsRegex("starting .*no tenant"));
}

TEST_F(HttpActorsTest, AForwardedCallTakesNoFurtherPlaceOfAClient) {
  max_clients_ = 1;
  Start();
  ASSERT_TRUE(WaitUntil([&] { return nodes_.back().Stats().manager.clients == 0; }));
  HttpCaller caller(host_);
  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(
        caller.Post("/actor/bank/account/1/who", "", "Authorization: Bearer clients\r\n").status,
        200);
  }
}

TEST_F(HttpActorsTest, AMemberThatStopsCompletesTheCallsThatItHasForwarded) {
  Start();
  HttpCaller caller(gateway_);
  caller.Send(HttpPost("/actor/bank/account/1/wait", "", "Authorization: Bearer clients\r\n"));
  ASSERT_TRUE(WaitUntil([&] { return waiting_ == 1; }));
  std::thread stopping([&] { nodes_.front().Stop().IgnoreError(); });
  EXPECT_TRUE(WaitUntil([&] {
    return !nodes_.front().Ready().ok() && nodes_.front().Ready().message() == "leaving";
  }));
  EXPECT_EQ(Post(gateway_, "clients", "bank/account/1/who").status, 503);
  released_ = true;
  EXPECT_EQ(caller.Receive().status, 200);
  stopping.join();
}

TEST_F(HttpActorsTest, DeniedClientsDoNotDisturbTheMembersOwnMessages) {
  Start();
  constexpr int kActors = 50;
  std::thread denied([&] {
    HttpCaller caller(gateway_);
    for (int i = 0; i < 4 * kActors; ++i) {
      const int status = caller
                             .Post(absl::StrCat("/actor/bank/account/n", i / 4, "/who"), "",
                                   "Authorization: Bearer clients\r\n")
                             .status;
      EXPECT_THAT(status, ::testing::AnyOf(200, 403));
    }
  });
  for (int i = 0; i < 4 * kActors; ++i) {
    const auto answer =
        nodes_.front().To(absl::StrCat("bank/account/n", i / 4)).CallBlocking(kDeposit, {1});
    EXPECT_EQ(answer.ok() ? answer->value : 0, i % 4 + 1) << answer.status();
  }
  denied.join();
}

TEST_F(HttpActorsTest, ACallWaitsForTheSchemaWhileTheOnlyHostRestarts) {
  Start();
  const std::vector<std::string> members = {nodes_.front().name(), nodes_.back().name()};
  nodes_.pop_back();
  const std::string path = "/actor/bank/account/2/deposit", body = R"({"cents": "5"})";
  const std::string token = "Authorization: Bearer members\r\n";
  HttpCaller patient(gateway_);
  patient.Send(HttpPost(path, body, token));
  const HttpReply hasty = HttpCaller(gateway_).Post(path, body, token + "Grid-Timeout: 300ms\r\n");
  EXPECT_EQ(hasty.status, 503);
  EXPECT_EQ(hasty.Error("delivery"), "rejected");

  Node& next = nodes_.emplace_back(NodeOptions{.local = members.back(),
                                               .members = members,
                                               .manager = {.token = "members", .log = NullLog()}});
  next.Host("bank/account", [this] { return std::make_unique<Account>(*this); }, {kDeposit});
  ASSERT_TRUE(EnableHttpCalls(next).ok() && next.Start().ok());
  EXPECT_EQ(patient.Receive().body, "\"5\"\n");
}

}  // namespace grid::http_actors_test
