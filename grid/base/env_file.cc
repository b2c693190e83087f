#include "grid/base/env_file.h"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace grid::internal {
namespace {

// `text` follows the equals sign. Nothing: it begins with a quote, but is not one quoted value.
std::optional<std::string> ValueIn(absl::string_view text) {
  const absl::string_view trimmed = absl::StripAsciiWhitespace(text);
  if (absl::StartsWith(trimmed, "\"") || absl::StartsWith(trimmed, "'")) {
    const size_t end = trimmed.find(trimmed[0], 1);
    if (end == trimmed.npos) return std::nullopt;
    const absl::string_view rest = absl::StripAsciiWhitespace(trimmed.substr(end + 1));
    if (!rest.empty() && rest[0] != '#') return std::nullopt;
    return std::string(trimmed.substr(1, end - 1));
  }
  const size_t comment = std::min(text.find(" #"), text.find("\t#"));
  // Earlier releases wrote no quotes, also around a path that contains " #".
  std::error_code ignored;
  if (comment == text.npos || std::filesystem::exists(std::string(trimmed), ignored)) {
    return std::string(trimmed);
  }
  return std::string(absl::StripAsciiWhitespace(text.substr(0, comment)));
}

}  // namespace

absl::StatusOr<EnvFile> EnvFile::Parse(const std::string& file, const std::string& text,
                                       const std::string& prefix) {
  EnvFile parsed;
  const std::string plain = absl::StrReplaceAll(text, {{"\r\n", "\n"}, {"\r", "\n"}});
  for (const absl::string_view whole : absl::StrSplit(absl::StripSuffix(plain, "\n"), '\n')) {
    Line& line = parsed.lines_.emplace_back(Line{std::string(whole)});
    const absl::string_view content = absl::StripAsciiWhitespace(whole);
    if (content.empty() || content[0] == '#') continue;
    const std::pair<absl::string_view, absl::string_view> setting =
        absl::StrSplit(absl::StripPrefix(content, "export "), absl::MaxSplits('=', 1));
    line.name = std::string(absl::StripAsciiWhitespace(setting.first));
    const std::optional<std::string> value = ValueIn(setting.second);
    if (!line.name.starts_with(prefix) || !value.has_value()) {
      return absl::InvalidArgumentError(
          absl::StrCat(file, ":", parsed.lines_.size(), ": \"", content, "\" is not ", prefix,
                       "NAME=VALUE", value.has_value() ? "" : "; check its quotes"));
    }
    line.value = *value;
    const auto first = std::ranges::find(parsed.lines_, line.name, &Line::name);
    if (first->value != line.value) {
      return absl::InvalidArgumentError(
          absl::StrCat(file, ":", parsed.lines_.size(), ": ", line.name,
                       " is listed twice, with different values; remove this line or line ",
                       first - parsed.lines_.begin() + 1));
    }
  }
  return parsed;
}

EnvFile::Settings EnvFile::settings() const {
  Settings settings;
  for (const Line& line : lines_) {
    if (!line.name.empty()) settings.emplace(line.name, line.value);
  }
  return settings;
}

absl::Status EnvFile::Set(const std::string& name, const std::string& value) {
  const bool needs_quotes = value.find_first_of(" \t\"'") != std::string::npos;
  const char* const quote = !needs_quotes ? "" : value.contains("'") ? "\"" : "'";
  const std::string written = absl::StrCat(quote, value, quote);
  if (value.find_first_of("\r\n") != std::string::npos || ValueIn(written) != value) {
    return absl::InvalidArgumentError(
        absl::StrCat(name, ": a context can't store line breaks, or both kinds of quotes"));
  }
  if (!std::ranges::contains(lines_, name, &Line::name)) lines_.push_back({"", name});
  for (Line& line : lines_) {
    if (line.name == name) line = {absl::StrCat(name, "=", written), name, value};
  }
  return absl::OkStatus();
}

std::string EnvFile::Text() const {
  std::string text;
  for (const Line& line : lines_) absl::StrAppend(&text, line.text, "\n");
  return text;
}

}  // namespace grid::internal
