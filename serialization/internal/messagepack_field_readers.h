// MapFields, ArrayFields: read the fields of a class with MSGPACK_DEFINE*. Internal to
// serialization/messagepack.h.
#ifndef GRID_SERIALIZATION_INTERNAL_MESSAGEPACK_FIELD_READERS_H_
#define GRID_SERIALIZATION_INTERNAL_MESSAGEPACK_FIELD_READERS_H_

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string_view>
#include <type_traits>
#include <utility>

#include "serialization/internal/messagepack_decoder.h"
#include "serialization/internal/messagepack_fields.h"
#include "serialization/internal/msgpack_cursor.h"
#include "serialization/msgpack.h"

namespace grid::internal {

template <typename T>
inline MsgpackError ReadValue(MessagePackDecoder& decoder, T& value);

// For msgpack_read (messagepack_define.h). `Item` is decltype((item)), and `Reader` is one of the two
// readers below.
template <typename Item, typename T = std::remove_reference_t<Item>>
inline constexpr bool kIsField = std::is_lvalue_reference_v<Item> && !std::is_const_v<T>;
template <typename Item, typename T = std::remove_reference_t<Item>>
inline constexpr bool kIsNumberField = kIsField<Item> &&
                                       (std::is_integral_v<T> || std::is_enum_v<T>);

// `assign` returns what the field holds afterwards.
template <typename Item, typename Reader, typename Assign>
[[gnu::always_inline]] inline void ReadNumberField(Reader& reader, Assign assign) {
  reader.ReadWith([&assign](MessagePackDecoder& decoder) {
    std::remove_cvref_t<Item> number{};
    const MsgpackError error = ReadValue(decoder, number);
    return error != MsgpackError::kOk || assign(number) == number ? error
                                                                  : MsgpackError::kOutOfRange;
  });
}

template <typename T>
struct alignas(T) StorageFor {
  std::byte bytes[sizeof(T)];
};

template <typename Item, typename Reader, typename T = std::remove_reference_t<Item>>
[[gnu::always_inline]] inline void ReadFieldAt(Reader& reader, void* field) {
  if constexpr (alignof(T) > 1 && std::is_trivially_copyable_v<T>) {
    if (reinterpret_cast<uintptr_t>(field) % alignof(T) != 0) {
      return reader.ReadWith([field](MessagePackDecoder& decoder) {
        const auto copy = std::make_unique<StorageFor<T>>();  // it may be too large for the stack
        T& value = *static_cast<T*>(std::memcpy(copy->bytes, field, sizeof(T)));
        const MsgpackError error = ReadValue(decoder, value);
        std::memcpy(field, copy->bytes, sizeof(T));
        return error;
      });
    }
  }
  reader.pack(*static_cast<T*>(field));
}

// Passes each field of a class to `reader`, behind its name if it has one. msgpack-c's own macros show
// them only to a packer.
template <typename T, typename Reader>
[[gnu::always_inline]] inline void PassFields(T& value, Reader& reader) {
  if constexpr (kDefined<T> != Fields::kOther) {
    value.msgpack_read(reader);
  } else {
    std::as_const(value).msgpack_pack(reader);
  }
}

// Reads a map into the fields of a class, which passes each name and each field in the order of their
// definition. Peers usually send the same order, so one pass reads all, and only compares each name
// with the next bytes. If no name matches them (another order, an unknown name, a name in a longer
// form than needed), the name is read, and one more pass looks for its field.
class MapFields {
 public:
  MapFields(MessagePackDecoder& decoder, uint32_t entries) : decoder_(decoder), left_(entries) {}

  template <typename T>
  MsgpackError ReadInto(T& value) {
    while (left_ > 0) {
      const uint32_t before = left_;
      PassOver(value);
      if (left_ == before) FindField(value);
    }
    return error_;
  }

 private:
  // Is passed names and fields in turn. Everything is inlined, so that its state is known at compile time.
  class Pass : public msgpack::packer<NullSink> {
   public:
    explicit Pass(MapFields& map) : packer(sink_), map_(map) {}

    Pass& pack_map(uint32_t) { return *this; }
    Pass& pack_array(uint32_t) { return *this; }

