// Writes C++ values as MessagePack. Internal to serialization/messagepack.h.
//
// One function, WriteValue, writes each type in its form, as ReadValue in messagepack_readers.h
// reads it. A type with a conversion of its own, or of msgpack-c's, is written by that conversion,
// which calls WriteValue for each of the elements.
#ifndef GRID_SERIALIZATION_INTERNAL_MESSAGEPACK_ENCODER_H_
#define GRID_SERIALIZATION_INTERNAL_MESSAGEPACK_ENCODER_H_

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <iterator>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "serialization/borrowed_bytes.h"
#include "serialization/buffer.h"
#include "serialization/bytes.h"
#include "serialization/internal/messagepack_fields.h"
#include "serialization/internal/messagepack_types.h"
#include "serialization/internal/msgpack_cursor.h"
#include "serialization/msgpack.h"
#include "serialization/wire_time.h"

namespace grid::internal {

// Appends to a Buffer, which grows as needed; the stream of msgpack::packer.
class BufferSink {
 public:
  explicit BufferSink(Buffer& out) : out_(out), pos_(out.data() + out.size()), end_(End(out)) {}

  // Room for the next `size` bytes. After writing, call Advance with the end of the written bytes.
  uint8_t* Room(size_t size) {
    if (static_cast<size_t>(end_ - pos_) < size) [[unlikely]] {
      Grow(size);
    }
    return pos_;
  }
  void Advance(uint8_t* end) { pos_ = end; }

  void write(const char* bytes, size_t size) {
    std::memcpy(Room(size), bytes, size);
    pos_ += size;
  }

  // Sets the size of the Buffer. Must be called last.
  void Finish() { out_.Resize(static_cast<size_t>(pos_ - out_.data())); }

 private:
  static uint8_t* End(Buffer& out) { return out.data() + out.capacity(); }
  void Grow(size_t size);

  Buffer& out_;
  uint8_t* pos_;
  uint8_t* end_;
};

template <typename T>
void WriteValue(BufferSink& sink, const T& value);

}  // namespace grid::internal

// The packer that conversions are given. msgpack-c's own does not know all types that WriteValue
// does, and writes a float that is whole as an integer, which readers of other languages refuse.
template <>
template <typename T>
inline msgpack::packer<grid::internal::BufferSink>&
msgpack::packer<grid::internal::BufferSink>::pack(const T& value) {
  grid::internal::WriteValue(m_stream, value);
  return *this;
}
template <>
inline msgpack::packer<grid::internal::BufferSink>&
msgpack::packer<grid::internal::BufferSink>::pack_float(float value) {
  grid::internal::WriteValue(m_stream, value);
  return *this;
}
template <>
inline msgpack::packer<grid::internal::BufferSink>&
msgpack::packer<grid::internal::BufferSink>::pack_double(double value) {
  grid::internal::WriteValue(m_stream, value);
  return *this;
}

namespace grid::internal {

using Packer = msgpack::packer<BufferSink>;

// Most bytes of an integer or of the header of anything.
inline constexpr size_t kMaxHeader = 9;

// MessagePack counts in 32 bits.
inline size_t CheckLength(size_t size) {
  if (size > UINT32_MAX) throw std::length_error("longer than MessagePack can represent");
  return size;
}

// Passed to the msgpack_pack of a class with MSGPACK_DEFINE_MAP, which packs names and fields in
// turn.
class MapWriter : public Packer {
 public:
  explicit MapWriter(BufferSink& sink) : Packer(sink), sink_(sink) {}

  // Flattened, so that each name is written as a constant.
  template <typename T>
  [[gnu::flatten]] void Pass(const T& value) {
    value.msgpack_pack(*this);
  }

  template <size_t kSize>
  MapWriter& pack(const char (&item)[kSize]) {
    is_field_ = !is_field_;
    if (is_field_ || kSize > 32) {
      Packer::pack(item);
    } else {
      uint8_t* p = sink_.Room(kSize);
      *p = static_cast<uint8_t>(0xa0 | (kSize - 1));
      std::memcpy(p + 1, item, kSize - 1);  // a literal: as long as its type says
      sink_.Advance(p + kSize);
    }
    return *this;
  }
  template <typename T>
  MapWriter& pack(const T& item) {
    is_field_ = !is_field_;
    WriteValue(sink_, item);
    return *this;
  }

 private:
  BufferSink& sink_;
  bool is_field_ = true;  // what comes next is a name
};

// The same for MSGPACK_DEFINE: fields only.
class ArrayWriter : public Packer {
 public:
  explicit ArrayWriter(BufferSink& sink) : Packer(sink), sink_(sink) {}

  template <typename T>
  ArrayWriter& pack(const T& field) {
    WriteValue(sink_, field);
    return *this;
  }

