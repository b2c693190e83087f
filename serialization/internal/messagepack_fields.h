// Fields: how a class packs its fields. Internal to serialization/messagepack.h.
#ifndef GRID_SERIALIZATION_INTERNAL_MESSAGEPACK_FIELDS_H_
#define GRID_SERIALIZATION_INTERNAL_MESSAGEPACK_FIELDS_H_

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <type_traits>
#include <vector>

#include "absl/functional/function_ref.h"
#include "serialization/msgpack.h"

namespace grid::internal {

// Discards what msgpack_pack writes.
struct NullSink {
  void write(const char*, size_t) {}
};

// How a class packs its fields; kOther: by a conversion of its own.
enum class Fields { kMap, kArray, kOther };

struct ProbedFields {
  Fields packed = Fields::kOther;
  // Whether msgpack_pack behaves as that of msgpack-c's macros, so that a reader can fill the fields that
  // it passes.
  bool in_place = false;
};

// A packer that finds out whether a msgpack_pack ends in that of MSGPACK_DEFINE_MAP or
// MSGPACK_DEFINE_ARRAY, by the name of the file that calls pack_map or pack_array. Any other
// msgpack_pack may pack anything, so it does not show the fields.
class DefineProbe : public msgpack::packer<NullSink> {
 public:
  using PackObject = absl::FunctionRef<void(DefineProbe&)>;
  static ProbedFields Run(PackObject pack_object);

  DefineProbe& pack_map(uint32_t, const char* file = __builtin_FILE()) {
    return OnHeader(Fields::kMap, file);
  }
  DefineProbe& pack_array(uint32_t, const char* file = __builtin_FILE()) {
    return OnHeader(Fields::kArray, file);
  }
  template <typename T>
  DefineProbe& pack(const T& item) {
    return OnItem(reinterpret_cast<uintptr_t>(__builtin_addressof(item)));
  }

 private:
  DefineProbe() : packer(sink_) {}
  DefineProbe& OnHeader(Fields how, std::string_view file);
  DefineProbe& OnItem(uintptr_t address);

  static inline NullSink sink_;
  ProbedFields found_;
  size_t headers_ = 0, items_ = 0;
  std::vector<uintptr_t> fields_;  // their addresses
};

// Types that carry msgpack_pack, by macro or by hand.
template <typename T>
inline constexpr bool kPacksItself = requires(const T& value, DefineProbe& probe) {
  value.msgpack_pack(probe);
}
|| requires(const T& value, msgpack::packer<NullSink>& packer) { value.msgpack_pack(packer); };

template <typename Member>
struct ClassOf;
template <typename Class, typename Function>
struct ClassOf<Function Class::*> {
  using type = Class;
};
template <typename Member, typename... Others>
inline constexpr bool kOfOneClass =
    (std::is_same_v<typename ClassOf<Member>::type, typename ClassOf<Others>::type> && ...);

// Types whose msgpack_pack may show their fields. ProbeFields tells whether it does.
template <typename T>
inline constexpr bool kShowsFields = false;
template <typename T>
requires requires(const T& value, DefineProbe& probe, msgpack::object* object,
                  msgpack::zone& zone) {
  value.msgpack_pack(probe);
  value.msgpack_object(object, zone);
  &T::template msgpack_pack<DefineProbe>;
  &T::msgpack_unpack;
}
inline constexpr bool kShowsFields<T> =
    kOfOneClass<decltype(&T::template msgpack_pack<DefineProbe>), decltype(&T::msgpack_unpack)>;

// Types that have all three functions of msgpack-c's own macros, in their form and from one class.
template <typename T>
concept HasMacroFunctions = kShowsFields<T> &&
    std::is_same_v<decltype(&T::msgpack_unpack),
                   void (ClassOf<decltype(&T::template msgpack_object<msgpack::object>)>::type::*)(
                       const msgpack::object&)>;

// The parameter of the msgpack_fields of a class that was defined by messagepack_define.h.
template <Fields kHow>
struct DefinedAs {};

template <typename Function>
inline constexpr Fields kToldBy = Fields::kOther;
template <typename Class, Fields kHow>
inline constexpr Fields kToldBy<void (Class::*)(DefinedAs<kHow>) const> = kHow;

// How T was defined, if T or a base class uses the macros of messagepack_define.h, and no class
// derived from that one replaces any of their functions.
template <typename T>
inline constexpr Fields kDefined = Fields::kOther;
template <typename T>
requires requires {
  &T::msgpack_fields;
  &T::template msgpack_pack<DefineProbe>;
  &T::template msgpack_unpack<void>;
}
inline constexpr Fields kDefined<T> =
    kOfOneClass<decltype(&T::msgpack_fields), decltype(&T::template msgpack_pack<DefineProbe>),
                decltype(&T::template msgpack_unpack<void>)>
        ? kToldBy<decltype(&T::msgpack_fields)>
        : Fields::kOther;

struct NoObject;
struct ObjectOrNot {
  operator const msgpack::object&() const;  // NOLINT(google-explicit-constructor)
  operator NoObject&() const;               // NOLINT(google-explicit-constructor)
};
// For a class with those macros: whether it also has a msgpack_unpack that was written by hand. The macros
// declare two templates of that name, between which this call is ambiguous. A plain function is preferred.
template <typename T>
concept OverloadsUnpack = requires(T& value) {
  value.msgpack_unpack(ObjectOrNot());
};

// Probes each type once.
template <typename T>
ProbedFields ProbeFields() {
  static const ProbedFields fields = [] {
    try {
      T value = T();
      return DefineProbe::Run([&](DefineProbe& probe) { value.msgpack_pack(probe); });
    } catch (...) {  // of T's own
      return ProbedFields();
    }
  }();
  return fields;
}

template <typename T>
inline constexpr bool kIsByte =
    std::is_same_v<T, char> || std::is_same_v<T, unsigned char> || std::is_same_v<T, std::byte>;

// Types that would refer to the bytes that they were read from.
template <typename T>
inline constexpr bool kBorrows =
    std::is_same_v<T, std::string_view> || std::is_same_v<T, msgpack::object> ||
    std::is_same_v<T, msgpack::type::raw_ref> || std::is_pointer_v<T>;

}  // namespace grid::internal

#endif  // GRID_SERIALIZATION_INTERNAL_MESSAGEPACK_FIELDS_H_
