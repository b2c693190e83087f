// gridctl shell: a prompt for the other commands, which share one connection.
#include <signal.h>
#include <termios.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <iostream>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "grid/base/escape.h"
#include "tools/gridctl/client.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/context.h"
#include "tools/gridctl/line_reader.h"
#include "tools/gridctl/output.h"
#include "tools/gridctl/program.h"
#include "tools/gridctl/shell/command_process.h"
#include "tools/gridctl/shell/line_editor.h"
#include "tools/gridctl/shell/shell_line.h"

namespace grid::tools {
namespace {

// The flags that `command` was given, in the form that WithFlags takes.
std::vector<std::string> GivenFlags(const CLI::App& command) {
  std::vector<std::string> flags;
  for (const CLI::Option* option : command.get_options()) {
    for (const std::string& value : option->results())
      flags.push_back(option->get_name() + "=" + value);
  }
  return flags;
}

class Shell {
 public:
  Shell(const CLI::App& parser, std::vector<std::string> flags, const std::string& remote)
      : parser_(parser), flags_(std::move(flags)), prompt_(internal::Escaped(remote) + "> ") {}

  // Goes on after errors, and ends with status 0.
  int Converse() {
    struct sigaction interrupt = {};
    interrupt.sa_handler = [](int) {};  // without SA_RESTART, so that it ends the reading of a line
    sigaction(SIGINT, &interrupt, nullptr);
    std::error_code ignored;
    std::filesystem::create_directories(ContextFolder(), ignored);
    const std::unique_ptr<LineEditor> editor = LineEditor::Open(
        {.prompt = prompt_,
         .history_file = ContextFolder().empty() ? "" : ContextFolder() / ".history",
         .complete = [this](std::string_view line) { return Completions(parser_, line); }});
    PrintLine("help lists the commands, Ctrl-C interrupts one, and exit or Ctrl-D leaves");
    while (!exited_) {
      const std::optional<std::string> line = editor != nullptr ? editor->Read() : ReadPlainLine();
      if (!line.has_value()) break;
      termios modes = {};
      tcgetattr(STDIN_FILENO, &modes);
      if (RunLine(*line) == 128 + SIGINT) PrintLine("");
      tcsetattr(STDIN_FILENO, TCSANOW, &modes);  // an interrupted command may have changed them
    }
    return 0;
  }

  // Ends with the status of the first command that fails.
  int RunScript() {
    constexpr size_t kMaxLineBytes = size_t{1} << 20;
    LineReader lines(STDIN_FILENO, kMaxLineBytes);
    std::string line;
    for (uint64_t number = 1; !exited_; ++number) {
      const absl::StatusOr<bool> more = lines.Next(&line);
      if (!more.ok()) {
        return Fail(absl::InvalidArgumentError(
            absl::StrCat("line ", number, " of the input: ", more.status().message())));
      }
      if (!*more) break;
      const absl::string_view text = number == 1 ? absl::StripPrefix(line, "\xEF\xBB\xBF") : line;
      if (const int status = RunLine(std::string(text)); status != 0) return status;
    }
    return 0;
  }

 private:
  std::optional<std::string> ReadPlainLine() const {
    std::cout << prompt_ << std::flush;
    std::string line;
    if (std::getline(std::cin, line)) return line;
    PrintLine("");
    if (std::feof(stdin) != 0 || errno != EINTR) return std::nullopt;
    std::clearerr(stdin);
    std::cin.clear();
    return "";
  }

  int RunLine(const std::string& line) {
    absl::StatusOr<std::vector<std::string>> words = SplitWords(line);
    if (!words.ok()) return Fail(words.status());
    if (!words->empty() && words->front() == "gridctl") words->erase(words->begin());
    if (words->empty()) return 0;
    const std::string command = words->front();
    if (command == "shell") return Fail(absl::InvalidArgumentError("this is the shell already"));
    // The prompt and the connection would still be those of the old context.
    if (command == "context" && words->size() > 1) {
      return Fail(absl::InvalidArgumentError("leave the shell to change contexts"));
    }
    exited_ = command == "exit" || command == "quit";
    if (exited_) return 0;
    if (command == "help") {
      words->erase(words->begin());
      words->emplace_back("--help");
    }
    return process_.Run(WithFlags(parser_, *std::move(words), flags_));
  }

  const CLI::App& parser_;
  const std::vector<std::string> flags_;
  const std::string prompt_;
  CommandProcess process_;
  bool exited_ = false;
};

}  // namespace

void AddShell(CLI::App& app, Command* chosen) {
  CLI::App* command =
      app.add_subcommand("shell", "a prompt for the other commands, which share one connection");
  command->footer(
      "Each command gets the flags that are given here, unless it has its own. Tab completes\n"
      "commands and flags. Quotes, backslashes and # work as in sh, but nothing is expanded.\n"
      "If standard input is no terminal, its lines run until one fails. The shell then exits with\n"
      "that status.\n"
      "The file .history in the folder of the contexts keeps the last 1,000 lines, except those\n"
      "that begin with a space.");
  auto flags = std::make_shared<ClientFlags>();
  AddClientFlags(*command, flags.get());
  command->callback([&app, command, flags, chosen] {
    *chosen = [&app, command, flags] {
      Shell shell(app, GivenFlags(*command), flags->remote);
      return isatty(STDIN_FILENO) != 0 ? shell.Converse() : shell.RunScript();
    };
  });
}

}  // namespace grid::tools
