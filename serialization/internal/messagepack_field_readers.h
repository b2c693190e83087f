// MapFields, ArrayFields: read the fields of a class with MSGPACK_DEFINE*. Internal to
// serialization/messagepack.h.
#ifndef GRID_SERIALIZATION_INTERNAL_MESSAGEPACK_FIELD_READERS_H_
#define GRID_SERIALIZATION_INTERNAL_MESSAGEPACK_FIELD_READERS_H_

#include <cstddef>
#include <cstdint>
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

// Reads a map into the fields of a class, by calling the class's msgpack_pack: that passes each
// name and each field, in the order of their definition. Peers usually send the same order, so one
// pass reads all, and only compares each name with the next bytes. If no name matches them (another
// order, an unknown name, a name in a longer form than needed), the name is read, and one more pass
// looks for its field.
class MapFields {
 public:
  MapFields(MessagePackDecoder& decoder, uint32_t entries) : decoder_(decoder), left_(entries) {}

  template <typename T>
  MsgpackError ReadInto(T& value) {
    while (left_ > 0) {
      const uint32_t before = left_;
      PassOver(std::as_const(value));
      if (left_ == before) FindField(value);
    }
    return error_;
  }

 private:
  // The packer for msgpack_pack, which packs names and fields in turn.
  class Pass : public msgpack::packer<NullSink> {
   public:
    explicit Pass(MapFields& map) : packer(sink_), map_(map) {}

    Pass& pack_map(uint32_t) { return *this; }
    Pass& pack_array(uint32_t) { return *this; }

    // Names are literals, whose length their type tells.
    template <size_t kSize>
    Pass& pack(const char (&item)[kSize]) {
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
    Pass& pack(const T& item) {
      is_field_ = !is_field_;
      if (is_field_) {
        Read(item);
      } else if constexpr (std::is_convertible_v<const T&, std::string_view>) {
        name_ = std::string_view(item);
        match_ = map_.IsKey(name_);
      }
      return *this;
    }

   private:
    template <typename T>
    void Read(const T& field) {
      if (!match_) return;
      match_ = false;
      map_.Read(name_, const_cast<T&>(field));  // of a value that is not const
    }

    NullSink sink_;
    MapFields& map_;
    bool is_field_ = true;  // what comes next is a name
    bool match_ = false;    // what comes next is the field to read
    std::string_view name_;
  };

  template <typename T>
  void PassOver(const T& value) {
    Pass pass(*this);
    value.msgpack_pack(pass);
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

  template <typename T>
  void Read(std::string_view name, T& field) {
    has_key_ = false;
    const MsgpackError error = ReadValue(decoder_, field);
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
    PassOver(std::as_const(value));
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

// The same for an array: msgpack_pack passes the fields to `pack` in the order of the elements.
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
    if (left_ > 0 && error_ == MsgpackError::kOk) {
      error_ = ReadValue(decoder_, const_cast<T&>(field));
      if (error_ != MsgpackError::kOk) decoder_.InElement(index_);
      --left_;
      ++index_;
    }
    return *this;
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
