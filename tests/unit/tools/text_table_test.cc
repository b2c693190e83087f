#include "grid/admin/report/text_table.h"

#include <gtest/gtest.h>

namespace grid::admin {
namespace {

TEST(TextTable, OnASmallScreen_LosesWholeLinesAndColumns) {
  const std::string table = TextTable({{"name", "time"}, {"a", "166 ms"}, {"b", "27 µs"}});
  EXPECT_EQ(CutToScreen(table, 9, 12), table);
  EXPECT_EQ(CutToScreen(table, 9, 11), "name  time\na   \nb     27 µs\n");
  EXPECT_EQ(CutToScreen(table, 1, 12), "name  time\n");
  EXPECT_EQ(CutToScreen("a line of words\n", 1, 10), "a line of\n");
}

}  // namespace
}  // namespace grid::admin
