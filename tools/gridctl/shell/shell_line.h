// What gridctl shell makes of a line: its words, the command, and its completions. Pure functions.
#ifndef GRID_TOOLS_GRIDCTL_SHELL_SHELL_LINE_H_
#define GRID_TOOLS_GRIDCTL_SHELL_SHELL_LINE_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace CLI {
class App;
}

namespace grid::tools {

// Splits at white space. Quotes, backslashes and # work as in sh, but nothing is expanded.
// kInvalidArgument: a quote is not closed.
absl::StatusOr<std::vector<std::string>> SplitWords(std::string_view line);

// Adds each of `flags`, "--name" or "--name=value", that the command takes and `words` lack.
std::vector<std::string> WithFlags(const CLI::App& parser, std::vector<std::string> words,
                                   const std::vector<std::string>& flags);

// The commands or flags that begin with the last word of `line`, which may be empty. Sorted.
std::vector<std::string> Completions(const CLI::App& parser, std::string_view line);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_SHELL_SHELL_LINE_H_
