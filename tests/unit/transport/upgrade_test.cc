#include "grid/transport/upgrade.h"

#include <gtest/gtest.h>

#include <initializer_list>
#include <utility>

namespace grid::internal {
namespace {

using Lines = std::initializer_list<std::pair<const char*, const char*>>;

bool IsTaken(const char* target, Lines lines) {
  HttpRequest request(boost::beast::http::verb::get, target, 11);
  request.set("Host", "a:1");
  request.set("Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==");
  request.set("Sec-WebSocket-Version", "13");
  for (const auto& [field, value] : lines) request.insert(field, value);
  Simplify(request);
  return !CheckUpgrade(request, "/grid", [](std::string_view) { return true; }).has_value();
}

TEST(Upgrade, ListsAreReadHoweverTheyAreWritten) {
  EXPECT_TRUE(
      IsTaken("/grid",
              {{"Connection", "keep-alive"}, {"Connection", "Upgrade"}, {"Upgrade", "websocket"}}));
  EXPECT_TRUE(IsTaken("/grid", {{"Connection", "upgrade"}, {"Upgrade", "HTTP/2.0, WebSocket"}}));
  EXPECT_TRUE(
      IsTaken("/grid", {{"Connection", "upgrade"}, {"Upgrade", "h2c"}, {"Upgrade", "websocket"}}));
  EXPECT_FALSE(IsTaken("/grid", {{"Connection", "upgrade"}, {"Upgrade", "HTTP/2.0, websockets"}}));
  EXPECT_FALSE(IsTaken("/grid", {{"Connection", "keep-alive"}, {"Upgrade", "websocket"}}));
}

TEST(Upgrade, ATargetMayBeAWholeUrl) {
  EXPECT_TRUE(IsTaken("http://a:1/grid?x", {{"Connection", "upgrade"}, {"Upgrade", "websocket"}}));
  EXPECT_EQ(OriginForm("https://a:1"), "/");
  EXPECT_EQ(OriginForm("https://a:1?x=/y"), "/?x=/y");
  EXPECT_EQ(OriginForm("/grid?from=http://b/c"), "/grid?from=http://b/c");
}

}  // namespace
}  // namespace grid::internal
