// What the table in etcd does when its questions fail.
#include "grid/directory/internal/etcd/etcd_backend.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "grid/testing/virtual_clock.h"
#include "tests/unit/directory/fake_http.h"

namespace grid::internal {
namespace {

using std::chrono::seconds;
using ::testing::HasSubstr;

class EtcdBackendTest : public ::testing::Test {
 protected:
  EtcdBackendTest() {
    auto http = std::make_unique<FakeHttp>();
    http_ = http.get();
    backend_ = std::make_unique<EtcdBackend>(
        io_,
        std::make_shared<EtcdGateway>(clock_, EtcdOptions{.endpoints = {"http://a:1"}},
                                      std::move(http)),
        "p/", seconds(6), seconds(1));
  }

  void Answer(Said said) {
    ASSERT_EQ(http_->waiting.size(), 1u);
    AnswerFirst(std::move(said));
  }

  // The oldest of several.
  void AnswerFirst(Said said) {
    auto answer = std::move(http_->waiting.at(0));
    http_->waiting.pop_front();
    answer(std::move(said));
  }
  void Resolve(size_t times) {
    for (size_t i = 0; i < times; ++i) {
      backend_->Resolve(Selector::Under(*Path::Parse("r")), seconds(4),
                        [this](const auto& entries) { resolved_.push_back(entries.status()); });
    }
  }

  // Answers the three steps, also behind others that wait for an answer.
  void OpenSession(uint64_t incarnation) {
    backend_->Renew({.member = "http://a:1", .incarnation = incarnation}, seconds(1),
                    [](const auto& grant) { EXPECT_TRUE(grant.ok()); });
    for (const char* body :
         {R"({"ID":"7"})", "{}", R"({"succeeded":true,"header":{"revision":"3"}})"}) {
      auto answer = std::move(http_->waiting.back());
      http_->waiting.pop_back();
      answer({200, body});
    }
  }
  void Register(uint64_t request) {
    backend_->Register({.member = "http://a:1",
                        .incarnation = 1,
                        .request = request,
                        .name = *Name::Parse("r/k/a")},
                       seconds(5), [](const auto&) {});
  }
  // Returns whether that begins by writing the member's key again.
  bool GiveUp(uint64_t request) {
    DeregisterCall call{.member = "http://a:1", .incarnation = 1, .name = *Name::Parse("r/k/a")};
    call.request = request;
    backend_->Deregister(std::move(call), seconds(5), [](const auto&) {});
    return http_->asked.back().target == "/v3/kv/txn";
  }

