// Loads and stores of unaligned big-endian integers. Pure functions, any thread.
//
//   uint8_t* end = StoreBig<uint16_t>(300, out);   // 01 2c
//   uint16_t value = LoadBig<uint16_t>(out);
#ifndef GRID_SERIALIZATION_INTERNAL_BIG_ENDIAN_H_
#define GRID_SERIALIZATION_INTERNAL_BIG_ENDIAN_H_

#include <bit>
#include <concepts>
#include <cstdint>
#include <cstring>

namespace grid::internal {

static_assert(std::endian::native == std::endian::little, "grid needs a little-endian CPU");

template <std::unsigned_integral T>
inline T LoadBig(const void* from) {
  T value;
  std::memcpy(&value, from, sizeof(value));
  return std::byteswap(value);
}

// Stores the low bytes of `value` as a T, and returns the position behind them.
template <std::unsigned_integral T>
inline uint8_t* StoreBig(std::integral auto value, uint8_t* to) {
  const T swapped = std::byteswap(static_cast<T>(value));
  std::memcpy(to, &swapped, sizeof(swapped));
  return to + sizeof(swapped);
}

}  // namespace grid::internal

#endif  // GRID_SERIALIZATION_INTERNAL_BIG_ENDIAN_H_
