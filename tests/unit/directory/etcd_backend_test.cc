// What the table in etcd does when its questions fail.
#include "grid/directory/internal/etcd/etcd_backend.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/directory/internal/etcd/refused_writes.h"
#include "grid/loop/io_strand.h"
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
        std::make_shared<EtcdGateway>(io_, clock_, EtcdOptions{.endpoints = {"http://a:1"}},
                                      std::move(http)),
        "p/", seconds(6), seconds(1));
  }

  void Answer(Said said) {
    ASSERT_EQ(Http().waiting.size(), 1u);
    AnswerFirst(std::move(said));
  }

  // The oldest of several.
  void AnswerFirst(Said said) {
    auto answer = std::move(Http().waiting.at(0));
    Http().waiting.pop_front();
    answer(std::move(said));
  }
  void Resolve(size_t times) {
    for (size_t i = 0; i < times; ++i) {
      backend_->Resolve(Selector::Under(*Path::Parse("r")), seconds(4),
                        [this](const auto& entries) { resolved_.push_back(entries.status()); });
    }
  }

  // Answers the four steps, also behind others that wait for an answer.
  void OpenSession(uint64_t incarnation) {
    backend_->Renew({.member = "http://a:1", .incarnation = incarnation}, seconds(1),
                    [](const auto& grant) { EXPECT_TRUE(grant.ok()); });
    for (const char* body : {R"({"ID":"7"})", "{}", R"({"ID":"17"})",
                             R"({"succeeded":true,"header":{"revision":"3"}})"}) {
      auto answer = std::move(Http().waiting.back());
      Http().waiting.pop_back();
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
    return Http().asked.back().target == "/v3/kv/txn";
  }

  // The result goes to `status_`.
  void Renew(uint64_t incarnation) {
    status_ = absl::UnknownError("no result");
    backend_->Renew({.member = "http://a:1", .incarnation = incarnation, .process = {.id = 1}},
                    seconds(1), [this](const auto& grant) { status_ = grant.status(); });
  }
  // Responds to a flush until it revokes the lease of the only session.
  void FlushUntilRevocation() {
    backend_->Flush(seconds(5), [this](const auto& count) { status_ = count.status(); });
    Answer({200, R"({"ID":"8"})"});
    Answer(
        {200, InTransaction(RangeWithLease("p/!member/http://a:1", R"({"lease":"5","ttl":6})"))});
    EXPECT_EQ(Http().asked.back().body, R"({"ID":"5"})");
  }
  // Returns why a watch ends that has a snapshot of revision 9, and then receives `line`.
  std::string EndOfWatchAfter(const std::string& line) {
    struct Sink final : SubscriptionSink {
      void OnAll(std::vector<Entry>) override {}
      void OnPut(Entry) override {}
      void OnRemove(const Name&, uint64_t) override {}
      // FakeHttp ends each stream after its body, so only the first reason counts.
      void OnEnd(absl::Status why) override { end.Update(why); }
      absl::Status end;
    } sink;
    IoStrand::Of(io_).DriveByThisThread();
    const auto subscription = backend_->Subscribe(Selector::Under(*Path::Parse("r")), sink);
    Answer({200, R"({"header":{"revision":"9"}})"});
    Answer({200, line + "\n"});
    return sink.end.ToString();
  }

  static std::string RangeWith(const std::string& value) {
    return R"({"kvs":[{"value":")" + EtcdBase64(value) + R"("}]})";
  }
  static std::string RangeWithLease(const std::string& key, const std::string& value) {
    return absl::StrCat(R"({"kvs":[{"lease":"5","key":")", EtcdBase64(key), R"(","value":")",
                        EtcdBase64(value), R"("}]})");
  }
  // The member's key has these revisions after OpenSession.
  static Said MemberKeyAt(int created = 3, int changed = 3) {
    return {200, absl::StrCat(R"({"kvs":[{"create_revision":)", created, R"(,"mod_revision":)",
                              changed, "}]}")};
  }
  // Responds to the renewals of the session's lease, and then of that of its away keys.
  void RenewBothLeases() {
    for (const char* lease : {R"({"ID":"7"})", R"({"ID":"17"})"}) {
      EXPECT_EQ(Http().asked.back().body, lease);
      Answer({200, R"({"result":{"TTL":"6"}})"});
    }
  }
  // A renewal succeeds, and reads one key. A second one at once would need another connection.
  void RenewAndFind(const Said& key) {
    Renew(1);
    RenewBothLeases();
    Answer(key);
    EXPECT_TRUE(status_.ok()) << status_;
  }
  // Request 1 of incarnation 1 has registered r/k/a at revision 5.
  static std::string RangeWithRegistration() {
    return R"({"kvs":[{"create_revision":"5","key":")" + EtcdBase64("p/r/k/a!") + R"(","value":")" +
           EtcdBase64(R"({"member":"http://a:1","incarnation":1,"request":1})") + R"("}]})";
  }
  static std::string InTransaction(const std::string& range) {
    return R"({"responses":[{"response_range":)" + range + "}]}";
  }

  absl::Status status_ = absl::UnknownError("no result");
  const size_t most_ = EtcdOptions().max_requests;
  const std::shared_ptr<testing::VirtualClock> clock_ = std::make_shared<testing::VirtualClock>();
  std::vector<absl::Status> resolved_;
  FakeHttp* http_ = nullptr;
  // Lets the coroutines begin that the test has started from outside of the loop.
  FakeHttp& Http() {
    testing::Drain(io_);
    return *http_;
  }

  boost::asio::io_context io_;
  std::unique_ptr<EtcdBackend> backend_;
};

