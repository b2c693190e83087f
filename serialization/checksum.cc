#include "serialization/checksum.h"

// Inlined here, so that short inputs skip the calls through xxhash's shared library.
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "serialization/internal/checksum_avx2.h"

namespace grid {
namespace {

// The longest input that xxh3 hashes without its vector loop.
constexpr size_t kLongestWithoutVectors = 240;

// Null until it is initialised; the other code gives the same hashes meanwhile.
const internal::Xxh3Function kVectorHash = []() -> internal::Xxh3Function {
#ifdef __x86_64__
  __builtin_cpu_init();
  if (__builtin_cpu_supports("avx2")) return internal::kXxh3WithAvx2;
#endif
  return nullptr;
}();

}  // namespace

bool internal::ChecksumUsesAvx2() { return kVectorHash != nullptr; }

uint64_t Xxh3(BytesView bytes) {
  if (bytes.size() > kLongestWithoutVectors && kVectorHash != nullptr) {
    return kVectorHash(bytes.data(), bytes.size());
  }
  return XXH3_64bits(bytes.data(), bytes.size());
}

}  // namespace grid
