// MessagePack, the default codec: for numbers, enumerations, strings, times, variants and
// containers, and for classes that name their fields:
//
//   enum class State { kOnline, kHealing };
//   struct DiskInfo {
//     State state = State::kOnline;
//     uint64_t total = 0, free = 0;
//     std::vector<std::string> drives;
//     std::chrono::system_clock::time_point checked;
//     MSGPACK_DEFINE_MAP(state, total, free, drives, checked);  // a map, by name: fields may come
//   };                                                          // and go. MSGPACK_DEFINE: an
//                                                               // array, by position
//
// MSGPACK_DEFINE_MAP takes up to 64 fields, and MSGPACK_DEFINE up to 352. A struct may be packed, have bit
// fields, or have no fields. A value that does not fit its bit field fails to decode.
//
// With C++26's reflection, an aggregate needs no macro, and is sent as MSGPACK_DEFINE_MAP of all its fields.
// A macro, a msgpack::adaptor or a SentAs takes precedence.
//
// grid/docs/reference/formats.md lists all types and encodings. A field of another type is a compile
// error where its class is defined. Include this header, or that of a typed handler, before the
// definition.
//
// Decoding skips entries of unknown name. Missing fields keep their default. If an entry comes
// twice, the last one counts. Bytes after the value are an error. Nil becomes T(), an empty value,
// unless T is a std::optional or a smart pointer: other languages send nil for values that were
// never set. A missing payload, as NoPayload sends it, is the default value of a class, an optional
// or a smart pointer. An error names the field, as in: field "drives[3]" has the wrong type.
//
// Only types with a conversion of their own (a member msgpack_unpack written by hand,
// msgpack::adaptor::convert) are read through msgpack-c's tree of objects. Unknown fields inside them
// are never reported, not even to Saved. A public msgpack_unpack written by hand runs unless its class
// imitates all three functions of msgpack-c's macro. Leave out msgpack_object in that case.
#ifndef GRID_SERIALIZATION_MESSAGEPACK_H_
#define GRID_SERIALIZATION_MESSAGEPACK_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <type_traits>
#include <vector>

#include "absl/status/status.h"
#include "serialization/borrowed_bytes.h"
#include "serialization/buffer.h"
#include "serialization/bytes.h"
#include "serialization/codec.h"
#include "serialization/internal/listed_fields.h"
#include "serialization/internal/messagepack_decoder.h"
#include "serialization/internal/messagepack_encoder.h"
#include "serialization/internal/messagepack_readers.h"
#include "serialization/internal/messagepack_types.h"
#include "serialization/messagepack_define.h"
#ifdef __cpp_impl_reflection
#include "serialization/internal/reflected_fields.h"
#endif

namespace grid {

// The payload types of version 1, as MessagePack. A std::optional of them distinguishes nil from
// empty.
using StringMap = std::map<std::string, std::string>;
using Bytes = std::vector<uint8_t>;                                 // bin
using UrlValues = std::map<std::string, std::vector<std::string>>;  // map of str to arrays of str
template <typename T>
using Array = std::vector<T>;

// Whether the MSGPACK_DEFINE* of an aggregate lists as many fields as it has. A field that is not listed
// is not sent. Behind the definition, write: static_assert(grid::kListsAllFields<DiskInfo>);
template <typename T>
inline constexpr bool kListsAllFields =
    internal::ListsAllFields<T>(decltype(std::declval<const T&>().msgpack_listed())());
template <internal::Reflected T>
inline constexpr bool kListsAllFields<T> = true;

// MessagePack for T, even if Codec<T> is specialised.
template <typename T>
struct MessagePackCodec {
  static absl::Status Encode(const T& value, Buffer& out) {
    internal::BufferSink sink(out);
    try {
      internal::WriteValue(sink, value);
    } catch (const std::exception& error) {  // a length beyond 32 bits, or T's own
      return absl::InvalidArgumentError(std::string("can't be packed: ") + error.what());
    } catch (...) {
      return absl::InvalidArgumentError("can't be packed: an exception");
    }
    sink.Finish();
    return absl::OkStatus();
  }

  static absl::Status Decode(BytesView bytes, T& value, const DecodeLimits& limits) {
    if (internal::kMayBeAbsent<T> && bytes.empty()) return absl::OkStatus();
    internal::MessagePackDecoder decoder(bytes, limits);
    return decoder.Finish(internal::ReadValue(decoder, value));
  }
};

template <typename T>
struct Codec : MessagePackCodec<T> {
  // For a type that can't be sent, the compile error says what to do. The check is in the exception
  // specification, so that kHasOwnCodec can be asked about any type.
  static absl::Status Encode(const T& value,
                             Buffer& out) noexcept(internal::CheckedTypes<T>::size() == 0) {
    return MessagePackCodec<T>::Encode(value, out);
  }
};

}  // namespace grid

#endif  // GRID_SERIALIZATION_MESSAGEPACK_H_
