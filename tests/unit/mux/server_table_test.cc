#include "grid/mux/server_table.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <map>
#include <random>
#include <set>
#include <vector>

namespace grid {
namespace {

TEST(ServerTable, FindsWhatAMapFinds_WhileItGrowsAndShrinks) {
  std::mt19937_64 random(1);
  ServerTable table;
  std::map<uint64_t, ServerMux*> model;
  for (int step = 0; step < 20'000; ++step) {
    // Small ids with 0 among them, and ids that differ only in their high bits.
    const uint64_t id = (random() % 600) << (step % 2 == 0 ? 0 : 54);
    const auto known = model.find(id);
    ASSERT_EQ(table.Find(id), known == model.end() ? nullptr : known->second) << step;
    if (known != model.end()) {
      table.Remove(known->second);
      model.erase(known);
    } else if (step < 15'000) {
      model[id] = table.Add(id);
    }
    ASSERT_EQ(table.size(), model.size());
  }
}

TEST(ServerTable, IdsComeInTheOrderOfArrival) {
  ServerTable table;
  EXPECT_TRUE(table.Ids().empty());
  for (const uint64_t id : {7u, 3u, 900u, 0u, 12u}) table.Add(id);
  table.Remove(table.Find(7));
  EXPECT_EQ(table.Ids(), (std::vector<uint64_t>{3, 900, 0, 12}));
}

TEST(ServerTable, EntriesAreReused) {
  ServerTable table;
  std::set<ServerMux*> entries;
  for (uint64_t id = 0; id < 100; ++id) {
    entries.insert(table.Add(id));
    if (id >= 2) table.Remove(table.Find(id - 2));
  }
  EXPECT_EQ(entries.size(), 3u);
}

}  // namespace
}  // namespace grid
