#include "serialization/wire_time.h"

#include <limits>

#include "serialization/bytes.h"
#include "serialization/internal/big_endian.h"

namespace grid::internal {
namespace {

constexpr int8_t kGoTimeExt = 5;
constexpr int8_t kTimestampExt = -1;
constexpr size_t kLongTimeSize = 12;  // in either form
constexpr int64_t kNanosPerSecond = 1'000'000'000;

// Nanoseconds of every int64 of seconds, and as many ticks of any clock.
__extension__ using Wide = __int128;

Wide FloorDivide(Wide value, Wide by) {
  const Wide quotient = value / by;
  return value % by < 0 ? quotient - 1 : quotient;
}

bool Narrow(Wide value, int64_t* narrow) {
  *narrow = static_cast<int64_t>(value);
  return *narrow == value;
}

// Brings nanoseconds outside [0, 1s) into it, as Go's time.Unix does.
MsgpackError MakeTime(int64_t seconds, int64_t nanoseconds, WireTime* time) {
  int64_t carry = nanoseconds / kNanosPerSecond;
  nanoseconds %= kNanosPerSecond;
  if (nanoseconds < 0) {
    nanoseconds += kNanosPerSecond;
    --carry;
  }
  if (__builtin_add_overflow(seconds, carry, &time->seconds)) return MsgpackError::kOutOfRange;
  time->nanoseconds = static_cast<int32_t>(nanoseconds);
  return MsgpackError::kOk;
}

uint8_t* WriteLongHeader(int8_t type, uint8_t* p) {
  *p++ = 0xc7;  // ext with a one-byte length
  *p++ = kLongTimeSize;
  *p++ = static_cast<uint8_t>(type);
  return p;
}

}  // namespace

uint8_t* WriteGoTime(const WireTime& time, uint8_t* p) {
  p = StoreBig<uint64_t>(time.seconds, WriteLongHeader(kGoTimeExt, p));
  return StoreBig<uint32_t>(time.nanoseconds, p);
}

uint8_t* WriteTimestamp(const WireTime& time, uint8_t* p) {
  const auto seconds = static_cast<uint64_t>(time.seconds);
  const auto nanoseconds = static_cast<uint32_t>(time.nanoseconds);
  if (seconds >> 34 != 0) {  // negative, or after the year 2514
    return StoreBig<uint64_t>(seconds,
                              StoreBig<uint32_t>(nanoseconds, WriteLongHeader(kTimestampExt, p)));
  }
  const bool is_short = nanoseconds == 0 && seconds <= std::numeric_limits<uint32_t>::max();
  *p++ = is_short ? 0xd6 : 0xd7;  // ext of 4 bytes, of 8
  *p++ = static_cast<uint8_t>(kTimestampExt);
  return is_short ? StoreBig<uint32_t>(seconds, p)
                  : StoreBig<uint64_t>(uint64_t{nanoseconds} << 34 | seconds, p);
}

MsgpackError ReadTime(MsgpackReader& in, WireTime* time) {
  int8_t type = 0;
  BytesView data;
  const MsgpackError error = in.ReadExt(&type, &data);
  if (error != MsgpackError::kOk) return error;
  const uint8_t* p = data.data();
  if (type == kGoTimeExt) {
    if (data.size() != kLongTimeSize) return MsgpackError::kWrongLength;
    return MakeTime(static_cast<int64_t>(LoadBig<uint64_t>(p)),
                    static_cast<int32_t>(LoadBig<uint32_t>(p + 8)), time);
  }
  if (type != kTimestampExt) return MsgpackError::kWrongType;
  switch (data.size()) {
    case 4:
      return MakeTime(LoadBig<uint32_t>(p), 0, time);
    case 8: {  // 30 bits of nanoseconds, 34 of seconds
      const uint64_t packed = LoadBig<uint64_t>(p);
      return MakeTime(static_cast<int64_t>(packed & 0x3ffffffff),
                      static_cast<int64_t>(packed >> 34), time);
    }
    case kLongTimeSize:
      return MakeTime(static_cast<int64_t>(LoadBig<uint64_t>(p + 4)), LoadBig<uint32_t>(p), time);
    default:
      return MsgpackError::kWrongLength;
  }
}

bool TicksToTime(int64_t ticks, int64_t num, int64_t den, WireTime* time) {
  // Dividing 128 bits is slow, and the usual clocks and times do not need it.
  if (int64_t narrow = 0; den == 1 && !__builtin_mul_overflow(ticks, num, &narrow)) {
    return MakeTime(0, narrow, time) == MsgpackError::kOk;
  }
  const Wide nanoseconds = FloorDivide(Wide{ticks} * num, den);
  const Wide seconds = FloorDivide(nanoseconds, kNanosPerSecond);
  time->nanoseconds = static_cast<int32_t>(nanoseconds - seconds * kNanosPerSecond);
  return Narrow(seconds, &time->seconds);
}

bool TimeToTicks(const WireTime& time, int64_t num, int64_t den, int64_t* ticks) {
  const Wide nanoseconds = Wide{time.seconds} * kNanosPerSecond + time.nanoseconds;
  return Narrow(num == den ? nanoseconds : FloorDivide(nanoseconds * den, num), ticks);
}

}  // namespace grid::internal
