// Reads MessagePack with the memory of an earlier value. Internal to handlers/reused.h.
//
// Each struct is constructed and read as in messagepack_readers.h. Just before a string or a container
// is read, it takes the memory of its counterpart in the earlier value, the donor. An absent field
// therefore has its default, whatever the donor holds.
#ifndef GRID_SERIALIZATION_INTERNAL_MESSAGEPACK_REUSE_H_
#define GRID_SERIALIZATION_INTERNAL_MESSAGEPACK_REUSE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "serialization/messagepack.h"

namespace grid::internal {

// Specialised for each type that keeps its memory, with these functions:
//   Read(decoder, value, donor)  as ValueReader<T>::Read, for input that is not nil
//   Trim(value)                  as TrimForReuse
template <typename T>
struct Reuser {
  using Unsupported = void;
};
template <typename T>
concept KeepsNoMemory = std::is_void_v<typename Reuser<T>::Unsupported>;
template <typename T>
concept KeepsMemory = !KeepsNoMemory<T>;

// As ReadValue. It leaves `donor` with an unspecified value.
template <typename T>
inline MsgpackError ReadWithDonor(MessagePackDecoder& decoder, T& value, T& donor) {
  if (!decoder.in().ReadNil()) return Reuser<T>::Read(decoder, value, donor);
  MakeEmpty(value);
  return MsgpackError::kOk;
}

// Replaces `value` with the result of ReadValue for a new T. After an error, parts of the earlier
// value may remain.
template <typename T>
inline MsgpackError ReadOver(MessagePackDecoder& decoder, T& value) {
  if constexpr (KeepsMemory<T> && !std::is_same_v<T, std::string>) {
    T fresh = T();
    const MsgpackError error = ReadWithDonor(decoder, fresh, value);
    std::destroy_at(std::addressof(value));
    std::construct_at(std::addressof(value), std::move(fresh));
    return error;
  } else {
    if constexpr (KeepsNoMemory<T>) MakeEmpty(value);
    return ReadValue(decoder, value);
  }
}

// Frees the parts of `value` that can't be reused, and returns the bytes that the others have allocated.
template <typename T>
inline size_t TrimForReuse([[maybe_unused]] T& value) {
  size_t bytes = 0;
  if constexpr (KeepsMemory<T>) {
    bytes = Reuser<T>::Trim(value);
  } else if constexpr (std::is_array_v<T>) {
    for (auto& element : value) bytes += TrimForReuse(element);
  } else if constexpr (!std::is_trivially_copyable_v<T>) {
    // Move the memory out first, because an assignment may keep it.
    [[maybe_unused]] const T freed = std::move(value);
    MakeEmpty(value);  // NOLINT(bugprone-use-after-move)
  }
  return bytes;
}

template <>
struct Reuser<std::string> {
  static MsgpackError Read(MessagePackDecoder& decoder, std::string& value, std::string& donor) {
    if (donor.capacity() > value.capacity()) {
      std::destroy_at(&value);
      std::construct_at(&value, std::move(donor));
    }
    return ReadString(decoder, value);
  }
  static size_t Trim(const std::string& value) { return value.capacity(); }
};

template <KeepsMemory T>
struct Reuser<std::optional<T>> {
  static MsgpackError Read(MessagePackDecoder& decoder, std::optional<T>& value,
                           std::optional<T>& donor) {
    return donor.has_value() ? Reuser<T>::Read(decoder, value.emplace(), *donor)
                             : ReadValue(decoder, value);
  }
  static size_t Trim(std::optional<T>& value) {
    return value.has_value() ? TrimForReuse(*value) : 0;
  }
};

template <typename T>
struct Reuser<std::vector<T>> {
  static MsgpackError Read(MessagePackDecoder& decoder, std::vector<T>& value,
                           std::vector<T>& donor) {
    value.swap(donor);
    if constexpr (KeepsMemory<T>) {
      uint32_t count = 0;
      MsgpackError error = decoder.EnterArray(sizeof(T), &count);
      if (error != MsgpackError::kOk) return error;
      if (count < value.size()) value.resize(count);
      value.reserve(count);
      for (uint32_t i = 0; i < count && error == MsgpackError::kOk; ++i) {
        error = ReadOver(decoder, i < value.size() ? value[i] : value.emplace_back());
        if (error != MsgpackError::kOk) decoder.InElement(i);
      }
      decoder.Leave();
      return error;
    } else {
      return ReadValue(decoder, value);
    }
  }
  static size_t Trim(std::vector<T>& value) {
    size_t bytes = value.capacity() * sizeof(T);
    if constexpr (KeepsMemory<T>) {
      for (T& element : value) bytes += TrimForReuse(element);
    } else {
      value.clear();
    }
    return bytes;
  }
};

template <typename T>
concept ReusableKey = std::is_same_v<T, std::string> || std::is_integral_v<T>;
template <typename T>
concept ReusableItem = KeepsMemory<T> ||
    (std::is_trivially_copyable_v<T>&& std::is_move_assignable_v<T>);

template <ReusableKey Key, ReusableItem Item, typename Less>
requires std::is_empty_v<Less>
struct Reuser<std::map<Key, Item, Less>> {
  using Map = std::map<Key, Item, Less>;
  static constexpr size_t kEntryBytes = sizeof(typename Map::value_type) + kNode;

