#include "grid/directory/internal/etcd/watched_keys.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "grid/directory/internal/etcd/etcd_gateway.h"

namespace grid::internal::watched_keys {
namespace {

using ::testing::ElementsAre;

constexpr char kKey[] = "grid/r/k/a!";

class WatchedKeysTest : public ::testing::Test, public SubscriptionSink {
 protected:
  void OnAll(std::vector<Entry>) override {}
  void OnPut(Entry entry) override { put_.push_back(entry.presence); }
  void OnEnd(absl::Status) override {}
  void OnRemove(const Name&, uint64_t epoch) override { removed_.push_back(epoch); }

  std::shared_ptr<WatchedKeys::Lookup> BeginLookup() {
    auto lookup = std::make_shared<WatchedKeys::Lookup>(WatchedKeys::Lookup{range_});
    keys_.OnLookupBegun(lookup);
    return lookup;
  }
  void Find(const WatchedKeys::Lookup& lookup, uint64_t created) {
    keys_.OnFound(lookup, {{"key", EtcdBase64(kKey)}, {"create_revision", std::to_string(created)}},
                  {.name = *Name::Parse("r/k/a"), .epoch = 100 + created});
  }

  const etcd::EtcdRange range_{"grid/r", "grid/s"};
  WatchedKeys keys_{range_, *this};
  std::vector<uint64_t> removed_;
  std::vector<Entry::Presence> put_;
};

TEST_F(WatchedKeysTest, DeletionThatOvertakesALookupIsReported) {
  const auto lookup = BeginLookup();
  keys_.OnDeleted(kKey, 6);
  EXPECT_THAT(removed_, ElementsAre());
  Find(*lookup, 5);
  EXPECT_THAT(removed_, ElementsAre(105));
}

TEST_F(WatchedKeysTest, NameIsAwayBetweenTheDeletionsOfItsTwoKeys) {
  constexpr char kAwayKey[] = "grid/r/k/a\"1-1";
  WatchedKeys feed(range_, *this, /*with_away=*/true);
  const auto lookup = std::make_shared<WatchedKeys::Lookup>(WatchedKeys::Lookup{range_});
  feed.OnLookupBegun(lookup);
  feed.OnDeleted(kKey, 6);
  for (const auto& [key, presence] :
       {std::pair(+kAwayKey, Entry::Presence::kAway), std::pair(+kKey, Entry::Presence::kHeld)}) {
    feed.OnFound(*lookup, {{"key", EtcdBase64(key)}, {"create_revision", "5"}},
                 {.name = *Name::Parse("r/k/a"), .epoch = 5, .presence = presence});
  }
  EXPECT_THAT(put_, ElementsAre(Entry::Presence::kAway));
  EXPECT_THAT(removed_, ElementsAre());
  feed.OnDeleted(kAwayKey, 7);
  EXPECT_THAT(removed_, ElementsAre(5));
}

TEST_F(WatchedKeysTest, LateDeletionSparesTheNextHolder) {
  Find(*BeginLookup(), 5);
  const auto lookup = BeginLookup();
  Find(*BeginLookup(), 7);
  keys_.OnDeleted(kKey, 6);
  Find(*lookup, 7);
  EXPECT_THAT(removed_, ElementsAre(105));
  keys_.OnDeleted(kKey, 8);
  EXPECT_THAT(removed_, ElementsAre(105, 107));
}

}  // namespace
}  // namespace grid::internal::watched_keys
