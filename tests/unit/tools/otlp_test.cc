#include "grid/admin/report/otlp.h"

#include <gtest/gtest.h>

#include <boost/json/array.hpp>

namespace grid::admin {
namespace {

using boost::json::value;
using internal::TracedCall;

TEST(OtlpSpansTest, ACallIsASpanOfItsMember) {
  const TracedCall served{.member = "http://a:1",
                          .served = true,
                          .peer = "http://b:1",
                          .handler = 9,
                          .subroute = "disk1",
                          .status = "UNAVAILABLE",
                          .ended_ns = 5'000'000'000,
                          .took_ns = 1'000'000'000,
                          .queued_ns = 7,
                          .request_bytes = 3,
                          .trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-03",
                          .address = "[::1]:4711"};
  const TracedCall called{.member = "http://b:1",
                          .peer = "http://a:1",
                          .handler = 9,
                          .status = "OK",
                          .address = "unix:7"};
  uint64_t next = 0;
  const boost::json::object out = OtlpSpans({served, called}, "store", [&] { return ++next; });
  ASSERT_EQ(out.at("resourceSpans").as_array().size(), 2u);
  const auto resource = [&](size_t i) -> const value& { return out.at("resourceSpans").at(i); };
  const auto span = [&](size_t i) -> const value& {
    return resource(i).at("scopeSpans").at(0).at("spans").at(0);
  };
  EXPECT_EQ(resource(0).at("resource").at("attributes").at(1).at("value").at("stringValue"),
            "http://a:1");
  EXPECT_EQ(span(0).at("traceId"), "0af7651916cd43dd8448eb211c80319c");
  EXPECT_EQ(span(0).at("parentSpanId"), "b7ad6b7169203331");
  EXPECT_EQ(span(0).at("flags"), 3) << "sampled and random";
  EXPECT_EQ(resource(0).at_pointer("/resource/attributes/0/value/stringValue"), "store");
  EXPECT_EQ(span(0).at("spanId"), "0000000000000001");
  EXPECT_EQ(span(0).at("name"), "9 disk1");
  EXPECT_EQ(span(0).at("kind"), 2);
  EXPECT_EQ(span(0).at("startTimeUnixNano"), "4000000000");
  EXPECT_EQ(span(0).at("endTimeUnixNano"), "5000000000");
  const auto attribute = [&](size_t i, std::string_view key) {
    for (const value& one : span(i).at("attributes").as_array()) {
      if (one.at("key").as_string() == key) return one.at("value").as_object().begin()->value();
    }
    return value();
  };
  EXPECT_EQ(span(0).at("attributes").as_array().size(), 10u);
  EXPECT_EQ(attribute(0, "error.type"), "UNAVAILABLE");
  EXPECT_EQ(attribute(0, "grid.peer"), "http://b:1");
  EXPECT_EQ(attribute(0, "network.peer.address"), "::1");
  EXPECT_EQ(attribute(0, "network.peer.port"), "4711");
  EXPECT_TRUE(attribute(1, "error.type").is_null());
  EXPECT_TRUE(attribute(1, "network.peer.address").is_null());
  EXPECT_EQ(span(0).at("status").at("code"), 2);
  EXPECT_EQ(span(1).at("kind"), 3);
  EXPECT_EQ(span(1).at("traceId").as_string().size(), 32u);
  EXPECT_FALSE(span(1).as_object().contains("parentSpanId"));
  EXPECT_FALSE(span(1).as_object().contains("status"));
}

TEST(OtlpResponseTest, OnlyABusyCollectorIsAskedAgain_AndNotBeforeItsTime) {
  using Kind = CollectorVerdict::Kind;
  const WallTime now{std::chrono::seconds(1'000'000'000)};  // 2001-09-09 01:46:40
  for (const int code : {200, 202, 301, 400, 401, 429, 500, 502, 503, 504}) {
    const Kind kind = code < 300                   ? Kind::kAccepted
                      : code == 429 || code >= 502 ? Kind::kRetry
                                                   : Kind::kRefused;
    EXPECT_EQ(ReadCollectorResponse(code, "", "", now).kind, kind) << code;
  }
  const auto wait = [&](std::string_view field) {
    return ReadCollectorResponse(503, field, "", now).retry_after.count();
  };
  EXPECT_EQ(wait("7"), 7);
  EXPECT_EQ(wait("Sun, 09 Sep 2001 01:47:10 GMT"), 30);
  EXPECT_EQ(wait("Sun, 09 Sep 2001 01:00:00 GMT"), 0);
  EXPECT_EQ(wait("-3"), 0);
  EXPECT_EQ(wait("soon"), 0);
}

TEST(OtlpResponseTest, TheCollectorsWordsAreShownAsText) {
  const auto text = [](int code, std::string_view body) {
    return ReadCollectorResponse(code, "", body, WallTime()).text;
  };
  EXPECT_EQ(text(200, R"({"partialSuccess": {}})"), "");
  EXPECT_EQ(text(200, R"({"partialSuccess": {"errorMessage": "slow down"}})"), "warns: slow down");
  EXPECT_EQ(text(200, R"({"partialSuccess": {"rejectedSpans": 2}})"), "rejected 2 spans");
  EXPECT_EQ(text(400, R"({"message": "a\nb"})"), "answered with 400: a\\nb");
  EXPECT_EQ(text(404, "not found\x1b"), "answered with 404: not found\\x1b");
  EXPECT_LT(text(500, std::string(10'000, 'x')).size(), 600u);
}

}  // namespace
}  // namespace grid::admin
