#include "grid/admin/report/text_table.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <sstream>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "grid/base/escape.h"

namespace grid::admin {
namespace {

// In characters; each that UTF-8 writes in several bytes has one that begins it.
size_t Width(const std::string& text) {
  return static_cast<size_t>(
      std::count_if(text.begin(), text.end(), [](char c) { return (c & 0xc0) != 0x80; }));
}

std::string CutToWidth(std::string line, size_t width) {
  while (Width(line) > width) {
    const size_t gap = line.rfind("  ");
    const size_t end = gap != std::string::npos && gap > 0 ? gap : line.rfind(' ');
    if (end == std::string::npos) break;  // one word, which the terminal cuts
    line.erase(end);
  }
  return line;
}

}  // namespace

std::string TextTable(std::vector<TextRow> rows) {
  std::vector<size_t> widths(rows[0].size());
  for (TextRow& row : rows) {
    for (std::string& cell : row) cell = internal::Escaped(cell);
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], Width(row[i]));
  }
  std::string text;
  for (const TextRow& row : rows) {
    std::string line;
    for (size_t i = 0; i < row.size(); ++i) {
      absl::StrAppend(&line, row[i], std::string(widths[i] - Width(row[i]) + 2, ' '));
    }
    line.erase(line.find_last_not_of(' ') + 1);
    absl::StrAppend(&text, line, "\n");
  }
  return text;
}

size_t TableWidth(const std::vector<TextRow>& rows) {
  size_t width = 0;
  std::istringstream table(TextTable(rows));
  for (std::string line; std::getline(table, line);) width = std::max(width, Width(line));
  return width;
}

std::string Shortened(const std::string& text, size_t width) {
  std::vector<size_t> starts;  // of the characters
  for (size_t i = 0; i < text.size(); ++i) {
    if ((text[i] & 0xc0) != 0x80) starts.push_back(i);
  }
  if (starts.size() <= width) return text;
  // Host names differ at their beginning, and ports at the end.
  const size_t back = std::max<size_t>((width - 1) / 3, 1), front = width - 1 - back;
  return absl::StrCat(text.substr(0, starts[front]), "…",
                      text.substr(starts[starts.size() - back]));
}

std::string CutToScreen(const std::string& text, size_t lines, size_t width) {
  std::string shown;
  std::istringstream all(text);
  for (std::string line; lines > 0 && std::getline(all, line); --lines) {
    absl::StrAppend(&shown, CutToWidth(line, width), "\n");
  }
  return shown;
}

std::string BytesText(double bytes) {
  static constexpr std::array kUnits = {"B", "kB", "MB", "GB"};
  size_t unit = 0;
  for (; bytes >= 1000 && unit + 1 < kUnits.size(); ++unit) bytes /= 1000;
  return absl::StrFormat("%.0f %s", bytes, kUnits[unit]);
}

std::string TimeText(std::chrono::seconds time) {
  static constexpr std::pair<const char*, int64_t> kUnits[] = {
      {"d", 86'400}, {"h", 3'600}, {"m", 60}, {"s", 1}};
  const int64_t left = time.count();
  for (size_t i = 0; i < 3; ++i) {
    const auto& [unit, length] = kUnits[i];
    const auto& [next, next_length] = kUnits[i + 1];
    if (left >= length) {
      return absl::StrCat(left / length, unit, " ", left % length / next_length, next);
    }
  }
  return absl::StrCat(left, "s");
}

std::string ShortTime(std::chrono::nanoseconds time) {
  if (time.count() == 0) return "-";
  static constexpr std::array kUnits = {"µs", "ms", "s"};
  double amount = std::chrono::duration<double, std::micro>(time).count();
  size_t unit = 0;
  for (; amount >= 999.5 && unit + 1 < kUnits.size(); ++unit) amount /= 1000;
  return absl::StrFormat("%.*f %s", amount < 9.95 ? 1 : 0, amount, kUnits[unit]);
}

}  // namespace grid::admin
