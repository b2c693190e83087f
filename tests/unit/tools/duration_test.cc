#include "grid/admin/settings/duration.h"

#include <gtest/gtest.h>

namespace grid::admin {
namespace {

using namespace std::chrono_literals;

TEST(ParseDuration, TakesEveryUnit) {
  EXPECT_EQ(*ParseDuration("7ns"), 7ns);
  EXPECT_EQ(*ParseDuration("250us"), 250us);
  EXPECT_EQ(*ParseDuration("500ms"), 500ms);
  EXPECT_EQ(*ParseDuration("2s"), 2s);
  EXPECT_EQ(*ParseDuration("3m"), 3min);
  EXPECT_EQ(*ParseDuration("1h"), 1h);
  EXPECT_EQ(*ParseDuration("0s"), 0s);
  EXPECT_EQ(*ParseDuration("1.5s"), 1500ms);
  EXPECT_EQ(*ParseDuration("1000h"), 1000h);
}

TEST(ParseDuration, TakesWhatPeopleWrite) {
  for (const char* text : {"90s", "90 s", " 1m30s ", "1m 30s", "1 min 30 sec", "1.5 minutes", "90S",
                           "1M30S", "90000msec", "90000000µs"}) {
    EXPECT_EQ(ParseDuration(text).value_or(0ns), 90s) << text;
  }
}

TEST(ParseDuration, RefusesTheRestAndQuotesIt) {
  for (const char* bad : {"", " ", "s", "5", "5 5", "1m30", "-1s", "1.2.3s", "1,5s", "1 day",
                          "1e3s", "1001h", "999h2h", "99999999999999999999s"}) {
    const auto parsed = ParseDuration(bad);
    EXPECT_EQ(parsed.status().code(), absl::StatusCode::kInvalidArgument) << bad;
    EXPECT_NE(parsed.status().message().find("\"" + std::string(bad) + "\""), std::string::npos);
  }
}

}  // namespace
}  // namespace grid::admin