const Said kAway{503, R"({"error":"etcdserver: no leader","code":14})"};

TEST_F(EtcdBackendTest, NewSubscriptionWaitsForTheWatches) {
  IoStrand::Of(io_).DriveByThisThread();
  ASSERT_TRUE(backend_->has_followers());
  int confirmed = 0;
  const auto after = [&](int milliseconds) {
    clock_->Advance(std::chrono::milliseconds(milliseconds));
    io_.restart();
    io_.poll();
    return confirmed;
  };
  for (const int earlier : {0, 1}) {
    backend_->Confirm({*Name::Parse("r/k/a")}, seconds(2),
                      [&](const auto& late) { confirmed += late.ok() && late->empty(); });
    EXPECT_EQ(after(99), earlier);
    EXPECT_EQ(after(1), earlier + 1);
  }
}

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
    EXPECT_THAT(Http().asked.back().body, HasSubstr("request_put")) << "attempt " << attempt;
    Answer(kAway);
    EXPECT_TRUE(absl::IsUnavailable(removed)) << removed;
  }
}

TEST_F(EtcdBackendTest, ARenewalBringsTheIdOfARestoredEtcd) {
  OpenSession(1);
  backend_->Renew({.member = "http://a:1", .incarnation = 1}, seconds(1), [](const auto&) {});
  Answer({200, R"({"result":{"header":{"cluster_id":"255"},"TTL":"6"}})"});
  EXPECT_EQ(backend_->id(), "ff");
}

