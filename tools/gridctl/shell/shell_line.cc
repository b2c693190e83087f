#include "tools/gridctl/shell/shell_line.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"

namespace grid::tools {
namespace {

// The innermost command that the first words name, and how many words that takes.
std::pair<const CLI::App*, size_t> CommandOf(const CLI::App& parser,
                                             const std::vector<std::string>& words) {
  const CLI::App* command = &parser;
  size_t depth = 0;
  for (; depth < words.size(); ++depth) {
    const auto inner = command->get_subcommands(
        [&](const CLI::App* one) { return one->check_name(words[depth]); });
    if (inner.empty()) break;
    command = inner.front();
  }
  return {command, depth};
}

std::string FlagName(const std::string& word) { return word.substr(0, word.find('=')); }

}  // namespace

absl::StatusOr<std::vector<std::string>> SplitWords(std::string_view line) {
  std::vector<std::string> words;
  bool in_word = false;
  char quote = 0;
  for (size_t i = 0; i < line.size(); ++i) {
    const char c = line[i];
    if (quote == 0 && absl::ascii_isspace(static_cast<unsigned char>(c))) {
      in_word = false;
      continue;
    }
    if (!in_word && c == '#') break;
    if (!std::exchange(in_word, true)) words.emplace_back();
    const bool escapes =
        c == '\\' && i + 1 < line.size() &&
        (quote == 0 || (quote == '"' && (line[i + 1] == '"' || line[i + 1] == '\\')));
    if (escapes) {
      words.back() += line[++i];
    } else if (quote == 0 && (c == '"' || c == '\'')) {
      quote = c;
    } else if (quote != 0 && c == quote) {
      quote = 0;
    } else {
      words.back() += c;
    }
  }
  if (quote != 0)
    return absl::InvalidArgumentError(std::string("the quote ") + quote + " is not closed");
  return words;
}

std::vector<std::string> WithFlags(const CLI::App& parser, std::vector<std::string> words,
                                   const std::vector<std::string>& flags) {
  const auto [command, depth] = CommandOf(parser, words);
  // `context` would store the flags.
  if (depth == 0 || words.front() == "context") return words;
  std::vector<std::string> added;
  for (const std::string& flag : flags) {
    const auto is_same = [&](const std::string& word) {
      // A command that asks etcd must not have a remote.
      return FlagName(word) == FlagName(flag) ||
             (FlagName(word) == "--directory" && FlagName(flag) == "--remote");
    };
    if (command->get_option_no_throw(FlagName(flag)) != nullptr &&
        std::none_of(words.begin(), words.end(), is_same)) {
      added.push_back(flag);
    }
  }
  // Last, because a repeatable flag would take the positional arguments behind it.
  words.insert(std::find(words.begin(), words.end(), "--"), added.begin(), added.end());
  return words;
}

std::vector<std::string> Completions(const CLI::App& parser, std::string_view line) {
  std::vector<std::string> words = absl::StrSplit(std::string(line), ' ');
  const std::string last = std::move(words.back());
  words.pop_back();
  std::erase(words, "");
  std::vector<std::string> known;
  if (words.empty()) known = {"exit", "help"};
  if (!words.empty() && words.front() == "help") words.erase(words.begin());
  const auto [command, depth] = CommandOf(parser, words);
  if (last.starts_with('-')) {
    for (const CLI::Option* option : command->get_options()) {
      for (const std::string& name : option->get_lnames()) known.push_back("--" + name);
    }
  } else if (depth == words.size()) {
    for (const CLI::App* inner : command->get_subcommands({})) known.push_back(inner->get_name());
  }
  std::erase_if(
      known, [&](const std::string& word) { return !word.starts_with(last) || word == "shell"; });
  std::sort(known.begin(), known.end());
  return known;
}

}  // namespace grid::tools
