#include "grid/transport/origin.h"

#include <gtest/gtest.h>

namespace grid::internal {
namespace {

TEST(OriginTest, AHostIsAnAddressOrAListedName) {
  for (const char* host :
       {"127.0.0.1:9100", "10.0.0.1", "[::1]:80", "LocalHost:1", "Admin.Test:2"}) {
    EXPECT_TRUE(IsAllowedHost(host, {"admin.test:9"})) << host;
  }
  for (const char* host : {"other.test", "127.0.0.1.other.test", "localhost.other.test",
                           "localhost@other.test", "admin.test.other.test", ""}) {
    EXPECT_FALSE(IsAllowedHost(host, {"admin.test", ""})) << host;
  }
  EXPECT_TRUE(IsAllowedHost("other.test", {"*"}));
}

TEST(OriginTest, TheSameOriginHasTheSameHostAndPort) {
  EXPECT_TRUE(IsSameOrigin("http://127.0.0.1:9100", "127.0.0.1:9100"));
  EXPECT_TRUE(IsSameOrigin("https://admin.test", "Admin.test:443"));
  EXPECT_FALSE(IsSameOrigin("http://127.0.0.1:8080", "127.0.0.1:9100"));
  EXPECT_FALSE(IsSameOrigin("null", "null"));
  EXPECT_FALSE(IsSameOrigin("", ""));
}

TEST(OriginTest, AListedOriginMayBeSpeltDifferently) {
  EXPECT_TRUE(IsListedOrigin("https://app.test", {"HTTPS://App.test:443/"}));
  EXPECT_FALSE(IsListedOrigin("http://app.test", {"https://app.test"}));
  EXPECT_FALSE(IsListedOrigin("null", {"https://app.test"}));
  EXPECT_TRUE(IsListedOrigin("null", {"*"}));
}

}  // namespace
}  // namespace grid::internal
