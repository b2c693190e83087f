// Scans MessagePack before Python's msgpack decodes it. That package has no limit on memory, and some of its
// releases leak the objects that they have made before an error.
#include "grid/python/native/from_python.h"

#include <algorithm>
#include <array>

#include "absl/strings/str_cat.h"
#include "serialization/codec.h"
#include "serialization/internal/big_endian.h"
#include "serialization/internal/msgpack_cursor.h"

namespace grid::python {
namespace {

using internal::MsgpackError;

// A table of short records takes up to 20 times its size, but seldom exceeds max_total by much.
constexpr uint64_t kMemoryPerPayloadByte = 12;
constexpr size_t kMaxNesting = 1024;    // the stack of msgpack
constexpr size_t kMaxKeyNesting = 128;  // Python converts keys recursively
// The years 1 and 10000, between which Python has a datetime.
constexpr int64_t kFirstSecond = -62'135'596'800, kEndSecond = 253'402'300'800;

void RequireValid(MsgpackError error) {
  if (error == MsgpackError::kOk) return;
  Raise(PyExc_ValueError, absl::StrCat("it ", std::string(internal::DescribeMsgpackError(error))));
}

bool IsDatetime(BytesView time) {
  if (time.size() == 8) return internal::LoadBig<uint64_t>(time.data()) >> 34 < 1'000'000'000;
  if (time.size() != 12) return time.size() == 4;
  const auto seconds = static_cast<int64_t>(internal::LoadBig<uint64_t>(time.data() + 4));
  return internal::LoadBig<uint32_t>(time.data()) < 1'000'000'000 && seconds >= kFirstSecond &&
         seconds < kEndSecond;
}

// Skips the next value, which is neither an array nor a map. Returns the bytes that its Python object
// would take.
uint64_t PassScalar(internal::MsgpackReader& in, bool is_key) {
  const uint8_t* const begin = in.position();
  const uint8_t tag = *begin;
  if ((tag >= 0xc7 && tag <= 0xc9) || (tag >= 0xd4 && tag <= 0xd8)) {
    int8_t type = 0;
    BytesView data;
    RequireValid(in.ReadExt(&type, &data));
    if (type < 0 && (type != -1 || !IsDatetime(data))) RequireValid(MsgpackError::kOutOfRange);
    return type < 0 ? 48 : 112 + data.size();
  }
  RequireValid(in.Skip());
  const auto size = static_cast<uint64_t>(in.position() - begin);
  if (size == 1) return tag >= 0xe0 ? 32 : 0;  // Python shares the others
  if (tag >= 0xca && tag <= 0xd3) return 32;
  return is_key ? size : 64 + size;  // the keys of records are shared too
}

// Raises ValueError unless `payload` is one value that Python can decode, and with `limited` in reasonable
// memory. Returns whether a map has a container as a key, and the memory that is left for conversions.
std::pair<int64_t, int64_t> ScanPayload(const Borrowed& payload, bool limited) {
  internal::MsgpackReader in(payload.view());
  const uint64_t limit = DecodeLimits().max_total + kMemoryPerPayloadByte * in.remaining();
  struct Level {
    uint64_t left;
    bool is_map;
  };
  std::array<Level, kMaxNesting + 1> levels;  // not cleared: that takes longer than most payloads
  levels[0] = {1, false};
  size_t depth = 0, deepest = 0;
  uint64_t memory = 0;
  bool has_container_key = false;
  while (depth > 0 || levels[0].left > 0) {
    Level& level = levels[depth];
    if (level.left == 0) {
      --depth;
      continue;
    }
    const bool is_key = level.left-- % 2 == 0 && level.is_map;
    if (in.remaining() == 0) RequireValid(MsgpackError::kTruncated);
    const uint8_t tag = *in.position();
    const bool is_map = (tag & 0xf0) == 0x80 || tag == 0xde || tag == 0xdf;
    if (!is_map && (tag & 0xf0) != 0x90 && tag != 0xdc && tag != 0xdd) {
      memory += PassScalar(in, is_key);
      continue;
    }
    uint32_t count = 0;
    RequireValid(is_map ? in.ReadMapHeader(&count) : in.ReadArrayHeader(&count));
    if (depth == kMaxNesting) RequireValid(MsgpackError::kTooDeep);
    const uint64_t size = count;
    memory += is_map && size > 0 ? std::max<uint64_t>(192, 48 * size) : 64 + 8 * size;
    has_container_key = has_container_key || is_key;
    levels[++depth] = {is_map ? 2 * size : size, is_map};
    deepest = std::max(deepest, depth);
  }
  if (has_container_key && deepest > kMaxKeyNesting) RequireValid(MsgpackError::kTooDeep);
  if (in.remaining() > 0) Raise(PyExc_ValueError, "it has further bytes after its value");
  if (limited && memory > limit) {
    Raise(PyExc_ValueError,
          absl::StrCat("it would take ", memory >> 20,
                       " MiB of memory, and the limit for its size is ", limit >> 20, " MiB"));
  }
  return {has_container_key, limited ? static_cast<int64_t>(limit - memory) : INT64_MAX};
}

[[maybe_unused]] const bool kPayloadExports[] = {Export<ScanPayload>("scan", "payload", "limited")};

}  // namespace
}  // namespace grid::python
