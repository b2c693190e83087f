#include "grid/runtime/manager/peer_links.h"

#include <gtest/gtest.h>

#include <cstddef>

namespace grid::internal {
namespace {

class PeerLinksTest : public ::testing::Test {
 protected:
  // PeerLinks only compares the addresses of links.
  static std::shared_ptr<grid::Link> OpaqueLink() {
    const std::shared_ptr<void> memory = std::make_shared<std::max_align_t>();
    return std::static_pointer_cast<grid::Link>(memory);
  }
  std::string Tokens() const {
    std::string tokens;
    links_.ForEach([&](const PeerLinks::Owned& owned) { tokens += owned.proof.token; });
    return tokens;
  }

  const std::shared_ptr<grid::Link> first_ = OpaqueLink(), second_ = OpaqueLink();
  PeerLinks links_;
};

TEST_F(PeerLinksTest, RetiredLinkKeepsItsProofAndAliases) {
  links_.Adopt(first_, nullptr, {.token = "a"});
  links_.AddAlias(first_.get(), {});
  links_.Retire();
  EXPECT_TRUE(links_.Current() == nullptr);
  links_.Adopt(second_, nullptr, {.token = "b"});
  links_.Renew({.token = "c"});
  links_.AddAlias(first_.get(), {});
  EXPECT_EQ(Tokens(), "ac");
  EXPECT_TRUE(links_.aliases().empty());
  EXPECT_EQ(links_.Remove(first_.get()).aliases.size(), 2u);
  EXPECT_TRUE(links_.retired().empty());
  EXPECT_TRUE(links_.Current() == second_);
}

TEST_F(PeerLinksTest, SharedLinkTakesCallsButIsNotOwned) {
  links_.Share(first_);
  EXPECT_TRUE(links_.Remove(first_.get()).link == nullptr);
  EXPECT_TRUE(links_.Current() == first_);
  links_.Retire();
  EXPECT_TRUE(links_.retired().empty());
  links_.Share(second_);
  EXPECT_TRUE(links_.Unshare() == second_);
  EXPECT_TRUE(links_.Current() == nullptr);
}

TEST_F(PeerLinksTest, CallerReleasesTheActivities) {
  int released = 0;
  links_.Adopt(first_, MakeActivity([&] { ++released; }), {});
  links_.Retire();
  links_.Adopt(second_, MakeActivity([&] { ++released; }), {});
  Activity drained = links_.ExchangeServing(first_.get(), nullptr);
  PeerLinks::Owned lost = links_.Remove(second_.get());
  EXPECT_EQ(released, 0);
  drained.reset();
  lost.serving.reset();
  EXPECT_EQ(released, 2);
  EXPECT_EQ(links_.retired().size(), 1u);
  EXPECT_TRUE(links_.Current() == nullptr);
}

}  // namespace
}  // namespace grid::internal
