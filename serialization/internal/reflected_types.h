// WhyNotSendable: the types that reflection sends. It accepts only those that are known to arrive whole.
// It needs C++26's reflection. Internal to serialization/messagepack.h.
// clang-format Language: Cpp
#ifndef GRID_SERIALIZATION_INTERNAL_REFLECTED_TYPES_H_
#define GRID_SERIALIZATION_INTERNAL_REFLECTED_TYPES_H_

#include <algorithm>
#include <meta>
#include <span>
#include <string>
#include <tuple>
#include <type_traits>

#include "serialization/attachment.h"
#include "serialization/internal/messagepack_encoder.h"
#include "serialization/internal/messagepack_types.h"

namespace grid::internal {

// What keeps a type from being sent.
enum class Obstacle {
  kNone,
  kUnknown,
  kAttachment,
  kLink,
  kView,
  kChars,
  kWide,
  kFineTime,
  kSliced
};

template <typename T>
inline constexpr bool kIsView = kBorrows<T> || !std::is_same_v<std::unwrap_reference_t<T>, T>;
template <typename T, size_t kSize>
inline constexpr bool kIsView<std::span<T, kSize>> = true;

// The types without parts that need no further check.
template <typename T>
inline constexpr bool kIsWhole =
    std::is_same_v<T, float> || std::is_same_v<T, double> || std::is_same_v<T, std::string> ||
    std::is_same_v<T, std::wstring> || std::is_same_v<T, BorrowedBytes> || Monostate<T> ||
    std::is_same_v<T, std::complex<float>> || std::is_same_v<T, std::complex<double>> ||
    std::is_same_v<T, timespec> || std::is_same_v<T, msgpack::type::ext> ||
    std::is_same_v<T, msgpack::type::nil_t>;
template <typename T>
inline constexpr bool kIsWhole<msgpack::type::fix_int<T>> = true;

template <typename T>
inline constexpr bool kSlices = false;
template <SmartPointer T>
inline constexpr bool kSlices<T> =
    std::is_polymorphic_v<typename T::element_type> && !std::is_final_v<typename T::element_type>;

template <typename T>
consteval Obstacle ObstacleIn() {
  using enum Obstacle;
  using Parts = typename PartsOf<T>::type;
  if constexpr (kHasAttachment<T>) {
    return kAttachment;
  } else if constexpr (std::is_pointer_v<T> || std::is_reference_v<T>) {
    return kLink;
  } else if constexpr (kIsView<T>) {
    return kView;
  } else if constexpr (kIsWhole<T> || SentAsOther<T> || kHasAdaptor<T> || kPacksItself<T> ||
                       Reflected<T>) {
    return kNone;  // a struct checks its own fields
  } else if constexpr (std::is_integral_v<T> || std::is_enum_v<T>) {
    return sizeof(T) <= 8 ? kNone : kWide;
  } else if constexpr (kIsDuration<T>) {
    return ObstacleIn<typename T::rep>();
  } else if constexpr (kIsTime<T>) {
    return TickOf<T>::den == 1 ? ObstacleIn<typename T::rep>() : kFineTime;
  } else if constexpr (std::is_void_v<Parts>) {
    return kUnknown;
  } else if constexpr (std::is_array_v<T> && std::is_same_v<Parts, std::tuple<char>>) {
    return kChars;
  } else if constexpr (kSlices<T>) {
    return kSliced;
  } else {
    return []<typename... Part>(std::tuple<Part...>*) consteval {
      return std::max({kNone, ObstacleIn<std::remove_const_t<Part>>()...});
    }(static_cast<Parts*>(nullptr));
  }
}
template <typename T>
inline constexpr Obstacle kObstacle = ObstacleIn<T>();

// Evaluates a concept or a variable template for `type`.
consteval bool Satisfies(std::meta::info type, std::meta::info trait) {
  return extract<bool>(substitute(trait, {type}));
}

consteval std::string Quoted(std::meta::info entity) {
  return "'" + std::string(display_string_of(entity)) + "'";
}

// Why a field, a parameter or a result can't have this type; empty if it can.
consteval std::string WhyNotSendable(std::meta::info type) {
  using enum Obstacle;
  switch (extract<Obstacle>(substitute(^^kObstacle, {
                                                        type}))) {
    case kNone:
      return "";
    case kAttachment:
      return "has an attachment, which can only be a function's last parameter, its result, or a "
             "stream's message: use grid::BorrowedBytes here";
    case kLink:
      return "is a pointer or a reference: use the value itself, std::optional or std::unique_ptr";
    case kView:
      return "does not own its contents: use std::string or std::vector";
    case kChars:
      return "is an array of char, which would end at its first zero: use std::string or "
             "uint8_t[N], or list the struct's fields in MSGPACK_DEFINE_MAP";
    case kWide:
      return "has an integer of 128 bits, of which MessagePack holds 64: use std::array<uint8_t, "
             "16>";
    case kFineTime:
      return "has a time whose unit is no whole number of nanoseconds: use another unit";
    case kSliced:
      return "points to a class with virtual functions, so a derived one would lose its fields: "
             "use "
             "std::variant, or make the class final";
    case kUnknown:
      break;
  }
  return "has the type " + Quoted(type) +
         ", which can't be sent: include serialization/common_types.h, specialise grid::SentAs, or "
         "use a type that grid/docs/interfaces.md lists";
}

}  // namespace grid::internal

#endif  // GRID_SERIALIZATION_INTERNAL_REFLECTED_TYPES_H_
