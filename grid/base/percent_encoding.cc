#include "grid/base/percent_encoding.h"

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "grid/base/hex_byte.h"

namespace grid::internal {

std::string PercentEncoded(std::string_view text, std::string_view keep) {
  constexpr std::string_view kUnreserved = "-._~";
  std::string encoded;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (absl::ascii_isalnum(byte) || kUnreserved.find(c) != std::string_view::npos ||
        keep.find(c) != std::string_view::npos) {
      encoded += c;
    } else {
      absl::StrAppendFormat(&encoded, "%%%02X", byte);
    }
  }
  return encoded;
}

std::optional<std::string> PercentDecoded(std::string_view text) {
  std::string decoded;
  for (size_t at = text.find('%'); at != std::string_view::npos; at = text.find('%')) {
    const std::optional<char> byte = HexByte(text.substr(at + 1));
    if (!byte.has_value()) return std::nullopt;
    decoded.append(text.substr(0, at));
    decoded += *byte;
    text.remove_prefix(at + 3);
  }
  return decoded.append(text);
}

}  // namespace grid::internal
