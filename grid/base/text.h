// Small pure functions on text.
#ifndef GRID_GRID_BASE_TEXT_H_
#define GRID_GRID_BASE_TEXT_H_

#include <algorithm>
#include <array>
#include <bit>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/string_view.h"

namespace grid::internal {

// A std::string_view for abseil, whose string_view is a type of its own where abseil was built as
// C++14 (as Debian does).
inline absl::string_view Piece(std::string_view text) { return {text.data(), text.size()}; }

// The byte that the first two hexadecimal digits stand for; nothing unless `text` begins with two.
inline std::optional<char> HexByte(std::string_view text) {
  if (text.size() < 2) return std::nullopt;
  const char* const end = text.data() + 2;
  uint8_t byte = 0;
  if (std::from_chars(text.data(), end, byte, 16).ptr != end) return std::nullopt;
  return static_cast<char>(byte);
}

// The number of bytes before the first one that matches. Whole blocks are tested without a branch, so
// that compilers vectorize the loop.
template <bool (*Matches)(uint8_t)>
size_t CountUntil(std::string_view text) {
  constexpr size_t kBlock = 16;
  size_t count = 0;
  for (; count + kBlock <= text.size(); count += kBlock) {
    std::array<uint8_t, kBlock> block{};
    for (size_t i = 0; i < kBlock; ++i) block[i] = Matches(static_cast<uint8_t>(text[count + i]));
    const auto halves = std::bit_cast<std::array<uint64_t, 2>>(block);
    if ((halves[0] | halves[1]) != 0) break;
  }
  while (count < text.size() && !Matches(static_cast<uint8_t>(text[count]))) ++count;
  return count;
}

// In `pattern`, * stands for any text.
inline bool MatchesWildcard(std::string_view pattern, std::string_view text) {
  size_t star = pattern.find('*');
  if (star == std::string_view::npos) return pattern == text;
  if (!text.starts_with(pattern.substr(0, star))) return false;
  text.remove_prefix(star);
  for (;;) {
    pattern.remove_prefix(star + 1);
    star = pattern.find('*');
    if (star == std::string_view::npos) return text.ends_with(pattern);
    const size_t found = text.find(pattern.substr(0, star));
    if (found == std::string_view::npos) return false;
    text.remove_prefix(found + star);
  }
}

// Whether a host's full name matches one of the patterns, which may leave out the scheme.
inline bool MatchesAnyHost(const std::vector<std::string>& patterns, std::string_view name) {
  const size_t scheme = name.find("://");
  const std::string_view address = name.substr(scheme == std::string_view::npos ? 0 : scheme + 3);
  return std::any_of(patterns.begin(), patterns.end(), [&](const std::string& pattern) {
    return MatchesWildcard(pattern, name) || MatchesWildcard(pattern, address);
  });
}

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_TEXT_H_
