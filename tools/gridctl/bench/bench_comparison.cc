#include "tools/gridctl/bench/bench_comparison.h"

#include <boost/json/parse.hpp>
#include <functional>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "grid/admin/report/text_table.h"
#include "grid/base/escape.h"
#include "tools/common/latency_picture.h"

namespace grid::tools {
namespace {

namespace json = boost::json;

std::optional<double> Number(const json::object& figures, const char* key) {
  const json::value* value = figures.if_contains(key);
  if (value == nullptr || !value->is_number()) return std::nullopt;
  return value->to_number<double>();
}

// Processor time of one answer, in microseconds.
std::optional<double> Cost(const json::object& figures, const char* seconds) {
  const std::optional<double> time = Number(figures, seconds);
  const std::optional<double> answers = Number(figures, "requests");
  if (!time.has_value() || answers.value_or(0) <= 0) return std::nullopt;
  return *time * 1e6 / *answers;
}

std::string MicrosText(double us) {
  return admin::ShortTime(std::chrono::nanoseconds(static_cast<int64_t>(us * 1000)));
}

struct Row {
  const char* name;
  const char* key;  // in JSON
  std::function<std::optional<double>(const json::object&)> figure;
  std::string (*text)(double);
};

Row Plain(const char* name, const char* key, std::string (*text)(double)) {
  return {name, key, [key](const json::object& figures) { return Number(figures, key); }, text};
}

Row PerAnswer(const char* name, const char* key, const char* seconds) {
  return {name, key, [seconds](const json::object& figures) { return Cost(figures, seconds); },
          MicrosText};
}

std::vector<Row> Rows() {
  const auto whole = [](double number) { return absl::StrFormat("%.0f", number); };
  const auto bytes = [](double number) { return admin::BytesText(number); };
  return {
      Plain("calls/s", "rps", whole),
      Plain("bytes/s", "bytes_per_s", bytes),
      Plain("latency p50", "p50_us", MicrosText),
      Plain("p90", "p90_us", MicrosText),
      Plain("p99", "p99_us", MicrosText),
      Plain("p99.9", "p999_us", MicrosText),
      Plain("max", "max_us", MicrosText),
      Plain("errors", "errors", whole),
      PerAnswer("client CPU per call", "client_cpu_us", "client_cpu_s"),
      PerAnswer("server CPU per call", "server_cpu_us", "server_cpu_s"),
  };
}

// Of a figure to that of the first result, which has none itself.
std::optional<double> Ratio(const Row& row, const SavedResult& result, const SavedResult& first) {
  const std::optional<double> number = row.figure(result.figures);
  const double base = row.figure(first.figures).value_or(0);
  if (&result == &first || !number.has_value() || base <= 0) return std::nullopt;
  return *number / base;
}

absl::StatusOr<LatencyCurve> CurveOf(const SavedResult& result) {
  LatencyCurve curve{.name = result.name, .points = {}};
  if (const json::value* points = result.figures.if_contains("latencies_us");
      points != nullptr && points->is_array()) {
    for (const json::value& point : points->get_array()) {
      if (!point.is_array() || point.get_array().size() != 2) break;
      const json::array& pair = point.get_array();
      if (!pair[0].is_number() || !pair[1].is_number()) break;
      curve.points.emplace_back(pair[0].to_number<double>(), pair[1].to_number<double>());
    }
  }
  if (curve.points.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat(result.name, ": has no latencies to draw; gridctl bench --save writes them"));
  }
  return curve;
}

}  // namespace

absl::StatusOr<SavedResult> ParseSavedResult(std::string name, std::string_view text) {
  boost::system::error_code error;
  json::value value = json::parse(json::string_view(text.data(), text.size()), error);
  if (error || !value.is_object() || !Number(value.get_object(), "rps").has_value()) {
    return absl::InvalidArgumentError(absl::StrCat(name, ": is not a result of gridctl bench"));
  }
  return SavedResult{.name = std::move(name), .figures = std::move(value.get_object())};
}

std::string ComparisonText(const std::vector<SavedResult>& results) {
  std::string loads;
  std::vector<admin::TextRow> table = {{""}};
  for (const SavedResult& result : results) {
    table[0].push_back(result.name);
    const json::value* load = result.figures.if_contains("load");
    if (load == nullptr || !load->is_string()) continue;
    loads += internal::Escaped(result.name + ": " + std::string(load->get_string())) + "\n";
  }
  for (const Row& row : Rows()) {
    admin::TextRow cells = {row.name};
    for (const SavedResult& result : results) {
      const std::optional<double> number = row.figure(result.figures);
      std::string cell = number.has_value() ? row.text(*number) : "-";
      if (const auto ratio = Ratio(row, result, results[0])) {
        absl::StrAppendFormat(&cell, " (%.2f)", *ratio);
      }
      cells.push_back(std::move(cell));
    }
    table.push_back(std::move(cells));
  }
  return loads + admin::TextTable(table);
}

json::object ComparisonJson(const std::vector<SavedResult>& results) {
  json::array compared;
  for (const SavedResult& result : results) {
    json::object figures, ratios;
    for (const Row& row : Rows()) {
      if (const auto number = row.figure(result.figures)) figures[row.key] = *number;
      if (const auto ratio = Ratio(row, result, results[0])) ratios[row.key] = *ratio;
    }
    compared.push_back(json::object{
        {"file", result.name}, {"figures", std::move(figures)}, {"ratios", std::move(ratios)}});
  }
  return {{"results", std::move(compared)}};
}

absl::StatusOr<std::string> ComparisonPicture(const std::vector<SavedResult>& results) {
  std::vector<LatencyCurve> curves;
  for (const SavedResult& result : results) {
    absl::StatusOr<LatencyCurve> curve = CurveOf(result);
    if (!curve.ok()) return curve.status();
    curves.push_back(*std::move(curve));
  }
  return LatencyPicture(curves);
}

}  // namespace grid::tools
