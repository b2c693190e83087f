// Metadata: keys and values that a request or a response carries besides its payload; and
// MetadataView, a view of their bytes on the wire (grid/docs/internals/protocol.md, "Meta").
//
//   Metadata tags;
//   absl::Status added = tags.Add("tenant", "blue");    // kInvalidArgument: a limit
//   peer.Request(kEcho, payload, {.metadata = tags}, ...);
//
//   context.metadata().Find("tenant");                  // in the handler: "blue"
#ifndef GRID_SERIALIZATION_METADATA_H_
#define GRID_SERIALIZATION_METADATA_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "absl/container/inlined_vector.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "serialization/bytes.h"

namespace grid {

// Entries in the order in which they were added. Valid as long as the bytes that it refers to. Any
// thread; nothing is allocated.
class MetadataView {
 public:
  static constexpr size_t kMaxEntries = 64;
  // Keys and values together.
  static constexpr size_t kMaxTextBytes = 8 << 10;

  struct Entry {
    std::string_view key = {};
    std::string_view value = {};
  };
  class Iterator;

  // No entries.
  MetadataView() = default;
  // Checks entries from a peer. kInvalidArgument says what is wrong: the bytes are not a map of
  // strings, a key is empty or occurs twice, or the entries exceed the limits above.
  static absl::StatusOr<MetadataView> Parse(BytesView bytes);
  // For the bytes of another view, such as a copy of them. Does not check them.
  static MetadataView Of(BytesView bytes) { return MetadataView(bytes); }

  bool empty() const { return bytes_.empty(); }
  size_t size() const;
  // The value of `key`; nullopt: there is no such entry.
  std::optional<std::string_view> Find(std::string_view key) const;
  Iterator begin() const;
  Iterator end() const;

  // A MessagePack map of str to str; nil where there are no entries.
  BytesView bytes() const { return bytes_; }

 private:
  explicit MetadataView(BytesView bytes) : bytes_(bytes) {}

  BytesView bytes_;
};

class MetadataView::Iterator {
 public:
  Entry operator*() const;
  Iterator& operator++();
  // Both must be iterators of the same view.
  friend bool operator==(const Iterator& a, const Iterator& b) {
    return a.left_.size() == b.left_.size();
  }

 private:
  friend class MetadataView;
  explicit Iterator(BytesView left) : left_(left) {}

  BytesView left_;  // the entries from this one on
};

inline MetadataView::Iterator MetadataView::end() const { return Iterator({}); }

// Owns its entries. Up to kSmallTextBytes of them need no allocation. A plain value; not
// thread-safe.
class Metadata {
 public:
  Metadata() {}  // NOLINT(modernize-use-equals-default): the inline bytes are not cleared
  explicit Metadata(MetadataView entries)
      : bytes_(entries.bytes().begin(), entries.bytes().end()) {}

  // Most bytes of a view: the texts, and headers of three bytes for the map and for each text.
  static constexpr size_t kMaxBytes =
      3 + 2 * 3 * MetadataView::kMaxEntries + MetadataView::kMaxTextBytes;
  // The limits of a peer that does not support large metadata.
  static constexpr size_t kSmallEntries = 8;
  static constexpr size_t kSmallTextBytes = 112;
  static constexpr size_t kSmallBytes =
      1 + 2 * kSmallEntries + kSmallTextBytes / 32 + kSmallTextBytes;

  // The entries that such a peer gets: in their order, each one that still fits.
  static Metadata SmallPartOf(MetadataView entries);

  // Adds an entry; `key` and `value` may hold any bytes. kInvalidArgument if the key is empty or
  // exists already, or beyond kMaxEntries or kMaxTextBytes: nothing is added then.
  absl::Status Add(std::string_view key, std::string_view value);

  // Valid until the next Add, and as long as this object.
  operator MetadataView() const { return view(); }  // NOLINT(google-explicit-constructor)
  MetadataView view() const {
    return bytes_.empty() ? MetadataView() : MetadataView::Of({bytes_.data(), bytes_.size()});
  }

 private:
  absl::InlinedVector<uint8_t, kSmallBytes> bytes_;
};

}  // namespace grid

#endif  // GRID_SERIALIZATION_METADATA_H_
