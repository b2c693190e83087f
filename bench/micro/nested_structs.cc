// Defines, encodes and decodes 20 nested structs of ten fields. tools/bench measures the CPU time
// that the compiler needs for this file. No program links it.
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "serialization/messagepack.h"

namespace grid::bench {

template <int kDepth>
struct Nested {
  std::string name, owner;
  uint64_t size = 0;
  int32_t count = 0;
  double weight = 0;
  bool valid = false;
  std::optional<int64_t> expires;
  std::vector<std::string> tags;
  std::map<std::string, std::string> metadata;
  Nested<kDepth - 1> inner;
  MSGPACK_DEFINE_MAP(name, owner, size, count, weight, valid, expires, tags, metadata, inner);
};

template <>
struct Nested<0> {
  uint64_t id = 0;
  MSGPACK_DEFINE_MAP(id);
};

absl::Status EncodeNested(const Nested<20>& value, Buffer& bytes) { return Encode(value, bytes); }
absl::Status DecodeNested(BytesView bytes, Nested<20>& value) { return Decode(bytes, value); }

}  // namespace grid::bench
