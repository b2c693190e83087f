// SchemaOf<T>(): derives the Schema of a type from its definition.
//
// It distinguishes the same cases as WriteValue in serialization/internal/messagepack_encoder.h. Any
// type compiles: one that it can't look into is described as kAny, or as opaque bytes. Any thread.
#ifndef GRID_HANDLERS_INTERNAL_SCHEMA_OF_H_
#define GRID_HANDLERS_INTERNAL_SCHEMA_OF_H_

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

#include "handlers/internal/schema.h"
#include "handlers/internal/type_name.h"
#include "serialization/attachment.h"
#include "serialization/messagepack.h"

namespace grid {
struct Json;
}

namespace grid::internal {

class SchemaBuilder {
 public:
  using Describe = void (*)(SchemaBuilder&, ValueType&);

  // The Schema of the MessagePack type that `root` describes.
  static Schema Build(Describe root);

  // Adds a part to `type`. Each type is described only once, so a recursive one ends.
  void AddPart(ValueType& type, Describe part) { type.parts.push_back(IndexOf(part)); }

 private:
  uint32_t IndexOf(Describe describe);

  std::vector<Describe> described_;
  std::vector<ValueType> types_;
};

template <typename T>
void DescribeValue(SchemaBuilder& builder, ValueType& type);

// Types without parts of the program's own, which it may only be able to decode.
template <typename T, typename Parts = typename PartsOf<T>::type>
inline constexpr bool kSurelyEncodes =
    std::is_arithmetic_v<T> || Enumeration<T> || kIsDuration<T> || kIsTime<T> || SentAsOther<T> ||
    std::is_same_v<T, std::string>;
template <typename T, typename... Part>
inline constexpr bool kSurelyEncodes<T, std::tuple<Part...>> =
    (kSurelyEncodes<std::remove_cv_t<Part>> && ...);

// Passed to the msgpack_pack of a class with MSGPACK_DEFINE*, which shows it the names and the fields.
template <bool kByPosition>  // it may be
class FieldLister : public msgpack::packer<NullSink> {
 public:
  FieldLister(SchemaBuilder& builder, ValueType& type)
      : packer(sink_), builder_(builder), type_(type) {}

  FieldLister& pack_map(uint32_t) { return *this; }
  FieldLister& pack_array(uint32_t) { return *this; }
  template <typename T>
  FieldLister& pack(const T& item) {
    if constexpr (std::is_convertible_v<const T&, std::string_view>) {
      if (type_.kind == ValueType::Kind::kStruct && type_.fields.size() == type_.parts.size()) {
        type_.fields.emplace_back(std::string_view(item));
        return *this;
      }
    }
    // Names are arrays of char, and each length would be another instantiation.
    using Field = std::conditional_t<std::is_same_v<std::decay_t<T>, char*>, std::string, T>;
    builder_.AddPart(type_, &DescribeValue<Field>);
    if constexpr (kByPosition && kSurelyEncodes<T>) {
      Buffer bytes;
      if (type_.kind == ValueType::Kind::kTuple && MessagePackCodec<T>::Encode(item, bytes).ok() &&
          bytes.size() <= kMaxDefaultBytes) {
        type_.defaults.resize(type_.parts.size());
        type_.defaults.back().assign(bytes.data(), bytes.data() + bytes.size());
      }
    }
    return *this;
  }

 private:
  static constexpr size_t kMaxDefaultBytes = 64 << 10;

