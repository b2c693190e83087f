// WatchView: what a watch reports while the directory is incomplete, and a mirror of a watch.
#include "grid/directory/watch_view.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/directory/parsed_name.h"

namespace grid {
namespace {

class WatchViewTest : public ::testing::Test {
 protected:
  static Entry Held(const char* name, uint64_t epoch) {
    return {.name = N(name), .holding = Holding::kExclusive, .epoch = epoch, .member = "m"};
  }
  // The epochs that a mirror has once it has got all events.
  std::vector<uint64_t> Mirrored() {
    while (view_.ready()) mirror_.Apply(view_.Take());
    std::vector<uint64_t> epochs;
    for (const Entry& entry : mirror_.Entries()) epochs.push_back(entry.epoch);
    return epochs;
  }

  WatchView view_{Selector::Under(*Path::Parse("r/k")), 10};
  WatchView mirror_{view_.selector(), 10};
};

TEST_F(WatchViewTest, AnIncompleteListOnlyAdds_AndTheCompleteOneRemoves) {
  view_.Reset({Held("r/k/a", 1), Held("r/k/b", 2)});
  EXPECT_EQ(Mirrored(), (std::vector<uint64_t>{1, 2}));
  view_.Reset({Held("r/k/c", 3)}, /*complete=*/false);
  EXPECT_EQ(Mirrored(), (std::vector<uint64_t>{1, 2, 3}));
  EXPECT_FALSE(view_.complete());
  view_.Reset({Held("r/k/a", 1), Held("r/k/c", 3)});
  EXPECT_EQ(Mirrored(), (std::vector<uint64_t>{1, 3}));
  EXPECT_TRUE(view_.complete());
}

TEST_F(WatchViewTest, CompletionIsAnEvent_OnlyIfItChangesTheList) {
  view_.Reset({Held("r/k/a", 1)}, /*complete=*/false);
  EXPECT_FALSE(view_.Take().complete);
  view_.Complete({Held("r/k/a", 1)});
  EXPECT_TRUE(view_.complete());
  EXPECT_FALSE(view_.ready());
  view_.Reset({}, /*complete=*/false);
  EXPECT_EQ(Mirrored(), (std::vector<uint64_t>{1}));
  view_.Complete({Held("r/k/b", 2)});
  EXPECT_EQ(Mirrored(), (std::vector<uint64_t>{2}));
}

TEST_F(WatchViewTest, WhileIncomplete_AnExclusiveNameStillHasOneHolder) {
  view_.Reset({Held("r/k/a", 1), Held("r/k/b", 2)});
  view_.Reset({Held("r/k/a", 7)}, /*complete=*/false);
  EXPECT_EQ(Mirrored(), (std::vector<uint64_t>{7, 2}));
  view_.Put(Held("r/k/b", 8));
  EXPECT_EQ(Mirrored(), (std::vector<uint64_t>{7, 8}));
}

TEST_F(WatchViewTest, ARemovalSaysWhetherItsReplacementFollows) {
  view_.Reset({Held("r/k/a", 1), Held("r/k/b", 2)}, /*complete=*/false);
  view_.Take();
  view_.Put(Held("r/k/a", 7));
  view_.Remove(N("r/k/b"), 2);
  using enum WatchEvent::Kind;
  for (const auto& [kind, replaced] :
       {std::pair(kRemoved, true), std::pair(kAdded, false), std::pair(kRemoved, false)}) {
    ASSERT_TRUE(view_.ready());
    const WatchEvent event = view_.Take();
    EXPECT_EQ(event.kind, kind);
    EXPECT_EQ(event.replaced, replaced);
  }
}

}  // namespace
}  // namespace grid
