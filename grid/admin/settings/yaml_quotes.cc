#include "grid/admin/settings/yaml_quotes.h"

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "grid/base/text.h"

namespace grid::admin {
namespace {

constexpr size_t kNowhere = std::string_view::npos;

size_t ClosingQuote(std::string_view text, size_t opening) {
  const char quote = text[opening];
  for (size_t i = opening + 1; i < text.size(); ++i) {
    const bool escapes = quote == '"' ? text[i] == '\\' : text.substr(i, 2) == "''";
    if (escapes) {
      ++i;
    } else if (text[i] == quote) {
      return i;
    }
  }
  return kNowhere;
}

// "KEY: ...", or an item of a list.
bool LooksLikeEntry(absl::string_view line) {
  line = absl::StripAsciiWhitespace(line);
  if (line.empty() || line[0] == '#') return false;
  return line.substr(0, 2) == "- " || line.back() == ':' || line.find(": ") != line.npos;
}

}  // namespace

QuoteFault FaultOfQuote(std::string_view text, size_t at) {
  // An anchor or a tag may come first.
  while (at < text.size() && (text[at] == '&' || text[at] == '!')) {
    at = text.find_first_not_of(" \t\n", text.find_first_of(" \t\n", at));
  }
  if (at >= text.size() || (text[at] != '"' && text[at] != '\'')) return QuoteFault::kNone;
  const size_t closing = ClosingQuote(text, at);
  const std::string_view value = text.substr(at, closing == kNowhere ? kNowhere : closing - at);
  if (const size_t first_end = value.find('\n'); first_end != kNowhere) {
    const std::string_view own_line = text.substr(text.rfind('\n', at) + 1);
    const bool is_item = own_line.find_first_not_of(" -") == at - (text.rfind('\n', at) + 1);
    const size_t indent = own_line.find_first_not_of(is_item ? " " : " -");
    // The further lines of a value are indented more than its key.
    for (const absl::string_view line :
         absl::StrSplit(internal::Piece(value.substr(first_end)), '\n')) {
      if (LooksLikeEntry(line) && (closing == kNowhere || line.find_first_not_of(' ') <= indent)) {
        return QuoteFault::kSwallowsKeys;
      }
    }
  }
  return closing == kNowhere ? QuoteFault::kNotClosed : QuoteFault::kNone;
}

}  // namespace grid::admin