TEST_F(EtcdBackendTest, ARefusedWriteCountsUntilItsRetrySucceeds_AndADeniedKeyForAMinute) {
  const Said full{429, R"({"error":"etcdserver: mvcc: database space exceeded","code":8})"};
  const Said denied{403, R"({"error":"etcdserver: permission denied","code":7})"};
  const auto refused = [&] { return !RefusedWrites::OfProcess().Error(clock_->Now()).ok(); };
  const auto renew_and_retry = [&](const Said& retry) {
    backend_->Renew({.member = "http://a:1", .incarnation = 1}, seconds(1), [](const auto&) {});
    RenewBothLeases();
    if (Http().waiting.size() > 1) AnswerFirst(MemberKeyAt());
    Answer(retry);
    testing::RunFor(io_, *clock_, seconds(40));
    return refused();
  };
  IoStrand::Of(io_).DriveByThisThread();
  OpenSession(1);
  Register(1);
  Answer({429, R"({"error":"grpc: received message larger than max","code":8})"});
  EXPECT_FALSE(refused());
  Register(2);
  Answer(full);
  Register(4);
  Answer(denied);
  EXPECT_TRUE(absl::IsResourceExhausted(RefusedWrites::OfProcess().Error(clock_->Now())));
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(renew_and_retry(full));
  EXPECT_FALSE(renew_and_retry({200, "{}"}));
  Register(3);
  Answer(denied);
  EXPECT_TRUE(renew_and_retry(denied));
  EXPECT_FALSE(renew_and_retry(denied));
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
  EXPECT_EQ(Http().waiting.size(), most_);
  backend_->Renew({.member = "http://a:1", .incarnation = 1}, seconds(1), [](const auto&) {});
  EXPECT_EQ(Http().asked.back().target, "/v3/lease/grant");
  while (!Http().waiting.empty()) {
    ASSERT_LE(Http().waiting.size(), most_ + 1);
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
  EXPECT_EQ(Http().asked.size(), most_ + 1);
  EXPECT_EQ(Http().asked.back().limit, seconds(3)) << "what is left to the last one";
  DirectoryStats stats;
  backend_->AddStats(stats);
  EXPECT_EQ(stats.request_limit, 1u);
}

TEST_F(EtcdBackendTest, ASlowStepOfANewSession_MayTakeTheTimeOfAll) {
  backend_->Renew({.member = "http://a:1", .incarnation = 1}, seconds(4), [](const auto&) {});
  EXPECT_EQ(Http().asked.back().limit, seconds(4));
  clock_->Advance(seconds(3));
  Answer({200, R"({"ID":"7"})"});
  EXPECT_EQ(Http().asked.back().limit, seconds(1));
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
  EXPECT_EQ(Http().asked.back().target, "/v3/lease/keepalive");
}

TEST_F(EtcdBackendTest, AFlushBlocksNamesForTheLongestLeaseOfAnySession) {
  OpenSession(1);
  EXPECT_THAT(Http().asked.back().body,
              HasSubstr(EtcdBase64(R"({"incarnation":1,"lease":"7","ttl":6})")));
  const std::string found =
      InTransaction(RangeWithLease("p/!member/http://a:1", R"({"lease":"5","ttl":60})"));
  uint64_t removed = 0;
  backend_->Flush(seconds(5), [&](const auto& count) { removed = count.value(); });
  Answer({200, R"({"ID":"8"})"});
  Answer({200, found});
  EXPECT_EQ(Http().asked.back().body, R"({"TTL":"60"})");
  Answer({200, R"({"ID":"9"})"});
  EXPECT_THAT(Http().asked.back().body, HasSubstr(EtcdBase64(R"({"ttl":60})")));
  Answer({200, found});
  EXPECT_EQ(Http().asked.back().target, "/v3/lease/revoke");
  Answer({200, "{}"});
  EXPECT_EQ(Http().asked.back().body, R"({"ID":"9"})");
  Answer({200, R"({"result":{"TTL":"60"}})"});
  Answer({200, RangeWithLease("p/r/k/a!", R"({"member":"http://a:1"})")});
  Answer({200, R"({"result":{"TTL":"60"}})"});
  EXPECT_EQ(removed, 1u);
}

TEST_F(EtcdBackendTest, ARefusedSessionRevokesItsOwnLease) {
  Renew(1);
  Answer({200, R"({"ID":"7"})"});
  Answer({200, RangeWith(R"({"incarnation":2,"lease":"5"})")});
  EXPECT_TRUE(absl::IsFailedPrecondition(status_)) << status_;
  EXPECT_EQ(Http().asked.back().target, "/v3/lease/revoke");
  EXPECT_EQ(Http().asked.back().body, R"({"ID":"7"})");
  Answer({200, "{}"});
  EXPECT_TRUE(Http().waiting.empty());
}

TEST_F(EtcdBackendTest, NoSessionOpensIfTheOldLeaseCannotBeRevoked) {
  Renew(2);
  Answer({200, R"({"ID":"7"})"});
  Answer({200, RangeWith(R"({"incarnation":1,"lease":"5"})")});
  EXPECT_EQ(Http().asked.back().body, R"({"ID":"5"})");
  Answer(kAway);
  EXPECT_TRUE(absl::IsUnavailable(status_)) << status_;
  EXPECT_TRUE(Http().waiting.empty());
}

TEST_F(EtcdBackendTest, ASessionContinuesIfItsSuccessorHasGone) {
  const Said renewed{200, R"({"result":{"TTL":"6"}})"};
  OpenSession(1);
  Renew(1);
  RenewBothLeases();
  Answer({200, RangeWith(R"({"incarnation":2})")});
  Renew(1);
  EXPECT_THAT(Http().asked.back().body, HasSubstr(EtcdBase64("p/!successor/http://a:1")));
  Answer({200, "{}"});
  EXPECT_EQ(Http().asked.back().target, "/v3/lease/keepalive");
  Answer(renewed);
  EXPECT_TRUE(status_.ok()) << status_;
}

TEST_F(EtcdBackendTest, ASessionEndsWithItsMemberKey_AndItsLeaseIsLeftToExpire) {
  for (const Said& lost : {Said{200, "{}"}, MemberKeyAt(9, 9), MemberKeyAt(3, 2)}) {
    OpenSession(1);
    for (const Said& found : {MemberKeyAt(), MemberKeyAt(3, 4), kAway, lost}) {
      clock_->Advance(seconds(6));
      RenewAndFind({200, "{}"});  // no successor
      RenewAndFind(found);
    }
    Renew(1);
    EXPECT_EQ(Http().asked.back().target, "/v3/kv/range");
    Answer(lost);
    EXPECT_EQ(status_, absl::AbortedError("this member's key in etcd was deleted or restored"));
    EXPECT_TRUE(Http().waiting.empty());
  }
}

TEST_F(EtcdBackendTest, TheReadOfTheMemberKeyHasAWholeAttemptAfterASlowRenewal) {
  OpenSession(1);
  RenewAndFind({200, "{}"});  // no successor
  Renew(1);
  clock_->Advance(std::chrono::milliseconds(600));
  RenewBothLeases();
  EXPECT_EQ(Http().asked.back().target, "/v3/kv/range");
  EXPECT_EQ(Http().asked.back().limit, seconds(1));
}

// A new lease for the same incarnation would keep tokens valid whose keys expire with the old lease.
TEST_F(EtcdBackendTest, ARegistrationThatMissesTheMemberKeyEndsTheSession) {
  OpenSession(1);
  RenewAndFind({200, "{}"});  // no successor
  RenewAndFind(MemberKeyAt());
  Register(1);
  Answer({200, InTransaction("{}")});
  RenewAndFind({200, "{}"});
  Renew(1);
  Answer({200, "{}"});
  EXPECT_TRUE(absl::IsAborted(status_)) << status_;
}

TEST_F(EtcdBackendTest, ARetriedRegistrationAdoptsTheKeyOfItsFirstAttempt) {
  const Name name = *Name::Parse("r/k/a");
  OpenSession(1);
  Register(1);
  Answer(kAway);
  absl::StatusOr<Entry> entry;
  backend_->Register({.member = "http://a:1", .incarnation = 1, .request = 1, .name = name},
                     seconds(5), [&](const auto& result) { entry = result; });
  Answer({200, InTransaction(RangeWithRegistration())});
  ASSERT_TRUE(entry.ok()) << entry.status();
  EXPECT_EQ(entry->epoch, 5u);
  backend_->Update({.member = "http://a:1", .incarnation = 1, .name = name, .epoch = 5}, seconds(5),
                   [](const auto&) {});
  EXPECT_THAT(Http().asked.back().body, HasSubstr(EtcdBase64("p/r/k/a!")));
}

TEST_F(EtcdBackendTest, DeregisteringWithoutAnEpochDeletesOnlyTheKeyOfThatRequest) {
  OpenSession(1);
  GiveUp(2);
  Answer({200, RangeWithRegistration()});
  EXPECT_TRUE(Http().waiting.empty());
  GiveUp(1);
  Answer({200, RangeWithRegistration()});
  const std::string deletion = R"("request_delete_range":{"key":")" + EtcdBase64("p/r/k/a!");
  EXPECT_THAT(Http().asked.back().body, HasSubstr(deletion));
  EXPECT_THAT(Http().asked.back().body, HasSubstr(R"("create_revision":"5")"));
}

TEST_F(EtcdBackendTest, FullEtcdKeepsTheAwayKeyOfAReleasedNameForAMinute) {
  const std::string away_key = EtcdBase64("p/r/k/a\"1-1");
  OpenSession(1);
  backend_->Register(
      {"http://a:1", 1, 1, *Name::Parse("r/k/a"), Holding::kExclusive, {{kDurable, "true"}}},
      seconds(5), [](const auto&) {});
  Answer({200, R"({"succeeded":true,"header":{"revision":"5"}})"});
  backend_->Deregister({"http://a:1", 1, *Name::Parse("r/k/a"), 5, 1, Return::kExpected},
                       seconds(5), [this](const absl::Status& status) { status_ = status; });
  EXPECT_EQ(Http().asked.back().body, R"({"TTL":"63"})");
  Answer({429, R"({"error":"etcdserver: mvcc: database space exceeded","code":8})"});
  EXPECT_THAT(Http().asked.back().body, ::testing::Not(HasSubstr("request_put")));
  EXPECT_THAT(Http().asked.back().body, ::testing::Not(HasSubstr(away_key)));
  Answer({200, R"({"succeeded":true})"});
  EXPECT_EQ(status_, absl::OkStatus());
  const auto deletes_it_after = [&](int wait) {
    clock_->Advance(seconds(wait));
    Renew(1);
    RenewBothLeases();
    const bool deletes = Http().asked.back().body.contains(away_key);
    while (!Http().waiting.empty()) AnswerFirst(MemberKeyAt());
    return deletes;
  };
  EXPECT_FALSE(deletes_it_after(59));
  EXPECT_TRUE(deletes_it_after(1));
  EXPECT_FALSE(deletes_it_after(1));
}

TEST_F(EtcdBackendTest, UpdatingALostNameFails) {
  OpenSession(1);
  Register(1);
  Answer({200, R"({"succeeded":true,"header":{"revision":"5"}})"});
  backend_->Update(
      {.member = "http://a:1", .incarnation = 1, .name = *Name::Parse("r/k/a"), .epoch = 5},
      seconds(5), [this](const absl::Status& status) { status_ = status; });
  Answer({200, R"({"succeeded":false})"});
  EXPECT_EQ(status_, absl::NotFoundError("r/k/a: not held with epoch 5"));
}

// The other member may have lifted them by less.
TEST_F(EtcdBackendTest, LiftingEpochsFailsIfAnotherMemberWritesFirst) {
  backend_->LiftEpochs({.seen_epoch = 100}, seconds(5),
                       [this](const absl::Status& status) { status_ = status; });
  Answer({200, R"({"header":{"revision":"3"}})"});
  Answer({200, R"({"succeeded":false})"});
  EXPECT_TRUE(absl::IsUnavailable(status_)) << status_;
}

TEST_F(EtcdBackendTest, AFlushFailsIfASessionCannotBeRevoked) {
  FlushUntilRevocation();
  Answer(kAway);
  EXPECT_TRUE(absl::IsUnavailable(status_)) << status_;
  EXPECT_TRUE(Http().waiting.empty());
}

TEST_F(EtcdBackendTest, TheNextAttemptOfAFlushKeepsTheCount_AndSkipsForeignStates) {
  const Said held = {200, R"({"result":{"TTL":"6"}})"};
  const auto page = [](const std::string& key, bool more) {
    return Said{200, absl::StrCat(R"({"more":)", more ? "true" : "false",
                                  R"(,"kvs":[{"lease":"5","key":")", EtcdBase64(key), R"("}]})")};
  };
  FlushUntilRevocation();
  for (const Said& said :
       {Said{200, "{}"}, held, page("p/r/k/a!", true), held, page("p/s/!state/r/k/a", true), kAway})
    Answer(said);
  EXPECT_TRUE(absl::IsUnavailable(status_)) << status_;

  uint64_t removed = 0;
  backend_->Flush(seconds(5), [&](const auto& count) { removed = count.value(); });
  Answer({200, R"({"ID":"9"})"});
  Answer({200, InTransaction(R"({"kvs":[{"lease":"8"}]})")});
  Answer(held);
  EXPECT_THAT(Http().asked.back().body, HasSubstr(EtcdBase64("p/s/\"")));
  Answer(page("p/t/k/b!", false));
  Answer(held);
  EXPECT_EQ(removed, 2u);
}

TEST_F(EtcdBackendTest, AFlushFailsIfItsBlockingKeyHasExpired) {
  FlushUntilRevocation();
  Answer({404, R"({"error":"etcdserver: requested lease not found","code":5})"});
  Answer({200, R"({"result":{"ID":"8"}})"});
  EXPECT_EQ(status_, absl::UnavailableError("etcd: the flush took longer than a lease"));
}

TEST_F(EtcdBackendTest, AWatchEndsIfEtcdWasRestoredFromABackup) {
  EXPECT_EQ(EndOfWatchAfter(R"({"result":{"header":{"revision":"8"}}})"),
            "UNAVAILABLE: etcd has gone back to an earlier revision");
}

TEST_F(EtcdBackendTest, AWatchEndsIfEtcdCancelsIt) {
  EXPECT_EQ(EndOfWatchAfter(R"({"result":{"header":{"revision":"9"},"canceled":true}})"),
            "UNAVAILABLE: etcd cancelled the watch");
}

}  // namespace
}  // namespace grid::internal
