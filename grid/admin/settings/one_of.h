// OneOf: for a flag whose value is one of some words, in upper or lower case.
//
//   app.add_option("--log-level", level)->transform(OneOf(LogLevels()));
#ifndef GRID_GRID_ADMIN_SETTINGS_ONE_OF_H_
#define GRID_GRID_ADMIN_SETTINGS_ONE_OF_H_

#include <CLI/CLI.hpp>
#include <map>
#include <string>

namespace grid::admin {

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

#endif  // GRID_GRID_ADMIN_SETTINGS_ONE_OF_H_
