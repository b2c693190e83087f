// What `gridctl bench` shows, saves and compares.
#include "tools/gridctl/bench/bench_result.h"

#include <gmock/gmock.h>

#include "tools/gridctl/bench/bench_comparison.h"

namespace grid::tools {
namespace {

using std::chrono::microseconds;
using ::testing::HasSubstr;
using ::testing::Not;

// 99 answers within 40 µs and one after 3 ms; twice as many a second with `faster`.
BenchResult HundredAnswers(bool faster = false) {
  BenchResult result{.load = "echo", .seconds = faster ? 0.5 : 1, .client_cpu_s = 0.01};
  result.counts.requests = 100;
  result.counts.bytes = 51200;
  result.counts.latency.Record(microseconds(40), 99);
  result.counts.latency.Record(microseconds(3000));
  return result;
}

TEST(BenchResult, Forms) {
  BenchResult result = HundredAnswers();
  EXPECT_EQ(ResultJson(result),
            "{\"requests\": 100, \"seconds\": 1.000, \"rps\": 100.0, \"p50_us\": 40.4, "
            "\"p90_us\": 40.4, \"p99_us\": 40.4, \"p999_us\": 3000.0, \"max_us\": 3000.0, "
            "\"errors\": 0, \"bytes_per_s\": 51200, \"client_cpu_s\": 0.010, "
            "\"server_cpu_s\": null}\n");
  result.server_cpu_s = 0.25;
  EXPECT_EQ(ResultCsv(result),
            "requests,seconds,rps,p50_us,p90_us,p99_us,p999_us,max_us,errors,bytes_per_s,"
            "client_cpu_s,server_cpu_s\n"
            "100,1.000,100.0,40.4,40.4,40.4,3000.0,3000.0,0,51200,0.010,0.250\n");
  const std::string text = ResultText(result);
  EXPECT_THAT(text, HasSubstr("calls/s    100, 51 kB/s\n"));
  EXPECT_THAT(text, HasSubstr("  up to 50 µs   99.00 %  ████"));
  EXPECT_THAT(text, HasSubstr("  up to 2.0 ms  0.00 %\n  up to 5.0 ms  1.00 %   █\n"));
  EXPECT_THAT(text, Not(HasSubstr("up to 10 ms")));
  result.load = "echo by handler 2 \"a b\"";
  EXPECT_TRUE(ParseSavedResult("quoted", ResultFile(result)).ok());
}

TEST(BenchResult, OfNothing) {
  const BenchResult none{.load = "echo", .seconds = 1};
  EXPECT_THAT(ResultText(none), HasSubstr("responses  0 in 1.0 s, 0 errors\n"));
  EXPECT_THAT(ResultText(none), Not(HasSubstr("up to")));
}

TEST(BenchComparison, RatiosToTheFirst) {
  const auto before = ParseSavedResult("before", ResultFile(HundredAnswers()));
  const auto after = ParseSavedResult("after", ResultJson(HundredAnswers(/*faster=*/true)));
  ASSERT_TRUE(before.ok() && after.ok());
  const std::string text = ComparisonText({*before, *after});
  EXPECT_THAT(text, HasSubstr("before  after\n"));
  EXPECT_THAT(text, HasSubstr("100     200 (2.00)\n"));
  EXPECT_THAT(text, HasSubstr("\nserver CPU per call  -       -\n"));

  EXPECT_THAT(std::string(ComparisonPicture({*before, *after}).status().message()),
              HasSubstr("after: has no latencies to draw"));
}

TEST(BenchComparison, PictureKeepsTextAsText) {
  const auto result = ParseSavedResult("<b>&\n", ResultFile(HundredAnswers()));
  ASSERT_TRUE(result.ok());
  const auto picture = ComparisonPicture({*result});
  ASSERT_TRUE(picture.ok());
  EXPECT_THAT(*picture, HasSubstr("&lt;b&gt;&amp;\\n</text>"));
  EXPECT_THAT(*picture, HasSubstr(">10 µs</text>"));
  EXPECT_THAT(*picture, HasSubstr(">100 µs</text>"));
  EXPECT_THAT(*picture, Not(HasSubstr("nan")));
}

TEST(BenchComparison, OtherFilesAreRefusedByName) {
  for (const char* text : {"", "[]", "{}", "requests,seconds", "{\"rps\": \"many\"}"}) {
    EXPECT_EQ(ParseSavedResult("x.json", text).status().message(),
              "x.json: is not a result of gridctl bench");
  }
}

}  // namespace
}  // namespace grid::tools
