#include "tools/common/yaml_text.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"

namespace grid::tools {
namespace {

constexpr std::string_view kOddQuotes[] = {"\u201C", "\u201D", "\u201E", "\u2018",
                                           "\u2019", "\u201A", "\u00AB", "\u00BB"};
constexpr std::string_view kOddDashes[] = {"\u2013", "\u2014", "\u2212"};
constexpr std::string_view kOddSpaces[] = {"\u00A0", "\u202F"};

template <size_t N>
bool HasOneOf(const std::string& text, const std::string_view (&characters)[N]) {
  return std::any_of(std::begin(characters), std::end(characters), [&](std::string_view character) {
    return text.find(character) != std::string::npos;
  });
}

// Null: outside of its comment the line has no such character.
const char* OddityOf(const std::string& line) {
  const std::string text = line.substr(0, (" " + line).find(" #"));
  if (HasOneOf(text, kOddQuotes)) return "a typographic quotation mark: write \" or '";
  if (HasOneOf(text, kOddDashes)) return "a typographic dash: write -";
  if (HasOneOf(text, kOddSpaces)) return "a no-break space: write a plain one";
  return nullptr;
}

// Such a character changes the structure, so the error may be found in another line.
std::string AdviceFor(const std::string& text, size_t wrong_line) {
  const std::vector<std::string> lines = absl::StrSplit(text, '\n');
  if (const char* odd = wrong_line < lines.size() ? OddityOf(lines[wrong_line]) : nullptr) {
    return absl::StrCat("; it has ", odd);
  }
  for (size_t line = 0; line < lines.size(); ++line) {
    if (const char* odd = OddityOf(lines[line]))
      return absl::StrCat("; line ", line + 1, " has ", odd);
  }
  return "";
}

// yaml-cpp does not take a lone CR for the end of a line. It does read UTF-16, which has zero bytes.
std::string WithLineFeeds(const std::string& text) {
  if (text.find('\0') != std::string::npos) return text;
  return absl::StrReplaceAll(text, {{"\r\n", "\n"}, {"\r", "\n"}});
}

}  // namespace

YamlFile::YamlFile(std::string name, const std::string& text)
    : name_(std::move(name)), text_(WithLineFeeds(text)) {}

absl::StatusOr<std::vector<YAML::Node>> YamlFile::Parse() const {
  std::vector<YAML::Node> documents;
  try {
    // Not erase_if: assigning to a YAML::Node changes what it refers to.
    for (const YAML::Node& document : YAML::LoadAll(text_)) {
      if (!document.IsNull()) documents.push_back(document);
    }
  } catch (const YAML::Exception& error) {
    return WrongAt(error.mark, error.msg);
  }
  return documents;
}

absl::Status YamlFile::Wrong(const YAML::Node& node, const std::string& why) const {
  return WrongAt(node.Mark(), why);
}

absl::Status YamlFile::WrongAt(const YAML::Mark& mark, const std::string& why) const {
  const size_t line = std::max(mark.line, 0);
  return absl::InvalidArgumentError(
      absl::StrCat(name_, ":", line + 1, ": ", why, AdviceFor(text_, line)));
}

bool BeginsWithOddQuote(std::string_view text) {
  return std::any_of(std::begin(kOddQuotes), std::end(kOddQuotes),
                     [&](std::string_view quote) { return text.starts_with(quote); });
}

}  // namespace grid::tools
