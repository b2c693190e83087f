#include "tools/gridctl/bench/bench_result.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "grid/admin/report/json_text.h"
#include "grid/admin/report/text_table.h"

namespace grid::tools {
namespace {

using std::chrono::nanoseconds;
using Field = std::pair<std::string, std::string>;

std::string Micros(nanoseconds time) {
  return absl::StrFormat("%.1f", static_cast<double>(time.count()) / 1e3);
}

// By hand, because Boost.JSON writes every fraction with an exponent.
std::vector<Field> Fields(const BenchResult& result) {
  const BenchCounts& counts = result.counts;
  const auto a_second = [&](uint64_t number) {
    return static_cast<double>(number) / result.seconds;
  };
  const auto percentile = [&](double of) { return Micros(counts.latency.Percentile(of)); };
  const auto seconds = [](double time) { return absl::StrFormat("%.3f", time); };
  return {{"requests", absl::StrCat(counts.requests)},
          {"seconds", seconds(result.seconds)},
          {"rps", absl::StrFormat("%.1f", a_second(counts.requests))},
          {"p50_us", percentile(50)},
          {"p90_us", percentile(90)},
          {"p99_us", percentile(99)},
          {"p999_us", percentile(99.9)},
          {"max_us", Micros(counts.latency.max())},
          {"errors", absl::StrCat(counts.errors)},
          {"bytes_per_s", absl::StrFormat("%.0f", a_second(counts.bytes))},
          {"client_cpu_s", seconds(result.client_cpu_s)},
          {"server_cpu_s", result.server_cpu_s ? seconds(*result.server_cpu_s) : "null"}};
}

std::string Object(const std::vector<Field>& fields) {
  return absl::StrCat("{",
                      absl::StrJoin(fields, ", ",
                                    [](std::string* out, const Field& field) {
                                      absl::StrAppend(out, "\"", field.first, "\": ", field.second);
                                    }),
                      "}\n");
}

// Bounds of 1, 2 and 5 µs, 10 µs and so on, each with the share of what is between it and the last.
std::string HistogramText(const LatencyHistogram& latency) {
  constexpr double kBars = 50;
  std::vector<std::pair<nanoseconds, double>> rows;
  double most = 0;
  uint64_t before = 0;
  for (int64_t unit = 1000; before < latency.count(); unit *= 10) {
    for (const int64_t step : {1, 2, 5}) {
      const nanoseconds bound(step * unit);
      const uint64_t up_to = latency.CountUpTo(bound);
      if (up_to == 0) continue;
      rows.emplace_back(bound,
                        static_cast<double>(up_to - before) / static_cast<double>(latency.count()));
      most = std::max(most, rows.back().second);
      if (before = up_to; before == latency.count()) break;
    }
  }
  std::vector<admin::TextRow> table;
  for (const auto& [bound, share] : rows) {
    std::string bar;
    for (int i = 0; i < std::lround(share / most * kBars); ++i) bar += "█";
    table.push_back({"  up to " + admin::ShortTime(bound), absl::StrFormat("%.2f %%", 100 * share),
                     std::move(bar)});
  }
  return table.empty() ? "" : "\n" + admin::TextTable(table);
}

}  // namespace

void BenchCounts::Add(const BenchCounts& other) {
  requests += other.requests;
  errors += other.errors;
  bytes += other.bytes;
  latency.Add(other.latency);
  if (first_error.ok()) first_error = other.first_error;
}

std::string ResultJson(const BenchResult& result) { return Object(Fields(result)); }

std::string ResultFile(const BenchResult& result) {
  // Closer together where a curve over the percentiles bends.
  static constexpr double kPercentiles[] = {0,     10,    20,    30,     40,     50,    60,   70,
                                            80,    90,    95,    98,     99,     99.5,  99.8, 99.9,
                                            99.95, 99.98, 99.99, 99.995, 99.998, 99.999};
  const LatencyHistogram& latency = result.counts.latency;
  std::vector<std::string> curve;
  for (const double percentile : kPercentiles) {
    // As far as there are answers beyond it.
    if (static_cast<double>(latency.count()) * (1 - percentile / 100) < 1) break;
    curve.push_back(
        absl::StrCat("[", percentile, ", ", Micros(latency.Percentile(percentile)), "]"));
  }
  std::vector<Field> fields = Fields(result);
  fields.emplace(fields.begin(), "load", admin::SerializeJson(result.load.c_str()));
  fields.emplace_back("latencies_us", absl::StrCat("[", absl::StrJoin(curve, ", "), "]"));
  return Object(fields);
}

std::string ResultCsv(const BenchResult& result) {
  const std::vector<Field> fields = Fields(result);
  const auto line = [&](auto part) {
    return absl::StrJoin(
               fields, ",",
               [&](std::string* out, const Field& field) { absl::StrAppend(out, field.*part); }) +
           "\n";
  };
  return line(&Field::first) + line(&Field::second);
}

std::string ResultText(const BenchResult& result) {
  const BenchCounts& counts = result.counts;
  const LatencyHistogram& latency = counts.latency;
  const auto percentile = [&](double of) { return admin::ShortTime(latency.Percentile(of)); };
  return absl::StrCat(
      admin::TextTable(
          {{"load", result.load},
           {"responses", absl::StrFormat("%d in %.1f s, %d errors", counts.requests, result.seconds,
                                         counts.errors)},
           {"calls/s",
            absl::StrFormat("%.0f, %s/s", static_cast<double>(counts.requests) / result.seconds,
                            admin::BytesText(static_cast<double>(counts.bytes) / result.seconds))},
           {"latency",
            absl::StrCat("p50 ", percentile(50), ", p90 ", percentile(90), ", p99 ", percentile(99),
                         ", p99.9 ", percentile(99.9), ", max ", admin::ShortTime(latency.max()))},
           {"CPU",
            absl::StrFormat("%.1f s client", result.client_cpu_s) +
                (result.server_cpu_s ? absl::StrFormat(", %.1f s server", *result.server_cpu_s)
                                     : "")}}),
      HistogramText(latency));
}

}  // namespace grid::tools
