// Codec: how values of a type become the bytes of a payload and back. Typed handlers use Codec<T>
// for whatever T they are given.
//
// By default that is MessagePack (serialization/messagepack.h). Another format is a specialisation,
// such as that for Protocol Buffers (serialization/protobuf.h); for a whole family of types at once:
//
//   template <std::derived_from<Document> T>
//   struct grid::Codec<T> {
//     static absl::Status Encode(const T& value, Buffer& out);
//     static absl::Status Decode(BytesView bytes, T& value, const DecodeLimits& limits);
//   };
//
// Both ends must include the specialisation before the first use of T in a typed handler.
#ifndef GRID_SERIALIZATION_CODEC_H_
#define GRID_SERIALIZATION_CODEC_H_

#include <concepts>
#include <cstddef>
#include <type_traits>

#include "absl/status/status.h"
#include "serialization/buffer.h"
#include "serialization/bytes.h"

namespace grid {

// What a decoder accepts from a peer. Each limit is checked before memory is allocated. Exceeding
// one is kInvalidArgument, with the limit and the field in the message. A declared length is also checked
// against the bytes that have arrived. A handler's definition takes the limits as its last argument.
struct DecodeLimits {
  // Containers inside containers.
  int max_depth = 32;
  // Bytes of one string or byte array.
  size_t max_length = size_t{32} << 20;
  // Elements of one array, entries of one map.
  size_t max_elements = size_t{1} << 20;
  // Bytes of memory that all strings and elements of one value take together.
  size_t max_total = size_t{128} << 20;
};

// A type without a codec of its own is sent as MessagePack; see serialization/messagepack.h.
template <typename T>
struct Codec;
template <typename T>
struct MessagePackCodec;

// What typed handlers demand of the types that they carry.
//
//   Encode  appends the value to `out` (which keeps what it held). An error names what can't be
//           encoded; what was appended is then unspecified.
//   Decode  sets `value`, which is in its default state before, from the whole of `bytes` (nil: no
//           payload), and keeps no view of them. kInvalidArgument names the field.
//
// Both are called from any thread, several at once. An exception from either is the error of that
// call: kInternal, with its what().
template <typename T>
concept Encodable = std::default_initializable<T> &&
    requires(const T& value, T& result, Buffer& out, BytesView bytes, const DecodeLimits& limits) {
  { Codec<T>::Encode(value, out) } -> std::same_as<absl::Status>;
  { Codec<T>::Decode(bytes, result, limits) } -> std::same_as<absl::Status>;
};

// A codec may also tell the size of an encoded value, so that memory is allocated only once:
//   static size_t SizeBound(const T& value);   // exact, or an upper bound, in bytes
template <typename T>
concept HasSizeBound = requires(const T& value) {
  { Codec<T>::SizeBound(value) } -> std::convertible_to<size_t>;
};

namespace internal {
// True for families of types whose Clear() is known to reset them; see handlers/recycled.h.
template <typename T>
inline constexpr bool kClearResets = false;
}  // namespace internal

// Stands for "nothing to carry" in the types of a typed handler: sent as nil (no payload);
// whatever arrives is accepted. A later release of a program can replace it with a struct, an
// optional or a message of Protocol Buffers: these read a missing payload as their default value.
struct NoPayload {};

template <>
struct Codec<NoPayload> {
  static size_t SizeBound(const NoPayload&) { return 0; }
  static absl::Status Encode(const NoPayload&, Buffer&) { return absl::OkStatus(); }
  static absl::Status Decode(BytesView, NoPayload&, const DecodeLimits&) {
    return absl::OkStatus();
  }
};

namespace internal {
// The size of the last value of this type that this thread has encoded.
template <typename T>
inline thread_local size_t last_encoded_size = 0;

// For a catch block: the error for the current exception.
[[gnu::cold]] absl::Status CodecThrew();

template <typename T>
inline constexpr bool kHasOwnCodec = !std::is_base_of_v<MessagePackCodec<T>, Codec<T>>;

// `function` has the name of the type.
[[noreturn, gnu::cold]] void AbortForMissedConversion(const char* function);

template <typename T>
[[gnu::cold, gnu::visibility("hidden")]] bool CheckSameConversion(bool by_fields) {
  static const bool first = by_fields;
  if (first != by_fields) AbortForMissedConversion(__PRETTY_FUNCTION__);
  return true;
}
template <typename T, bool kByFields>
[[gnu::visibility("hidden")]] inline const bool kNoted = CheckSameConversion<T>(kByFields);

// Ends the program at its start if one file sends the fields of an aggregate by reflection, and another has
// a conversion for it. The linker would keep either for both.
template <typename T, bool kByFields>
[[gnu::always_inline]] inline void NoteConversion() {
  if constexpr (std::is_class_v<T> && std::is_aggregate_v<T>) (void)&kNoted<T, kByFields>;
}
}  // namespace internal

// How many bytes to reserve for `value`: the bound that its codec gives, or a guess.
template <Encodable T>
size_t SizeHint(const T& value) {
  if constexpr (HasSizeBound<T>) {
    try {
      return Codec<T>::SizeBound(value);
    } catch (...) {
      return 0;  // it is only a hint; Encode reports a value that can't be encoded
    }
  } else {
    return internal::last_encoded_size<T>;
  }
}

namespace internal {
// Control payloads have functions of the same names, which take pointers. With these concepts a
// call to them does not ask for a codec, which would be a compile error for types without one.
template <typename Out, typename T>
concept OutputOf = std::same_as<Out, Buffer> && Encodable<T>;
template <typename T>
concept DecodableValue = !std::is_pointer_v<T> && Encodable<T>;
}  // namespace internal

// Appends `value` to `out`, which is grown once where the size is known.
template <typename T, internal::OutputOf<T> Out>
absl::Status Encode(const T& value, Out& out) try {
  if constexpr (internal::kHasOwnCodec<T>) internal::NoteConversion<T, false>();
  const size_t before = out.size();
  if (const size_t hint = SizeHint(value); hint > 0) out.Reserve(before + hint);
  absl::Status status = Codec<T>::Encode(value, out);
  if constexpr (!HasSizeBound<T>) internal::last_encoded_size<T> = out.size() - before;
  return status;
} catch (...) {
  return internal::CodecThrew();
}

// Sets `value`, which must be in its default state.
template <internal::DecodableValue T>
absl::Status Decode(BytesView bytes, T& value, const DecodeLimits& limits = {}) try {
  if constexpr (internal::kHasOwnCodec<T>) internal::NoteConversion<T, false>();
  return Codec<T>::Decode(bytes, value, limits);
} catch (...) {
  return internal::CodecThrew();
}

}  // namespace grid

#endif  // GRID_SERIALIZATION_CODEC_H_
