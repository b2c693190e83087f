#include "tools/gridctl/otlp.h"

#include <gtest/gtest.h>

#include <boost/json/array.hpp>

namespace grid::tools {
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
                          .trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"};
  const TracedCall called{
      .member = "http://b:1", .peer = "http://a:1", .handler = 9, .status = "OK"};
  uint64_t next = 0;
  const boost::json::object out = OtlpSpans({served, called}, [&] { return ++next; });
  ASSERT_EQ(out.at("resourceSpans").as_array().size(), 2u);
  const auto resource = [&](size_t i) -> const value& { return out.at("resourceSpans").at(i); };
  const auto span = [&](size_t i) -> const value& {
    return resource(i).at("scopeSpans").at(0).at("spans").at(0);
  };
  EXPECT_EQ(resource(0).at("resource").at("attributes").at(1).at("value").at("stringValue"),
            "http://a:1");
  EXPECT_EQ(span(0).at("traceId"), "0af7651916cd43dd8448eb211c80319c");
  EXPECT_EQ(span(0).at("parentSpanId"), "b7ad6b7169203331");
  EXPECT_EQ(span(0).at("spanId"), "0000000000000001");
  EXPECT_EQ(span(0).at("name"), "9 disk1");
  EXPECT_EQ(span(0).at("kind"), 2);
  EXPECT_EQ(span(0).at("startTimeUnixNano"), "4000000000");
  EXPECT_EQ(span(0).at("endTimeUnixNano"), "5000000000");
  EXPECT_EQ(span(0).at("attributes").as_array().size(), 7u);
  EXPECT_EQ(span(0).at("status").at("code"), 2);
  EXPECT_EQ(span(1).at("kind"), 3);
  EXPECT_EQ(span(1).at("traceId").as_string().size(), 32u);
  EXPECT_FALSE(span(1).as_object().contains("parentSpanId"));
  EXPECT_FALSE(span(1).as_object().contains("status"));
}

}  // namespace
}  // namespace grid::tools
