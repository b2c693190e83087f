// LineEditor: reads lines from the terminal, with editing, history and completion by libedit.
#ifndef GRID_TOOLS_GRIDCTL_SHELL_LINE_EDITOR_H_
#define GRID_TOOLS_GRIDCTL_SHELL_LINE_EDITOR_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace grid::tools {

class LineEditor {
 public:
  struct Options {
    std::string prompt;
    std::string history_file;  // keeps the last 1,000 lines
    // For Tab: the words that can replace the last word of the text before the cursor.
    std::function<std::vector<std::string>(std::string_view)> complete;
  };

  // Null in a build without libedit.
  static std::unique_ptr<LineEditor> Open(const Options& options);
  virtual ~LineEditor() = default;

  // Empty after a signal whose handler returns, such as for Ctrl-C. Nothing at the end of the input.
  virtual std::optional<std::string> Read() = 0;
};

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_SHELL_LINE_EDITOR_H_
