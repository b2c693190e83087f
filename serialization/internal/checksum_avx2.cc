// The only file that is compiled for AVX2. It must not use inline functions of other headers: the
// linker could choose these copies for the whole program.
#include "serialization/internal/checksum_avx2.h"

#ifdef __AVX2__
#define XXH_INLINE_ALL
#include <xxhash.h>
#endif

namespace grid::internal {

#ifdef __AVX2__
const Xxh3Function kXxh3WithAvx2 = XXH3_64bits;
#else
const Xxh3Function kXxh3WithAvx2 = nullptr;
#endif

}  // namespace grid::internal
