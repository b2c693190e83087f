#include "grid/base/escape.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>

namespace grid::internal {
namespace {

TEST(PercentEncodingTest, EncodesAllButTheUnreservedCharacters) {
  EXPECT_EQ(PercentEncoded("aZ9-._~ /+=%\xff"), "aZ9-._~%20%2F%2B%3D%25%FF");
  EXPECT_EQ(PercentEncoded("a b/c", "/"), "a%20b/c");
}

TEST(PercentEncodingTest, EveryByteSurvivesARoundTrip) {
  std::string all;
  for (int byte = 0; byte < 256; ++byte) all += static_cast<char>(byte);
  EXPECT_EQ(PercentDecoded(PercentEncoded(all)), all);
}

TEST(PercentEncodingTest, APercentSignNeedsTwoHexadecimalDigits) {
  EXPECT_EQ(PercentDecoded("%2f+%2523"), "/+%23");
  for (const char* text : {"%", "a%2", "%zz", "%-1", "% 1", "%1z", "%0x", "%%20"}) {
    EXPECT_EQ(PercentDecoded(text), std::nullopt) << text;
  }
}

}  // namespace
}  // namespace grid::internal