  NullSink sink_;
  SchemaBuilder& builder_;
  ValueType& type_;
};

template <typename... Part>
void DescribeParts(SchemaBuilder& builder, ValueType& type, ValueType::Kind kind,
                   std::tuple<Part...>* /*parts*/) {
  type.kind = kind;
  (builder.AddPart(type, &DescribeValue<std::remove_cv_t<Part>>), ...);
}

template <typename T>
void DescribeClass(SchemaBuilder& builder, ValueType& type) {
  // Only an object shows the names of its fields.
  if constexpr (std::is_default_constructible_v<T>) {
    Fields how = kDefined<T>;
    if constexpr (kDefined<T> == Fields::kOther) how = ProbeFields<T>().packed;
    if (how == Fields::kOther) return;
    type.kind = how == Fields::kMap ? ValueType::Kind::kStruct : ValueType::Kind::kTuple;
    FieldLister<kDefined<T> != Fields::kMap> lister(builder, type);
    std::allocator<T> memory;  // a class may be too large for the stack
    const auto free = [&memory](T* object) { memory.deallocate(object, 1); };
    const std::unique_ptr<T, decltype(free)> place(memory.allocate(1), free);
    const auto destroy = [](const T* object) { object->~T(); };
    const std::unique_ptr<const T, decltype(destroy)> value(::new (place.get()) T(), destroy);
    internal::PackFields(*value, lister);
  }
}

template <typename T>
[[gnu::cold]] void DescribeValue(SchemaBuilder& builder, ValueType& type) {
  using enum ValueType::Kind;
  using Parts = typename PartsOf<T>::type;
  [[maybe_unused]] constexpr Parts* kParts = nullptr;
  if constexpr (std::is_same_v<T, bool>) {
    type.kind = kBool;
  } else if constexpr (std::is_arithmetic_v<T>) {
    type.kind = std::is_floating_point_v<T> ? kFloat : std::is_signed_v<T> ? kInt : kUint;
    type.size = sizeof(T);
  } else if constexpr (std::is_same_v<T, std::string> || std::is_same_v<T, std::string_view>) {
    type.kind = kString;
  } else if constexpr (std::is_same_v<T, BorrowedBytes>) {
    type.kind = kBytes;
  } else if constexpr (std::is_same_v<T, Json>) {
    type.kind = kJson;
  } else if constexpr (SentAsOther<T>) {
    DescribeValue<typename SentAs<T>::Type>(builder, type);
    type.name = TypeName<T>();
  } else if constexpr (kDefined<T> != Fields::kOther || kShowsFields<T>) {
    type.name = TypeName<T>();
    DescribeClass<T>(builder, type);
  } else if constexpr (kHasAdaptor<T> || kPacksItself<T>) {
    type.name = TypeName<T>();
  } else if constexpr (Enumeration<T>) {
    DescribeValue<std::underlying_type_t<T>>(builder, type);
    type.name = TypeName<T>();
  } else if constexpr (kIsDuration<T>) {
    DescribeValue<typename T::rep>(builder, type);
    type.name = TypeName<T>();
  } else if constexpr (kIsTime<T> || std::is_same_v<T, WireTime>) {
    type.kind = kTime;
  } else if constexpr (Monostate<T>) {
    type.kind = kNil;
  } else if constexpr (kIsVariant<T>) {
    DescribeParts(builder, type, kVariant, kParts);
  } else if constexpr (kContainer<T> == Container::kMap) {
    using Entry = std::tuple<typename T::key_type, typename T::mapped_type>;
    constexpr bool kUnique = requires(T & map, typename T::key_type key) { map.at(key); };
    DescribeParts(builder, type, kUnique ? kMap : kMultimap, static_cast<Entry*>(nullptr));
  } else if constexpr (kMayBeAbsent<T>) {
    DescribeParts(builder, type, kOptional, kParts);
  } else if constexpr (!std::is_void_v<Parts> && requires(T & range) { std::begin(range); }) {
    using Element = std::tuple_element_t<0, Parts>;
    constexpr bool kFixed = kContainer<T> == Container::kNone;
    constexpr bool kContiguous = requires(T & range) { std::data(range); };
    if constexpr (kIsByte<Element> && kContiguous) {
      type.kind = kBytes;
    } else {
      DescribeParts(builder, type, kList, kParts);
    }
    if constexpr (kFixed) type.size = sizeof(T) / sizeof(Element);
  } else if constexpr (!std::is_void_v<Parts> && requires { std::tuple_size<T>::value; }) {
    DescribeParts(builder, type, kTuple, kParts);
  }
}

template <typename T>
[[gnu::cold]] Schema MakeSchema() {
  Schema schema;
  if constexpr (std::is_same_v<T, NoPayload> || std::is_same_v<T, Attachment>) {
    schema.format = Schema::Format::kNoPayload;
    schema.attachment = kHasAttachment<T>;
  } else if constexpr (kHasAttachment<T>) {
    schema = MakeSchema<decltype(T::value)>();
    schema.attachment = true;
  } else if constexpr (std::is_base_of_v<MessagePackCodec<T>, Codec<T>>) {
    schema = SchemaBuilder::Build(&DescribeValue<T>);
  } else if constexpr (requires {
                         Codec<T>::DescribeProtobuf(schema.message, schema.descriptors);
                       }) {
    Codec<T>::DescribeProtobuf(schema.message, schema.descriptors);
    if (!schema.message.empty()) schema.format = Schema::Format::kProtobuf;
  }
  return schema;
}

template <typename T>
const Schema& SchemaOf() {
  static const Schema* const schema = new Schema(MakeSchema<T>());
  return *schema;
}

template <typename Request, typename Input, typename Response>
inline constexpr SchemaSources kSchemasOf = {&SchemaOf<Request>, &SchemaOf<Input>,
                                             &SchemaOf<Response>};

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_SCHEMA_OF_H_
