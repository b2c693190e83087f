// Claims, renewals and registrations that the directory answers late.
#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>
#include <memory>
#include <utility>
#include <vector>

#include "grid/directory/internal/client/directory_client.h"
#include "grid/testing/probe.h"
#include "grid/testing/virtual_clock.h"
#include "tests/directory/answering_backend.h"

namespace grid {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// What the test sees and decides.
struct Table {
  DirectoryBackend::Done<Entry> claim = nullptr;
  DirectoryBackend::StatusDone update = nullptr;
  std::vector<uint64_t> deregistered = {};  // epochs
  absl::Status deregister = {};             // its answer
  uint64_t expected = 0;                    // claims, by the last renewal
  bool fresh = true;                        // what renewals are told
  bool slow_renewals = false;
  DirectoryBackend::Done<LeaseGrant> renewal = nullptr;  // a slow one
  bool slow_registrations = false;
  DirectoryBackend::Done<Entry> registration = nullptr;  // a slow one
  uint64_t incarnation = 0;                              // of the last renewal
};

// Answers everything at once, but for claims and updates.
class SlowClaims final : public AnsweringBackend {
 public:
  SlowClaims(boost::asio::io_context& io, Table& table) : AnsweringBackend(io), table_(table) {}

  void Renew(LeaseCall call, Duration, Done<LeaseGrant> done) override {
    table_.expected = call.holds;
    table_.incarnation = call.incarnation;
    if (table_.slow_renewals) {
      table_.renewal = std::move(done);
      return;
    }
    Answer(std::move(done), LeaseGrant{.fresh = table_.fresh});
  }
  void Register(RegisterCall call, Duration, Done<Entry> done) override {
    if (call.claim != 0) {
      table_.claim = std::move(done);
      return;
    }
    if (table_.slow_registrations) {
      table_.registration = std::move(done);
      return;
    }
    Answer(std::move(done), Entry{.name = call.name, .epoch = 7, .member = call.member});
  }
  void Update(UpdateCall, Duration, StatusDone done) override { table_.update = std::move(done); }
  void Deregister(DeregisterCall call, Duration, StatusDone done) override {
    table_.deregistered.push_back(call.epoch);
    Answer(std::move(done), table_.deregister);
  }

 private:
  Table& table_;
};

class LateClaimTest : public ::testing::Test {
 protected:
  ~LateClaimTest() override {
    directory_.reset();
    testing::Drain(io_);
  }

  Registration Hold(const char* name) {
    testing::Drain(io_);
    testing::Probe<absl::StatusOr<Registration>> held("Register");
    directory_->Register(*Name::Parse(name), Holding::kExclusive, {}, milliseconds(0),
                         held.Handler());
    testing::Drain(io_);
    return std::move(held.value()).value();
  }
  void RunFor(Duration time) { testing::RunFor(io_, *clock_, time); }
  bool RunUntil(absl::FunctionRef<bool()> condition) {
    return testing::RunUntil(io_, *clock_, condition, seconds(30));
  }
  void AnswerClaim() {
    ASSERT_NE(table_.claim, nullptr);
    std::exchange(table_.claim, nullptr)(Entry{.name = *Name::Parse("a/b/c"), .epoch = 7});
    testing::Drain(io_);
  }

