// Steps of the scanners that escape and unescape text.
#ifndef GRID_GRID_BASE_TEXT_SCAN_H_
#define GRID_GRID_BASE_TEXT_SCAN_H_

#include <array>
#include <bit>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

namespace grid::internal {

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

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_TEXT_SCAN_H_
