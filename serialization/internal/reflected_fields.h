// ReflectedFields: passes the fields of an aggregate to the codec as MSGPACK_DEFINE_MAP of all of them would.
// It needs C++26's reflection. Internal to serialization/messagepack.h.
// clang-format Language: Cpp
#ifndef GRID_SERIALIZATION_INTERNAL_REFLECTED_FIELDS_H_
#define GRID_SERIALIZATION_INTERNAL_REFLECTED_FIELDS_H_

#include <algorithm>
#include <meta>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <vector>

#include "serialization/codec.h"
#include "serialization/internal/messagepack_types.h"
#include "serialization/messagepack_define.h"

namespace grid {
template <typename T>
struct MessagePackCodec;
}

namespace grid::internal {

inline constexpr auto kAnyAccess = std::meta::access_context::unchecked();

// Whether T and the types that it holds can be sent. A struct among them checks its own fields.
template <typename T, typename Parts = typename PartsOf<T>::type>
inline constexpr bool kWhollySendable = Sendable<T> && !std::is_pointer_v<T>;
template <typename T, typename... Part>
inline constexpr bool kWhollySendable<T, std::tuple<Part...>> =
    (kWhollySendable<std::remove_const_t<Part>> && ...);

// Types that would refer to the bytes that they were read from.
template <typename T, typename Parts = typename PartsOf<T>::type>
inline constexpr bool kIsView = kBorrows<T>;
template <typename T, size_t kSize>
inline constexpr bool kIsView<std::span<T, kSize>, void> = true;
template <typename T, typename... Part>
inline constexpr bool kIsView<T, std::tuple<Part...>> = (kIsView<std::remove_const_t<Part>> || ...);

// Evaluates a concept or a variable template for `type`.
consteval bool Satisfies(std::meta::info type, std::meta::info trait) {
  return extract<bool>(substitute(trait, {type}));
}

consteval std::string Quoted(std::meta::info entity) {
  return "'" + std::string(display_string_of(entity)) + "'";
}

// Why a field or a parameter can't have this type; empty if it can.
consteval std::string WhyNotSendable(std::meta::info type) {
  if (is_pointer_type(type) || is_reference_type(type))
    return "is a pointer or a reference: use the value itself, std::optional or std::unique_ptr";
  if (Satisfies(type, ^^kIsView))
    return "does not own its contents: use std::string or std::vector";
  if (Satisfies(type, ^^kWhollySendable)) return "";
  return "has the type " + Quoted(type) +
         ", which can't be sent: include serialization/common_types.h, specialise grid::SentAs, or "
         "use a type that grid/docs/serialization.md lists";
}

// Those of the bases come first.
consteval std::vector<std::meta::info> FieldsOf(std::meta::info type) {
  std::vector<std::meta::info> fields;
  for (const auto base : bases_of(type, kAnyAccess)) fields.append_range(FieldsOf(type_of(base)));
  fields.append_range(nonstatic_data_members_of(type, kAnyAccess));
  return fields;
}

consteval std::string MistakeInBases(std::meta::info type) {
  for (const auto base : bases_of(type, kAnyAccess)) {
    const auto of = type_of(base);
    if (!is_empty_type(of) && !Satisfies(of, ^^Reflected)) {
      return "the base " + Quoted(of) + " of " + Quoted(type) +
             " is no plain struct, so it can't be sent field by field: make it a field";
    }
    if (const std::string mistake = MistakeInBases(of); !mistake.empty()) return mistake;
  }
  return "";
}

template <typename T>
inline constexpr bool kHasOwnCodec = !std::is_base_of_v<MessagePackCodec<T>, Codec<T>>;

// The first reason why the aggregate can't be sent; empty if it can.
consteval std::string MistakeInStruct(std::meta::info type) {
  // Refuse to ignore a conversion, because it may be meant to leave out a secret.
  if (Satisfies(type, ^^kHasOwnCodec))
    return Quoted(type) + " has a Codec, which applies only to a whole message: specialise SentAs";
  for (const auto member : members_of(type, kAnyAccess)) {
    if (has_identifier(member) && identifier_of(member) == "msgpack_pack")
      return "the macro or msgpack_pack of " + Quoted(type) + " must be public, and const";
  }
  if (const std::string mistake = MistakeInBases(type); !mistake.empty()) return mistake;
  std::vector<std::string_view> names;
  for (const auto field : FieldsOf(type)) {
    if (!has_identifier(field)) return Quoted(type) + " has an anonymous union: use std::variant";
    const std::string_view name = identifier_of(field);
    const std::string why = std::ranges::contains(names, name)
                                ? "comes twice, with its bases: rename one"
                            : is_const_type(type_of(field)) ? "is const, so it can't be received"
                                                            : WhyNotSendable(type_of(field));
    if (!why.empty()) return "the field '" + std::string(name) + "' of " + Quoted(type) + " " + why;
    names.push_back(name);
  }
  return "";
}

// An array like a literal's, whose type tells the codec its length.
template <std::meta::info kEntity>
inline constexpr auto& kNameOf = [:std::meta::reflect_constant_string(identifier_of(kEntity)):];

template <typename T>
struct ReflectedFields {
  static constexpr std::string_view kMistake = std::define_static_string(MistakeInStruct(^^T));
  static_assert(kMistake.empty(), kMistake);
  // Have no fields after a mistake, so that it causes no further errors.
  static constexpr auto kFields =
      std::define_static_array(kMistake.empty() ? FieldsOf(^^T) : std::vector<std::meta::info>());

  template <typename Packer>
  [[gnu::always_inline]] static void Pack([[maybe_unused]] const T& value, Packer& packer) {
    constexpr size_t kCount = kFields.size();
    packer.pack_map(kCount);
    template for (constexpr std::meta::info field : kFields) {
      packer.pack(kNameOf<field>);
      packer.pack(FieldValue<typename[:type_of(field):]>(value.[:field:]));
    }
  }
  template <typename Reader>
  [[gnu::always_inline]] static void Read([[maybe_unused]] T& value,
                                          [[maybe_unused]] Reader& reader) {
    template for (constexpr std::meta::info field : kFields) {
      reader.pack(kNameOf<field>);
      ReadField<field>(value, reader);
    }
  }

 private:
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Waddress-of-packed-member"
  template <std::meta::info kField, typename Reader, typename MSGPACK_VOID = void>
  [[gnu::always_inline]] static void ReadField(T& value, Reader& msgpack_in) {
    GRID_INTERNAL_READ(value.[:kField:])
  }
#pragma GCC diagnostic pop
};

}  // namespace grid::internal

#endif  // GRID_SERIALIZATION_INTERNAL_REFLECTED_FIELDS_H_
