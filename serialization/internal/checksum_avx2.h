// xxh3 with AVX2, which is two to three times as fast on long inputs as with the baseline of x86-64.
#ifndef GRID_SERIALIZATION_INTERNAL_CHECKSUM_AVX2_H_
#define GRID_SERIALIZATION_INTERNAL_CHECKSUM_AVX2_H_

#include <cstddef>
#include <cstdint>

namespace grid::internal {

using Xxh3Function = uint64_t (*)(const void* bytes, size_t size);

// Null if the compiler has no AVX2. The caller must check that the CPU has it.
extern const Xxh3Function kXxh3WithAvx2;

// Whether Xxh3 uses that function.
bool ChecksumUsesAvx2();

}  // namespace grid::internal

#endif  // GRID_SERIALIZATION_INTERNAL_CHECKSUM_AVX2_H_