  const size_t most_ = EtcdOptions().max_requests;
  const std::shared_ptr<testing::VirtualClock> clock_ = std::make_shared<testing::VirtualClock>();
  std::vector<absl::Status> resolved_;
  FakeHttp* http_ = nullptr;
  boost::asio::io_context io_;
  std::unique_ptr<EtcdBackend> backend_;
};

const Said kAway{503, R"({"error":"etcdserver: no leader","code":14})"};

// Else the registration is carried out after the name was given up, and nobody holds it.
TEST_F(EtcdBackendTest, AnUnansweredRegistration_IsOutdatedUntilThatHasWorked) {
  const Name name = *Name::Parse("r/k/a");
  absl::Status registered, removed;
  backend_->Register({.member = "http://a:1", .incarnation = 1, .request = 1, .name = name},
                     seconds(5), [&](const auto& entry) { registered = entry.status(); });
  Answer(kAway);
  EXPECT_TRUE(absl::IsUnavailable(registered)) << registered;
  for (int attempt = 0; attempt < 2; ++attempt) {
    backend_->Deregister({.member = "http://a:1", .incarnation = 1, .name = name, .epoch = 7},
                         seconds(5), [&](absl::Status status) { removed = std::move(status); });
    // The member's key is written again.
    EXPECT_THAT(http_->asked.back().body, HasSubstr("request_put")) << "attempt " << attempt;
    Answer(kAway);
    EXPECT_TRUE(absl::IsUnavailable(removed)) << removed;
  }
}

TEST_F(EtcdBackendTest, ALeaseThatANewerProcessHasRevoked_IsNotFoughtFor) {
  OpenSession(1);
  const auto renew = [&](const std::string& member_key) {
    absl::Status status;
    backend_->Renew({.member = "http://a:1", .incarnation = 1}, seconds(1),
                    [&](const auto& grant) { status = grant.status(); });
    Answer({200, R"({"result":{"ID":"7"}})"});
    Answer({200, member_key});
    return status.code();
  };
  const std::string newer =
      R"({"kvs":[{"value":")" + EtcdBase64(R"({"incarnation":2})") + R"("}]})";
  EXPECT_EQ(renew(newer), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(renew("no answer"), absl::StatusCode::kUnavailable);
  EXPECT_EQ(renew(newer), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(renew("{}"), absl::StatusCode::kAborted) << "it has gone";
}

TEST_F(EtcdBackendTest, ManyRequests_TakeTurns_AndTheLeaseWaitsForNone) {
  Resolve(1000);
  EXPECT_EQ(http_->waiting.size(), most_);
  backend_->Renew({.member = "http://a:1", .incarnation = 1}, seconds(1), [](const auto&) {});
  EXPECT_EQ(http_->asked.back().target, "/v3/lease/grant");
  while (!http_->waiting.empty()) {
    ASSERT_LE(http_->waiting.size(), most_ + 1);
    AnswerFirst({200, "{}"});
  }
  EXPECT_EQ(resolved_, std::vector<absl::Status>(1000));
}

TEST_F(EtcdBackendTest, ARequestWhoseTurnComesLate_IsNotSent) {
  Resolve(most_ + 1);
  clock_->Advance(seconds(2));
  Resolve(1);
  clock_->Advance(seconds(1));
  AnswerFirst({200, "{}"});
  ASSERT_EQ(resolved_.size(), 2u);
  EXPECT_THAT(resolved_[0].ToString(), HasSubstr("UNAVAILABLE: max_requests (16)"));
  EXPECT_EQ(http_->asked.size(), most_ + 1);
  EXPECT_EQ(http_->asked.back().limit, seconds(3)) << "what is left to the last one";
  DirectoryStats stats;
  backend_->AddStats(stats);
  EXPECT_EQ(stats.request_limit, 1u);
}

TEST_F(EtcdBackendTest, ASlowStepOfANewSession_MayTakeTheTimeOfAll) {
  backend_->Renew({.member = "http://a:1", .incarnation = 1}, seconds(4), [](const auto&) {});
  EXPECT_EQ(http_->asked.back().limit, seconds(4));
  clock_->Advance(seconds(3));
  Answer({200, R"({"ID":"7"})"});
  EXPECT_EQ(http_->asked.back().limit, seconds(1));
}

// Each time all other registrations that are under way fail.
TEST_F(EtcdBackendTest, OnlyWhatMayStillArrive_IsOutdated) {
  OpenSession(1);
  Register(1);
  Register(2);
  EXPECT_FALSE(GiveUp(3)) << "never sent";
  EXPECT_TRUE(GiveUp(1)) << "under way";
  for (int i = 0; i < 3; ++i) AnswerFirst(kAway);
  Answer({200, R"({"succeeded":true,"header":{"revision":"4"}})"});
  EXPECT_FALSE(GiveUp(2)) << "outdated with the other";
}

TEST_F(EtcdBackendTest, ARegistrationThatHasWaitedBeyondItsSession_LeavesTheNextAlone) {
  OpenSession(1);
  Resolve(most_);
  Register(1);
  OpenSession(2);
  for (size_t i = 0; i < most_; ++i) AnswerFirst({200, "{}"});
  Answer({404, R"({"error":"etcdserver: requested lease not found","code":5})"});
  backend_->Renew({.member = "http://a:1", .incarnation = 2}, seconds(1), [](const auto&) {});
  EXPECT_EQ(http_->asked.back().target, "/v3/lease/keepalive");
}

TEST_F(EtcdBackendTest, AFlushBlocksNamesForTheLongestLeaseOfAnySession) {
  OpenSession(1);
  EXPECT_THAT(http_->asked.back().body,
              HasSubstr(EtcdBase64(R"({"incarnation":1,"lease":"7","ttl":6})")));
  const std::string found = R"({"responses":[{"response_range":{"kvs":[{"value":")" +
                            EtcdBase64(R"({"lease":"5","ttl":60})") + R"("}]}})";
  uint64_t removed = 0;
  backend_->Flush(seconds(5), [&](const auto& count) { removed = count.value(); });
  Answer({200, R"({"ID":"8"})"});
  Answer({200, found + R"(,{"response_delete_range":{"deleted":"4"}}]})"});
  EXPECT_EQ(http_->asked.back().body, R"({"TTL":"60"})");
  Answer({200, R"({"ID":"9"})"});
  EXPECT_THAT(http_->asked.back().body, HasSubstr(EtcdBase64(R"({"ttl":60})")));
  Answer({200, found + "]}"});
  EXPECT_EQ(http_->asked.back().target, "/v3/lease/revoke");
  Answer({200, "{}"});
  EXPECT_EQ(http_->asked.back().body, R"({"ID":"9"})");
  Answer({200, R"({"result":{"TTL":"60"}})"});
  EXPECT_EQ(removed, 4u);
}

}  // namespace
}  // namespace grid::internal
