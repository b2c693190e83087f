#include "grid/directory/internal/server/registry.h"
#include "grid/directory/internal/name_index.h"
#include "tests/directory/parsed_name.h"

#include <gtest/gtest.h>

#include <string>

namespace grid {
namespace {

using std::chrono::seconds;

class RegistryTest : public ::testing::Test {
 protected:
  static constexpr TimePoint kStart{std::chrono::hours(1)};

  absl::Status Renew(Registry& registry, const std::string& member, uint64_t incarnation,
                     uint64_t holds = 0) {
    return registry.Renew({.member = member, .incarnation = incarnation, .holds = holds}, now_)
        .status();
  }
  absl::Status RegisterDurable(Registry& registry, const std::string& member,
                               std::string_view name) {
    const RegisterCall call{
        .member = member, .incarnation = 1, .name = N(name), .attributes = {{kDurable, "true"}}};
    return registry.Register(call, now_).status();
  }
  absl::StatusOr<Entry> Register(Registry& registry, const std::string& member, uint64_t request,
                                 std::string_view name, uint64_t claim = 0) {
    return registry.Register(
        {.member = member, .incarnation = 1, .request = request, .name = N(name), .claim = claim},
        now_);
  }

  TimePoint now_ = kStart;
};

TEST_F(RegistryTest, TheSameCallAgain_IsAnsweredAsTheFirstTime) {
  Registry registry({});
  ASSERT_TRUE(Renew(registry, "a", 1).ok());
  const auto first = Register(registry, "a", 1, "r/k/a");
  const auto again = Register(registry, "a", 1, "r/k/a");
  ASSERT_TRUE(first.ok() && again.ok());
  EXPECT_EQ(*first, *again);
  EXPECT_EQ(registry.Stats().registered, 1u);
  // By request, where the epoch was never learnt.
  EXPECT_TRUE(
      registry.Deregister({.member = "a", .incarnation = 1, .name = N("r/k/a"), .request = 1}, now_)
          .ok());
  EXPECT_EQ(registry.Stats().entries, 0u);
}

TEST_F(RegistryTest, WithoutASession_NothingIsHeld) {
  Registry registry({});
  EXPECT_TRUE(absl::IsAborted(Register(registry, "a", 1, "r/k/a").status()));
  ASSERT_TRUE(Renew(registry, "a", 1).ok());
  ASSERT_TRUE(Register(registry, "a", 1, "r/k/a").ok());
  now_ += seconds(15);
  EXPECT_TRUE(absl::IsAborted(Register(registry, "a", 2, "r/k/b").status()));
  EXPECT_EQ(registry.Stats().expired, 1u);
  EXPECT_EQ(registry.Stats().entries, 0u);
  EXPECT_FALSE(registry.NextExpiry().has_value());
}

TEST_F(RegistryTest, OlderIncarnations_AreReplacedAndStayAway) {
  Registry registry({});
  ASSERT_TRUE(Renew(registry, "a", 1).ok());
  ASSERT_TRUE(Register(registry, "a", 1, "r/k/a").ok());
  ASSERT_TRUE(Renew(registry, "a", 2).ok());
  EXPECT_EQ(registry.Stats().entries, 0u);
  EXPECT_EQ(registry.Stats().superseded, 1u);
  EXPECT_EQ(Renew(registry, "a", 1).code(), absl::StatusCode::kFailedPrecondition);
  // Calls of the one that has gone touch nothing of the new one's.
  registry.End({.member = "a", .incarnation = 1}, now_);
  EXPECT_EQ(registry.Stats().sessions, 1u);
}

TEST_F(RegistryTest, GraceTime_KeepsNamesForTheirHolders) {
  Registry registry({.last_epoch = 100, .grace_end = now_ + seconds(15)});
  ASSERT_TRUE(Renew(registry, "a", 1, 1).ok());
  ASSERT_TRUE(Renew(registry, "b", 1).ok());
  EXPECT_TRUE(absl::IsUnavailable(Register(registry, "b", 1, "r/k/a").status()));
  const auto claimed = Register(registry, "a", 1, "r/k/a", 50);
  ASSERT_TRUE(claimed.ok()) << claimed.status();
  EXPECT_EQ(claimed->epoch, 50u);
  EXPECT_EQ(registry.Stats().claimed, 1u);
  // One epoch, one registration.
  EXPECT_EQ(Register(registry, "a", 2, "r/k/x", 50).status().code(),
            absl::StatusCode::kInvalidArgument);
  now_ += seconds(14);
  ASSERT_TRUE(Renew(registry, "a", 1, 1).ok());
  ASSERT_TRUE(Renew(registry, "b", 1).ok());
  now_ += seconds(1);
  EXPECT_TRUE(absl::IsAlreadyExists(Register(registry, "b", 1, "r/k/a").status()));
  const auto fresh = Register(registry, "b", 2, "r/k/b");
  ASSERT_TRUE(fresh.ok());
  EXPECT_EQ(fresh->epoch, 101u);
  // Too late: somebody else may have had it in between.
  EXPECT_TRUE(absl::IsNotFound(Register(registry, "a", 2, "r/k/c", 51).status()));
}

// Otherwise it would go on with a name that the registry gives to others.
TEST_F(RegistryTest, AMemberIsToldOfANewRegistryUntilItHasClaimedWhatItHolds) {
  Registry registry({.grace_end = now_ + seconds(15)});
  const LeaseCall call{.member = "a", .incarnation = 1, .holds = 1};
  for (int lost_answer = 0; lost_answer < 3; ++lost_answer) {
    EXPECT_TRUE(registry.Renew(call, now_)->fresh) << lost_answer;
  }
  ASSERT_TRUE(Register(registry, "a", 1, "r/k/a", 7).ok());
  EXPECT_FALSE(registry.Renew(call, now_)->fresh);
}

// A member that has not claimed what it held keeps everybody waiting, however often it renews.
TEST_F(RegistryTest, GraceTime_EndsEarlyWhenEveryMemberIsSettled) {
  Registry registry({.grace_end = now_ + seconds(15), .expected = {"a", "b"}});
  ASSERT_TRUE(Renew(registry, "a", 1, 1).ok());
  EXPECT_TRUE(registry.InGrace(now_));
  ASSERT_TRUE(Renew(registry, "b", 1).ok());
  EXPECT_TRUE(registry.InGrace(now_));
  ASSERT_TRUE(Register(registry, "a", 1, "r/k/a", 50).ok());
  EXPECT_TRUE(registry.InGrace(now_));
  ASSERT_TRUE(Renew(registry, "a", 1, 1).ok());
  EXPECT_FALSE(registry.InGrace(now_));
}

TEST_F(RegistryTest, ItIsCompleteOnceTheSharedNamesAreBack_OrALeaseHasPassed) {
  for (const bool come_back : {true, false}) {
    Registry registry({.grace_end = now_ + seconds(15), .expected = {"a"}});
    const LeaseCall returning{.member = "a", .incarnation = 1, .returning = true};
    ASSERT_TRUE(registry.Renew(returning, now_).ok());
    EXPECT_FALSE(registry.InGrace(now_)) << "so that it can register them";
    now_ += seconds(14);
    ASSERT_TRUE(registry.Renew(returning, now_).ok());
    EXPECT_FALSE(registry.IsComplete(now_));
    if (come_back) {
      ASSERT_TRUE(Renew(registry, "a", 1).ok());
    } else {
      now_ += seconds(1);
    }
    EXPECT_TRUE(registry.IsComplete(now_));
    ASSERT_TRUE(registry.Renew(returning, now_).ok());
    EXPECT_TRUE(registry.IsComplete(now_)) << "it never becomes incomplete again";
  }
}

TEST_F(RegistryTest, AGracePeriodThatHasEnded_NeverBeginsAgain) {
  Registry registry({.grace_end = now_ + seconds(15), .expected = {"a", "b"}});
  ASSERT_TRUE(Renew(registry, "a", 1).ok() && Renew(registry, "b", 1).ok());
  registry.End({.member = "b", .incarnation = 1}, now_);
  ASSERT_TRUE(Renew(registry, "c", 1, /*holds=*/5).ok());
  registry.AwaitUnknownMembers();
  EXPECT_FALSE(registry.InGrace(now_));
}

TEST_F(RegistryTest, UnknownMembers_AreAwaitedForTheWholeGracePeriod) {
  Registry registry({.grace_end = now_ + seconds(15), .expected = {"a"}});
  registry.AwaitUnknownMembers();
  ASSERT_TRUE(Renew(registry, "a", 1).ok());
  EXPECT_TRUE(registry.InGrace(now_ + seconds(14)));
  EXPECT_EQ(registry.Holders(now_), std::nullopt);
  EXPECT_FALSE(registry.InGrace(now_ + seconds(15)));
}

TEST_F(RegistryTest, NamesThatARenewalHasReserved_AreNotGrantedForALease) {
  Registry registry({.grace_end = now_ + seconds(15)});
  const LeaseCall slow{.member = "a", .incarnation = 1, .holds = 1};
  now_ += seconds(14);
  EXPECT_TRUE(registry.Renew(slow, now_)->reserved);
  now_ += seconds(14);
  ASSERT_TRUE(Renew(registry, "b", 1).ok());
  EXPECT_TRUE(absl::IsUnavailable(Register(registry, "b", 1, "r/k/a").status()));
  // A member that never finishes can't keep the others waiting for ever.
  EXPECT_FALSE(registry.Renew(slow, now_)->reserved);
  now_ += seconds(1);
  EXPECT_TRUE(Register(registry, "b", 1, "r/k/a").ok());
}

TEST_F(RegistryTest, Holders_AreTheMembersWithNames_AndThoseStillAwaited) {
  Registry registry({.grace_end = now_ + seconds(15), .expected = {"http://a", "http://b"}});
  for (const char* member : {"http://a", "http://idle", "client"}) {
    ASSERT_TRUE(Renew(registry, member, 1).ok());
  }
  ASSERT_TRUE(Register(registry, "http://a", 1, "r/k/a", 7).ok());
  ASSERT_TRUE(Register(registry, "client", 1, "sys/patrol/x", 8).ok());
  EXPECT_EQ(registry.Holders(now_), (std::vector<std::string>{"http://a", "http://b"}));
}

TEST_F(RegistryTest, AnIncarnationAfterALapse_DoesNotDisplaceAnotherProcess) {
  Registry registry({});
  ASSERT_TRUE(Renew(registry, "a", 50).ok());
  const LeaseCall lapsed{.member = "a", .incarnation = 101, .replaces = 100};
  EXPECT_TRUE(absl::IsFailedPrecondition(registry.Renew(lapsed, now_).status()));
  ASSERT_TRUE(Renew(registry, "a", 100).ok());
  EXPECT_TRUE(registry.Renew(lapsed, now_).ok());
  // A restart whose clock was set back learns what it has to exceed.
  now_ += seconds(15);
  EXPECT_EQ(registry.Renew({.member = "a", .incarnation = 7}, now_)->earlier, 101u);
}

TEST_F(RegistryTest, SystemNames_DoNotCountAgainstTheLimit_UpToALimitOfTheirOwn) {
  Registry registry({.limits = {.max_entries = 1}});
  ASSERT_TRUE(Renew(registry, "a", 1).ok() && Renew(registry, "b", 1).ok());
  ASSERT_TRUE(Register(registry, "a", 1, "sys/member/a").ok());
  ASSERT_TRUE(Register(registry, "a", 2, "r/k/a").ok());
  for (uint64_t i = 1; i <= kFreeSystemNames; ++i) {
    ASSERT_TRUE(Register(registry, "b", i, "sys/patrol/" + std::to_string(i)).ok());
  }
  EXPECT_TRUE(absl::IsResourceExhausted(Register(registry, "b", 99, "sys/patrol/more").status()));
  registry.End({.member = "b", .incarnation = 1}, now_);
  EXPECT_TRUE(absl::IsResourceExhausted(Register(registry, "a", 3, "r/k/b").status()));
}

TEST_F(RegistryTest, EpochsThatMembersHaveSeen_AreNotGivenAgain) {
  Registry registry({.last_epoch = 10});
  ASSERT_TRUE(registry.Renew({.member = "a", .incarnation = 1, .seen_epoch = 99}, now_).ok());
  EXPECT_EQ(Register(registry, "a", 1, "r/k/a")->epoch, 100u);
  EXPECT_EQ(registry.Renew({.member = "a", .incarnation = 1, .seen_epoch = UINT64_MAX}, now_)
                .status()
                .code(),
            absl::StatusCode::kInvalidArgument);
}

TEST_F(RegistryTest, EpochsBehindOneOfAForgottenTable_AreSkipped) {
  Registry registry({.last_epoch = 10, .epoch_gap = 1000});
  ASSERT_TRUE(registry.Renew({.member = "a", .incarnation = 1, .seen_epoch = 10}, now_).ok());
  EXPECT_EQ(Register(registry, "a", 1, "r/k/a")->epoch, 11u);
  ASSERT_TRUE(registry.Renew({.member = "a", .incarnation = 1, .seen_epoch = 99}, now_).ok());
  EXPECT_EQ(Register(registry, "a", 1, "r/k/b")->epoch, 1100u);
}

TEST_F(RegistryTest, Flush_NamesWaitUntilTheirMembersAreBackOrTheirLeaseHasRunOut) {
  Registry registry({});
  for (const char* member : {"a", "b", "c"}) ASSERT_TRUE(Renew(registry, member, 1).ok());
  ASSERT_TRUE(Register(registry, "a", 1, "r/k/a").ok());
  ASSERT_TRUE(Register(registry, "b", 1, "r/k/b").ok());
  now_ += seconds(5);
  ASSERT_TRUE(Renew(registry, "c", 1).ok());
  EXPECT_EQ(registry.Flush(now_), 2u);
  EXPECT_EQ(registry.Stats().flushed, 2u);
  EXPECT_TRUE(registry.Resolve(Selector::Under(Path::Root()), now_).empty());
  // Who held nothing goes on, and waits.
  EXPECT_TRUE(absl::IsUnavailable(Register(registry, "c", 1, "r/k/a").status()));
  // However often the answer is lost.
  for (int round = 0; round < 2; ++round) {
    EXPECT_TRUE(absl::IsAborted(Renew(registry, "a", 1, 1)));
    EXPECT_TRUE(absl::IsAborted(Register(registry, "a", 2, "r/k/a").status()));
  }
  EXPECT_TRUE(Renew(registry, "a", 2).ok());
  EXPECT_TRUE(absl::IsUnavailable(Register(registry, "c", 1, "r/k/a").status()));
  now_ += seconds(10);
  EXPECT_TRUE(Register(registry, "c", 1, "r/k/a").ok());
  EXPECT_EQ(registry.Stats().expired, 1u);
}

TEST_F(RegistryTest, Flush_DuringTheGraceTime_LeavesNothingToBeClaimed) {
  Registry registry({.grace_end = now_ + seconds(15), .expected = {"a", "b"}});
  ASSERT_TRUE(Renew(registry, "a", 1, 1).ok());
  ASSERT_TRUE(Renew(registry, "b", 1).ok());
  EXPECT_EQ(registry.Flush(now_), 0u);
  EXPECT_TRUE(absl::IsNotFound(Register(registry, "a", 1, "r/k/a", 50).status()));
  EXPECT_TRUE(absl::IsUnavailable(Register(registry, "b", 1, "r/k/a").status()));
  // It knows, and says so.
  ASSERT_TRUE(Renew(registry, "a", 1, 0).ok());
  EXPECT_TRUE(Register(registry, "b", 1, "r/k/a").ok());
}

TEST_F(RegistryTest, LimitsAreNamedAndCounted) {
  Registry registry({.limits = {.max_entries = 1, .max_sessions = 2, .max_watches = 1}});
  ASSERT_TRUE(Renew(registry, "a", 1).ok());
  ASSERT_TRUE(Renew(registry, "b", 1).ok());
  const absl::Status session = Renew(registry, "c", 1);
  EXPECT_EQ(session.code(), absl::StatusCode::kResourceExhausted);
  EXPECT_EQ(session.message(), "too many sessions: the limit max_sessions is 2");
  ASSERT_TRUE(Register(registry, "a", 1, "r/k/a").ok());
  EXPECT_EQ(Register(registry, "a", 2, "r/k/b").status().message(),
            "too many names: the limit max_names (RegistryLimits::max_entries) is 1");
  const auto first = registry.StartWatch(
      Selector(), [] {}, now_);
  ASSERT_TRUE(first.ok());
  EXPECT_EQ(registry
                .StartWatch(
                    Selector(), [] {}, now_)
                .status()
                .message(),
            "too many watches: the limit max_watches is 1");
  const RegistryStats stats = registry.Stats();
  EXPECT_EQ(stats.session_limit, 1u);
  EXPECT_EQ(stats.entry_limit, 1u);
  EXPECT_EQ(stats.watch_limit, 1u);
  EXPECT_EQ(stats.watches, 1u);
}

TEST_F(RegistryTest, AwayEntriesAreBoundedAndExpire) {
  const Selector all = Selector::Under(Path::Root()).WithAway();
  Registry registry({.limits = {.max_entries = 2}});
  for (const std::string member : {"a", "b", "c"}) {
    ASSERT_TRUE(Renew(registry, member, 1).ok());
    ASSERT_TRUE(RegisterDurable(registry, member, "r/k/" + member).ok());
    ASSERT_TRUE(Register(registry, member, 2, "sys/k/" + member).ok());
    registry.End({.member = member, .incarnation = 1}, now_);
    now_ += seconds(10);
  }
  EXPECT_EQ(registry.Resolve(all, now_).size(), 2u);
  EXPECT_EQ(registry.Resolve(all, kStart + seconds(79)).at(0).name, N("r/k/c"));
  EXPECT_TRUE(registry.Resolve(all, kStart + seconds(80)).empty());
}

TEST_F(RegistryTest, NameOfAnEarlierReleaseIsUntracked) {
  Registry registry({});
  ASSERT_TRUE(Renew(registry, "a", 1).ok());
  const RegisterCall call{.member = "a", .incarnation = 1, .name = N("r/k/a"), .tracked = false};
  EXPECT_EQ(registry.Register(call, now_).value().presence, Entry::Presence::kUntracked);
}

TEST_F(RegistryTest, NewTableWaitsForACopy_WhichRestoresNoReleasedName) {
  const Selector all = Selector::Under(Path::Root()).WithAway();
  Registry registry({.last_epoch = 100, .grace_end = now_ + seconds(10), .expected = {"b"}});
  registry.Inherit({{.name = N("r/k/own"), .epoch = 2, .member = "a"}}, /*complete=*/true);
  LeaseCall call{.member = "b", .incarnation = 1, .holds = 1, .copy_at = 7};
  EXPECT_EQ(registry.Renew(call, now_).value().wants_copy_above, 2u);
  const Entry claimed = Register(registry, "b", 1, "r/k/claimed", 3).value();
  const Entry unclaimed{.name = N("r/k/unclaimed"), .epoch = 4, .member = "b"};
  for (const Entry& entry : {claimed, unclaimed})
    ASSERT_TRUE(registry.Deregister({"b", 1, entry.name, entry.epoch}, now_).ok());
  call.holds = 0;
  call.copy_at = registry.Renew(call, now_).value().table;
  EXPECT_FALSE(registry.IsComplete(now_));
  const Entry lost{.name = N("r/k/lost"), .epoch = 5, .member = "a"};
  ASSERT_TRUE(registry.AddCopy({claimed, unclaimed, lost}, now_).ok());
  EXPECT_EQ(registry.Renew(call, now_).value().wants_copy_above, std::nullopt);
  EXPECT_TRUE(registry.IsComplete(now_));
  ASSERT_TRUE(registry.AddCopy({{.name = N("r/k/late"), .epoch = 6, .member = "a"}}, now_).ok());
  const std::vector<Entry> listed = registry.Resolve(all, now_);
  ASSERT_EQ(listed.size(), 2u);
  EXPECT_EQ(listed[0].name, lost.name);
  EXPECT_EQ(listed[1].name, N("r/k/own"));
}

TEST_F(RegistryTest, TwoStandbysKeepACopy_AndAnotherFollowsOneThatEnds) {
  Registry registry({});
  const auto is_standby = [&](const char* member) {
    return registry.Renew({.member = member, .incarnation = 1, .standby = true}, now_)
        .value()
        .standby;
  };
  EXPECT_TRUE(is_standby("a") && is_standby("b") && is_standby("a"));
  EXPECT_FALSE(is_standby("c"));
  registry.End({.member = "a", .incarnation = 1}, now_);
  EXPECT_TRUE(is_standby("c"));
}

TEST_F(RegistryTest, LifetimeIsTrueOrFalse_AndCountsForNoLimit) {
  Attributes attributes{{kDurable, "true"}};
  for (size_t i = 0; i < kMaxAttributes; ++i) attributes[std::to_string(i)] = "";
  EXPECT_EQ(CheckAttributes(attributes), absl::OkStatus());
  EXPECT_TRUE(absl::IsInvalidArgument(CheckAttributes({{kDurable, "yes"}})));
}

TEST_F(RegistryTest, InheritedEntriesAreAwayUnlessTheirHoldersClaimOrReleaseThem) {
  Registry registry({.last_epoch = 100, .grace_end = now_ + seconds(10)});
  std::vector<Entry> inherited;
  for (const char* name : {"r/k/claimed", "r/k/early", "r/k/late", "r/k/lost"})
    inherited.push_back({.name = N(name), .epoch = inherited.size() + 1, .member = "a"});
  registry.Inherit(inherited, /*complete=*/true);
  const auto release = [&](const char* member, const Entry& entry) {
    EXPECT_TRUE(registry.Deregister({member, 1, entry.name, entry.epoch}, now_).ok());
  };
  ASSERT_TRUE(Renew(registry, "a", 1, 1).ok());
  ASSERT_TRUE(Register(registry, "a", 1, "r/k/claimed", 1).ok());
  ASSERT_TRUE(Renew(registry, "a", 1, 1).ok());
  release("a", inherited[1]);
  release("b", inherited[3]);
  now_ += seconds(10);
  EXPECT_TRUE(registry.IsComplete(now_));
  release("a", inherited[2]);
  release("b", inherited[3]);
  const std::vector<Entry> listed =
      registry.Resolve(Selector::Under(Path::Root()).WithAway(), now_);
  ASSERT_EQ(listed.size(), 2u);
  EXPECT_EQ(listed[0].presence, Entry::Presence::kHeld);
  inherited[3].presence = Entry::Presence::kAway;
  inherited[3].attributes = {{kDurable, "true"}};
  EXPECT_EQ(listed[1], inherited[3]);
}

TEST_F(RegistryTest, WatchesAreTold_AndCoalesce) {
  Registry registry({.limits = {.max_watch_events = 2}});
  ASSERT_TRUE(Renew(registry, "a", 1).ok());
  int ready = 0;
  auto watch = registry.StartWatch(
      Selector::Under(*Path::Parse("r")), [&] { ++ready; }, now_);
  ASSERT_TRUE(watch.ok());
  EXPECT_EQ((*watch)->Take(now_).kind, WatchEvent::Kind::kSnapshot);
  for (int i = 0; i < 4; ++i) {
    ASSERT_TRUE(
        Register(registry, "a", static_cast<uint64_t>(i) + 1, "r/k/" + std::to_string(i)).ok());
  }
  EXPECT_EQ(ready, 4);
  const WatchEvent event = (*watch)->Take(now_);
  EXPECT_EQ(event.kind, WatchEvent::Kind::kResynchronised);
  EXPECT_EQ(event.entries.size(), 4u);
  EXPECT_FALSE((*watch)->ready());
  watch->reset();
  EXPECT_EQ(registry.Stats().coalesced, 1u);
}

TEST_F(RegistryTest, ASuccessorWaitsForTheLease_UnlessItProvesTheEndOfItsPredecessor) {
  for (const auto& [earlier, waits] :
       {std::pair(ProcessId{1, 7}, true), std::pair(ProcessId{1, 0}, true),
        std::pair(ProcessId{1, 8}, false), std::pair(ProcessId{2, 0}, false),
        std::pair(ProcessId{0, 0}, false)}) {
    Registry registry({.lease = seconds(15)});
    const LeaseCall old{.member = "a", .incarnation = 1, .process = earlier};
    const LeaseCall next{.member = "a", .incarnation = 2, .process = {2, 8}};
    ASSERT_TRUE(registry.Renew(old, now_).ok());
    EXPECT_EQ(absl::IsUnavailable(registry.Renew(next, now_ + seconds(14)).status()), waits);
    // The earlier process can neither prolong the wait nor take the session back.
    EXPECT_TRUE(absl::IsFailedPrecondition(registry.Renew(old, now_ + seconds(14)).status()));
    EXPECT_TRUE(absl::IsFailedPrecondition(registry.Renew(old, now_ + seconds(15)).status()));
    EXPECT_TRUE(registry.Renew(next, now_ + seconds(15)).ok());
  }
}

TEST_F(RegistryTest, ASuccessorThatHasGoneIsForgottenAfterALease) {
  Registry registry({.lease = seconds(15)});
  const LeaseCall old{.member = "a", .incarnation = 1, .process = {1, 0}};
  ASSERT_TRUE(registry.Renew(old, now_).ok());
  EXPECT_FALSE(registry.Renew({.member = "a", .incarnation = 2, .process = {2, 0}}, now_).ok());
  EXPECT_TRUE(registry.Renew(old, now_ + seconds(15)).ok());
}

TEST_F(RegistryTest, NoSessionExpiresBeforeTheLeasesOfAnEarlierRegistry) {
  Registry registry({.lease = seconds(3), .earlier_leases_end = kStart + seconds(15)});
  const auto grant = registry.Renew({.member = "a", .incarnation = 1}, now_);
  ASSERT_TRUE(grant.ok());
  EXPECT_EQ(grant->lease, seconds(3));
  EXPECT_EQ(registry.NextExpiry(), kStart + seconds(15));
  now_ += seconds(13);
  ASSERT_TRUE(Renew(registry, "a", 1).ok());
  EXPECT_EQ(registry.NextExpiry(), kStart + seconds(16));
}

TEST_F(RegistryTest, CachesLeaveTheLimitOnWatchesToReadersAndLookups) {
  Registry registry({.limits = {.max_watches = 1}});
  const auto start = [&](WatchUse use) {
    return registry.StartWatch(
        Selector(), [] {}, now_, use);
  };
  for (int round = 0; round < 2; ++round) {
    std::vector<std::unique_ptr<Registry::Watch>> watches;
    for (const WatchUse use : {WatchUse::kCache, WatchUse::kReader, WatchUse::kLookup}) {
      auto watch = start(use);
      ASSERT_TRUE(watch.ok()) << watch.status();
      watches.push_back(*std::move(watch));
      EXPECT_TRUE(absl::IsResourceExhausted(start(use).status()));
    }
  }
}

TEST(NameIndexTest, VisitsNoKeyThatOnlyBeginsAlike) {
  const std::map<std::string, char, std::less<>> index = {
      {"", 'a'}, {"r/n", 'b'}, {"r/n/1", 'c'}, {"r/n/1-x", 'd'}, {"r/n/1/x", 'e'}, {"r/n/10", 'f'}};
  std::string visited;
  const auto visit = [&](char value) { visited += value; };
  internal::ForEachUnder(index, *Path::Parse("r/n/1"), visit);
  EXPECT_EQ(std::exchange(visited, ""), "ce");
  internal::ForEachUnder(index, Path::Root(), visit);
  EXPECT_EQ(std::exchange(visited, ""), "abcdef");
  internal::ForEachAbove(index, N("r/n/10"), visit);
  EXPECT_EQ(visited, "abf");
}

TEST_F(RegistryTest, ReportsALimitOnlyWhileItIsReached) {
  Registry registry({.limits = {.max_entries = 1, .max_sessions = 1, .max_watches = 1}});
  ASSERT_TRUE(Renew(registry, "a", 1).ok());
  ASSERT_TRUE(Register(registry, "a", 1, "shop/cart/1").ok());
  auto watch = registry
                   .StartWatch(
                       Selector::Under(Path::Root()), [] {}, now_)
                   .value();
  EXPECT_EQ(registry.Obstacles(now_).limits,
            (std::vector<std::string>{"max_names (1)", "max_sessions (1)", "max_watches (1)"}));
  watch.reset();
  registry.End({.member = "a", .incarnation = 1}, now_);
  EXPECT_TRUE(registry.Obstacles(now_).limits.empty());
}

TEST_F(RegistryTest, ReportsItsWaitAfterARestartAndAfterAFlush) {
  Registry registry({.lease = seconds(15), .grace_end = kStart + seconds(9)});
  EXPECT_EQ(registry.Obstacles(now_).wait, seconds(9));
  now_ += seconds(9);
  EXPECT_EQ(registry.Obstacles(now_).wait, seconds(0));
  ASSERT_TRUE(Renew(registry, "a", 1).ok());
  ASSERT_TRUE(Register(registry, "a", 1, "shop/cart/1").ok());
  registry.Flush(now_);
  EXPECT_EQ(registry.Obstacles(now_).wait, seconds(15));
}

}  // namespace
}  // namespace grid
