// CountUntil: finds the first byte of a class in long texts, at the speed of vector instructions.
#ifndef GRID_GRID_BASE_BYTE_SCAN_H_
#define GRID_GRID_BASE_BYTE_SCAN_H_

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace grid::internal {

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

#endif  // GRID_GRID_BASE_BYTE_SCAN_H_
