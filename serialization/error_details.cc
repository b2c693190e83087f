#include "serialization/error_details.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

#include "absl/strings/cord.h"
#include "absl/strings/string_view.h"
#include "serialization/internal/msgpack_cursor.h"

namespace grid::internal {
namespace {

bool IsOwnUrl(std::string_view url) { return url.starts_with("grid/"); }

}  // namespace

EncodedDetails EncodeDetails(const absl::Status& error, size_t room) {
  // Abseil visits the payloads in no fixed order, so they are sorted.
  std::vector<std::tuple<size_t, std::string, absl::Cord>> details;
  error.ForEachPayload([&](absl::string_view url, const absl::Cord& payload) {
    if (IsOwnUrl({url.data(), url.size()})) return;
    details.emplace_back(url.size() + payload.size(), std::string(url), payload);
  });
  if (details.empty()) return {};
  std::sort(details.begin(), details.end());

  room = std::min(room, kMaxErrorDetailBytes);
  std::vector<uint8_t> bytes(1);
  unsigned count = 0;
  for (const auto& [size, url, payload] : details) {
    const size_t begin = bytes.size(), most = size + 2 * kMaxStrHeader;
    if (count == kMaxErrorDetails || begin + most > room) break;
    bytes.resize(begin + most);
    const std::string flat(payload);
    const uint8_t* const end = WriteBin(AsBytes(flat), WriteStr(url, &bytes[begin]));
    bytes.resize(static_cast<size_t>(end - bytes.data()));
    ++count;
  }
  WriteFixMap(count, bytes.data());
  if (count == 0) bytes.clear();
  return {.bytes = std::move(bytes), .complete = count == details.size()};
}

bool DecodeDetails(BytesView bytes, absl::Status& error) {
  MsgpackReader in(bytes);
  uint32_t count = 0;
  if (bytes.size() > kMaxErrorDetailBytes || in.ReadMapHeader(&count) != MsgpackError::kOk ||
      count > kMaxErrorDetails) {
    return false;
  }
  absl::Status detailed = error;
  for (; count > 0; --count) {
    std::string_view url;
    BytesView payload;
    if (in.ReadStr(&url) != MsgpackError::kOk || in.ReadBin(&payload) != MsgpackError::kOk) {
      return false;
    }
    if (IsOwnUrl(url)) continue;
    const std::string_view text = AsText(payload);
    detailed.SetPayload({url.data(), url.size()},
                        absl::Cord(absl::string_view(text.data(), text.size())));
  }
  if (in.remaining() != 0) return false;
  error = std::move(detailed);
  return true;
}

}  // namespace grid::internal
