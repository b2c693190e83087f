#include "grid/admin/settings/yaml_text.h"

#include <iconv.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "grid/admin/settings/yaml_scan.h"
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

enum class QuoteFault { kNone, kNotClosed, kSwallowsKeys };

// yaml-cpp lets a value whose quote is not closed run on to the next quotation mark or to the end of
// the text, so it swallows the keys behind it. `at`: where a value begins in `text`.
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

// Names a character that looks like one of YAML's, because the error is often in another line.
std::string AdviceFor(std::string_view text) {
  constexpr std::pair<const char*, const char*> kLookalikes[] = {{"\u00A0", "no-break space"},
                                                                 {"\u202F", "no-break space"},
                                                                 {"\u2013 ", "typographic dash"},
                                                                 {"\u2014 ", "typographic dash"}};
  for (const auto& [character, name] : kLookalikes) {
    const size_t at = text.find(character);
    if (at == kNowhere) continue;
    return absl::StrCat("; line ", std::ranges::count(text.substr(0, at), '\n') + 1, " has a ",
                        name);
  }
  return "";
}

// YAML allows UTF-16 and UTF-32, and knows them by a byte order mark or by the zeros around the first
// character. Null: UTF-8.
const char* EncodingOf(std::string_view text) {
  using namespace std::string_view_literals;
  if (text.size() < 4) return nullptr;
  if (text.starts_with("\0\0"sv)) return "UTF-32BE";
  if (text.substr(2, 2) == "\0\0"sv) return "UTF-32LE";
  if (text.starts_with("\xFE\xFF") || text[0] == '\0') return "UTF-16BE";
  return text.starts_with("\xFF\xFE") || text[1] == '\0' ? "UTF-16LE" : nullptr;
}

// UTF-8 without a byte order mark, so that the parser's offsets are those of this text. And with line
// feeds: yaml-cpp does not take a lone CR for the end of a line.
std::string PlainText(std::string text) {
  if (const char* const encoding = EncodingOf(text)) {
    iconv_t const converter = iconv_open("UTF-8", encoding);
    std::string converted(2 * text.size(), '\0');
    char *in = text.data(), *out = converted.data();
    size_t in_left = text.size(), out_left = converted.size();
    // A damaged text stays as it is, for the parser to report.
    if (reinterpret_cast<intptr_t>(converter) != -1) {
      iconv(converter, &in, &in_left, &out, &out_left);
      iconv_close(converter);
    }
    if (in_left == 0) text = converted.substr(0, converted.size() - out_left);
  }
  text = absl::StrReplaceAll(absl::StripPrefix(text, "\uFEFF"), {{"\r\n", "\n"}, {"\r", "\n"}});
  // Files that were joined have a byte order mark at the beginning of each part.
  return absl::StrReplaceAll(text, {{"\n\uFEFF", "\n"}});
}

// Overwrites `text` with spaces from `from` to the next "---", and keeps its line numbers.
// Returns what was there.
std::string SkipToNextDocument(size_t from, std::string* text) {
  const size_t end = std::min(text->find("\n---", from), text->size());
  std::string skipped = from < end ? text->substr(from, end - from) : "";
  for (size_t i = from; i < end; ++i) {
    if ((*text)[i] != '\n') (*text)[i] = ' ';
  }
  return skipped;
}

}  // namespace

YamlFile::YamlFile(std::string name, const std::string& text)
    : name_(std::move(name)), text_(PlainText(text)) {}

absl::StatusOr<std::vector<YAML::Node>> YamlFile::Parse() {
  constexpr int kMaxSkips = 8;  // each costs a scan of the whole text
  std::string text = text_;
  for (int skips = 0; const std::optional<YamlFault> fault = ScanYaml(text); ++skips) {
    absl::Status error = WrongAt(fault->at, fault->what);
    if (!fault->unreadable_from.has_value() || skips == kMaxSkips) return error;
    Warn(absl::StrCat(error.message(), "; the text up to the next --- is ignored"));
    skipped_ += SkipToNextDocument(*fault->unreadable_from, &text);
  }
  // The scan has found nothing that makes this throw.
  const std::vector<YAML::Node> all = YAML::LoadAll(text);
  if (!all.empty()) first_document_ = all.front().Mark().pos;
  // Not erase_if: assigning to a YAML::Node changes what it refers to.
  std::vector<YAML::Node> documents;
  for (const YAML::Node& document : all) {
    if (absl::Status closed = CheckQuotes(document, text); !closed.ok()) return closed;
    if (!document.IsNull()) documents.push_back(document);
  }
  return documents;
}

absl::Status YamlFile::CheckQuotes(const YAML::Node& document, const std::string& text) {
  for (const YAML::Node& node : ScalarsOf(document)) {
    const QuoteFault fault = FaultOfQuote(text, static_cast<size_t>(node.Mark().pos));
    if (fault == QuoteFault::kNotClosed) Warn(node, "a quote is not closed");
    if (fault == QuoteFault::kSwallowsKeys) {
      return Wrong(node, "a quote is not closed, so the lines behind it would be ignored");
    }
  }
  return absl::OkStatus();
}

absl::Status YamlFile::Tolerate(const YAML::Node& document, const absl::Status& error,
                                const char* what) {
  if (error.ok() || document.Mark().pos <= first_document_) return error;
  Warn(absl::StrCat(error.message(), " (", what, " is ignored)"));
  return absl::OkStatus();
}

void YamlFile::Warn(const YAML::Node& node, const std::string& why) {
  Warn(Wrong(node, why).message());
}

void YamlFile::Warn(absl::string_view warning) {
  constexpr size_t kMaxWarnings = 100;
  if (warnings_.size() < kMaxWarnings) warnings_.emplace_back(warning);
}

absl::Status YamlFile::Wrong(const YAML::Node& node, const std::string& why) const {
  return WrongAt(node.Mark(), why);
}

absl::Status YamlFile::WrongAt(const YAML::Mark& mark, const std::string& why) const {
  const size_t line = std::max(mark.line, 0);
  // Advice costs a pass over the text.
  const std::string advice = warnings_.empty() ? AdviceFor(text_) : "";
  return absl::InvalidArgumentError(absl::StrCat(name_, ":", line + 1, ": ", why, advice));
}

std::vector<YAML::Node> ScalarsOf(const YAML::Node& root, std::vector<YAML::Node>* keys) {
  std::vector<YAML::Node> scalars, open = {root};
  std::multimap<int, YAML::Node> seen;  // by offset: an alias may refer to what contains it
  while (!open.empty()) {
    const YAML::Node node = open.back();
    open.pop_back();
    const auto [first, last] = seen.equal_range(node.Mark().pos);
    if (std::any_of(first, last, [&](const auto& known) { return known.second.is(node); }))
      continue;
    seen.emplace(node.Mark().pos, node);
    if (node.IsScalar()) scalars.push_back(node);
    for (const auto& entry : node) {
      if (node.IsSequence()) open.push_back(entry);
      if (!node.IsMap()) continue;
      if (keys != nullptr && !entry.second.IsMap()) keys->push_back(entry.first);
      open.push_back(entry.first);
      open.push_back(entry.second);
    }
  }
  return scalars;
}

}  // namespace grid::admin