    // Names are literals, whose length their type tells.
    template <size_t kSize>
    [[gnu::always_inline]] Pass& pack(const char (&item)[kSize]) {
      is_field_ = !is_field_;
      if (is_field_) {
        Read(item);
      } else {
        name_ = std::string_view(item, kSize - 1);
        match_ = map_.IsNext(item);
      }
      return *this;
    }
    template <typename T>
    [[gnu::always_inline]] Pass& pack(const T& item) {
      is_field_ = !is_field_;
      if (is_field_) {
        Read(item);
      } else if constexpr (std::is_convertible_v<const T&, std::string_view>) {
        name_ = std::string_view(item);
        match_ = map_.IsKey(name_);
      }
      return *this;
    }
    template <typename Function>
    [[gnu::always_inline]] void ReadWith(Function read) {
      is_field_ = true;
      if (std::exchange(match_, false)) map_.AfterField(name_, read(map_.decoder_));
    }

   private:
    template <typename T>
    [[gnu::always_inline]] void Read(const T& field) {  // of a value that is not const
      ReadWith(
          [&](MessagePackDecoder& decoder) { return ReadValue(decoder, const_cast<T&>(field)); });
    }

    static inline NullSink sink_;
    MapFields& map_;
    bool is_field_ = true;  // what comes next is a name
    bool match_ = false;    // what comes next is the field to read
    std::string_view name_;
  };

  template <typename T>
  void PassOver(T& value) {
    Pass pass(*this);
    PassFields(value, pass);
  }

  // Whether `name` is the name of the next entry, which is then consumed.
  template <size_t kSize>
  bool IsNext(const char (&name)[kSize]) {
    if (has_key_) [[unlikely]] {
      return IsKey(std::string_view(name, kSize - 1));
    }
    return left_ > 0 && decoder_.in().TakeStr(name);
  }
  bool IsKey(std::string_view name) const { return has_key_ && key_ == name; }

  void AfterField(std::string_view name, MsgpackError error) {
    has_key_ = false;
    if (error != MsgpackError::kOk) [[unlikely]] {
      return Fail(name, error);
    }
    --left_;
  }

  // Reads an entry that the last pass did not match, or skips it if its name is unknown.
  template <typename T>
  void FindField(T& value) {
    MsgpackError error = decoder_.in().ReadStr(&key_);
    if (error != MsgpackError::kOk) return Fail("?", error);
    has_key_ = true;
    PassOver(value);
    if (!has_key_) return;  // found
    has_key_ = false;
    error = decoder_.in().Skip();
    if (error != MsgpackError::kOk) return Fail(key_, error);
    --left_;
  }

  void Fail(std::string_view name, MsgpackError error) {
    decoder_.InField(name);
    error_ = error;
    left_ = 0;
  }

  MessagePackDecoder& decoder_;
  uint32_t left_;  // entries; none after an error
  MsgpackError error_ = MsgpackError::kOk;
  bool has_key_ = false;  // key_ was read, and its field is looked for
  std::string_view key_;
};

// The same for an array: the class passes its fields in the order of the elements.
// Fields without an element keep their value; further elements are skipped.
class ArrayFields : public msgpack::packer<NullSink> {
 public:
  ArrayFields(MessagePackDecoder& decoder, uint32_t elements)
      : packer(sink_), decoder_(decoder), left_(elements) {}

  // Must be called after the last field: skips further elements.
  MsgpackError Finish() {
    for (; left_ > 0 && error_ == MsgpackError::kOk; --left_, ++index_) {
      error_ = decoder_.in().Skip();
      if (error_ != MsgpackError::kOk) decoder_.InElement(index_);
    }
    return error_;
  }

  ArrayFields& pack_map(uint32_t) { return *this; }
  ArrayFields& pack_array(uint32_t) { return *this; }
  template <typename T>
  ArrayFields& pack(const T& field) {
    ReadWith(
        [&](MessagePackDecoder& decoder) { return ReadValue(decoder, const_cast<T&>(field)); });
    return *this;
  }
  template <typename Function>
  void ReadWith(Function read) {
    if (left_ == 0 || error_ != MsgpackError::kOk) return;
    error_ = read(decoder_);
    if (error_ != MsgpackError::kOk) decoder_.InElement(index_);
    --left_;
    ++index_;
  }

 private:
  NullSink sink_;
  MessagePackDecoder& decoder_;
  uint32_t left_;
  size_t index_ = 0;
  MsgpackError error_ = MsgpackError::kOk;
};

}  // namespace grid::internal

#endif  // GRID_SERIALIZATION_INTERNAL_MESSAGEPACK_FIELD_READERS_H_
