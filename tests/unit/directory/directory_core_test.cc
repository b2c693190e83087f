// What a Directory makes of a table that is away for a while, or was restored from an older state.
#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>
#include <memory>
#include <utility>

#include "grid/directory/internal/client/directory_client.h"
#include "grid/directory/internal/name_holder.h"
#include "grid/testing/capture_log.h"
#include "grid/testing/probe.h"
#include "grid/testing/virtual_clock.h"
#include "tests/directory/answering_backend.h"

namespace grid {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

class ScriptedTable final : public AnsweringBackend {
 public:
  using AnsweringBackend::AnsweringBackend;

  void Renew(LeaseCall, Duration, Done<LeaseGrant> done) override {
    if (refusals == 0) return Answer(std::move(done), LeaseGrant{.lease = lease});
    --refusals;
    Answer(std::move(done), absl::UnavailableError("not kept here"));
  }
  void Register(RegisterCall call, Duration, Done<Entry> done) override {
    Answer(std::move(done), Entry{.name = call.name, .epoch = next_epoch++, .member = call.member});
  }

  int refusals = 0;  // of the next renewals
  uint64_t next_epoch = 100;
  milliseconds lease{0};
};

class DirectoryCoreTest : public ::testing::Test {
 protected:
  DirectoryCoreTest() {
    auto table = std::make_unique<ScriptedTable>(io_);
    table_ = table.get();
    directory_ =
        MakeDirectory({.io = &io_, .member = "http://a:1", .clock = clock_, .log = log_, .seed = 1},
                      std::move(table))
            .value();
    testing::Drain(io_);
  }
  ~DirectoryCoreTest() override {
    directory_.reset();
    testing::Drain(io_);
  }

  Registration Register(const char* name) {
    testing::Probe<absl::StatusOr<Registration>> held("Register");
    directory_->Register(*Name::Parse(name), Holding::kExclusive, {}, milliseconds(0),
                         held.Handler());
    testing::Drain(io_);
    return std::move(held.value()).value();
  }

  const std::shared_ptr<testing::VirtualClock> clock_ = std::make_shared<testing::VirtualClock>();
  const std::shared_ptr<testing::CaptureLog> log_ = std::make_shared<testing::CaptureLog>(clock_);
  boost::asio::io_context io_;
  ScriptedTable* table_ = nullptr;
  std::unique_ptr<Directory> directory_;
};

// As while the hosts choose a keeper, and each attempt asks another one of them.
TEST_F(DirectoryCoreTest, ManyFailedRenewals_FitIntoWhatIsLeftOfTheLease) {
  const Registration held = Register("a/b/c");
  table_->refusals = 20;
  testing::RunFor(io_, *clock_, seconds(30));
  EXPECT_EQ(table_->refusals, 0);
  EXPECT_TRUE(held.token().valid()) << held.token().why();
}

TEST_F(DirectoryCoreTest, EpochsThatGoBack_AreLoggedAsAnError) {
  const Registration first = Register("a/b/c"), second = Register("a/b/d");
  EXPECT_EQ(log_->Count("epochs have gone back"), 0u);
  table_->next_epoch = 50;
  const Registration third = Register("a/b/e");
  EXPECT_EQ(log_->Count("epochs have gone back: a/b/e has 50 after 101", LogLevel::kError), 1u);
}

TEST_F(DirectoryCoreTest, AShorterGrantShortensLeaseTokensAndTheRenewalInterval) {
  const TimePoint start = clock_->Now();
  const Registration held = Register("a/b/c");
  EXPECT_EQ(held.token().until(), start + seconds(10)) << "the grant states no lease";
  table_->lease = seconds(3);
  testing::RunFor(io_, *clock_, milliseconds(3'100));
  EXPECT_EQ(held.token().until(), start + seconds(5));
  testing::RunFor(io_, *clock_, milliseconds(600));
  EXPECT_EQ(held.token().until(), start + milliseconds(5'600));
}

TEST_F(DirectoryCoreTest, ALongerGrantCountsOnlyUpToTheConfiguredLease) {
  const TimePoint start = clock_->Now();
  const Registration held = Register("a/b/c");
  table_->lease = seconds(3);
  testing::RunFor(io_, *clock_, milliseconds(3'100));
  table_->lease = seconds(60);
  testing::RunFor(io_, *clock_, milliseconds(600));
  EXPECT_EQ(held.token().until(), start + milliseconds(13'600));
}

TEST_F(DirectoryCoreTest, ANameHolderTriesAgainAfterEachPause) {
  int attempts = 0;
  Registration held;
  internal::NameHolder::Owner owner;
  owner.attempt = [&](internal::NameHolder::Registered done) {
    if (++attempts < 3) {
      done.Post(absl::AlreadyExistsError("another member holds it"));
    } else {
      directory_->StartRegister(*Name::Parse("a/b/c"), Holding::kExclusive, {}, milliseconds(0),
                                std::move(done));
    }
    return true;
  };
  owner.attempted = [&](absl::StatusOr<Registration> registered) {
    if (registered.ok()) held = *std::move(registered);
  };
  owner.lost = [](const absl::Status&) {};
  const auto holder =
      std::make_shared<internal::NameHolder>(io_, *clock_, Duration(seconds(2)), std::move(owner));
  const TimePoint start = clock_->Now();
  holder->Wake();
  ASSERT_TRUE(testing::RunUntil(
      io_, *clock_, [&] { return held.token().valid(); }, seconds(30)));
  EXPECT_EQ(attempts, 3);
  EXPECT_EQ(clock_->Now(), start + seconds(4));
}

}  // namespace
}  // namespace grid
