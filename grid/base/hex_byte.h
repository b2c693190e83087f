// HexByte: the byte that two hexadecimal digits stand for.
#ifndef GRID_GRID_BASE_HEX_BYTE_H_
#define GRID_GRID_BASE_HEX_BYTE_H_

#include <charconv>
#include <cstdint>
#include <optional>
#include <string_view>

namespace grid::internal {

// Nothing unless `text` begins with two digits.
inline std::optional<char> HexByte(std::string_view text) {
  if (text.size() < 2) return std::nullopt;
  const char* const end = text.data() + 2;
  uint8_t byte = 0;
  if (std::from_chars(text.data(), end, byte, 16).ptr != end) return std::nullopt;
  return static_cast<char>(byte);
}

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_HEX_BYTE_H_
