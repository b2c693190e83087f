#include "grid/actor/internal/supervise/hosted_kinds.h"

#include <gtest/gtest.h>

#include "grid/membership/internal/published_view.h"
#include "tests/directory/parsed_name.h"

namespace grid::internal {
namespace {

class KindHostsTest : public ::testing::Test {
 protected:
  struct GivenMembers final : Membership {
    const std::string& self() const override { return own_name; }
    std::shared_ptr<const MembershipView> View() const override { return view; }
    absl::StatusOr<MembershipWatcher> Watch() override { return absl::UnimplementedError("watch"); }
    MembershipStats Stats() const override { return {}; }
    void StartChange(AttributeChanges, Completion<absl::Status>) override {}
    void StartLeave(Completion<absl::Status>) override {}
    void StartDeclareDown(std::string, uint64_t, Completion<absl::Status>) override {}

    std::string own_name = "http://self:1";
    std::shared_ptr<MembershipView> view = std::make_shared<MembershipView>();
  };

  static TimePoint At(int minute) { return TimePoint() + std::chrono::minutes(minute); }
  static Member CartHost(MemberState state = MemberState::kUp) {
    Member member{.name = "http://a:1", .state = state};
    member.attributes[Member::kKinds] = "shop/cart,shop/leader";
    member.attributes[Member::kStartedByCalls] = "shop/cart";
    member.attributes[Member::kSupervised] = "shop/leader";
    return member;
  }
  void Show(std::vector<Member> members, int minute = 0) {
    ++members_.view->number;
    members_.view->members = std::move(members);
    hosts_.OnView(*members_.view, At(minute));
  }

  const Name name_ = N("shop/cart/1");
  GivenMembers members_;
  asio::io_context io_;
  PublishedView registered_{io_, /*max_watches=*/0};
  KindHosts hosts_{members_, &registered_, nullptr};
};

TEST_F(KindHostsTest, EmptyViewCountsOnlyIfTheDirectoryAgrees) {
  EXPECT_FALSE(hosts_.KnowsMembers());
  Show({});
  EXPECT_FALSE(hosts_.KnowsMembers());
  registered_.Publish({});
  EXPECT_TRUE(hosts_.KnowsMembers());
  registered_.Publish({.members = {CartHost()}});
  EXPECT_FALSE(hosts_.KnowsMembers());
  Show({CartHost()});
  EXPECT_TRUE(hosts_.KnowsMembers());
}

TEST_F(KindHostsTest, OnlyIndexesOfSupervisedKindsAreKeptRunning) {
  Show({CartHost()});
  EXPECT_TRUE(hosts_.IsKeptRunning(N("shop/leader/0")));
  EXPECT_FALSE(hosts_.IsKeptRunning(N("shop/leader/00")));
  EXPECT_FALSE(hosts_.IsKeptRunning(name_));
}

TEST_F(KindHostsTest, KindOutlastsItsHostsByTenMinutes) {
  Show({CartHost()});
  Show({}, 1);
  Show({}, 11);
  EXPECT_TRUE(hosts_.IsStartedByCalls(name_));
  EXPECT_EQ(hosts_.ExpectedFrom(name_, Placement::Spread(), {}, At(11)), At(1));
  Show({}, 12);
  EXPECT_FALSE(hosts_.IsStartedByCalls(name_));
}

TEST_F(KindHostsTest, UnfitPlacementIsAwaitedOnlyWhileAHostJoins) {
  const Placement placement = Placement::Beside("shop/db");
  Show({CartHost(MemberState::kJoining)});
  EXPECT_TRUE(hosts_.HasJoiningHost(name_));
  EXPECT_EQ(hosts_.ExpectedFrom(name_, placement, {}, At(0)), TimePoint::max());
  Show({CartHost()});
  EXPECT_FALSE(hosts_.HasJoiningHost(name_));
  EXPECT_FALSE(hosts_.ExpectedFrom(name_, placement, {}, At(0)).has_value());
  EXPECT_EQ(hosts_.ExpectedFrom(name_, placement, {{"http://a:1", 1}}, At(0)), TimePoint::max());
}

}  // namespace
}  // namespace grid::internal