  const std::shared_ptr<testing::VirtualClock> clock_ = std::make_shared<testing::VirtualClock>();
  boost::asio::io_context io_;
  Table table_;
  std::unique_ptr<Directory> directory_ = MakeDirectory({.io = &io_,
                                                         .member = "http://a:1",
                                                         .lease = seconds(5),
                                                         .clock = clock_,
                                                         .log = NullLog(),
                                                         .seed = 1},
                                                        std::make_unique<SlowClaims>(io_, table_))
                                              .value();
};

// Otherwise the session, which goes on, would keep the name from everybody.
TEST_F(LateClaimTest, WhatIsClaimedTooLateIsGivenBack) {
  const Registration held = Hold("a/b/c");
  RunFor(seconds(6));
  EXPECT_FALSE(held.token().valid());
  EXPECT_TRUE(table_.deregistered.empty());
  AnswerClaim();
  EXPECT_EQ(table_.deregistered, std::vector<uint64_t>{7});
}

TEST_F(LateClaimTest, AnUpdateThatArrivesBeforeTheClaim_IsRepeated) {
  Registration held = Hold("a/b/c");
  testing::Probe<absl::Status> updated("Update");
  held.Update({{"a", "b"}}, seconds(10), updated.Handler());
  RunFor(milliseconds(1'200));
  std::exchange(table_.update, nullptr)(absl::NotFoundError("not registered"));
  table_.fresh = false;
  AnswerClaim();
  RunFor(seconds(1));
  ASSERT_NE(table_.update, nullptr);
  std::exchange(table_.update, nullptr)(absl::OkStatus());
  testing::Drain(io_);
  EXPECT_TRUE(updated.value().ok()) << updated.value();
}

TEST_F(LateClaimTest, AnUpdateEndsWithItsRegistration_WithTheStatusOfTheToken) {
  table_.fresh = false;
  Registration held = Hold("a/b/c");
  table_.slow_renewals = true;
  testing::Probe<absl::Status> updated("Update");
  held.Update({{"a", "b"}}, seconds(60), updated.Handler());
  ASSERT_TRUE(RunUntil([&] { return !held.token().valid(); }));
  testing::Drain(io_);
  ASSERT_TRUE(updated.done());
  EXPECT_TRUE(absl::IsDeadlineExceeded(updated.value())) << updated.value();
  EXPECT_EQ(updated.value(), held.token().why());
  table_.update = nullptr;
  table_.renewal = nullptr;
}

TEST_F(LateClaimTest, AnUpdateBeforeAReleaseFinishesItsAttempt_AndIsNotRepeated) {
  table_.fresh = false;
  for (const absl::Status& response : {absl::OkStatus(), absl::UnavailableError("away")}) {
    testing::Probe<absl::Status> updated("Update");
    Hold("a/b/c").Update({{"a", "b"}}, seconds(60), updated.Handler());
    testing::Drain(io_);
    std::exchange(table_.update, nullptr)(response);
    ASSERT_TRUE(RunUntil([&] { return updated.done(); }));
    EXPECT_TRUE(response.ok() ? updated.value().ok() : absl::IsCancelled(updated.value()));
  }
}

// Otherwise the table would count one of one, and give away the name that is still held.
TEST_F(LateClaimTest, ANameThatTheTableHasYetToRemove_DoesNotPassForTheMissingClaim) {
  const Registration held = Hold("a/b/c");
  table_.deregister = absl::UnavailableError("lost on its way");
  Hold("a/b/given-back");
  RunFor(milliseconds(2'500));
  ASSERT_TRUE(held.token().valid());
  EXPECT_EQ(table_.expected, 2u);
  AnswerClaim();
  EXPECT_EQ(table_.expected, 1u);
}

// Otherwise each renewal would leave before the claims are answered, count one name too many, and
// be told to claim again, without a pause.
TEST_F(LateClaimTest, AClaimThatIsAnsweredDuringARenewal_BeginsNoEndlessRound) {
  const Registration held = Hold("a/b/c");
  table_.deregister = absl::UnavailableError("lost on its way");
  Hold("a/b/given-back");
  RunFor(milliseconds(1'500));
  table_.slow_renewals = true;
  RunFor(seconds(1));
  AnswerClaim();
  ASSERT_EQ(table_.expected, 2u);
  std::exchange(table_.renewal, nullptr)(LeaseGrant{.fresh = true});
  AnswerClaim();
  EXPECT_EQ(table_.expected, 1u);
}

TEST_F(LateClaimTest, ARefusedClaimLosesTheNameAtOnce) {
  const Registration held = Hold("a/b/c");
  ASSERT_TRUE(RunUntil([&] { return table_.claim != nullptr; }));
  const absl::Status refusal = absl::AlreadyExistsError("another member holds it");
  std::exchange(table_.claim, nullptr)(refusal);
  testing::Drain(io_);
  EXPECT_EQ(held.token().why(), refusal);
  EXPECT_EQ(directory_->Stats().lost, 1u);
  EXPECT_EQ(directory_->Stats().registrations, 0u);
  EXPECT_TRUE(table_.deregistered.empty());
}

TEST_F(LateClaimTest, AClaimThatExpiresDuringASuspensionIsReleased) {
  const Registration held = Hold("a/b/c");
  ASSERT_TRUE(RunUntil([&] { return table_.claim != nullptr; }));
  clock_->Suspend(milliseconds(2'500));  // the name has 2.3 s left, and the session 3.3 s
  AnswerClaim();
  EXPECT_FALSE(held.token().valid());
  EXPECT_EQ(table_.deregistered, std::vector<uint64_t>{7});
  EXPECT_EQ(directory_->Stats().lost, 1u);
  EXPECT_EQ(directory_->Stats().lapsed, 0u);
}

TEST_F(LateClaimTest, AGrantThatHasExpiredOnArrivalIsAFailedRenewal) {
  table_.slow_renewals = true;
  ASSERT_TRUE(RunUntil([&] { return table_.renewal != nullptr; }));
  table_.slow_renewals = false;
  clock_->Suspend(seconds(4));
  std::exchange(table_.renewal, nullptr)(LeaseGrant());
  EXPECT_EQ(directory_->Stats().renewals_failed, 1u);
  EXPECT_EQ(directory_->Stats().ready, 0u);
  EXPECT_TRUE(RunUntil([&] { return directory_->Stats().ready == 1; }));
}

TEST_F(LateClaimTest, AGrantAfterAGapInTheLeaseBeginsANewSession) {
  const Registration held = Hold("a/b/c");
  const uint64_t first = table_.incarnation;
  table_.slow_renewals = true;
  ASSERT_TRUE(RunUntil([&] { return table_.renewal != nullptr; }));
  table_.slow_renewals = false;
  clock_->Suspend(milliseconds(2'500));  // the old grant has 2.3 s left, and the new one 3.3 s
  std::exchange(table_.renewal, nullptr)(LeaseGrant());
  testing::Drain(io_);
  EXPECT_EQ(held.token().why(), absl::DeadlineExceededError("the lease has expired"));
  EXPECT_GT(table_.incarnation, first);
  EXPECT_EQ(directory_->Stats().ready, 1u);
}

TEST_F(LateClaimTest, ARegistrationOfAnEndedSessionIsRepeatedInTheNextOne) {
  table_.slow_registrations = true;
  const Name name = *Name::Parse("a/b/c");
  testing::Probe<absl::StatusOr<Registration>> held("Register");
  directory_->Register(name, Holding::kExclusive, {}, milliseconds(0), held.Handler());
  ASSERT_TRUE(RunUntil([&] { return table_.registration != nullptr; }));
  table_.slow_registrations = false;
  directory_->Renounce(table_.incarnation, "marked as down");
  testing::Drain(io_);
  std::exchange(table_.registration, nullptr)(Entry{.name = name, .epoch = 5});
  ASSERT_TRUE(RunUntil([&] { return held.done(); }));
  ASSERT_TRUE(held.value().ok()) << held.value().status();
  EXPECT_EQ(held.value()->epoch(), 7u);
}

TEST_F(LateClaimTest, ARegistrationThatOutlastsTheLeaseFailsAndIsReleased) {
  table_.slow_registrations = true;
  const Name name = *Name::Parse("a/b/c");
  testing::Probe<absl::StatusOr<Registration>> held("Register");
  directory_->Register(name, Holding::kExclusive, {}, milliseconds(0), held.Handler());
  ASSERT_TRUE(RunUntil([&] { return table_.registration != nullptr; }));
  clock_->Suspend(seconds(4));
  boost::asio::post(
      io_, [&] { std::exchange(table_.registration, nullptr)(Entry{.name = name, .epoch = 7}); });
  ASSERT_TRUE(RunUntil([&] { return held.done(); }));
  EXPECT_EQ(held.value().status(),
            absl::UnavailableError("the lease expired during the operation"));
  EXPECT_EQ(table_.deregistered.size(), 1u);
  EXPECT_EQ(directory_->Stats().registrations, 0u);
}

}  // namespace
}  // namespace grid