 private:
  BufferSink& sink_;
};

template <typename T>
struct ValueWriter {
  static void Write(BufferSink& sink, const T& value) {
    if constexpr (std::is_same_v<T, bool>) {
      sink.Advance(WriteBool(value, sink.Room(1)));
    } else if constexpr (std::is_integral_v<T> && std::is_unsigned_v<T>) {
      sink.Advance(WriteUint(value, sink.Room(kMaxHeader)));
    } else if constexpr (std::is_integral_v<T>) {
      if (value >= 0) {
        sink.Advance(WriteUint(static_cast<uint64_t>(value), sink.Room(kMaxHeader)));
      } else {
        Packer(sink).pack_int64(value);
      }
    } else if constexpr (std::is_same_v<T, float>) {
      sink.Advance(WriteFloat(value, sink.Room(kMaxHeader)));
    } else if constexpr (std::is_same_v<T, double>) {
      sink.Advance(WriteDouble(value, sink.Room(kMaxHeader)));
    } else if constexpr (SentAsOther<T>) {
      const absl::StatusOr<typename SentAs<T>::Type> sent = SentAs<T>::To(value);
      if (!sent.ok()) throw std::invalid_argument(std::string(sent.status().message()));
      WriteValue(sink, *sent);
    } else if constexpr (kDefined<T> == Fields::kMap) {
      WriteMap(sink, value);
    } else if constexpr (kDefined<T> == Fields::kArray) {
      WriteArray(sink, value);
    } else if constexpr (kShowsFields<T>) {
      switch (FieldsOf<T>()) {
        case Fields::kMap:
          return WriteMap(sink, value);
        case Fields::kArray:
          return WriteArray(sink, value);
        case Fields::kOther:
          return WriteConverted(sink, value);
      }
    } else if constexpr (Enumeration<T>) {
      WriteValue(sink, static_cast<std::underlying_type_t<T>>(value));
    } else if constexpr (kIsDuration<T>) {
      WriteValue(sink, value.count());
    } else if constexpr (kIsTime<T>) {
      WriteTime(sink, value);
    } else if constexpr (kIsVariant<T>) {
      Packer(sink).pack_array(2).pack_uint64(value.index());
      std::visit([&sink](const auto& alternative) { WriteValue(sink, alternative); }, value);
    } else if constexpr (Monostate<T>) {
      sink.Advance(WriteNil(sink.Room(1)));
    } else if constexpr (Sendable<T>) {
      WriteConverted(sink, value);
    } else {
      (void)CheckedTypes<T>();
    }
  }

 private:
  static void WriteMap(BufferSink& sink, const T& value) {
    MapWriter writer(sink);
    writer.Pass(value);
  }
  static void WriteArray(BufferSink& sink, const T& value) {
    ArrayWriter writer(sink);
    value.msgpack_pack(writer);
  }
  static void WriteTime(BufferSink& sink, const T& value) {
    // A time that was never set is written as Go's zero time, which is read as T() again.
    WireTime time;
    const auto ticks = static_cast<int64_t>(value.time_since_epoch().count());
    if (ticks != 0 && !TicksToTime(ticks, TickOf<T>::num, TickOf<T>::den, &time)) {
      throw std::out_of_range("a time that MessagePack can't represent");
    }
    sink.Advance(WriteTimestamp(time, sink.Room(kMaxTimeSize)));
  }
  static void WriteConverted(BufferSink& sink, const T& value) {
    Packer packer(sink);
    msgpack::operator<<(packer, value);
  }
};

template <>
struct ValueWriter<std::string> {
  static void Write(BufferSink& sink, const std::string& value) {
    sink.Advance(WriteStr(value, sink.Room(kMaxHeader + CheckLength(value.size()))));
  }
};

template <>
struct ValueWriter<BorrowedBytes> {
  static void Write(BufferSink& sink, const BorrowedBytes& value) {
    sink.Advance(WriteBin(value.view(), sink.Room(kMaxHeader + CheckLength(value.size()))));
  }
};

template <typename T>
struct ValueWriter<std::optional<T>> {
  static void Write(BufferSink& sink, const std::optional<T>& value) {
    if (value.has_value()) {
      WriteValue(sink, *value);
    } else {
      sink.Advance(WriteNil(sink.Room(1)));
    }
  }
};

template <typename T>
struct ValueWriter<std::vector<T>> {
  static void Write(BufferSink& sink, const std::vector<T>& value) {
    if constexpr (kIsByte<T>) {
      const BytesView bytes(reinterpret_cast<const uint8_t*>(value.data()), value.size());
      sink.Advance(WriteBin(bytes, sink.Room(kMaxHeader + CheckLength(value.size()))));
    } else {
      Packer(sink).pack_array(static_cast<uint32_t>(CheckLength(value.size())));
      for (const auto& item : value) WriteValue<T>(sink, item);
    }
  }
};

// Lists and trees. They are read by their size, not up to end(): what g++ 12 passes to an awaited call
// may be a copy of their bytes, whose nodes lead back to the original (handlers/internal/given.h).
template <typename T>
struct LinkedWriter {
  static void Write(BufferSink& sink, const T& value) {
    constexpr bool kMap = kContainer<T> == Container::kMap;
    auto left = static_cast<uint32_t>(CheckLength(value.size()));
    Packer packer(sink);
    kMap ? packer.pack_map(left) : packer.pack_array(left);
    for (auto item = value.begin(); left > 0; ++item, --left) {
      if constexpr (kMap) {
        WriteValue(sink, item->first);
        WriteValue(sink, item->second);
      } else {
        WriteValue(sink, *item);
      }
    }
  }
};

template <typename T>
requires(kContainer<T> != Container::kNone && std::bidirectional_iterator<typename T::iterator> &&
         !std::random_access_iterator<typename T::iterator> &&
         !kHasAdaptor<T>) struct ValueWriter<T> : LinkedWriter<T> {
};

template <typename T>
requires(kContainer<T> != Container::kNone && AbseilHashContainer<T>) struct ValueWriter<T>
    : LinkedWriter<T> {
};

template <typename T>
struct ValueWriter<std::map<std::string, T>> : LinkedWriter<std::map<std::string, T>> {};

template <typename T>
void WriteValue(BufferSink& sink, const T& value) {
  ValueWriter<T>::Write(sink, value);
}

}  // namespace grid::internal

#endif  // GRID_SERIALIZATION_INTERNAL_MESSAGEPACK_ENCODER_H_
