// Tables for a terminal, and numbers that are short enough for them.
#ifndef GRID_GRID_ADMIN_REPORT_TEXT_TABLE_H_
#define GRID_GRID_ADMIN_REPORT_TEXT_TABLE_H_

#include <chrono>
#include <cstddef>
#include <string>
#include <vector>

namespace grid::admin {

using TextRow = std::vector<std::string>;

// Columns as wide as their widest text, two spaces apart. All rows have as many cells as the first.
// Control characters in cells are escaped.
std::string TextTable(std::vector<TextRow> rows);

// The characters of the widest line that TextTable would make.
size_t TableWidth(const std::vector<TextRow>& rows);
// At most `width` characters, which must be 2 or more: the middle of a longer text becomes "…".
std::string Shortened(const std::string& text, size_t width);

// As much of `text` as has room on a screen. A table loses whole columns: half a figure would mislead.
std::string CutToScreen(const std::string& text, size_t lines, size_t width);

std::string BytesText(double bytes);                   // "3 MB"
std::string TimeText(std::chrono::seconds time);       // "3d 4h", "5m 6s": the two greatest units
std::string ShortTime(std::chrono::nanoseconds time);  // "0.9 µs", "12 ms", "3.4 s"; "-" for none

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_REPORT_TEXT_TABLE_H_
