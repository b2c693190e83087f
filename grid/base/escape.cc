#include "grid/base/escape.h"

#include <cstddef>
#include <cstdint>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "grid/base/text_scan.h"

namespace grid::internal {
namespace {

struct Character {
  uint32_t code = 0;
  size_t bytes = 1;
  bool valid = false;
};

// `text` must not be empty.
Character FirstOf(std::string_view text) {
  const auto lead = static_cast<unsigned char>(text[0]);
  if (lead < 0x80) return {lead, 1, true};
  const size_t bytes = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : 2;
  if (lead < 0xc2 || lead > 0xf4 || text.size() < bytes) return {};
  uint32_t code = lead & (0x7fu >> bytes);
  for (size_t i = 1; i < bytes; ++i) {
    const auto next = static_cast<unsigned char>(text[i]);
    if ((next & 0xc0) != 0x80) return {};
    code = code << 6 | (next & 0x3fu);
  }
  constexpr uint32_t kLeast[] = {0, 0, 0x80, 0x800, 0x10000};
  if (code < kLeast[bytes] || code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff)) return {};
  return {code, bytes, true};
}

bool IsControl(uint32_t code) {
  return code < 0x20 || (code >= 0x7f && code <= 0x9f) || (code >= 0x2028 && code <= 0x202e) ||
         (code >= 0x2066 && code <= 0x2069);
}

// Whether a control character that JSON allows in a string can begin with `byte`.
bool MayBeginControl(uint8_t byte) { return byte == 0x7f || byte == 0xc2 || byte == 0xe2; }

bool IsBeyondAscii(uint8_t byte) { return byte >= 0x80; }

void AppendEscaped(char byte, std::string* out) {
  switch (byte) {
    case '\n':
      return absl::StrAppend(out, "\\n");
    case '\r':
      return absl::StrAppend(out, "\\r");
    case '\t':
      return absl::StrAppend(out, "\\t");
    default:
      absl::StrAppend(out, "\\x", absl::Hex(static_cast<unsigned char>(byte), absl::kZeroPad2));
  }
}

}  // namespace

bool IsUtf8(std::string_view text) {
  while (!text.empty()) {
    const Character first = FirstOf(text);
    if (!first.valid) return false;
    text.remove_prefix(first.bytes == 1 ? CountUntil<IsBeyondAscii>(text) : first.bytes);
  }
  return true;
}

std::string Escaped(std::string_view text, std::string_view keep) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    const Character first = FirstOf(text);
    const std::string_view bytes = text.substr(0, first.bytes);
    if (first.valid && (!IsControl(first.code) || keep.contains(text[0]))) {
      out += bytes;
    } else {
      for (const char byte : bytes) AppendEscaped(byte, &out);
    }
    text.remove_prefix(first.bytes);
  }
  return out;
}

std::string EscapedJson(std::string_view json) {
  std::string out;
  out.reserve(json.size() + 1);  // callers append a newline
  size_t copied = 0;
  for (size_t at = 0; (at += CountUntil<MayBeginControl>(json.substr(at))) < json.size();) {
    const Character found = FirstOf(json.substr(at));
    if (found.valid && IsControl(found.code)) {
      out += json.substr(copied, at - copied);
      absl::StrAppend(&out, "\\u", absl::Hex(found.code, absl::kZeroPad4));
      copied = at + found.bytes;
    }
    at += found.bytes;
  }
  out += json.substr(copied);
  return out;
}

std::string PercentEncoded(std::string_view text, std::string_view keep) {
  constexpr std::string_view kUnreserved = "-._~";
  std::string encoded;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (absl::ascii_isalnum(byte) || kUnreserved.contains(c) || keep.contains(c)) {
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
