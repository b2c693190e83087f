// A table answers only within what the other hosts have promised, whether or not anybody closes it.
#include "grid/directory/internal/server/registry_host.h"

#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "grid/testing/virtual_clock.h"

namespace grid::internal {
namespace {

class RegistryHostTest : public ::testing::Test {
 protected:
  RegistryHostTest() { host_->Open({.last_epoch = 100}, until_); }

  absl::StatusOr<Entry> Register(const char* name) {
    return host_->With([&](Registry& table, TimePoint now) {
      EXPECT_TRUE(table.Renew({.member = "a", .incarnation = 1}, now).ok());
      return table.Register(
          {.member = "a", .incarnation = 1, .request = ++requests_, .name = *Name::Parse(name)},
          now);
    });
  }

  const std::shared_ptr<testing::VirtualClock> clock_ = std::make_shared<testing::VirtualClock>();
  const std::shared_ptr<RegistryHost> host_ =
      std::make_shared<RegistryHost>(clock_, RegistryOptions());
  const TimePoint until_ = clock_->LeaseNow() + std::chrono::seconds(4);
  uint64_t requests_ = 0;
};

TEST_F(RegistryHostTest, GivesOutNoEpochThatIsNotReserved) {
  ASSERT_TRUE(host_->Extend(until_, 101));
  EXPECT_EQ(Register("a/b/1").value().epoch, 101u);
  EXPECT_TRUE(absl::IsUnavailable(Register("a/b/2").status()));
  ASSERT_TRUE(host_->Extend(until_, 102));
  EXPECT_EQ(Register("a/b/2").value().epoch, 102u);
}

// As in a process that was suspended, whose timers have not run yet.
TEST_F(RegistryHostTest, OnceThePromisesHaveLapsed_NeverAnswersAgain) {
  ASSERT_TRUE(host_->Extend(until_, 200));
  EXPECT_TRUE(Register("a/b/1").ok());
  boost::asio::io_context io;
  testing::RunFor(io, *clock_, std::chrono::seconds(4));
  EXPECT_TRUE(LeaderHint(Register("a/b/2").status()).has_value());
  EXPECT_FALSE(host_->Extend(until_ + std::chrono::seconds(4), 1'000));
}

TEST_F(RegistryHostTest, CloseWakesOnlyOpenWatchesAndNamesTheNextLeader) {
  int wakes = 0;
  const Selector all = Selector::Under(Path::Root());
  const auto open = host_->StartWatch(all, WatchUse::kReader, [&] { ++wakes; }).value();
  ASSERT_TRUE(host_->StartWatch(all, WatchUse::kReader, [&] { ++wakes; }).ok());
  EXPECT_EQ(host_->Stats().watches, 1u);
  wakes = 0;
  host_->Close("next");
  EXPECT_EQ(wakes, 1);
  EXPECT_EQ(LeaderHint(open->Take().status()).value_or(""), "next");
}

// Otherwise its reader would miss every change of the new table.
TEST_F(RegistryHostTest, WatchOfAReplacedTableFails) {
  const auto watch =
      host_->StartWatch(Selector::Under(Path::Root()), WatchUse::kReader, [] {}).value();
  ASSERT_TRUE(watch->Take().ok());
  host_->Open({.last_epoch = 200}, until_);
  EXPECT_TRUE(absl::IsUnavailable(watch->Take().status()));
  EXPECT_EQ(host_->Stats().watches, 0u);
}

// The publishers may watch another leader by now, so their absence here confirms nothing.
TEST_F(RegistryHostTest, FormerLeaderConfirmsNoSubscription) {
  boost::asio::io_context io;
  host_->StartTimer(io);
  std::optional<std::vector<std::string>> late;
  const auto confirm = [&] {
    late.reset();
    host_->Confirm({*Name::Parse("a/b/1"), *Name::Parse("a/b/2")}, "a",
                   [&](const std::vector<std::string>& nodes) { late = nodes; });
  };
  const std::vector<std::string> both_unconfirmed = {"", ""};
  const Selector topic = Selector::Under(*Path::Parse("a/b"));
  auto watch = host_
                   ->StartWatch(
                       topic, WatchUse::kCache, [] {}, "publisher")
                   .value();
  confirm();
  EXPECT_EQ(late, std::nullopt);
  host_->Close("next");
  watch.reset();
  EXPECT_EQ(late, both_unconfirmed);

  confirm();
  EXPECT_EQ(late, both_unconfirmed);
  host_->StopTimer(io);
  testing::Drain(io);
}

}  // namespace
}  // namespace grid::internal