  // The entries stay in place for as long as the keys repeat. The remaining ones become spare nodes.
  static MsgpackError Read(MessagePackDecoder& decoder, Map& value, Map& donor) {
    uint32_t count = 0;
    MsgpackError error = decoder.EnterMap(kEntryBytes, &count);
    if (error != MsgpackError::kOk) return error;
    value.swap(donor);
    auto stale = value.begin();
    for (uint32_t i = 0; i < count && error == MsgpackError::kOk; ++i) {
      auto entry = stale;
      if (stale != value.end() && TakeKey(decoder, stale->first)) {
        ++stale;
      } else {
        while (stale != value.end()) donor.insert(donor.end(), value.extract(stale++));
        if (donor.empty()) donor.try_emplace(Key());
        auto node = donor.extract(donor.begin());
        error = ValueReader<Key>::Read(decoder, node.key());
        if (error != MsgpackError::kOk) {
          decoder.InElement(i);
          break;
        }
        entry = value.insert(value.end(), std::move(node));
      }
      error = ReadOver(decoder, entry->second);
      if (error == MsgpackError::kOk) continue;
      if constexpr (std::is_integral_v<Key>) {
        decoder.InElement(i);
      } else {
        decoder.InField(entry->first);
      }
    }
    value.erase(stale, value.end());
    decoder.Leave();
    return error;
  }
  static size_t Trim(Map& value) {
    size_t bytes = value.size() * kEntryBytes;
    for (auto& entry : value) {
      if constexpr (!std::is_integral_v<Key>) bytes += entry.first.capacity();
      bytes += TrimForReuse(entry.second);
    }
    return bytes;
  }

 private:
  // Consumes the next object if it is a str that equals `key`.
  static bool TakeKey(MessagePackDecoder& decoder, const std::string& key) {
    MsgpackReader in = decoder.in();
    std::string_view text;
    const bool taken = in.ReadStr(&text) == MsgpackError::kOk && text == key &&
                       decoder.TakeLength(text.size()) == MsgpackError::kOk;
    if (taken) decoder.in() = in;
    return taken;
  }
  template <typename Number>
  static bool TakeKey(MessagePackDecoder&, const Number&) {
    return false;
  }
};

// The memory of an unlisted field could not be counted. ReadOver moves the struct through the stack.
template <typename T>
concept ReusableStruct =
    std::is_aggregate_v<T> && !std::is_trivially_copyable_v<T> && (kDefined<T> != Fields::kOther) &&
    !OverloadsUnpack<T> && !SentAsOther<T> && (sizeof(T) <= 4096) &&
    std::is_nothrow_move_constructible_v<T> && std::is_move_assignable_v<T> && kListsAllFields<T>;

template <ReusableStruct T>
struct Reuser<T> {
  static MsgpackError Read(MessagePackDecoder& decoder, T& value, T& donor) {
    constexpr bool kByName = kDefined<T> == Fields::kMap;
    uint32_t count = 0;
    MsgpackError error = kByName ? decoder.EnterMap(0, &count) : decoder.EnterArray(0, &count);
    if (error != MsgpackError::kOk) return error;
    WithDonor both{value, donor};
    if constexpr (kByName) {
      error = MapFields(decoder, count).ReadInto(both);
    } else {
      ArrayFields fields(decoder, count);
      PassFields(both, fields);
      error = fields.Finish();
    }
    decoder.Leave();
    return error;
  }
  static size_t Trim(T& value) {
    FieldTrimmer trimmer{value, 0};
    internal::ReadFields(value, trimmer);
    return trimmer.bytes;
  }

 private:
  // At least sizeof(T) for a listed item that is no part of `value`, such as a static member.
  static size_t OffsetIn(const T& value, const void* item) {
    return reinterpret_cast<uintptr_t>(item) - reinterpret_cast<uintptr_t>(std::addressof(value));
  }

  // Stands between msgpack_read and a MapFields or ArrayFields, and finds the donor of each field.
  template <typename Reader>
  struct FieldMatcher {
    template <typename Item>
    [[gnu::always_inline]] void pack(Item&& item) {
      using Field = std::remove_cvref_t<Item>;
      if constexpr (kIsField<Item> && KeepsMemory<Field>) {
        if (const size_t offset = OffsetIn(value, std::addressof(item)); offset < sizeof(T)) {
          void* const other = reinterpret_cast<std::byte*>(std::addressof(donor)) + offset;
          return reader.ReadWith([&item, other](MessagePackDecoder& decoder) {
            return ReadWithDonor(decoder, item, *static_cast<Field*>(other));
          });
        }
      }
      reader.pack(item);
    }
    template <typename Function>
    [[gnu::always_inline]] void ReadWith(Function read) {
      reader.ReadWith(read);
    }

    Reader& reader;
    T& value;
    T& donor;
  };
  // Takes the place of the struct in PassFields.
  struct WithDonor {
    template <typename Reader>
    [[gnu::always_inline]] void msgpack_pack(Reader& reader) const {
      FieldMatcher<Reader> matcher{reader, value, donor};
      internal::ReadFields(value, matcher);
    }

    T& value;
    T& donor;
  };
  struct FieldTrimmer {
    template <typename Item>
    [[gnu::always_inline]] void pack([[maybe_unused]] Item&& item) {
      if constexpr (kIsField<Item>) {
        if (OffsetIn(value, std::addressof(item)) < sizeof(T)) bytes += TrimForReuse(item);
      }
    }
    template <typename Function>
    void ReadWith(Function /*read*/) {}  // a number or a packed field owns no memory

    const T& value;
    size_t bytes;
  };
};

}  // namespace grid::internal

#endif  // GRID_SERIALIZATION_INTERNAL_MESSAGEPACK_REUSE_H_
