#include "serialization/metadata.h"

#include <algorithm>
#include <array>

#include "absl/strings/str_cat.h"
#include "serialization/internal/big_endian.h"
#include "serialization/internal/msgpack_cursor.h"

namespace grid {
namespace {

using internal::MsgpackError;
using internal::MsgpackReader;

// The headers of a map of up to 15 entries, and of a larger one.
constexpr uint8_t kFixMap = 0x80;
constexpr uint8_t kMap16 = 0xde;

size_t HeaderBytes(BytesView map) { return map[0] == kMap16 ? 3 : 1; }

absl::Status WrongMetadata(absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("metadata: ", what));
}

// Checks an entry that follows `count` others. `text_bytes` includes its own.
absl::Status CheckEntry(std::string_view key, bool known, size_t count, size_t text_bytes) {
  if (key.empty()) return WrongMetadata("a key is empty");
  if (count == MetadataView::kMaxEntries) {
    return WrongMetadata(absl::StrCat("more than ", count, " entries"));
  }
  if (known) return WrongMetadata("a key occurs twice");
  if (text_bytes <= MetadataView::kMaxTextBytes) return absl::OkStatus();
  return WrongMetadata(absl::StrCat(text_bytes, " bytes of keys and values, more than ",
                                    MetadataView::kMaxTextBytes));
}

bool ReadEntry(MsgpackReader& in, MetadataView::Entry* entry) {
  return in.ReadStr(&entry->key) == MsgpackError::kOk &&
         in.ReadStr(&entry->value) == MsgpackError::kOk;
}

}  // namespace

absl::StatusOr<MetadataView> MetadataView::Parse(BytesView bytes) {
  // With longer headers than needed, the entries would not fit into a nested call.
  if (bytes.size() > Metadata::kMaxBytes) return WrongMetadata("larger than the limits allow");
  MsgpackReader in(bytes);
  uint32_t count = 0;
  if (in.ReadMapHeader(&count) != MsgpackError::kOk ||
      in.position() != bytes.data() + HeaderBytes(bytes)) {
    return WrongMetadata("not a map with a header of one or three bytes");
  }
  absl::InlinedVector<std::string_view, Metadata::kSmallEntries> keys;
  size_t text_bytes = 0;
  for (uint32_t i = 0; i < count; ++i) {
    Entry entry;
    if (!ReadEntry(in, &entry))
      return WrongMetadata("a key or a value is not a string, or is truncated");
    const bool known = std::ranges::contains(keys, entry.key);
    text_bytes += entry.key.size() + entry.value.size();
    if (absl::Status status = CheckEntry(entry.key, known, i, text_bytes); !status.ok())
      return status;
    keys.push_back(entry.key);
  }
  if (in.remaining() != 0) return WrongMetadata("unexpected bytes after the entries");
  return count == 0 ? MetadataView() : MetadataView(bytes);
}

size_t MetadataView::size() const {
  if (empty()) return 0;
  return bytes_[0] == kMap16 ? internal::LoadBig<uint16_t>(&bytes_[1]) : bytes_[0] & 15u;
}

MetadataView::Iterator MetadataView::begin() const {
  return Iterator(empty() ? BytesView() : bytes_.subspan(HeaderBytes(bytes_)));
}

std::optional<std::string_view> MetadataView::Find(std::string_view key) const {
  for (const Entry entry : *this) {
    if (entry.key == key) return entry.value;
  }
  return std::nullopt;
}

MetadataView::Entry MetadataView::Iterator::operator*() const {
  MsgpackReader in(left_);
  Entry entry;
  ReadEntry(in, &entry);
  return entry;
}

MetadataView::Iterator& MetadataView::Iterator::operator++() {
  MsgpackReader in(left_);
  Entry entry;
  ReadEntry(in, &entry);
  left_ = left_.last(in.remaining());
  return *this;
}

Metadata Metadata::SmallPartOf(MetadataView entries) {
  Metadata small;
  size_t room = kSmallTextBytes;
  for (const auto [key, value] : entries) {
    if (small.view().size() == kSmallEntries) break;
    const size_t bytes = key.size() + value.size();
    if (bytes <= room && small.Add(key, value).ok()) room -= bytes;
  }
  return small;
}

absl::Status Metadata::Add(std::string_view key, std::string_view value) {
  const size_t count = view().size();
  size_t text_bytes = key.size() + value.size();
  bool known = false;
  for (const MetadataView::Entry entry : view()) {
    text_bytes += entry.key.size() + entry.value.size();
    known |= entry.key == key;
  }
  if (absl::Status status = CheckEntry(key, known, count, text_bytes); !status.ok()) return status;
  // Encoded first, because `key` and `value` may refer to the bytes that are about to move.
  std::array<uint8_t, MetadataView::kMaxTextBytes + 2 * internal::kMaxStrHeader> entry;
  uint8_t* const end = internal::WriteStr(value, internal::WriteStr(key, entry.data()));
  if (bytes_.empty()) bytes_.push_back(kFixMap);
  if (bytes_[0] == kFixMap + 15) {
    bytes_[0] = kMap16;
    bytes_.insert(bytes_.begin() + 1, {0, 15});
  }
  static_assert(MetadataView::kMaxEntries <= UINT8_MAX, "only the low byte is counted");
  ++bytes_[HeaderBytes(view().bytes()) - 1];
  bytes_.insert(bytes_.end(), entry.data(), end);
  return absl::OkStatus();
}

}  // namespace grid
