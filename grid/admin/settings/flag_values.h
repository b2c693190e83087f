// Flags of the programs whose value is a duration ("500ms", "2s"), or one of some words.
#ifndef GRID_GRID_ADMIN_SETTINGS_FLAG_VALUES_H_
#define GRID_GRID_ADMIN_SETTINGS_FLAG_VALUES_H_

#include <CLI/CLI.hpp>
#include <chrono>
#include <map>
#include <string>

namespace grid::admin {

// Adds a duration to a command; a bad duration is a bad argument. `text` must outlive the parsing.
CLI::Option* AddDurationOption(CLI::App& command, const char* name, std::string* text,
                               const char* help);

// The same, read at once: `duration` stays as it is unless the option is given.
CLI::Option* AddDurationOption(CLI::App& command, const char* name,
                               std::chrono::milliseconds* duration, const char* help);

// The duration that such an option holds, at least a millisecond; `otherwise` when it wasn't given.
std::chrono::milliseconds DurationOr(const std::string& text, std::chrono::milliseconds otherwise);

// For a flag whose value is one of some words, in upper or lower case.
//
//   app.add_option("--log-level", level)->transform(OneOf(LogLevels()));
//
// Like CLI::CheckedTransformer, whose error and help text show the numbers behind the words.
template <typename Value>
CLI::Validator OneOf(const std::map<std::string, Value>& values) {
  std::string words;
  for (const auto& [word, value] : values) words += (words.empty() ? "" : ",") + word;
  words = "{" + words + "}";
  const CLI::CheckedTransformer transform(values, CLI::ignore_case);
  return {[transform, words](std::string& text) {
            return transform(text).empty() ? "" : text + " is not one of " + words;
          },
          words};
}

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_FLAG_VALUES_H_
