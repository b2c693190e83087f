#include "grid/admin/settings/suggestion.h"

#include <gtest/gtest.h>

namespace grid::admin {
namespace {

TEST(NearestTo, FindsWhatWasMeant) {
  const std::vector<std::string> known = {"call", "names", "bench", "--remote", "--timeout"};
  EXPECT_EQ(NearestTo("nams", known), "names");
  EXPECT_EQ(NearestTo("namse", known), "names");
  EXPECT_EQ(NearestTo("benhc", known), "bench");
  EXPECT_EQ(NearestTo("--remot", known), "--remote");
  EXPECT_EQ(NearestTo("--time-out", known), "--timeout");
}

TEST(NearestTo, DoesNotGuess) {
  const std::vector<std::string> known = {"call", "names"};
  for (const char* typed : {"", "x", "status", "conformance"}) {
    EXPECT_EQ(NearestTo(typed, known), "") << typed;
  }
  EXPECT_EQ(NearestTo(std::string(10'000, 'a'), known), "");
  EXPECT_EQ(NearestTo("names", {}), "");
}

TEST(DidYouMean, SaysNothingWithoutAName) {
  EXPECT_EQ(DidYouMean("names"), "; did you mean names?");
  EXPECT_EQ(DidYouMean(""), "");
}

}  // namespace
}  // namespace grid::admin
